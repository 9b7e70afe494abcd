//! The history of leader, ISR and broker state changes.

use std::collections::BTreeSet;
use std::sync::Arc;

use maud::{Html, html};
use metadata::history::{Cause, Change, ChangedPartition, LeaderAndIsr};
use model::NodeId;
use sorting::Collect as _;
use tools::queries;

use crate::failure::Failure;
use crate::layout::table::{self, Table};
use crate::layout::{self, View, format, link};
use crate::visit::Visit;

/// A callback that returns the recent changes in the cluster, newest first.
pub type Changes = Arc<dyn Fn() -> Vec<Arc<Change>> + Send + Sync>;

/// The number of partitions shown per change before the rest are collapsed.
const SHOWN: usize = 3;

/// A change, restricted to what the user is authorized to see.
pub struct VisibleChange {
    change: Arc<Change>,
    /// The indexes into `change.listed` of the partitions whose topics the user may describe.
    partitions: Vec<usize>,
    /// The text that the name filter searches: the cause and the topics.
    text: String,
}

pub async fn list(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let topics = queries::topics(&mut visit.cluster).await?;
    let topics = topics.iter().map(|topic| topic.name.as_str()).collect_set();
    let mut changes = visible(visit.console.changes.as_ref(), &topics);
    let filter = table::filter(visit.request, "name", &mut changes, |change| change.text.clone());
    let content = html! {
        (layout::card_with("Leaders, ISRs and brokers", filter, table().paged(visit.request, changes)))
        p.caption {
            "The history starts at the metadata snapshot that this broker loaded at startup, and keeps the latest "
            "2,000 changes. The latest 200 list their first 20 partitions, and older ones their first three."
        }
    };
    Ok(View::new("Changes", "Replication", content).under("Replication", "/replication"))
}

/// Returns the changes that concern a node or one of `topics`, the latest first.
pub fn visible(changes: Option<&Changes>, topics: &BTreeSet<&str>) -> Vec<VisibleChange> {
    let all = changes.map(|latest| latest()).unwrap_or_default();
    let visible = all.into_iter().filter_map(|change| {
        let listed = change.listed.iter().enumerate();
        let partitions: Vec<_> = listed.filter(|(_, it)| topics.contains(it.topic.as_str())).map(|(i, _)| i).collect();
        if partitions.is_empty() && !is_of_node(change.cause) {
            return None;
        }
        let mut text = cause(change.cause);
        let mut previous_topic = None;
        for topic in partitions.iter().filter_map(|i| change.listed.get(*i)).map(|it| &it.topic) {
            if previous_topic != Some(topic) {
                text.push('\n');
                text.push_str(topic.as_str());
            }
            previous_topic = Some(topic);
        }
        Some(VisibleChange { change, partitions, text })
    });
    visible.collect()
}

/// Returns a table of changes.
pub fn table() -> Table<'static, VisibleChange> {
    let change = |shown: &VisibleChange| {
        let is_bad = matches!(shown.change.cause, Cause::UncleanElection | Cause::LogDirFailed(_) | Cause::Fenced(_));
        html! { span.alarm[is_bad] { (cause(shown.change.cause)) } }
    };
    Table::<VisibleChange>::new("No changes found.")
        .text("Time", |shown| format::time(shown.change.time.0))
        .text("Change", change)
        .text("Partitions", partitions)
        .stacked()
}

fn partitions(shown: &VisibleChange) -> Html {
    let listed: Vec<_> = shown.partitions.iter().filter_map(|i| shown.change.listed.get(*i)).collect();
    let (first, others) = listed.split_at(listed.len().min(SHOWN));
    // For a large change, the history lists only the first partitions, and stores just the number of the others. Show
    // that number only if the user may see every listed partition. Otherwise the number may also count partitions that
    // are hidden from the user.
    let all_listed_are_visible = shown.partitions.len() == shown.change.listed.len();
    let unlisted = if all_listed_are_visible { shown.change.partitions - listed.len() } else { 0 };
    let count_of_unlisted = html! {
        @if unlisted > 0 { div.quiet { "and " (format::counted(unlisted, "other")) } }
    };
    html! {
        @for it in first { div { (partition(it)) } }
        @if others.is_empty() {
            (count_of_unlisted)
        } @else {
            details {
                summary { (format::number((others.len() + unlisted) as i64)) " more" }
                @for it in others { div { (partition(it)) } }
                (count_of_unlisted)
            }
        }
    }
}

fn partition(it: &ChangedPartition) -> Html {
    let text = |state: &LeaderAndIsr| {
        let (leader, isr) = &**state;
        (if *leader == NodeId::NONE { String::new() } else { leader.to_string() }, ids(isr))
    };
    let (after_leader, after_isr) = text(&it.after);
    let (before_leader, before_isr) = it.before.as_ref().map(text).unzip();
    html! {
        a href=(link("/topic", &[("name", it.topic.as_str())])) { (it.topic.as_str()) "-" (it.partition.0) }
        @if let Some(moved) = &it.replicas { (difference("replicas", Some(ids(&moved.before)), &ids(&moved.after))) }
        (difference("leader", before_leader, &after_leader))
        (difference("ISR", before_isr, &after_isr))
    }
}

fn ids(nodes: &[NodeId]) -> String {
    format::ids(&Vec::from_iter(nodes.iter().map(|id| id.0)))
}

/// Renders `before → after`, or nothing if the value has not changed.
fn difference(name: &str, before: Option<String>, after: &str) -> Html {
    html! {
        @if before.as_deref() != Some(after) {
            " " span.quiet { (name) } " "
            @if let Some(before) = before { @if before.is_empty() { "none" } @else { (before) } " → " }
            @if after.is_empty() { "none" } @else { (after) }
        }
    }
}

fn cause(cause: Cause) -> String {
    let of_broker = |id: NodeId, what: &str| format!("Broker {id} {what}");
    match cause {
        Cause::ActiveController(id, epoch) => format!("Controller {id} became active, epoch {epoch}"),
        Cause::Registered(id) => of_broker(id, "registered"),
        Cause::Unregistered(id) => of_broker(id, "was unregistered"),
        Cause::Fenced(id) => of_broker(id, "was fenced"),
        Cause::Unfenced(id) => of_broker(id, "was unfenced"),
        Cause::ControlledShutdown(id) => of_broker(id, "started a controlled shutdown"),
        Cause::LogDirFailed(id) => of_broker(id, "lost a log directory"),
        Cause::Created => "Created".to_owned(),
        Cause::IsrShrunk => "ISR shrunk by the leader".to_owned(),
        Cause::IsrExpanded => "ISR expanded by the leader".to_owned(),
        Cause::Reassigned => "Reassignment completed".to_owned(),
        Cause::ReassignmentCancelled => "Reassignment cancelled".to_owned(),
        Cause::PreferredElection => "Preferred leader elected".to_owned(),
        Cause::UncleanElection => "Unclean leader election".to_owned(),
        Cause::Elected => "Leader elected".to_owned(),
    }
}

fn is_of_node(cause: Cause) -> bool {
    match cause {
        Cause::ActiveController(..)
        | Cause::Registered(_)
        | Cause::Unregistered(_)
        | Cause::Fenced(_)
        | Cause::Unfenced(_)
        | Cause::ControlledShutdown(_)
        | Cause::LogDirFailed(_) => true,
        Cause::Created
        | Cause::IsrShrunk
        | Cause::IsrExpanded
        | Cause::Reassigned
        | Cause::ReassignmentCancelled
        | Cause::PreferredElection
        | Cause::UncleanElection
        | Cause::Elected => false,
    }
}
