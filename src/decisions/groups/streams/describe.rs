//! StreamsGroupDescribe: a group with its topology, its members and their tasks.

use std::sync::Arc;

use model::ApiError;
use sorting::Order as _;

use super::group::StreamsGroup;
use super::member::Member;
use super::soft_state::ReportedOffsets;
use super::tasks::Tasks;
use super::topology::Topology;
use crate::{Groups, State};

/// A request to describe the streams group with this id.
#[derive(Clone, Debug, PartialEq)]
pub struct StreamsGroupDescribe(pub String);

/// A streams group as StreamsGroupDescribe returns it.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribedStreamsGroup {
    /// `Empty`, `NotReady`, `Assigning`, `Reconciling` or `Stable`.
    pub state: &'static str,
    /// The group epoch.
    pub epoch: i32,
    /// The epoch of the target assignment.
    pub assignment_epoch: i32,
    /// The topology, sorted by id and name. If it is ready, its internal topics have their real partition counts.
    pub topology: Option<Topology>,
    /// The members.
    pub members: Vec<DescribedStreamsMember>,
}

/// A member as StreamsGroupDescribe returns it.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribedStreamsMember {
    /// The member, with its current assignment.
    pub member: Arc<Member>,
    /// The target assignment.
    pub target: Arc<Tasks>,
    /// The task offsets that the member last reported to this coordinator.
    pub reported: ReportedOffsets,
}

impl Groups {
    pub(crate) fn describe_streams(&self, state: &State, id: &str) -> Result<DescribedStreamsGroup, ApiError> {
        let group: &StreamsGroup = state.find(id)?;
        let members = group.members().map(|member| DescribedStreamsMember {
            member: member.clone(),
            target: group.target(&member.id),
            reported: self.streams.offsets(id, &member.id).cloned().unwrap_or_default(),
        });
        Ok(DescribedStreamsGroup {
            state: group.state_name(),
            epoch: group.epoch,
            assignment_epoch: group.assignment_epoch,
            topology: group.topology.as_deref().map(|topology| self.described_topology(id, topology.clone())),
            members: members.collect(),
        })
    }

    fn described_topology(&self, id: &str, mut topology: Topology) -> Topology {
        let checked = self.streams.get(id).and_then(|it| it.checked.as_ref());
        let is_ready = checked.is_some_and(|it| it.configured.is_ready());
        topology.subtopologies.order_by(|a, b| a.id.cmp(&b.id));
        for subtopology in &mut topology.subtopologies {
            subtopology.sources.order();
            subtopology.repartition_sinks.order();
            for topics in [&mut subtopology.repartition_sources, &mut subtopology.changelogs] {
                topics.order_by(|a, b| a.name.cmp(&b.name));
                for topic in topics.iter_mut().filter(|_| is_ready) {
                    topic.partitions =
                        self.cluster.topic(&topic.name).map_or(topic.partitions, crate::Topic::partitions);
                }
            }
        }
        topology
    }
}
