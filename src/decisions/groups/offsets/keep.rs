//! Keeps the offsets of idle groups for longer than Kafka does, unless `offsets.retention.minutes` is set.
//!
//! Kafka deletes an offset after seven idle days, even if the topic still has the records that follow it. A consumer
//! that returns then skips its backlog without an error. We keep such an *overdue* offset until one of these holds:
//!
//! 1. It has been idle for a year.
//! 2. The partition's leader has reported that the log starts above it. If no leader answers, the offset stays.
//! 3. The overdue offsets exceed their budget, and its group is the least likely to return.
//!
//! A restart or a move of the coordinator must not cost a group its place. So these rules use only what is stored in
//! the offsets topic, and the budget belongs to a partition of that topic, not to the broker that happens to lead it.
//!
//! Most overdue offsets belong to *leftovers*: groups that ran only once, such as those with a random id. Nobody watches
//! a leftover, and the memory limit shrinks only the room for leftovers. Any other group may fill [`MAX_BUDGET_BYTES`]
//! on every broker, so it loses nothing if its coordinator moves to a broker with less memory.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{InternalTopic, Offset, Timestamp, TopicPartition};
use sorting::Order as _;

use super::LASTING_USE_MS;
use super::expire::{OverdueGroup, OverdueOffset};
use crate::{Group, Groups, Record, State};

const YEAR_MS: i64 = 365 * 24 * 60 * 60 * 1_000;

/// The most memory for overdue offsets in one partition of the offsets topic. It suffices for about 1,800 small groups,
/// or 20,000 offsets.
const MAX_BUDGET_BYTES: usize = 4 << 20;
/// A partition that holds far more than its budget shrinks by this many times that budget in each check. Until their
/// tombstones are committed, deleted offsets take more than twice their memory. So a broker whose limit has just been
/// lowered would run out of memory if it deleted them all at once.
const SHARES_PER_CHECK: usize = 8;
/// What a group and an offset are estimated to take, besides their strings.
const GROUP_BYTES: usize = 2_048;
const OFFSET_BYTES: usize = 200;

/// The highest generation or group epoch that a group reaches if a single member joins once and leaves.
const EPOCH_AFTER_ONE_RUN: i32 = 3;

/// The log start offsets that partition leaders have reported.
pub type LogStarts = Arc<BTreeMap<TopicPartition, Offset>>;

/// Asks for the partitions whose log start offsets the next [`crate::Event::Expire`] needs.
#[derive(Clone, Debug, PartialEq)]
pub struct OverduePartitions;

/// A group that exists only because its overdue offsets are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kept {
    /// The group ran only once.
    Leftover,
    /// The group was used for longer, and is likely to return.
    Resting,
}

impl Groups {
    /// Returns true if an overdue offset stays, provided that the budget has room for it.
    pub(super) fn keeps(&self, overdue: &OverdueOffset<'_>, now: Timestamp, log_starts: &LogStarts) -> bool {
        let committed = overdue.committed;
        let has_chosen_retention = !self.settings.keeps_overdue_offsets || committed.expires_at.is_some();
        if has_chosen_retention || now.ms_since(overdue.idle_since) >= YEAR_MS {
            return false;
        }
        // No log starts below 0, so a negative offset is known to be useless.
        let log_start = log_starts.get(&overdue.at).copied().unwrap_or(Offset(0));
        committed.offset >= log_start
    }

    pub(crate) fn overdue_partitions(&self, state: &State) -> BTreeSet<TopicPartition> {
        let mut partitions = BTreeSet::new();
        if self.settings.keeps_overdue_offsets {
            for group in self.overdue_groups(state) {
                partitions.extend(group.offsets.into_iter().map(|offset| offset.at));
            }
        }
        partitions
    }

    /// Finds the groups that exist only because their overdue offsets are kept. Call it after loading.
    pub(crate) fn find_kept_groups(&mut self, state: &State) {
        if self.settings.keeps_overdue_offsets {
            let overdue = self.overdue_groups(state);
            self.set_kept_groups(&overdue);
        }
    }

    pub(super) fn set_kept_groups(&mut self, overdue: &[OverdueGroup<'_>]) {
        self.kept_groups.clear();
        for group in overdue {
            if group.has_nothing_else && !group.offsets.is_empty() {
                let kept = if group.is_leftover() { Kept::Leftover } else { Kept::Resting };
                self.kept_groups.insert(group.id.clone(), kept);
            }
        }
    }

    /// Returns true if a group ran only once, and has been idle for longer than Kafka's retention.
    pub(crate) fn is_leftover(&self, id: &str) -> bool {
        // A classic group writes no record until the first rebalance of its new members has ended.
        self.kept_groups.get(id) == Some(&Kept::Leftover) && self.classic_group(id).is_none()
    }

    /// Takes a group out of the kept groups if these records show that it is in use again, or delete it.
    pub(crate) fn update_kept_groups(&mut self, records: &[Record]) {
        if self.kept_groups.is_empty() {
            return;
        }
        for record in records {
            let group = match record {
                Record::OffsetCommit(key, Some(_)) | Record::TxnOffsetCommit(_, key, _) => &key.group,
                Record::GroupMetadata(key, _) => &key.group,
                Record::ConsumerGroupMetadata(key, _) => &key.group_id,
                Record::StreamsGroupMetadata(key, _) => &key.group_id,
                _ => continue,
            };
            self.kept_groups.remove(group.as_str());
        }
    }

    /// Removes the groups for which the budget has no room from `groups`, and returns them.
    pub(super) fn take_over_budget<'a>(&self, groups: &mut Vec<OverdueGroup<'a>>) -> Vec<OverdueGroup<'a>> {
        let leftover_budget_bytes = self.budget_for_leftovers(groups.iter().map(OverdueGroup::bytes).sum());
        let mut ranked = Vec::from_iter(groups.drain(..).map(|group| (Reverse(group.rank()), group)));
        ranked.order_by(|a, b| a.0.cmp(&b.0));
        let mut over_budget = Vec::new();
        let mut wanted_bytes = 0;
        for (_, group) in ranked {
            let budget_bytes = if group.is_leftover() { leftover_budget_bytes } else { MAX_BUDGET_BYTES };
            let bytes = group.bytes();
            // A group that could never fit must not push out the others.
            if bytes > budget_bytes {
                over_budget.push(group);
                continue;
            }
            wanted_bytes += bytes;
            if wanted_bytes <= budget_bytes {
                groups.push(group);
            } else {
                over_budget.push(group);
            }
        }
        over_budget
    }

    /// Returns the bytes up to which leftovers may fill this partition, whose overdue offsets take `used_bytes`.
    fn budget_for_leftovers(&self, used_bytes: usize) -> usize {
        // Divide by all partitions of the offsets topic, because this broker may have to lead them all after a failover.
        let topic = self.cluster.topic(InternalTopic::Offsets.name());
        let partitions = topic.map_or(0, |topic| topic.racks.len());
        let Some(share_bytes) = self.settings.kept_offsets_bytes.checked_div(partitions) else {
            return MAX_BUDGET_BYTES;
        };
        let after_one_step = used_bytes.saturating_sub(share_bytes.saturating_mul(SHARES_PER_CHECK));
        share_bytes.max(after_one_step).min(MAX_BUDGET_BYTES)
    }
}

/// What the stored records tell about the use of a group. A later variant is more likely to return.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Use {
    /// Nothing shows more than one short run, as of a tool with a random group id.
    Once,
    /// Members have joined several times. If Kafka has written the offsets, this may be all that shows of a long use.
    Rejoined,
    /// The group was in use for at least [`LASTING_USE_MS`].
    Lasting,
}

impl OverdueGroup<'_> {
    /// A group with members or with newer offsets is no leftover, even if it has committed these offsets only once.
    fn is_leftover(&self) -> bool {
        self.has_nothing_else && self.rank().0 == Use::Once
    }

    /// Returns the group's claim to the budget. The group with the lowest rank loses its offsets first.
    fn rank(&self) -> (Use, Timestamp) {
        let mut first_used = Timestamp(i64::MAX);
        let mut last_used = Timestamp(0);
        for offset in &self.offsets {
            first_used = first_used.min(offset.committed.used_since);
            last_used = last_used.max(offset.idle_since);
        }
        let epoch = match self.group {
            Group::Classic(group) => group.generation,
            Group::Consumer(group) => group.epoch,
            Group::Streams(group) => group.epoch,
            Group::Share(group) => group.epoch,
        };
        if last_used.ms_since(first_used) >= LASTING_USE_MS {
            (Use::Lasting, last_used)
        } else if epoch > EPOCH_AFTER_ONE_RUN {
            (Use::Rejoined, last_used)
        } else {
            (Use::Once, last_used)
        }
    }

    fn bytes(&self) -> usize {
        let mut bytes = GROUP_BYTES;
        for offset in &self.offsets {
            // Each offset's record has a copy of the group id.
            bytes += OFFSET_BYTES + self.id.len() + offset.committed.metadata.len();
        }
        bytes
    }
}
