//! Keeps a group's stored progress from outliving the records that the group has consumed.
//!
//! A node syncs a group's commit, but not the acks=1 records below it. So a power cut can take the records and leave
//! the commit. New records then reuse the offsets, and the group must not skip them. For example:
//!
//! 1. A group commits offset 600. The log is synced only up to 100, so the coordinator stores the leader epoch of
//!    record 599 with the commit. Say that this *unsynced epoch* is 0.
//! 2. After a power cut, the log ends at 100. Leader epoch 2 starts there, and gets the records 100 to 699.
//! 3. The log now says that epoch 0 ends at 100, below the commit. So the coordinator lowers the commit to 100.
//!
//! Step 3 uses only the stored commit and the log's leader epochs. It therefore has the same result whenever it runs:
//! after another crash, after new records, or when the coordinator returns from another node. And it never lowers a
//! commit whose records still exist, because their epoch then ends at or above the commit.
//!
//! A commit beyond the end of the log has no unsynced epoch, so it stays where the user has put it. The leader epoch
//! that a client sends with its commit is not used. Some clients send none, and a wrong one would rewind the group.

use model::{LeaderEpoch, Offset, PartitionIndex, TopicId, own_tags};

/// The tag of the tagged field in which a record stores its unsynced epoch. Apache Kafka ignores the field.
pub const UNSYNCED_EPOCH_TAG: u32 = own_tags::UNSYNCED_EPOCH.cast_unsigned();

/// The logs for which a coordinator's node can say which records exist: those that it leads, or of which it has the
/// only replica. Both methods return `None` for any other log, and for one that is offline or missing. They do not wait
/// for a disk.
pub trait OwnLogs: Send + Sync {
    /// Returns the leader epoch of the record before `next`, if the log has that record and has not synced it.
    fn unsynced_epoch(&self, topic: TopicId, partition: PartitionIndex, next: Offset) -> Option<LeaderEpoch>;

    /// Returns the offset after the log's last record of `epoch` or of an earlier epoch.
    fn end_of_epoch(&self, topic: TopicId, partition: PartitionIndex, epoch: LeaderEpoch) -> Option<Offset>;
}

/// The logs of a node that has none.
pub struct NoLogs;

impl OwnLogs for NoLogs {
    fn unsynced_epoch(&self, _: TopicId, _: PartitionIndex, _: Offset) -> Option<LeaderEpoch> {
        None
    }

    fn end_of_epoch(&self, _: TopicId, _: PartitionIndex, _: LeaderEpoch) -> Option<Offset> {
        None
    }
}

/// Returns the content of the field [`UNSYNCED_EPOCH_TAG`].
pub fn encode_epoch(epoch: LeaderEpoch) -> Vec<u8> {
    epoch.0.to_be_bytes().to_vec()
}

/// Reads the field [`UNSYNCED_EPOCH_TAG`]. Returns `None` if it is malformed.
pub fn decode_epoch(field: &[u8]) -> Option<LeaderEpoch> {
    let bytes = field.try_into().ok()?;
    Some(LeaderEpoch(i32::from_be_bytes(bytes)))
}
