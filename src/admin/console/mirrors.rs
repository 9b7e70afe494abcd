//! The mirrors that copy topics from other clusters.

use maud::{Markup, html};
use tools::queries::{self, DescribedMirror, MirroredTopic};

use crate::charts;
use crate::failure::Failure;
use crate::layout::table::{self, Table};
use crate::layout::{self, Tone, View, format, link};
use crate::visit::Visit;

const MAX_PROBLEMS: usize = 20;

pub async fn list(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let mirrors = queries::mirrors(&mut visit.cluster).await?;
    let table = Table::<DescribedMirror>::new("No mirror copies topics into this cluster.")
        .text("Mirror", |it| html! { a.name href=(link("/mirror", &[("name", &it.name)])) { (it.name) } })
        .text("State", |it| state(it.state, !it.all_problems().is_empty()))
        .text("Source", |it| html! { (it.source) })
        .wide()
        .number("Topics", |it| it.topics.len().try_into().ok(), format::number)
        .wide()
        .number("Lag", |it| it.lag, format::number)
        .number("Behind", |it| signed(it.lag_ms), format::duration);
    let content = layout::card("Copies from other clusters", table.all(&mirrors));
    Ok(View { refresh: charts::REFRESH, ..View::new("Mirrors", "Mirrors", content) })
}

pub async fn page(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let name = visit.required("name")?;
    let mirror = queries::mirrors(&mut visit.cluster).await?.into_iter().find(|mirror| mirror.name == name);
    let mut mirror = mirror.ok_or_else(|| Failure::NotFound(format!("there is no mirror {name}")))?;
    let problems = mirror.all_problems();
    let figures = layout::figures(&[
        ("Topics", format::count(mirror.topics.len())),
        ("Lag", format::known(mirror.lag, format::number)),
        ("Behind", format::known(signed(mirror.lag_ms), format::duration)),
        ("Age of group offsets", format::known(signed(mirror.offsets_age_ms), format::duration)),
    ]);
    let filter = table::filter(visit.request, "topic", &mut mirror.topics, |topic| topic.name.clone());
    let topics = topics().paged(visit.request, mirror.topics);
    let content = html! {
        @if !problems.is_empty() {
            (layout::notice(Tone::Bad, html! { ul {
                @for problem in problems.iter().take(MAX_PROBLEMS) { li { (layout::advice(problem)) } }
                @if problems.len() > MAX_PROBLEMS { li { "and " (problems.len() - MAX_PROBLEMS) " more" } }
            } }))
        }
        (figures)
        (layout::card_with(&format!("Topics from {}", mirror.source), filter, topics))
    };
    let view = View::new(name, "Mirrors", content).under("Mirrors", "/mirrors");
    Ok(View { refresh: charts::REFRESH, badges: state(mirror.state, false), ..view })
}

fn topics() -> Table<'static, MirroredTopic> {
    let progress = |topic: &MirroredTopic| {
        html! {
            (state(topic.state, topic.partitions.iter().any(|partition| partition.problem.is_some())))
            @if let Some(percent) = topic.percent_copied {
                " " progress max="100" value=(percent) {} " " span.quiet { (percent) " % copied" }
            }
        }
    };
    Table::<MirroredTopic>::new("No topics found.")
        .text("Topic", |it| layout::topic_link(&it.name))
        .by_text(|it| &it.name)
        .text("State", progress)
        .by_text(|it| it.state)
        .number("Partitions", |it| it.partitions.len().try_into().ok(), format::number)
        .wide()
        .number("Lag", |it| it.lag, format::number)
        .number("Behind", |it| signed(it.lag_ms), format::duration)
}

fn state(state: &str, has_problems: bool) -> Markup {
    let tone = match state {
        "mirroring" => Tone::Good,
        "stopped" => Tone::Plain,
        _ => Tone::Warn,
    };
    html! { (layout::badge(tone, state)) @if has_problems { " " (layout::badge(Tone::Bad, "problems")) } }
}

fn signed(ms: Option<u64>) -> Option<i64> {
    ms?.try_into().ok()
}
