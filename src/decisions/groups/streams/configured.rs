//! A topology applied to the topics of the cluster: its tasks, and its internal topics (`InternalTopicManager`).

mod partition_counts;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use model::{ApiError, TopicName, java_order};
use sorting::Collect as _;

use self::partition_counts::PartitionCounts;
use super::assignor::Workload;
use super::status::{Status, StatusCode};
use super::tasks::SubtopologyId;
use super::topology::{InternalTopic, Subtopology, Topology};
use crate::ClusterView;

/// The maximum number of partitions that all subtopologies of a group may read together. This limits the number of
/// tasks, so that a single member's assignment fits in a batch of the default size. It also limits the partition lists
/// for interactive queries.
pub const MAX_INPUT_PARTITIONS: i64 = 50_000;

/// The tasks and internal topics that result from a topology and the existing topics (`ConfiguredTopology`).
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Configured {
    /// Why no tasks can be assigned; `None` if the topology is ready.
    pub problem: Option<Status>,
    /// The tasks of each subtopology; empty unless the topology is ready.
    pub workloads: BTreeMap<SubtopologyId, Workload>,
    /// The internal topics to create, with their partition counts.
    pub missing: Vec<InternalTopic>,
}

/// Why a topology cannot be configured.
enum Failure {
    /// The cluster's topics do not fit the topology. Changing the topics may help.
    Topics(Status),
    /// The topology itself is invalid.
    Topology(ApiError),
}

impl Configured {
    /// # Errors
    /// STREAMS_INVALID_TOPOLOGY.
    pub(super) fn of(topology: &Topology, cluster: &ClusterView) -> Result<Self, ApiError> {
        match configure(topology, cluster) {
            Ok(configured) => Ok(configured),
            Err(Failure::Topics(status)) => Ok(Self { problem: Some(status), ..Self::default() }),
            Err(Failure::Topology(error)) => Err(error),
        }
    }

    pub(super) fn is_ready(&self) -> bool {
        self.problem.is_none()
    }
}

fn configure(topology: &Topology, cluster: &ClusterView) -> Result<Configured, Failure> {
    let sources = topology.subtopologies.iter().flat_map(|it| &it.sources);
    let absent = sources.filter(|topic| cluster.topic(topic).is_none()).collect_set();
    if !absent.is_empty() {
        let detail = format!("Source topics {} are missing.", summary(absent.into_iter()));
        return Err(Failure::Topics(StatusCode::MissingSourceTopics.with(detail)));
    }
    let counts = PartitionCounts::decide(topology, cluster)?;
    let inputs = topology.subtopologies.iter().flat_map(Subtopology::inputs);
    let partitions: i64 = inputs.map(|topic| i64::from(counts.of(topic))).sum();
    if partitions > MAX_INPUT_PARTITIONS {
        return Err(incorrectly_partitioned(format!(
            "The topology reads {partitions} partitions, but a streams group can read at most {MAX_INPUT_PARTITIONS}."
        )));
    }
    let missing = missing_topics(topology, &counts, cluster)?;
    if !missing.is_empty() {
        let detail = format!("Internal topics are missing: {}", summary(missing.iter().map(|topic| &topic.name)));
        let problem = Some(StatusCode::MissingInternalTopics.with(detail));
        return Ok(Configured { problem, missing, ..Configured::default() });
    }
    let workload = |it: &Subtopology| Workload { tasks: counts.tasks(it), is_stateful: !it.changelogs.is_empty() };
    let workloads = topology.subtopologies.iter().map(|it| (it.id.clone(), workload(it))).collect_map();
    Ok(Configured { workloads, ..Configured::default() })
}

/// Returns the internal topics that do not exist. Fails if one exists with the wrong number of partitions.
fn missing_topics(
    topology: &Topology,
    counts: &PartitionCounts<'_>,
    cluster: &ClusterView,
) -> Result<Vec<InternalTopic>, Failure> {
    let internal = topology.subtopologies.iter().flat_map(Subtopology::internal_topics);
    let internal = internal.map(|topic| (&topic.name, topic)).collect_map();
    let mut missing = Vec::new();
    for (name, topic) in &internal {
        let expected = counts.needed(topic);
        match cluster.topic(name).map(crate::Topic::partitions) {
            None => missing.push(InternalTopic { partitions: expected, ..InternalTopic::clone(topic) }),
            Some(found) if found == expected => {}
            Some(found) => {
                return Err(incorrectly_partitioned(format!(
                    "Existing topic {name} has different number of partitions: expected {expected}, found {found}"
                )));
            }
        }
    }
    java_order::java_map_filled(&mut missing, internal.len(), |topic| topic.name.as_str());
    Ok(missing)
}

fn incorrectly_partitioned(detail: String) -> Failure {
    Failure::Topics(StatusCode::IncorrectlyPartitionedTopics.with(detail))
}

/// Names the first three topics, and counts the rest.
fn summary<'a>(mut topics: impl Iterator<Item = &'a TopicName>) -> String {
    let named = topics.by_ref().take(3).map(TopicName::as_str).collect::<Vec<_>>().join(", ");
    match topics.count() {
        0 => named,
        more => format!("{named} and {more} additional topics"),
    }
}
