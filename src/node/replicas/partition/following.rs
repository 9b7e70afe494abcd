//! Changes to the log of a follower: append, truncate, and start over at a new offset.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use model::{LeaderEpoch, Offset, Timestamp};
use replication::validate::Writers;
use storage::log::{AppendError, Beginning, StorageError};

use super::{Partition, Role};

/// The data of one partition in a leader's fetch response.
pub struct FetchedRecords<'a> {
    /// Record batches; the last one may be incomplete.
    pub bytes: &'a [u8],
    /// The leader's high watermark.
    pub high_watermark: Offset,
    /// The leader's log start offset.
    pub log_start: Offset,
}

/// The reason why an append or a truncation failed on a follower.
#[derive(Debug, thiserror::Error)]
pub enum FollowerError {
    /// This broker has become the leader, or the leader epoch has changed since the fetch.
    #[error("the replica is no longer a follower in this leader epoch")]
    StaleEpoch,
    /// The log rejected the records.
    #[error(transparent)]
    Append(#[from] AppendError),
    /// The disk failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

impl Partition {
    /// Appends records from the leader of `epoch`, and adopts the leader's high watermark and log start offset.
    ///
    /// If `flush.messages` demands a sync, it is only queued. The next fetch must wait until [`Partition::is_synced`].
    ///
    /// # Errors
    /// The leader epoch has changed, the records are damaged or out of order, or the disk failed.
    pub fn append_as_follower(
        self: &Arc<Self>,
        epoch: LeaderEpoch,
        fetched: &FetchedRecords<'_>,
        now: Timestamp,
    ) -> Result<(), FollowerError> {
        self.while_following(epoch, || {
            let log = self.log();
            let before = log.high_watermark();
            if !fetched.bytes.is_empty() {
                log.follow_full_trim(fetched.log_start)?;
                log.set_mirrored_tail(self.is_compacted_copy(&log))?;
                log.append_fetched(fetched.bytes, fetched.log_start, epoch, now)?;
                self.log_dir_move.wake();
            }
            // The fetch that shows this replica to have caught up also ends the reassignment, and the old replica is
            // then deleted. The records were safe on that replica's disk, so they must be on this one by then.
            if self.is_moving_to_one.load(Relaxed) && log.config().syncs_alone {
                log.flush(log.end_offset())?;
            }
            if !self.is_synced() {
                self.request_sync();
            }
            log.follow(fetched.log_start, fetched.high_watermark)?;
            if log.high_watermark() > before {
                self.consumer_fetches.on_new_records(&log);
            }
            Ok(())
        })
    }

    /// Truncates the log to `offset`, the point at which it diverges from the leader's log. `epoch` is that leader's
    /// epoch.
    ///
    /// # Errors
    /// The leader epoch has changed, or the disk failed.
    pub fn truncate_to(&self, epoch: LeaderEpoch, offset: Offset, now: Timestamp) -> Result<(), FollowerError> {
        self.while_following(epoch, || Ok(self.log().truncate_to(offset, now).map(drop)?))
    }

    /// Deletes all records and starts the log over at `beginning`. A follower does this when the records that it needs
    /// next are no longer on the leader's disk.
    ///
    /// # Errors
    /// The leader epoch has changed, or the disk failed.
    pub fn reset(&self, epoch: LeaderEpoch, beginning: Beginning, now: Timestamp) -> Result<(), FollowerError> {
        let beginning = if self.writers() == Writers::Clients { beginning } else { beginning.skipped() };
        self.while_following(epoch, || Ok(self.log().reset(beginning, now)?))
    }

    /// See [`Log::replace_tail`](storage::log::Log::replace_tail). The role is held throughout, so this replica cannot
    /// become the leader between the truncation and the append.
    pub(crate) fn replace_tail(
        &self,
        epoch: LeaderEpoch,
        from: Offset,
        bytes: &[u8],
        now: Timestamp,
    ) -> Result<(), FollowerError> {
        self.while_following(epoch, || Ok(self.log().replace_tail(from, bytes, epoch, now)?))?;
        self.log_dir_move.wake();
        Ok(())
    }

    fn while_following(
        &self,
        epoch: LeaderEpoch,
        act: impl FnOnce() -> Result<(), FollowerError>,
    ) -> Result<(), FollowerError> {
        let role = self.role.hold();
        match *role {
            Role::Follower { .. } if self.leader_epoch() == epoch && !self.is_suspended() => act(),
            _ => Err(FollowerError::StaleEpoch),
        }
    }
}
