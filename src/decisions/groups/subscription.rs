//! The partitions that a group subscribes to, and which of them no member has.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use model::{PartitionIndex, TopicName, TopicPartition};

use crate::classic::GroupState;
use crate::consumer::ConsumerGroup;
use crate::protocol::ConsumerProtocolAssignment;
use crate::streams::StreamsGroup;
use crate::{ClusterView, Group, Groups, State, Topic};

/// A snapshot of a group's subscription and assignment. It shares its data with the coordinator, which therefore does
/// no work for each partition. That work is left to [`crate::watch`], which has a budget for it.
#[derive(Clone, Debug, PartialEq)]
pub struct Subscription {
    cluster: Arc<ClusterView>,
    members: Members,
}

#[derive(Clone, Debug, PartialEq)]
enum Members {
    /// The members have left. The topics in which the group has offsets stand for their subscription.
    Gone(Vec<TopicName>),
    Classic {
        topics: Arc<BTreeSet<TopicName>>,
        /// The assignment of each member; `None` during a rebalance.
        assignments: Option<Vec<Bytes>>,
    },
    Consumer(ConsumerGroup),
    Streams(StreamsGroup),
}

impl Groups {
    /// Returns `None` for a group that never had consumers as members, for a share group, and if the subscription of a
    /// member is unknown.
    pub(crate) fn subscription(&self, state: &State, id: &str, group: &Group) -> Option<Subscription> {
        let classic = self.classic_group(id).filter(|classic| !classic.members.is_empty());
        let members = match (classic, group) {
            (Some(classic), _) => {
                let mut assignments = None;
                if classic.state == GroupState::Stable {
                    assignments = Some(classic.members.values().map(|member| member.assignment.clone()).collect());
                }
                Members::Classic { topics: classic.subscribed.clone()?, assignments }
            }
            (None, Group::Share(_)) => return None,
            (None, Group::Classic(saved)) if saved.protocol_type != "consumer" => return None,
            (None, Group::Consumer(group)) if !group.is_empty() => Members::Consumer(group.clone()),
            (None, Group::Streams(group)) if !group.is_empty() => Members::Streams(group.clone()),
            (None, _) => Members::Gone(state.offsets.of_group(id)?.keys().cloned().collect()),
        };
        Some(Subscription { cluster: self.cluster.clone(), members })
    }
}

impl Subscription {
    /// Returns the subscribed topics that exist.
    pub(crate) fn topics(&self) -> impl Iterator<Item = (&TopicName, &Topic)> {
        let names: Vec<&TopicName> = match &self.members {
            Members::Gone(topics) => topics.iter().collect(),
            Members::Classic { topics, .. } => topics.iter().collect(),
            Members::Consumer(group) => group.topics().keys().collect(),
            Members::Streams(group) => group.source_topics().collect(),
        };
        names.into_iter().filter_map(|name| Some((name, self.cluster.topic(name)?)))
    }

    /// Returns all partitions of the subscribed topics.
    pub(crate) fn partitions(&self) -> impl Iterator<Item = TopicPartition> {
        self.topics().flat_map(|(name, topic)| {
            (0..topic.partitions()).map(move |index| TopicPartition::new(name.clone(), PartitionIndex(index)))
        })
    }

    /// Returns the partitions that no member has, although members subscribe to their topics. Returns `None` while a
    /// classic group rebalances, and if one of its assignments cannot be decoded.
    pub(crate) fn unowned(&self) -> Option<Vec<TopicPartition>> {
        let mut unowned = Vec::from_iter(self.partitions());
        match &self.members {
            Members::Gone(_) => unowned.clear(),
            Members::Classic { assignments, .. } => {
                let owned = decode(assignments.as_deref()?)?;
                unowned.retain(|at| !owned.contains(at));
            }
            Members::Consumer(group) => unowned.retain(|at| {
                self.cluster.topic(&at.topic).is_some_and(|topic| !group.is_owned(topic.id, at.partition))
            }),
            Members::Streams(group) => unowned.retain(|at| !group.is_owned(&at.topic, at.partition)),
        }
        Some(unowned)
    }
}

/// Returns the partitions of all assignments; `None` if one is malformed. Empty bytes are an empty assignment.
fn decode(assignments: &[Bytes]) -> Option<BTreeSet<TopicPartition>> {
    let mut owned = BTreeSet::new();
    for assignment in assignments.iter().filter(|bytes| !bytes.is_empty()) {
        for assigned in ConsumerProtocolAssignment::partitions_of(assignment)? {
            owned.extend(assigned.partitions.iter().map(|index| TopicPartition::new(assigned.topic.clone(), *index)));
        }
    }
    Some(owned)
}
