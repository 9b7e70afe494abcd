//! Derives the partition counts of internal topics (`RepartitionTopics`, `CopartitionedTopicsEnforcer`,
//! `ChangelogTopics`).
//!
//! The counts must equal Apache Kafka's, because either kind of broker may have created the topics. Kafka's counts
//! depend on the order in which it visits the subtopologies, which is that of a Java hash map.

use std::collections::{BTreeMap, BTreeSet};

use model::{TopicName, java_order};
use sorting::Collect as _;

use super::{Failure, incorrectly_partitioned};
use crate::ClusterView;
use crate::streams::topology::{InternalTopic, Subtopology, Topology, invalid};

/// The partition counts of a topology whose source topics exist.
pub(super) struct PartitionCounts<'a> {
    cluster: &'a ClusterView,
    /// The counts that internal topics should have.
    decided: BTreeMap<&'a TopicName, i32>,
}

impl<'a> PartitionCounts<'a> {
    pub(super) fn decide(topology: &'a Topology, cluster: &'a ClusterView) -> Result<Self, Failure> {
        let mut subtopologies: Vec<_> = topology.subtopologies.iter().collect();
        java_order::java_map_filled(&mut subtopologies, topology.subtopologies.len(), |it| &*it.id);
        let repartitioned = || topology.subtopologies.iter().flat_map(|it| &it.repartition_sources);
        let fixed = repartitioned().filter(|it| it.partitions != 0).map(|it| (&it.name, it.partitions)).collect_map();
        let mut counts = Self { cluster, decided: fixed.clone() };

        counts.derive_repartition_topics(subtopologies.clone())?;
        if repartitioned().any(|topic| !counts.decided.contains_key(&topic.name)) {
            return Err(Failure::Topology(invalid(
                "Failed to compute number of partitions for all repartition topics, because a repartition source topic \
                 is never used as a sink topic.",
            )));
        }
        let repartition_topics = repartitioned().map(|topic| &topic.name).collect_set();
        let fixed_counts = fixed.keys().map(|topic| counts.of(topic)).collect_set();
        let fixed = Fixed { topics: fixed.into_keys().collect_set(), counts: fixed_counts };
        for subtopology in &subtopologies {
            for group in &subtopology.copartition_groups {
                counts.copartition(subtopology.copartitioned(group).flatten(), &repartition_topics, &fixed)?;
            }
        }
        for subtopology in subtopologies {
            let tasks = counts.tasks(subtopology);
            if tasks == 0 {
                let message = format!("No source topics found for subtopology {}", subtopology.id);
                return Err(Failure::Topology(invalid(message)));
            }
            counts.decided.extend(subtopology.changelogs.iter().map(|topic| (&topic.name, tasks)));
        }
        Ok(counts)
    }

    /// Returns the partition count that a topic has, or will have once it is created.
    pub(super) fn of(&self, topic: &TopicName) -> i32 {
        let existing = self.cluster.topic(topic).map(crate::Topic::partitions);
        existing.or_else(|| self.decided.get(topic).copied()).unwrap_or(0)
    }

    /// Returns the partition count that an internal topic should have.
    pub(super) fn needed(&self, topic: &InternalTopic) -> i32 {
        if topic.partitions == 0 { self.decided.get(&topic.name).copied().unwrap_or(0) } else { topic.partitions }
    }

    /// Returns the number of tasks of a subtopology, which is the partition count of its largest input topic.
    pub(super) fn tasks(&self, subtopology: &Subtopology) -> i32 {
        subtopology.inputs().map(|topic| self.of(topic)).max().unwrap_or(0)
    }

    /// Derives the partition count of each repartition topic from a subtopology that writes to it. The topic gets as
    /// many partitions as that subtopology's largest input topic. Inputs whose own count is not yet known are ignored.
    fn derive_repartition_topics(&mut self, mut waiting: Vec<&'a Subtopology>) -> Result<(), Failure> {
        loop {
            let known = self.decided.len();
            waiting.retain(|subtopology| {
                let internal =
                    subtopology.repartition_sources.iter().filter_map(|it| self.decided.get(&it.name).copied());
                let Some(count) = subtopology.sources.iter().map(|topic| self.of(topic)).chain(internal).max() else {
                    return subtopology.repartition_sinks.iter().any(|topic| !self.decided.contains_key(topic));
                };
                for topic in &subtopology.repartition_sinks {
                    self.decided.entry(topic).or_insert(count);
                }
                false
            });
            if waiting.is_empty() {
                return Ok(());
            }
            if self.decided.len() == known {
                return Err(Failure::Topology(invalid(
                    "Failed to compute number of partitions for all repartition topics. There may be loops in the \
                     topology that cannot be resolved.",
                )));
            }
        }
    }

    /// Gives all repartition topics of a copartition group the same partition count. The first of these that exists is
    /// used: the count of the group's user topics, the count that the application has set for its repartition topics,
    /// or the largest count in the group.
    fn copartition(
        &mut self,
        group: impl Iterator<Item = &'a TopicName>,
        repartition_topics: &BTreeSet<&TopicName>,
        fixed: &Fixed<'_>,
    ) -> Result<(), Failure> {
        let (internal, external): (BTreeMap<_, _>, BTreeMap<_, _>) =
            group.map(|topic| (topic, self.of(topic))).partition(|(topic, _)| repartition_topics.contains(topic));
        let Some(largest) = internal.values().chain(external.values()).max() else { return Ok(()) };
        let (candidates, named) = match external.is_empty() {
            true => (&fixed.counts, &internal),
            false => (&external.values().copied().collect_set(), &external),
        };
        if candidates.len() > 1 {
            let named: Vec<_> = named.iter().map(|(topic, count)| format!("{topic}={count}")).collect();
            let named = named.join(", ");
            return Err(incorrectly_partitioned(format!(
                "Following topics do not have the same number of partitions: [{{{named}}}]"
            )));
        }
        let count = *candidates.first().unwrap_or(largest);
        for (topic, own) in internal {
            if own != count && fixed.topics.contains(topic) {
                return Err(incorrectly_partitioned(format!(
                    "Number of partitions [{own}] of repartition topic [{topic}] doesn't match number of partitions \
                     [{count}] of the source topic."
                )));
            }
            self.decided.insert(topic, count);
        }
        Ok(())
    }
}

/// The repartition topics whose partition counts the application has chosen, and those counts.
struct Fixed<'a> {
    topics: BTreeSet<&'a TopicName>,
    counts: BTreeSet<i32>,
}
