//! `ottla cluster balance`: its plan, its start and its progress.
//!
//! The command keeps running on this node until the replicas have moved, because it must then elect leaders and remove
//! its throttle.

use std::sync::Arc;

use maud::{Markup, html};
use model::acl::AclOperation;
use parking_lot::Mutex;
use serde_json::Value;
use tools::queries::{self, PartitionState, Report, ToolError};

use super::{Command, outcome};
use crate::failure::{Failure, or_missing};
use crate::hot_brokers::HotBrokers;
use crate::layout::table::Table;
use crate::layout::{self, Tone, View, format, forms};
use crate::replication;
use crate::visit::Visit;

/// The latest run of the command that was started on this node.
#[derive(Default)]
pub struct Balancing(Arc<Mutex<Option<Run>>>);

struct Run {
    user: String,
    /// The number of planned moves.
    moves: usize,
    /// `None` while the command runs.
    result: Option<Result<Report, ToolError>>,
}

impl Balancing {
    /// Returns the number of planned moves, if the command is running.
    fn running(&self) -> Option<usize> {
        self.0.lock().as_ref().filter(|run| run.result.is_none()).map(|run| run.moves)
    }

    /// Renders the failure of the latest run, if that run failed and was started by `user`.
    fn failure(&self, user: &str) -> Option<Markup> {
        let run = self.0.lock();
        let text = match run.as_ref().filter(|run| run.user == user)?.result.as_ref()? {
            Ok(report) => report.has_failures().then(|| report.text().to_owned())?,
            Err(error) => error.to_string(),
        };
        Some(layout::notice(Tone::Bad, html! { h2 { "The last balancing failed" } pre.output { (text) } }))
    }
}

pub async fn page(visit: &mut Visit<'_>) -> Result<View, Failure> {
    visit.check_describe()?;
    let mut command = Command::new(["cluster", "balance"]);
    if let Some(throttle) = visit.request.parameter("throttle") {
        command = command.option("throttle", throttle.trim());
    }
    if super::is_confirmed(visit.request) {
        start(visit, &command).await?;
    }
    let mut moving = queries::partitions(&mut visit.cluster, None).await?;
    moving.retain(PartitionState::is_reassigning);
    let planned = visit.console.balancing.running();
    if planned.is_some() || !moving.is_empty() {
        let left = moving.len();
        let text = html! {
            h2 { @if planned.is_some() { "Balancing" } @else { "Replicas are being moved" } }
            p { (format::counted(left, "partition")) " left to move. You can leave this page." }
            @if let Some(planned) = planned.filter(|_| left > 0) {
                progress.long max=(planned) value=(planned.saturating_sub(left)) {}
            }
        };
        let content =
            html! { (layout::notice(Tone::Plain, text)) (replication::section(visit, "Moving", moving).await) };
        return Ok(View { refresh: Some(2), ..View::new("Balance", "Balance", content) });
    }
    let plan = visit.query(&command.words(true)).await;
    let content = html! {
        @if let Some(failure) = visit.console.balancing.failure(visit.user()) { (failure) }
        (or_missing(plan, |plan| preview(visit, &command, &plan)))
    };
    Ok(View::new("Balance", "Balance", content))
}

/// Starts the command, unless it is running already.
async fn start(visit: &Visit<'_>, command: &Command) -> Result<(), Failure> {
    visit.check(AclOperation::Alter, "it needs Alter on the cluster")?;
    if visit.console.balancing.running().is_some() {
        return Ok(());
    }
    let moves = moves(&visit.query(&command.words(true)).await?);
    let mut cluster = visit.connect_patiently().await?;
    cluster.successor = visit.connect_as_node().await?.map(Box::new);
    let words = command.words(false);
    let shared = visit.console.balancing.0.clone();
    let mut run = visit.console.balancing.0.lock();
    if run.as_ref().is_none_or(|run| run.result.is_some()) {
        *run = Some(Run { user: visit.user().to_owned(), moves, result: None });
        host::task::spawn(async move {
            let result = queries::run_while_awaited(cluster, &words).await;
            if let Some(run) = shared.lock().as_mut() {
                run.result = Some(result);
            }
        });
    }
    Ok(())
}

fn moves(plan: &Report) -> usize {
    plan.json()["moves"].as_array().map_or(0, Vec::len)
}

fn preview(visit: &Visit<'_>, command: &Command, plan: &Report) -> Markup {
    let (moves, elections) = (moves(plan), plan.json()["elections"].as_u64().unwrap_or_default() as usize);
    let planned = plan.json()["brokers"].as_array().map_or(&[][..], Vec::as_slice);
    let included = planned.iter().filter(|broker| broker["is_excluded"] != true);
    let hot = HotBrokers::among(included.filter_map(|broker| Some((id(broker), traffic(broker)?))));
    let brokers = html! { (outcome::warnings(plan)) (layout::card("Brokers", brokers(planned, &hot))) };
    if moves + elections == 0 {
        let text = html! {
            h2 { @if hot.is_empty() { "The cluster is balanced" } @else { "Only the traffic is out of balance" } }
            p { "No move would spread replicas, leaders or disk use better." }
        };
        let tone = if plan.warnings().is_empty() { Tone::Good } else { Tone::Plain };
        return html! { (layout::notice(tone, text)) (brokers) };
    }
    let start = html! {
        @if visit.may(AclOperation::Alter) {
            form.inline method="post" action="/balance" {
                (forms::field(visit.request, "throttle", "Throttle per second and broker", "none, or such as 50MiB"))
                button.primary { "Start balancing" }
            }
        }
        (command.offer(visit))
    };
    html! {
        (layout::figures(&[
            ("Partitions to change", format::count(moves)),
            ("To copy", format::known(plan.json()["bytes_to_copy"].as_i64(), format::bytes)),
            ("Leaders to elect", format::count(elections)),
        ]))
        (brokers)
        section.card { (start) }
        (layout::card("Plan", outcome::details(plan)))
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
fn brokers(brokers: &[Value], hot: &HotBrokers) -> Markup {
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
