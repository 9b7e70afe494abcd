//! Expiration of committed offsets after `offsets.retention.minutes`, and deletion of groups that are left empty
//! (KIP-211). `keep.rs` decides which offsets stay for longer.

use std::collections::BTreeSet;

use model::{Timestamp, TopicId, TopicName, TopicPartition};
use sorting::Collect as _;

use super::CommittedOffset;
use super::delete::tombstone;
use super::keep::LogStarts;
use crate::classic::GroupState;
use crate::{ClusterView, Decision, Effect, Group, GroupId, Groups, State};

/// The start of an offset's retention period (`OffsetExpirationCondition`).
#[derive(Clone, Copy)]
enum ExpirationBase {
    /// The time at which the offset was committed.
    Commit,
    /// The time at which the group became empty.
    Empty(Timestamp),
}

/// A group with offsets whose retention has passed, or with nothing at all.
pub(super) struct OverdueGroup<'a> {
    pub id: &'a GroupId,
    pub group: &'a Group,
    pub offsets: Vec<OverdueOffset<'a>>,
    /// True if the group has no members and no other offsets, so that it is deleted along with these.
    pub has_nothing_else: bool,
}

/// An offset whose retention has passed.
pub(super) struct OverdueOffset<'a> {
    pub at: TopicPartition,
    pub committed: &'a CommittedOffset,
    /// The start of the retention period.
    pub idle_since: Timestamp,
}

impl Groups {
    /// Deletes expired offsets, and groups with neither members nor offsets
    /// (`GroupCoordinatorShard.cleanupGroupMetadata`).
    pub(crate) fn expire(&mut self, state: &State, log_starts: &LogStarts, out: &mut Decision) {
        let now = self.expiry_clock.now();
        let mut kept = Vec::new();
        for mut group in self.overdue_groups(state) {
            for offset in std::mem::take(&mut group.offsets) {
                if self.keeps(&offset, now, log_starts) {
                    group.offsets.push(offset);
                } else {
                    out.records.push(tombstone(group.id, &offset.at.topic, offset.at.partition));
                }
            }
            if group.offsets.is_empty() {
                self.delete_overdue(&group, out);
            } else {
                kept.push(group);
            }
        }
        let over_budget = self.take_over_budget(&mut kept);
        for group in &over_budget {
            self.delete_overdue(group, out);
        }
        if !over_budget.is_empty() {
            out.effects.push(Effect::ReportOverBudget(over_budget.iter().map(|group| group.id.clone()).collect()));
        }
        self.set_kept_groups(&kept);
    }

    /// Deletes the overdue offsets of a group, and the group itself if it has nothing else.
    fn delete_overdue(&mut self, overdue: &OverdueGroup<'_>, out: &mut Decision) {
        for offset in &overdue.offsets {
            out.records.push(tombstone(overdue.id, &offset.at.topic, offset.at.partition));
        }
        if overdue.has_nothing_else {
            self.delete_group(overdue.id, overdue.group, out);
        }
    }

    /// Returns the groups and the offsets that Kafka would delete now.
    pub(super) fn overdue_groups<'a>(&self, state: &'a State) -> Vec<OverdueGroup<'a>> {
        let mut groups = Vec::new();
        for (id, group) in &state.groups {
            // A share group never expires, because its progress is stored by the share coordinators, not in committed
            // offsets.
            if matches!(group, Group::Share(_)) {
                continue;
            }
            let overdue = self.overdue_group(state, id, group);
            if overdue.has_nothing_else || !overdue.offsets.is_empty() {
                groups.push(overdue);
            }
        }
        groups
    }

    fn overdue_group<'a>(&self, state: &'a State, id: &'a GroupId, group: &'a Group) -> OverdueGroup<'a> {
        let has_nothing_else = self.is_empty(id, group) && !state.offsets.has_open(id);
        let mut overdue = OverdueGroup { id, group, offsets: Vec::new(), has_nothing_else };
        let base = self.expiration_base(id, group);
        for (topic, partitions) in state.offsets.of_group(id).into_iter().flatten() {
            let Some(base) = base.filter(|_| !self.is_subscribed(id, group, topic)) else {
                overdue.has_nothing_else = false;
                continue;
            };
            for (partition, committed) in partitions {
                let idle_since = self.idle_since(committed, base);
                if self.is_overdue(committed, idle_since) && !state.offsets.is_unstable(id, topic, *partition) {
                    let at = TopicPartition { topic: topic.clone(), partition: *partition };
                    overdue.offsets.push(OverdueOffset { at, committed, idle_since });
                } else {
                    overdue.has_nothing_else = false;
                }
            }
        }
        overdue
    }

    fn idle_since(&self, committed: &CommittedOffset, base: ExpirationBase) -> Timestamp {
        match base {
            ExpirationBase::Commit => committed.committed_at,
            // A kept group may have been empty for months. An offset that an operator has just set is not that old.
            ExpirationBase::Empty(at) if self.settings.keeps_overdue_offsets => at.max(committed.committed_at),
            ExpirationBase::Empty(at) => at,
        }
    }

    /// Returns true if the offset's retention has passed (`OffsetExpirationConditionImpl`).
    fn is_overdue(&self, committed: &CommittedOffset, idle_since: Timestamp) -> bool {
        let now = self.expiry_clock.now();
        match committed.expires_at {
            Some(at) => now >= at,
            None => now.0.saturating_sub(idle_since.0) >= self.settings.offsets_retention_ms,
        }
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
