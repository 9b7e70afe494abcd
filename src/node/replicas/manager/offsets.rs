//! Finds offsets by timestamp, and by the special negative timestamps (`ReplicaManager.fetchOffset`).

use std::sync::Arc;

use model::{ErrorCode, LeaderEpoch, Offset, PartitionIndex, Timestamp};
use storage::log::{Log, TimestampAndOffset};

use super::ReplicaManager;
use crate::partition::Partition;
use crate::purgatory::FetchIsolation;
use crate::special_timestamps::{
    EARLIEST, EARLIEST_LOCAL, EARLIEST_PENDING_UPLOAD, LATEST, LATEST_TIERED, MAX_TIMESTAMP,
};

/// Who asks for an offset.
#[derive(Clone, Copy, Debug)]
pub struct Requester {
    /// The end of the log as the requester sees it.
    pub isolation: FetchIsolation,
    /// True if a follower may answer too.
    pub of_any_replica: bool,
}

/// The outcome of [`ReplicaManager::offset_at`].
pub enum OffsetLookup {
    /// The answer.
    Found(TimestampAndOffset),
    /// The log is tiered, so the answer may take as long as remote storage does.
    Remote(RemoteLookup),
}

/// A search by timestamp in both tiers of a log (`DelayedRemoteListOffsets`).
pub type RemoteLookup = host::task::BoxFuture<'static, Result<TimestampAndOffset, ErrorCode>>;

impl ReplicaManager {
    /// Returns the first record at or after `timestamp`. `current_epoch` is the requester's leader epoch, or -1.
    ///
    /// # Errors
    /// The errors of a partition in a ListOffsets response.
    pub fn offset_at(
        &self,
        topic: &str,
        index: PartitionIndex,
        current_epoch: i32,
        timestamp: i64,
        Requester { isolation, of_any_replica }: Requester,
    ) -> Result<OffsetLookup, ErrorCode> {
        let partition = self.partitions.replica_by_name(topic, index)?;
        let check = move |partition: &Partition| match of_any_replica {
            true => partition.check_epoch(current_epoch),
            false => partition.check_leads(current_epoch),
        };
        check(&partition)?;
        let log = partition.log();
        let end = isolation.end_offset(&log);
        let storage_error = |error| self.partitions.read_failed(&partition, &error);
        // A new leader's high watermark may lag behind the previous leader's. Until the high watermark catches up,
        // return OFFSET_NOT_AVAILABLE instead of an answer that might miss committed records (KIP-207).
        let may_lag = isolation != FetchIsolation::LogEnd && partition.is_high_watermark_behind();
        let if_visible = move |found: TimestampAndOffset| match found.filter(|(_, offset, _)| *offset < end) {
            None if may_lag => Err(ErrorCode::OffsetNotAvailable),
            found => Ok(found),
        };
        let at = |offset| Some((Timestamp::NONE, offset, log.epoch_at(offset).unwrap_or(LeaderEpoch::NONE)));
        Ok(OffsetLookup::Found(match timestamp {
            LATEST if may_lag => return Err(ErrorCode::OffsetNotAvailable),
            LATEST => Some((Timestamp::NONE, end, partition.leader_epoch())),
            EARLIEST => at(log.start_offset()),
            EARLIEST_LOCAL => at(log.local_start_offset()),
            LATEST_TIERED => at(self.remote.highest_offset(&partition)),
            EARLIEST_PENDING_UPLOAD => at(earliest_pending_upload(&log, self.remote.highest_offset(&partition))),
            // As in Kafka, only local segments count.
            MAX_TIMESTAMP => if_visible(log.max_timestamp_offset().map_err(storage_error)?)?,
            time if time >= 0 && log.is_tiered() => {
                let (reads, partition) = (self.reads.remote.clone(), Arc::clone(&partition));
                return Ok(OffsetLookup::Remote(Box::pin(async move {
                    let found = reads.offset_for_timestamp(&partition, Timestamp(time)).await;
                    check(&partition)?;
                    if_visible(found?)
                })));
            }
            time if time >= 0 => if_visible(log.offset_for_timestamp(Timestamp(time)).map_err(storage_error)?)?,
            _ => return Err(ErrorCode::UnsupportedVersion),
        }))
    }
}

/// Returns the first offset that is not in remote storage yet (KIP-1023); -1 if the log is not tiered, or if its remote
/// segments are not known yet.
fn earliest_pending_upload(log: &Log, highest_copied: Offset) -> Offset {
    let start = log.start_offset();
    match highest_copied {
        Offset::NONE if log.is_tiered() && log.local_start_offset() == start => start,
        Offset::NONE => Offset::NONE,
        highest => highest.plus(1).max(start),
    }
}
