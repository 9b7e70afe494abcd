//! Expiration of committed offsets after `offsets.retention.minutes`, and deletion of groups that are left empty
//! (KIP-211).

use std::collections::BTreeSet;

use model::{Timestamp, TopicId, TopicName};
use sorting::Collect as _;

use super::CommittedOffset;
use super::delete::tombstone;
use crate::classic::GroupState;
use crate::{ClusterView, Decision, Group, GroupId, Groups, State};

/// The start of an offset's retention period (`OffsetExpirationCondition`).
#[derive(Clone, Copy)]
enum ExpirationBase {
    /// The time at which the offset was committed.
    Commit,
    /// The time at which the group became empty.
    Empty(Timestamp),
}

impl Groups {
    /// Deletes expired offsets, and groups with neither members nor offsets
    /// (`GroupCoordinatorShard.cleanupGroupMetadata`).
    pub(crate) fn expire(&mut self, state: &State, now: Timestamp, out: &mut Decision) {
        for (id, group) in &state.groups {
            // A share group never expires, because its progress is stored by the share coordinators, not in committed
            // offsets.
            let may_expire = !matches!(group, Group::Share(_));
            if may_expire && self.expire_offsets(state, now, id, group, out) && self.is_empty(id, group) {
                self.delete_group(id, group, out);
            }
        }
    }

    /// Deletes the expired offsets of a group. Returns true if the group has no committed or pending offsets left.
    fn expire_offsets(&self, state: &State, now: Timestamp, id: &GroupId, group: &Group, out: &mut Decision) -> bool {
        let Some(topics) = state.offsets.of_group(id) else { return !state.offsets.has_open(id) };
        let Some(base) = self.expiration_base(id, group) else { return false };
        let mut all_expired = true;
        for (topic, partitions) in topics {
            if self.is_subscribed(id, group, topic) {
                all_expired = false;
                continue;
            }
            for (partition, committed) in partitions {
                if self.is_expired(committed, base, now) && !state.offsets.is_unstable(id, topic, *partition) {
                    out.records.push(tombstone(id, topic, *partition));
                } else {
                    all_expired = false;
                }
            }
        }
        all_expired && !state.offsets.has_open(id)
    }

    /// Returns true if the offset's retention has passed (`OffsetExpirationConditionImpl`).
    fn is_expired(&self, committed: &CommittedOffset, base: ExpirationBase, now: Timestamp) -> bool {
        match (committed.expires_at, base) {
            (Some(at), _) => now >= at,
            (None, ExpirationBase::Commit) => self.retention_has_passed(committed.committed_at, now),
            (None, ExpirationBase::Empty(at)) => self.retention_has_passed(at, now),
        }
    }

    fn retention_has_passed(&self, since: Timestamp, now: Timestamp) -> bool {
        now.0.saturating_sub(since.0) >= self.settings.offsets_retention_ms
    }

    /// Returns when the retention period of the group's offsets starts. The offsets of a topic that a member subscribes
    /// to never expire, whatever this returns. Returns `None` if no offsets expire in the group's current state
    /// (`ClassicGroup.offsetExpirationCondition`).
    fn expiration_base(&self, id: &GroupId, group: &Group) -> Option<ExpirationBase> {
        let saved = match group {
            Group::Share(_) => return None,
            Group::Classic(saved) => saved,
            Group::Consumer(_) | Group::Streams(_) => return Some(ExpirationBase::Commit),
        };
        let (state, is_simple_group, since) = match self.classic_group(id) {
            None => {
                let since = Some(saved.current_state_timestamp).filter(|it| it.0 != -1);
                (GroupState::Empty, saved.protocol_type.is_empty(), since)
            }
            Some(classic) => (classic.state, classic.protocol_type.is_none(), classic.state_since),
        };
        match state {
            _ if is_simple_group => Some(ExpirationBase::Commit),
            GroupState::Empty => Some(since.map_or(ExpirationBase::Commit, ExpirationBase::Empty)),
            GroupState::Stable => self
                .classic_group(id)
                .filter(|it| it.is_consumer_type() && it.subscribed.is_some())
                .map(|_| ExpirationBase::Commit),
            GroupState::PreparingRebalance | GroupState::CompletingRebalance => None,
        }
    }
}

/// Deletes the offsets of the topics in `deleted`, including offsets without a topic id and pending offsets of open
/// transactions. Keeps the offsets of a recreated topic (same name, different topic id).
pub(crate) fn delete_topic_offsets(state: &State, deleted: &[(TopicName, TopicId)], out: &mut Decision) {
    let pending = state.offsets.pending.values().flat_map(|groups| groups.iter());
    for (group, topics) in state.offsets.committed.iter().chain(pending) {
        for (name, id) in deleted {
            for (partition, committed) in topics.get(name).into_iter().flatten() {
                if committed.topic_id.is_zero() || committed.topic_id == *id {
                    out.records.push(tombstone(group, name, *partition));
                }
            }
        }
    }
}

/// Deletes leftover offsets of topics that `cluster` lists as recently deleted. Keeps offsets without a topic id,
/// because they may belong to a recreated topic. Also keeps offsets that an open transaction is about to replace.
pub(crate) fn delete_orphaned_offsets(state: &State, cluster: &ClusterView, out: &mut Decision) {
    let deleted: BTreeSet<TopicId> = cluster.deleted_topics().collect_set();
    if deleted.is_empty() {
        return;
    }
    for (group, topics) in &state.offsets.committed {
        for (name, partitions) in topics {
            for (partition, committed) in partitions {
                if deleted.contains(&committed.topic_id) && !state.offsets.is_unstable(group, name, *partition) {
                    out.records.push(tombstone(group, name, *partition));
                }
            }
        }
    }
}
