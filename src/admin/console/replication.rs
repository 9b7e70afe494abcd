//! Offline and under-replicated partitions, ongoing reassignments, and the latest changes.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Html, html};
use model::acl::AclOperation;
use parking_lot::Mutex;
use sorting::Collect as _;
use tools::queries::{self, Pace, PartitionState};

use crate::failure::Failure;
use crate::layout::table::{self, Table};
use crate::layout::{self, Tone, View, format};
use crate::visit::Visit;
use crate::{changes, charts};

/// The maximum number of entries under "Latest changes".
const LATEST: usize = 20;

/// A partition, with the progress of its reassignment.
type Row = (PartitionState, Option<Progress>);

struct Progress {
    percent: i64,
    /// The rate and the time that is left.
    forecast: Option<String>,
}

/// The progress that recent page loads have measured for each moving partition, by the partition's name.
pub type Paces = Mutex<BTreeMap<String, Pace>>;

pub async fn page(visit: &mut Visit<'_>) -> Result<View, Failure> {
    // Reassignments are only listed for those who may describe the cluster.
    let all = match visit.may(AclOperation::Describe) {
        true => queries::partitions(&mut visit.cluster, None).await?,
        false => queries::partition_states(&mut visit.cluster, None).await?,
    };
    let topics: BTreeSet<&str> = all.iter().map(|partition| partition.topic.as_str()).collect_set();
    let mut latest = changes::visible(visit.console.changes.as_ref(), &topics);
    latest.truncate(LATEST);
    let summary = summary(&all);
    let controls = crate::actions::move_controls(visit, &all).await;
    let incomplete = incomplete(all);
    let section = if incomplete.is_empty() {
        html! {}
    } else {
        section(visit, "Partitions", incomplete).await
    };
    let latest = changes::table().all(&latest);
    let content = html! {
        (summary)
        (controls)
        (section)
        (layout::card_with("Latest changes", html! { a href="/changes" { "All changes" } }, latest))
    };
    Ok(View { refresh: charts::REFRESH, ..View::new("Replication", "Replication", content) })
}

/// Renders a table of partitions, with the progress of their reassignments.
pub async fn section(visit: &mut Visit<'_>, title: &str, mut partitions: Vec<PartitionState>) -> Html {
    let low_throttle = queries::low_throttle(&mut visit.cluster, &partitions).await;
    let filter = table::filter(visit.request, "name", &mut partitions, |partition| partition.topic.clone());
    let mut rows: Vec<Row> = partitions.into_iter().map(|partition| (partition, None)).collect();
    let shown = table::page(visit.request, rows.len());
    let moving: Vec<&mut Row> = rows[shown].iter_mut().filter(|(it, _)| it.is_reassigning()).collect();
    if !moving.is_empty() {
        let partitions: Vec<&PartitionState> = moving.iter().map(|row| &row.0).collect();
        let copied = queries::bytes_copied(&mut visit.cluster, &partitions).await;
        let mut paces = visit.console.paces.lock();
        let now = host::clock::monotonic();
        paces.retain(|_, pace| !pace.is_stale(now));
        for ((partition, progress), copied) in moving.into_iter().zip(copied) {
            let Some(percent) = copied.percent() else { continue };
            let forecast = paces.entry(partition.name()).or_default().forecast(now, copied);
            *progress = Some(Progress { percent, forecast });
        }
    }
    html! {
        @if let Some(low) = low_throttle {
            (layout::notice(Tone::Warn, html! { h2 { "The throttle is too low" } p { (low.message) } p { (layout::advice(&low.advice)) } }))
        }
        (layout::card_with(title, filter, table().paged(visit.request, rows)))
    }
}

/// Returns the partitions that are offline, under-replicated or being reassigned, in that order.
fn incomplete(mut partitions: Vec<PartitionState>) -> Vec<PartitionState> {
    partitions.retain(|it| it.leader.is_none() || !it.lagging().is_empty() || it.is_reassigning());
    partitions.sort_by_key(|it| (it.leader.is_some(), it.lagging().is_empty()));
    partitions
}

fn summary(partitions: &[PartitionState]) -> Html {
    let count = |matches: fn(&PartitionState) -> bool| partitions.iter().filter(|it| matches(it)).count();
    let without_leader = count(|it| it.leader.is_none());
    let under_replicated = count(|it| !it.lagging().is_empty());
    let reassigning = count(PartitionState::is_reassigning);
    let all = format::counted(partitions.len(), "partition");
    let tone = if without_leader > 0 {
        Tone::Bad
    } else if under_replicated > 0 {
        Tone::Warn
    } else if reassigning > 0 {
        Tone::Plain
    } else {
        Tone::Good
    };
    let text = html! {
        h2 {
            @if tone == Tone::Good { "All replicas of " (all) " are in sync" }
            @else if tone == Tone::Plain { "Replicas are being moved" }
            @else {
                "Of " (all) ": " (format::count(without_leader)) " without a leader, "
                (format::count(under_replicated)) " under-replicated"
            }
        }
        @if tone == Tone::Good { p { "This covers the topics that you may describe." } }
        @if reassigning > 0 { p { "Being reassigned: " (format::count(reassigning)) "." } }
    };
    layout::notice(tone, text)
}

fn table() -> Table<'static, Row> {
    let state = |(it, _): &Row| match (it.leader, it.lagging().as_slice()) {
        (None, _) => layout::badge(Tone::Bad, "no leader"),
        (_, []) => layout::badge(Tone::Plain, "moving"),
        (_, lagging) => layout::badge(Tone::Warn, format!("broker {} behind", format::ids(lagging))),
    };
    let reassignment = |(it, progress): &Row| {
        html! {
            @if !it.adding.is_empty() { "adds " (format::ids(&it.adding)) " " }
            @if !it.removing.is_empty() { "removes " (format::ids(&it.removing)) " " }
            @if let Some(Progress { percent, forecast }) = progress {
                progress max="100" value=(percent) {} " " span.quiet { (percent) " % copied" }
                @if let Some(forecast) = forecast { span.quiet { ", " (forecast) } }
            }
        }
    };
    Table::<Row>::new("No partitions found.")
        .text("Partition", |(it, _)| html! { (layout::topic_link(&it.topic)) " " span.tag { (it.partition) } })
        .text("State", state)
        .text("Leader", |(it, _)| html! { (format::known(it.leader, |id| id.to_string())) })
        .wide()
        .text("Replicas", |(it, _)| html! { (format::ids(&it.replicas)) })
        .wide()
        .text("Reassignment", reassignment)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partition(number: i32, leader: Option<i32>, isr: &[i32]) -> PartitionState {
        let (topic, replicas, isr) = ("orders".to_owned(), vec![1, 2, 3], isr.to_vec());
        PartitionState { topic, partition: number, leader, replicas, isr, ..PartitionState::default() }
    }

    #[test]
    fn partitions_without_a_leader_come_first() {
        let reassigning = PartitionState { adding: vec![4], removing: vec![1], ..partition(3, Some(2), &[1, 2, 3]) };
        let all = vec![
            partition(0, Some(1), &[1, 2, 3]),
            reassigning,
            partition(1, Some(1), &[1, 2]),
            partition(2, None, &[]),
        ];
        assert_eq!(summary(&all).into_string().matches("1 without a leader").count(), 1);
        let shown = incomplete(all);
        assert_eq!(shown.iter().map(|it| it.partition).collect::<Vec<_>>(), [2, 1, 3]);
        let page = table().all(&[(shown[2].clone(), Some(Progress { percent: 43, forecast: None }))]).into_string();
        assert!(page.contains("adds 4 removes 1 ") && page.contains("43 % copied"), "{page}");
    }
}
