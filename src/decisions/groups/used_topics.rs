//! Finds the topics that groups depend on, so that `ottla topic list --unused` never lists them.

use std::collections::BTreeSet;

use model::TopicName;

use crate::protocol::ConsumerProtocolSubscription;
use crate::{Group, GroupId, Groups, State};

/// Asks for the topics that the groups of a coordinator depend on.
#[derive(Clone, Debug, PartialEq)]
pub struct FindUsedTopics;

/// The reply to [`FindUsedTopics`].
#[derive(Clone, Debug, Default, PartialEq)]
pub struct UsedTopics {
    /// The topics for which a group has offsets, or to which a member subscribes.
    pub topics: BTreeSet<TopicName>,
    /// The ids of all groups.
    pub groups: BTreeSet<GroupId>,
}

impl UsedTopics {
    /// Returns true if the topic is named like an internal topic of a Kafka Streams application that has a group, such
    /// as `billing-totals-changelog` for the group `billing`. An application reads a changelog only when it restores
    /// its state, and commits no offsets for it.
    pub fn is_of_streams_application(&self, topic: &str) -> bool {
        let is_internal = topic.ends_with("-changelog") || topic.ends_with("-repartition");
        is_internal && topic.match_indices('-').any(|(at, _)| self.groups.contains(&topic[..at]))
    }
}

impl Groups {
    /// Returns `None` if the subscription of a member cannot be decoded, because it may name any topic.
    pub(crate) fn used_topics(&self, state: &State) -> Option<UsedTopics> {
        let mut used = UsedTopics::default();
        for (id, group) in &state.groups {
            used.groups.insert(id.clone());
            used.topics.extend(state.offsets.topics_of(id).cloned());
            match group {
                Group::Classic(_) => {}
                Group::Consumer(group) => used.topics.extend(group.topics().keys().cloned()),
                Group::Share(group) => used.topics.extend(group.used_topics().cloned()),
                Group::Streams(group) => used.topics.extend(group.source_topics().cloned()),
            }
        }
        // Read each member's own subscription. That of the whole group is renewed only at the end of a rebalance.
        for group in self.classic_groups.values().filter(|group| group.is_consumer_type()) {
            for protocol in group.members.values().filter_map(|member| member.protocols.first()) {
                used.topics.extend(ConsumerProtocolSubscription::topics_of(&protocol.metadata)?);
            }
        }
        Some(used)
    }
}
