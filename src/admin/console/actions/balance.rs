//! `ottla cluster balance`: its plan, its start and its progress.

use maud::{Html, html};
use serde_json::Value;
use tools::queries::{self, PartitionState, Report};
use web::StatusCode;

use super::confirmation::Submission;
use super::moves::{self, THROTTLE};
use super::{Action, Command, preview};
use crate::failure::Failure;
use crate::hot_brokers::HotBrokers;
use crate::layout::table::Table;
use crate::layout::{self, Tone, View, format};
use crate::replication;
use crate::visit::Visit;

/// Shows the progress of the moves, or else the plan.
pub async fn page(visit: &mut Visit<'_>, submission: Submission) -> Result<View, Failure> {
    let action = action(visit)?;
    let mut moving = queries::partitions(&mut visit.cluster, None).await?;
    moving.retain(PartitionState::is_reassigning);
    let is_busy = visit.console.runs.is_busy();
    let controls = moves::controls(visit, &moving).await;
    if moving.is_empty() && !is_busy {
        let view = preview::page(visit, action, submission).await?;
        // The page is one of the navigation's, and says itself why it has no plan.
        return Ok(View { status: StatusCode::OK, parent: None, content: html! { (controls) (view.content) }, ..view });
    }
    let content = html! {
        @if moving.is_empty() {
            (layout::notice(Tone::Plain, html! {
                h2 { "The moves have ended" } p { "Their throttle is being removed, and leaders are being elected." }
            }))
            (controls)
        } @else {
            (layout::notice(Tone::Plain, html! {
                h2 { "Replicas are being moved" }
                p { (format::counted(moving.len(), "partition")) " left to move. You can leave this page." }
            }))
            (controls)
            (replication::section(visit, "Moving", moving).await)
        }
    };
    Ok(View { refresh: Some(2), ..View::new("Balance", "Balance", content) })
}

pub fn action(visit: &Visit<'_>) -> Result<Action, Failure> {
    visit.check_describe()?;
    Ok(Action {
        button: Some("Start balancing"),
        fields: Some(THROTTLE.render(visit.request)),
        command: Some(Ok(moves::throttled(Command::new(["cluster", "balance"]), visit.request))),
        meanwhile: Some(html! { p { "When the replicas have moved, this node elects the new leaders." } }),
        overview: Some(overview),
        next: Some(("the progress".to_owned(), "/balance".to_owned())),
        ..Action::new("Balance", "Balance", ("Overview", "/"))
    })
}

fn overview(plan: &Report) -> Html {
    let moves = plan.json()["moves"].as_array().map_or(0, Vec::len);
    let elections = plan.json()["elections"].as_u64().unwrap_or_default() as usize;
    let planned = plan.json()["brokers"].as_array().map_or(&[][..], Vec::as_slice);
    let included = planned.iter().filter(|broker| broker["is_excluded"] != true);
    let hot = HotBrokers::among(included.filter_map(|broker| Some((id(broker), traffic(broker)?))));
    let brokers = layout::card("Brokers", brokers(planned, &hot));
    if moves + elections == 0 {
        let text = html! {
            h2 { @if hot.is_empty() { "The cluster is balanced" } @else { "Only the traffic is out of balance" } }
            p { "No move would spread replicas, leaders or disk use better." }
        };
        let tone = if plan.warnings().is_empty() { Tone::Good } else { Tone::Plain };
        return html! { (layout::notice(tone, text)) (brokers) };
    }
    html! {
        (layout::figures(&[
            ("Partitions to change", format::count(moves)),
            ("To copy", format::known(plan.json()["bytes_to_copy"].as_i64(), format::bytes)),
            ("Leaders to elect", format::count(elections)),
        ]))
        (brokers)
    }
}

fn id(broker: &Value) -> i32 {
    broker["id"].as_i64().unwrap_or_default() as i32
}

/// Returns the bytes per second that a broker of the plan has today, if they are known.
fn traffic(broker: &Value) -> Option<i64> {
    broker["before"]["bytes_per_second"].as_i64()
}

/// Renders the load of each broker, before and after.
fn brokers(brokers: &[Value], hot: &HotBrokers) -> Html {
    let load = |field: &'static str, text: fn(i64) -> String| {
        let sides =
            move |broker: &Value| ["before", "after"].map(|side| broker[side][field].as_i64().unwrap_or_default());
        let highest = brokers.iter().flat_map(sides).max().unwrap_or_default().max(1);
        move |broker: &Value| {
            let [before, after] = sides(broker);
            html! {
                div.load {
                    span {
                        @if text(before) != text(after) { span.quiet { (text(before)) " → " } } strong { (text(after)) }
                    }
                    @if before != after { progress.before max=(highest) value=(before) {} }
                    progress max=(highest) value=(after) {}
                }
            }
        }
    };
    let name = |broker: &Value| {
        html! {
            span.name { (broker["id"]) }
            @if let Some(rack) = broker["rack"].as_str() { " " span.tag { (rack) } }
            @if broker["is_excluded"] == true { " " span.tag { "cordoned" } }
            (hot.badge(id(broker)))
        }
    };
    let mut table = Table::<Value>::new("")
        .text("Broker", name)
        .text("Replicas", load("replicas", format::number))
        .text("Leaders", load("leaders", format::number))
        .text("Size", load("bytes", format::bytes));
    if brokers.iter().all(|broker| traffic(broker).is_some()) {
        table = table.text("In + out", load("bytes_per_second", format::bytes_per_second)).wide();
    }
    table.all(brokers)
}
