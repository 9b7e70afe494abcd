//! Shows the progress of partition reassignments on stderr, if stderr is a terminal.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{IsTerminal as _, stderr};

use client::cluster::Cluster;
use client::protocol::topic_name;
use host::task::compiled_once;
use kafka_protocol::messages::DescribeLogDirsRequest;
use kafka_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use sorting::Collect as _;

use super::plan::Move;
use super::state::PartitionState;
use crate::report;

/// The progress of a plan.
#[derive(Debug)]
pub struct Progress<'a> {
    plan: &'a [Move],
    is_shown: bool,
}

/// The sizes of replicas, by broker, topic and partition.
type Sizes = BTreeMap<(i32, String, i32), i64>;

impl<'a> Progress<'a> {
    /// Creates the progress display. With an empty plan, only the number of remaining moves is shown.
    pub fn new(plan: &'a [Move]) -> Self {
        Self { plan, is_shown: stderr().is_terminal() }
    }

    /// Shows the number of partitions that are left, and the percentage copied.
    pub async fn show(&self, cluster: &mut Cluster, left: usize) {
        if self.is_shown {
            let (copied, total) = copied(self.plan, &sizes(cluster, self.plan).await);
            let bar = if total > 0 { format!("{} copied, ", bar(copied * 100 / total)) } else { String::new() };
            report::progress(&format!("{bar}{left} partitions left"));
        }
    }

    /// Clears the progress line.
    pub fn end(&mut self) {
        if self.is_shown {
            report::progress("");
        }
    }
}

pub(crate) fn bar(percent: i64) -> String {
    format!("[{:-<25}] {percent} %", "#".repeat(usize::try_from(percent / 4).unwrap_or_default()))
}

/// Returns the percentage of each partition's data that has been copied to its new replicas. An entry is `None` if
/// there is nothing to copy, or if the brokers do not respond.
#[compiled_once]
pub async fn percent_copied(cluster: &mut Cluster, partitions: &[&PartitionState]) -> Vec<Option<i64>> {
    let moves: Vec<Move> = partitions.iter().map(|partition| Move::new(partition, partition.target())).collect();
    let sizes = sizes(cluster, &moves).await;
    let percent = |planned: &Move| {
        let (copied, total) = copied(std::slice::from_ref(planned), &sizes);
        (total > 0).then(|| copied * 100 / total)
    };
    moves.iter().map(percent).collect()
}

/// Returns the sizes of the replicas in a plan, skipping brokers that do not respond.
async fn sizes(cluster: &mut Cluster, plan: &[Move]) -> Sizes {
    let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for planned in plan {
        topics.entry(&planned.topic).or_default().push(planned.partition);
    }
    let topic = |(name, partitions): (&str, Vec<i32>)| {
        DescribableLogDirTopic::default().with_topic(topic_name(name)).with_partitions(partitions)
    };
    let request = DescribeLogDirsRequest::default().with_topics(Some(topics.into_iter().map(topic).collect()));
    let brokers: BTreeSet<i32> =
        plan.iter().flat_map(|planned| planned.from.iter().chain(&planned.to)).copied().collect_set();
    let mut sizes = Sizes::new();
    for (id, response) in cluster.call_brokers(brokers.into_iter().map(|id| (id, &request)).collect()).await {
        let Ok(response) = response else { continue };
        for topic in response.results.iter().flat_map(|dir| &dir.topics) {
            for partition in topic.partitions.iter().filter(|partition| !partition.is_future_key) {
                sizes.insert((id, topic.name.to_string(), partition.partition_index), partition.partition_size);
            }
        }
    }
    sizes
}

/// Returns the bytes copied to new replicas so far, and the total to copy.
fn copied(plan: &[Move], sizes: &Sizes) -> (i64, i64) {
    let size = |planned: &Move, id: &i32| {
        sizes.get(&(*id, planned.topic.clone(), planned.partition)).copied().unwrap_or_default()
    };
    let mut sum = (0, 0);
    for planned in plan {
        let full_size = planned.from.iter().map(|id| size(planned, id)).max().unwrap_or_default();
        for id in planned.to.iter().filter(|id| !planned.from.contains(id)) {
            sum = (sum.0 + size(planned, id).min(full_size), sum.1 + full_size);
        }
    }
    sum
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_is_measured_against_the_largest_existing_replica() {
        let plan =
            [Move { topic: "orders".to_owned(), partition: 0, from: vec![1, 2], to: vec![1, 3, 4], ..Move::default() }];
        let sizes = [(1, 100), (2, 90), (3, 40)].map(|(id, size)| ((id, "orders".to_owned(), 0), size));
        assert_eq!(copied(&plan, &Sizes::from(sizes)), (40, 200));
    }
}
