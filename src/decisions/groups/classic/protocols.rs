//! Protocol selection and subscribed topics of a classic group.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::TopicName;
use sorting::Collect as _;

use super::{ClassicGroup, GroupState, Member};
use crate::Protocol;
use crate::protocol::ConsumerProtocolSubscription;

/// The size of the largest subscription that `topics_in` decodes for the group's rebalance history.
const MAX_DECODED_BYTES: usize = 64 << 10;

impl ClassicGroup {
    /// Updates how many members support each protocol, when `member` is added or removed.
    pub(super) fn count_protocols(&mut self, member: &Member, added: bool) {
        for protocol in &member.protocols {
            if added {
                *self.supported_protocols.entry(protocol.name.clone()).or_default() += 1;
            } else if let Some(count) = self.supported_protocols.get_mut(&protocol.name) {
                *count -= 1;
                if *count == 0 {
                    self.supported_protocols.remove(&protocol.name);
                }
            }
        }
    }

    /// Returns true if a member with these protocols could join: one of the protocols must be common to all members
    /// (`ClassicGroup.supportsProtocols`).
    pub(super) fn supports(&self, protocol_type: &str, protocols: &[Protocol]) -> bool {
        if self.state == GroupState::Empty {
            return !protocol_type.is_empty() && !protocols.is_empty();
        }
        let by_all = |protocol: &Protocol| self.is_supported_by_all(&protocol.name);
        self.protocol_type.as_deref() == Some(protocol_type) && protocols.iter().any(by_all)
    }

    fn is_supported_by_all(&self, protocol: &str) -> bool {
        self.supported_protocols.get(protocol).copied().unwrap_or_default() == self.members.len()
    }

    /// Selects the protocol with the most votes (`ClassicGroup.selectProtocol`). Each member votes for the first of its
    /// protocols that all members support. In a tie, the protocol that received a vote earliest wins.
    pub(super) fn select_protocol(&self) -> Option<String> {
        let mut votes: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
        for (index, member) in self.members.values().enumerate() {
            if let Some(vote) = member.protocols.iter().find(|it| self.is_supported_by_all(&it.name)) {
                votes.entry(&vote.name).or_insert((0, usize::MAX - index)).0 += 1;
            }
        }
        votes.into_iter().max_by_key(|(_, votes)| *votes).map(|(protocol, _)| protocol.to_owned())
    }

    /// Returns the total size of the members' metadata for the selected protocol. Check the size before decoding the
    /// subscriptions: once decoded, they can take twenty times as much memory.
    pub(super) fn metadata_bytes(&self) -> usize {
        self.members.values().map(|member| member.metadata(self.protocol.as_deref()).len()).sum()
    }

    /// Returns the topics that the members subscribe to (`ClassicGroup.computeSubscribedTopics`). Returns `None` if the
    /// protocol type is not `consumer`, the members have no selected protocol yet, or a subscription cannot be decoded.
    pub(super) fn subscribed_topics(&self) -> Option<Arc<BTreeSet<TopicName>>> {
        if !self.is_consumer_type() {
            return None;
        }
        if self.members.is_empty() {
            return Some(Arc::default());
        }
        let protocol = Some(self.protocol.as_deref()?);
        let mut topics = BTreeSet::new();
        for member in self.members.values() {
            topics.extend(ConsumerProtocolSubscription::topics_of(&member.metadata(protocol))?);
        }
        Some(Arc::new(topics))
    }

    /// Returns the topics that a member subscribes to; `None` if the protocol type is not `consumer` or the
    /// subscription is malformed or larger than `MAX_DECODED_BYTES`.
    pub(super) fn topics_in(&self, protocols: &[Protocol]) -> Option<BTreeSet<TopicName>> {
        let preferred = protocols.first().filter(|_| self.is_consumer_type())?;
        if preferred.metadata.len() > MAX_DECODED_BYTES {
            return None;
        }
        Some(ConsumerProtocolSubscription::topics_of(&preferred.metadata)?.collect_set())
    }

    /// Returns true if the group subscribes to this topic. A `consumer` group whose subscriptions are unknown or
    /// undecodable counts as subscribed to every topic.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        match &self.subscribed {
            Some(topics) => topics.contains(topic),
            None => self.is_consumer_type(),
        }
    }
}
