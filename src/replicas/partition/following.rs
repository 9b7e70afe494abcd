//! Changes to the log of a follower: append, truncate, and start over at a new offset.

use model::{LeaderEpoch, Offset, Timestamp};
use replication::producers::Producers;
use storage::log::{AppendError, ReadError, RemoteLogAuxState, StorageError};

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
    /// # Errors
    /// The leader epoch has changed, the records are damaged or out of order, or the disk failed.
    pub fn append_as_follower(
        &self,
        epoch: LeaderEpoch,
        fetched: &FetchedRecords<'_>,
        now: Timestamp,
    ) -> Result<(), FollowerError> {
        self.while_following(epoch, || {
            let log = self.log();
            if !fetched.bytes.is_empty() {
                // The start first, so that the new records do not go into a segment that could be deleted whole.
                if log.disk().volume.is_short()
                    && let Err(ReadError::Storage(error)) = log.increment_log_start_offset(fetched.log_start)
                {
                    return Err(error.into());
                }
                log.set_mirrored_tail(self.is_compacted_copy(&log))?;
                match log.append_as_follower(fetched.bytes, epoch, now) {
                    // The first fetched batch may begin below the log start offset. If the log is empty, or has only
                    // what the leader has deleted, restart it at that batch's base offset, and append again.
                    Err(AppendError::OutOfOrder { offset, end })
                        if log.start_offset() == end || end <= fetched.log_start =>
                    {
                        log.start_over(log.producers_below(offset), now)?;
                        log.append_as_follower(fetched.bytes, epoch, now)?
                    }
                    appended => appended?,
                };
                self.log_dir_move.wake();
            }
            let before = log.high_watermark();
            log.set_high_watermark(fetched.high_watermark);
            match log.increment_log_start_offset(fetched.log_start) {
                Ok(()) | Err(ReadError::OutOfRange { .. }) => {}
                Err(ReadError::Storage(error)) => return Err(error.into()),
            }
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

    /// Deletes all records and restarts the log at the end offset of `producers` (`truncateFullyAndStartAt`). Used when
    /// the leader has no records below that offset.
    ///
    /// # Errors
    /// The leader epoch has changed, or the disk failed.
    pub fn truncate_and_start_at(
        &self,
        epoch: LeaderEpoch,
        producers: Producers,
        now: Timestamp,
    ) -> Result<(), FollowerError> {
        self.while_following(epoch, || Ok(self.log().start_over(producers, now)?))
    }

    /// Deletes all records and restarts the log behind the remote segments that `state` describes.
    ///
    /// # Errors
    /// The leader epoch has changed, or the disk failed.
    pub fn restart_from_tier(
        &self,
        epoch: LeaderEpoch,
        state: RemoteLogAuxState,
        now: Timestamp,
    ) -> Result<(), FollowerError> {
        self.while_following(epoch, || Ok(self.log().restart_from_tier(state, now)?))
    }

    /// See [`Log::replace_tail`](storage::log::Log::replace_tail). This replica cannot become the leader halfway.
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
