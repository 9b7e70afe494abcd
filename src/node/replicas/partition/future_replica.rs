//! A future replica: the copy of a replica in another log directory of this broker, which catches up with the current
//! replica and then replaces it (KIP-113).

use std::sync::Arc;

use host::sync::Mutex;
use model::{DirectoryId, Timestamp};
use replication::alter_log_dirs::{AssignedDirectory, Promotion, PromotionStep};
use storage::dirs::LogDir;
use storage::log::{CopyError, CopyStep, Log, StorageError};
use storage::manager::ReplaceError;
use tokio::sync::Notify;

use super::Partition;

/// Maximum number of copy steps while appends are blocked for the switch to the future log. If the future log has not
/// caught up by then, the switch is retried later.
const LAST_STEPS: usize = 4;
/// Maximum number of bytes copied per step while appends are blocked.
const LAST_BYTES: usize = 256 << 10;

/// A future log, and the progress of its promotion to the current log.
#[derive(Debug)]
pub struct FutureReplica {
    pub log: Arc<Log>,
    /// The log directory of the future log.
    pub dir: Arc<LogDir>,
    /// Notified when the move is cancelled.
    pub ended: Notify,
    progress: Mutex<Promotion>,
}

impl FutureReplica {
    /// Creates the state for a future log that was just created, or found at startup.
    pub fn new(log: Arc<Log>, dir: Arc<LogDir>) -> Self {
        let progress = Mutex::new(Promotion::to(dir.id()));
        Self { log, dir, ended: Notify::new(), progress }
    }

    /// See [`Promotion::next`].
    pub fn next(&self, has_caught_up: bool, assigned: AssignedDirectory) -> PromotionStep {
        self.progress.lock().next(has_caught_up, assigned)
    }

    /// See [`Promotion::directory`].
    pub fn directory(&self) -> Option<DirectoryId> {
        self.progress.lock().directory()
    }
}

/// The reason why the future log could not be promoted; the current log is still in place.
#[derive(Debug, thiserror::Error)]
pub enum ReplaceLogError {
    /// The remaining records could not be copied.
    #[error(transparent)]
    Copy(#[from] CopyError),
    /// The partition's directories could not be renamed.
    #[error(transparent)]
    Replace(#[from] ReplaceError),
    /// The disk of the future log failed.
    #[error(transparent)]
    Future(StorageError),
}

impl Partition {
    /// Returns the future replica, if there is one.
    pub fn future(&self) -> Option<Arc<FutureReplica>> {
        self.future.load_full()
    }

    /// Returns true if `future` is still this partition's future replica.
    pub fn is_moving_to(&self, future: &Arc<FutureReplica>) -> bool {
        self.future.load().as_ref().is_some_and(|it| Arc::ptr_eq(it, future))
    }

    /// Starts a move to the log directory of `future`.
    pub fn begin_move(&self, future: Arc<FutureReplica>) {
        let _no_writes = self.role.exclude_writes();
        self.future.store(Some(future));
    }

    /// Cancels the move and returns its future replica; `None` if there is no move, or if it has just completed.
    pub fn end_move(&self) -> Option<Arc<FutureReplica>> {
        let _no_writes = self.role.exclude_writes();
        self.abandon_move()
    }

    /// Like [`Partition::end_move`], but for a replica that is being deleted. It does not wait for writes, so a move
    /// that is just completing may still complete.
    pub fn abandon_move(&self) -> Option<Arc<FutureReplica>> {
        let ended = self.future.swap(None);
        if let Some(future) = &ended {
            future.ended.notify_one();
        }
        self.delayed_deletes.wake();
        ended
    }

    /// Replaces the current log with the future one (`maybeReplaceCurrentWithFutureReplica`). Copies the remaining
    /// records, then calls `swap` to rename the directories. Appends, truncations and deletions are blocked throughout.
    /// Returns false if too many records remain, or if the move was cancelled.
    ///
    /// # Errors
    /// See [`ReplaceLogError`].
    pub fn replace_with_future(
        &self,
        future: &Arc<FutureReplica>,
        swap: impl FnOnce() -> Result<Arc<Log>, ReplaceError>,
        now: Timestamp,
    ) -> Result<bool, ReplaceLogError> {
        let no_writes = self.role.exclude_writes();
        if !self.is_moving_to(future) {
            return Ok(false);
        }
        let current = self.log();
        let mut has_caught_up = false;
        for _ in 0..LAST_STEPS {
            has_caught_up = future.log.copy_from(&current, LAST_BYTES, now)? == CopyStep::CaughtUp;
            if has_caught_up {
                break;
            }
        }
        if !has_caught_up {
            return Ok(false);
        }
        future.log.finish_copy(&current).map_err(ReplaceLogError::Future)?;
        let promoted = swap()?;
        // During the swap, retention may have advanced the log start offset of the old log, and followers' fetches may
        // have advanced its high watermark. Copy both offsets to the promoted log. If that fails, the promoted log goes
        // offline, but it still replaces the old one.
        let role = loop {
            let start = current.start_offset();
            let has_failed = promoted.follow(start, current.high_watermark()).is_err();
            let role = no_writes.exclude_readers();
            if has_failed || current.start_offset() == start {
                break role;
            }
        };
        promoted.set_high_watermark(current.high_watermark());
        self.log.store(promoted);
        self.future.store(None);
        drop(role);
        drop(no_writes);
        self.wake();
        Ok(true)
    }
}
