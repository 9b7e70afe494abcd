//! Finds offsets by timestamp, and by the special negative timestamps (`ReplicaManager.fetchOffset`).

use model::{ErrorCode, LeaderEpoch, Offset, PartitionIndex, Timestamp};

use super::ReplicaManager;
use crate::purgatory::FetchIsolation;

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING_UPLOAD: i64 = -6;

/// Who asks for an offset.
#[derive(Clone, Copy, Debug)]
pub struct Requester {
    /// The end of the log as the requester sees it.
    pub isolation: FetchIsolation,
    /// True if a follower may answer too.
    pub of_any_replica: bool,
}

/// The timestamp, offset and leader epoch of a record; `None` if there is no such record.
pub type FoundOffset = Option<(Timestamp, Offset, LeaderEpoch)>;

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
    ) -> Result<FoundOffset, ErrorCode> {
        let partition = self.partitions.replica_by_name(topic, index)?;
        match of_any_replica {
            true => partition.check_epoch(current_epoch)?,
            false => partition.check_leads(current_epoch)?,
        }
        let log = partition.log();
        let end = isolation.end_offset(&log);
        let storage_error = |error| self.partitions.read_failed(&partition.id, &error);
        // A new leader's high watermark may lag behind the previous leader's. Until the high watermark catches up,
        // return OFFSET_NOT_AVAILABLE instead of an answer that might miss committed records (KIP-207).
        let may_lag = isolation != FetchIsolation::LogEnd && partition.is_high_watermark_behind();
        let unknown = || if may_lag { Err(ErrorCode::OffsetNotAvailable) } else { Ok(None) };
        let if_visible = |found: FoundOffset| match found.filter(|(_, offset, _)| *offset < end) {
            None => unknown(),
            found => Ok(found),
        };
        let epoch_of = |offset| log.epoch_at(offset).unwrap_or(LeaderEpoch::NONE);
        Ok(match timestamp {
            LATEST if may_lag => return unknown(),
            LATEST => Some((Timestamp::NONE, end, partition.leader_epoch())),
            EARLIEST | EARLIEST_LOCAL => {
                let start = log.start_offset();
                Some((Timestamp::NONE, start, epoch_of(start)))
            }
            // There is no tiered storage, so report these offsets as unknown (-1).
            LATEST_TIERED | EARLIEST_PENDING_UPLOAD => Some((Timestamp::NONE, Offset::NONE, LeaderEpoch::NONE)),
            MAX_TIMESTAMP => if_visible(log.max_timestamp_offset().map_err(storage_error)?)?,
            time if time >= 0 => if_visible(log.offset_for_timestamp(Timestamp(time)).map_err(storage_error)?)?,
            _ => return Err(ErrorCode::UnsupportedVersion),
        })
    }
}
