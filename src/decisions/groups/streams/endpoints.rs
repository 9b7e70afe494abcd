//! Tells members which instance to ask for a key, in interactive queries (`EndpointToPartitionsManager`).

use model::{PartitionIndex, TopicName};

use super::group::StreamsGroup;
use super::member::Endpoint;
use super::tasks::{Role, by_subtopology};
use crate::ClusterView;

/// Some partitions of a topic.
pub type TopicPartitions = (TopicName, Vec<PartitionIndex>);

/// The endpoint of a member, with the input partitions of its tasks.
#[derive(Clone, Debug, PartialEq)]
pub struct EndpointPartitions {
    /// The endpoint.
    pub endpoint: Endpoint,
    /// The partitions of its active tasks.
    pub active: Vec<TopicPartitions>,
    /// The partitions of its standby and warm-up tasks.
    pub standby: Vec<TopicPartitions>,
}

/// Returns an entry for each member that has an endpoint.
pub(super) fn endpoints(group: &StreamsGroup, cluster: &ClusterView) -> Vec<EndpointPartitions> {
    let subtopologies = group.topology.as_deref().map(super::Topology::by_id).unwrap_or_default();
    let entries = group.members().filter_map(|member| {
        let endpoint = member.metadata.endpoint.clone()?;
        let partitions = |roles: &[Role]| {
            let mut list = Vec::new();
            for (id, tasks) in by_subtopology(member.assigned.keys(), roles) {
                for topic in subtopologies.get(id).into_iter().flat_map(|it| it.inputs()) {
                    // A subtopology has as many tasks as its largest input has partitions. A smaller input has no
                    // partition for the higher-numbered tasks, so leave those out.
                    let count = cluster.topic(topic).map_or(0, crate::Topic::partitions);
                    let existing: Vec<_> = tasks.iter().copied().take_while(|partition| partition.0 < count).collect();
                    list.extend((!existing.is_empty()).then(|| (topic.clone(), existing)));
                }
            }
            list
        };
        Some(EndpointPartitions {
            endpoint,
            active: partitions(&[Role::Active]),
            standby: partitions(&[Role::Standby, Role::Warmup]),
        })
    });
    entries.collect()
}
