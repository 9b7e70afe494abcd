//! The durable state: the share partitions, rebuilt by replaying the records of one partition.

use std::sync::Arc;

use model::{LeaderEpoch, Offset, Timestamp};

use crate::batches::combine;
use crate::lower::{tags_of, unsynced_epoch_in};
use crate::records::{self, ShareSnapshotValue, ShareUpdateValue};
use crate::{Change, Record, SharePartitionKey, StateBatch, convert_batch};

/// The durable state of a coordinator. A clone is a cheap snapshot.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct State {
    /// The share partitions that are initialized.
    pub partitions: rpds::RedBlackTreeMapSync<SharePartitionKey, SharePartition>,
}

/// The state of a share partition (`ShareGroupOffset`).
#[derive(Clone, Debug, PartialEq)]
pub struct SharePartition {
    /// The state epoch, from the last initialization.
    pub state_epoch: i32,
    /// The leader epoch in the last record.
    pub leader_epoch: LeaderEpoch,
    /// The highest leader epoch in any record. It differs from `leader_epoch` after an initialization.
    pub highest_leader_epoch: LeaderEpoch,
    /// The start offset; -1 if nothing has been delivered yet.
    pub start_offset: Offset,
    /// The number of offsets from the start offset on that are acknowledged or archived; -1 if unknown.
    pub delivery_complete_count: i32,
    /// The states of offsets from the start offset on.
    pub batches: Arc<[StateBatch]>,
    /// The leader epoch of the last record that the state covers, if the coordinator's node had that record and had not
    /// synced it. See [`machine::own_logs`].
    pub unsynced_epoch: Option<LeaderEpoch>,
    /// The number of the last snapshot.
    pub snapshot_epoch: i32,
    /// The offset of the last snapshot in `__share_group_state`.
    pub snapshot_at: Offset,
    /// The number of updates since the last snapshot.
    pub updates: i32,
    /// The time of the last snapshot that a request caused.
    pub created_at: Timestamp,
    /// The time of the last snapshot.
    pub written_at: Timestamp,
}

impl State {
    /// Applies one record.
    pub fn replay(&mut self, record: &Record) {
        let old = self.partitions.get(&record.key);
        let mut new = match (&record.change, old) {
            (Change::Delete, _) => {
                self.partitions.remove_mut(&record.key);
                return;
            }
            (Change::Snapshot(value), _) => SharePartition::of(value, record.offset),
            (Change::Update(value), Some(old)) => old.updated(value),
            // The snapshot that this update belongs to was pruned. That is harmless, because a later snapshot or a
            // tombstone follows in the log.
            (Change::Update(value), None) => {
                let empty = ShareSnapshotValue { start_offset: Offset(-1), ..Default::default() };
                SharePartition::of(&empty, record.offset).updated(value)
            }
        };
        new.highest_leader_epoch = old.map_or(new.leader_epoch, |old| old.highest_leader_epoch.max(new.leader_epoch));
        debug_assert!(
            old.is_none_or(|old| new.updates == 0 || new.snapshot_at == old.snapshot_at),
            "only a snapshot should let the records before it be pruned"
        );
        self.partitions.insert_mut(record.key.clone(), new);
    }
}

impl SharePartition {
    fn of(value: &ShareSnapshotValue, offset: Offset) -> Self {
        Self {
            state_epoch: value.state_epoch,
            leader_epoch: value.leader_epoch,
            highest_leader_epoch: value.leader_epoch,
            start_offset: value.start_offset,
            delivery_complete_count: value.delivery_complete_count,
            batches: value.state_batches.iter().map(|it| convert_batch!(it => StateBatch)).collect(),
            unsynced_epoch: unsynced_epoch_in(&value.unknown_tags),
            snapshot_epoch: value.snapshot_epoch,
            snapshot_at: offset,
            updates: 0,
            created_at: value.create_timestamp,
            written_at: value.write_timestamp,
        }
    }

    /// Returns the state after an update, in which -1 stands for an unchanged start offset or leader epoch.
    pub(crate) fn updated(&self, value: &ShareUpdateValue) -> Self {
        let start_offset = if value.start_offset == Offset(-1) { self.start_offset } else { value.start_offset };
        let changed = value.state_batches.iter().map(|it| convert_batch!(it => StateBatch));
        Self {
            leader_epoch: if value.leader_epoch == LeaderEpoch::NONE { self.leader_epoch } else { value.leader_epoch },
            start_offset,
            delivery_complete_count: value.delivery_complete_count,
            batches: combine(self.batches.iter().copied().chain(changed), start_offset).into(),
            unsynced_epoch: unsynced_epoch_in(&value.unknown_tags),
            updates: self.updates.saturating_add(1),
            ..self.clone()
        }
    }

    /// Returns the snapshot that follows the last one.
    pub(crate) fn next_snapshot(&self, create_timestamp: Timestamp, write_timestamp: Timestamp) -> ShareSnapshotValue {
        ShareSnapshotValue {
            snapshot_epoch: self.snapshot_epoch.wrapping_add(1),
            state_epoch: self.state_epoch,
            leader_epoch: self.leader_epoch,
            start_offset: self.start_offset,
            delivery_complete_count: self.delivery_complete_count,
            create_timestamp,
            write_timestamp,
            state_batches: stored(&self.batches),
            unknown_tags: tags_of(self.unsynced_epoch),
        }
    }
}

/// Converts batches for a record.
pub(crate) fn stored(batches: &[StateBatch]) -> Vec<records::StateBatch> {
    batches.iter().map(|it| convert_batch!(it => records::StateBatch, ..Default::default())).collect()
}
