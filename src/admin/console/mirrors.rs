//! The mirrors that copy topics from other clusters.

use maud::{Html, html};
use tools::queries::{self, DescribedMirror, MirroredTopic, ToolError};

use crate::charts;
use crate::failure::Failure;
use crate::layout::table::{self, Table};
use crate::layout::{self, Tone, View, format, link};
use crate::visit::Visit;

/// The number of problems that are listed for a mirror, and of warnings.
const MAX_LISTED: usize = 20;

/// Returns the named mirror, or else all, with the warnings of `ottla mirror describe`.
async fn read(visit: &mut Visit<'_>, name: Option<&str>) -> Result<Vec<DescribedMirror>, ToolError> {
    let mut mirrors = queries::mirrors(&mut visit.cluster).await?;
    mirrors.retain(|mirror| name.is_none_or(|name| mirror.name == name));
    if mirrors.iter().any(DescribedMirror::has_stopped_topics) {
        // Use another connection, so that a source that is gone does not use up the time for the rest of the page.
        let mut cluster = visit.connect().await?;
        for mirror in mirrors.iter_mut().filter(|mirror| mirror.has_stopped_topics()) {
            mirror.ask_source(&mut cluster).await;
        }
    }
    Ok(mirrors)
}

/// Renders the overview's notice of the mirrors that need attention; `None` if none does.
pub async fn notice(visit: &mut Visit<'_>) -> Option<Html> {
    if !(visit.console.has_mirrors)() {
        return None;
    }
    let mut mirrors = read(visit, None).await.unwrap_or_else(|error| {
        visit.cluster.missing().add_entries("the mirrors", &error);
        Vec::new()
    });
    mirrors.retain(|it| !it.warnings.is_empty() || !it.all_problems().is_empty() || is_lag_unknown(it));
    if mirrors.is_empty() {
        return None;
    }
    let text = html! {
        h2 { "Mirrors that need attention" }
        ul.problems { @for mirror in &mirrors { li { (mirror_link(mirror)) " " (badges(mirror)) } } }
    };
    Some(layout::notice(Tone::Warn, text))
}

pub async fn list(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let mirrors = read(visit, None).await?;
    let table = Table::<DescribedMirror>::new("No mirror copies topics into this cluster.")
        .text("Mirror", mirror_link)
        .text("State", badges)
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
    let mirror = read(visit, Some(name)).await?.pop();
    let mut mirror = mirror.ok_or_else(|| Failure::NotFound(format!("there is no mirror {name}")))?;
    let findings = findings(visit, &mirror);
    let badges = badges(&mirror);
    let figures = layout::figures(&[
        ("Topics", format::count(mirror.topics.len())),
        ("Lag", format::known(mirror.lag, format::number)),
        ("Behind", format::known(signed(mirror.lag_ms), format::duration)),
        ("Age of group offsets", format::known(signed(mirror.offsets_age_ms), format::duration)),
    ]);
    let filter = table::filter(visit.request, "topic", &mut mirror.topics, |topic| topic.name.clone());
    let topics = topics().paged(visit.request, mirror.topics);
    let content = html! {
        (findings)
        (figures)
        (layout::card_with(&format!("Topics from {}", mirror.source), filter, topics))
    };
    let view = View::new(name, "Mirrors", content).under("Mirrors", "/mirrors");
    Ok(View { refresh: charts::REFRESH, badges, ..view })
}

fn topics() -> Table<'static, MirroredTopic> {
    let progress = |topic: &MirroredTopic| {
        html! {
            (topic_badges(topic))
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

fn mirror_link(mirror: &DescribedMirror) -> Html {
    html! { a.name href=(link("/mirror", &[("name", &mirror.name)])) { (mirror.name) } }
}

/// Renders a mirror's problems, their remedies and its warnings.
fn findings(visit: &Visit<'_>, mirror: &DescribedMirror) -> Html {
    let list = |tone, title: &str, lines: &[String]| {
        let text = html! {
            h2 { (title) }
            ul {
                @for line in lines.iter().take(MAX_LISTED) { li { (layout::advice(line)) } }
                @if lines.len() > MAX_LISTED { li { "and " (lines.len() - MAX_LISTED) " more" } }
            }
        };
        html! { @if !lines.is_empty() { (layout::notice(tone, text)) } }
    };
    html! {
        (list(Tone::Bad, "Problems", &mirror.all_problems()))
        (list(Tone::Warn, "Warnings", &mirror.warnings))
        (list(Tone::Plain, "What to do", &mirror.remedies(&visit.cluster)))
    }
}

fn is_lag_unknown(mirror: &DescribedMirror) -> bool {
    mirror.topics.iter().any(lacks_lag)
}

/// Returns true if a topic should have a lag, and has none.
fn lacks_lag(topic: &MirroredTopic) -> bool {
    topic.lag.is_none() && matches!(topic.state, "mirroring" | "paused")
}

fn badges(mirror: &DescribedMirror) -> Html {
    let mut marks = Vec::new();
    if !mirror.all_problems().is_empty() {
        marks.push((Tone::Bad, "problems"));
    }
    if is_lag_unknown(mirror) {
        marks.push((Tone::Warn, "lag unknown"));
    }
    if !mirror.warnings.is_empty() {
        marks.push((Tone::Warn, "warnings"));
    }
    state(mirror.state, &marks)
}

fn topic_badges(topic: &MirroredTopic) -> Html {
    let mut marks = Vec::new();
    if topic.partitions.iter().any(|partition| partition.has_failed) {
        marks.push((Tone::Bad, "failed"));
    } else if topic.partitions.iter().any(|partition| partition.problem.is_some()) {
        marks.push((Tone::Bad, "problems"));
    }
    if lacks_lag(topic) {
        marks.push((Tone::Warn, "lag unknown"));
    }
    if topic.partitions.iter().any(|partition| partition.skipped > Some(0)) {
        marks.push((Tone::Warn, "skipped offsets"));
    }
    state(topic.state, &marks)
}

/// Renders a state, followed by what is amiss. The state is green only if nothing is.
fn state(state: &str, marks: &[(Tone, &str)]) -> Html {
    let tone = match state {
        "mirroring" if marks.is_empty() => Tone::Good,
        "mirroring" | "stopped" => Tone::Plain,
        _ => Tone::Warn,
    };
    html! { (layout::badge(tone, state)) @for (tone, mark) in marks { " " (layout::badge(*tone, mark)) } }
}

fn signed(ms: Option<u64>) -> Option<i64> {
    ms?.try_into().ok()
}
