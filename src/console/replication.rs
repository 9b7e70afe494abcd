//! Offline and under-replicated partitions, ongoing reassignments, and the latest changes.

use std::collections::BTreeSet;

use maud::{Markup, html};
use tools::queries::{self, Cluster, PartitionState};
use web::Request;

use crate::changes::{self, Changes};
use crate::layout::{self, Column, link};
use crate::{Failure, changes::VisibleChange};

/// The maximum number of entries under "Latest changes".
const LATEST: usize = 20;

pub async fn page(request: &Request, mut cluster: Cluster, changes: Option<&Changes>) -> Result<Markup, Failure> {
    let all = queries::partitions(&mut cluster, None).await?;
    let topics: BTreeSet<&str> = all.iter().map(|partition| partition.topic.as_str()).collect();
    let mut latest = changes::visible(changes, &topics);
    latest.truncate(LATEST);
    let summary = summary(&all);
    let (shown, filter) = layout::filtered(request, incomplete(all), |partition| &partition.topic);
    let reassigning: Vec<&PartitionState> = shown.iter().filter(|partition| partition.is_reassigning()).collect();
    let copied = match reassigning.as_slice() {
        [] => vec![],
        partitions => queries::percent_copied(&mut cluster, partitions).await,
    };
    let content = html! {
        (summary)
        @if !shown.is_empty() || request.parameter("name").is_some() { (filter) (table(&shown, &copied)) }
        (history(&latest))
    };
    Ok(layout::page("Replication", "Replication", &content))
}

/// Returns the partitions that are offline, under-replicated or being reassigned, in that order.
fn incomplete(mut partitions: Vec<PartitionState>) -> Vec<PartitionState> {
    partitions.retain(|it| it.leader.is_none() || !it.lagging().is_empty() || it.is_reassigning());
    partitions.sort_by_key(|it| (it.leader.is_some(), it.lagging().is_empty()));
    partitions
}

fn summary(partitions: &[PartitionState]) -> Markup {
    let count = |matches: fn(&PartitionState) -> bool| partitions.iter().filter(|it| matches(it)).count();
    let number = |count: usize| layout::number(count as i64);
    let without_leader = count(|it| it.leader.is_none());
    let under_replicated = count(|it| !it.lagging().is_empty());
    let reassigning = count(PartitionState::is_reassigning);
    html! {
        @if without_leader + under_replicated == 0 {
            p.good { "All replicas of " (number(partitions.len())) " partitions are in sync." }
        } @else {
            p {
                "Of " (number(partitions.len())) " partitions, "
                span.bad[without_leader > 0] { (number(without_leader)) " have no leader" } " and "
                span.bad[under_replicated > 0] { (number(under_replicated)) " are under-replicated" } "."
            }
        }
        @if reassigning > 0 { p { (number(reassigning)) " are being reassigned." } }
    }
}

/// Returns a table of partitions. `copied` contains the progress of those that are being reassigned, in percent.
fn table(partitions: &[PartitionState], copied: &[Option<i64>]) -> Markup {
    let columns = [
        Column::Text("Partition"),
        Column::Text("Leader"),
        Column::Text("Not in sync"),
        Column::Text("Replicas"),
        Column::Text("Reassignment"),
    ];
    let mut copied = copied.iter();
    let row = |it: &PartitionState| {
        let percent = if it.is_reassigning() { copied.next().copied().flatten() } else { None };
        [
            html! { a href=(link("/topic", &[("name", &it.topic)])) { (it.name()) } },
            html! { @match it.leader { Some(id) => (id), None => span.bad { "none" } } },
            html! { span.bad { (layout::ids(&it.lagging())) } },
            html! { (layout::ids(&it.replicas)) },
            html! {
                @if !it.adding.is_empty() { "adds " (layout::ids(&it.adding)) " " }
                @if !it.removing.is_empty() { "removes " (layout::ids(&it.removing)) " " }
                @if let Some(percent) = percent { span.quiet { (percent) " % copied" } }
            },
        ]
    };
    layout::table(columns, partitions.iter().map(row))
}

fn history(latest: &[VisibleChange]) -> Markup {
    html! {
        h2 { "Latest changes" }
        @if latest.is_empty() { p.quiet { "None." } } @else { (changes::table(latest)) p { a href="/changes" { "All changes →" } } }
    }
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
        assert_eq!(summary(&all).into_string().matches("1 have no leader").count(), 1);
        let shown = incomplete(all);
        assert_eq!(shown.iter().map(|it| it.partition).collect::<Vec<_>>(), [2, 1, 3]);
        let page = table(&shown, &[Some(43)]).into_string();
        assert!(page.contains("adds 4 removes 1 <span class=\"quiet\">43 % copied</span>"), "{page}");
    }
}
