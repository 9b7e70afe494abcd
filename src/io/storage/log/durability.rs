//! Tracks how much of a log is synced, and limits the offsets that the checkpoints of its log directory may have.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use host::sync::{Mutex, MutexGuard, RwLock};
use model::{Offset, TopicPartition};

use crate::checkpoints::{DirCheckpoints, Limit};

#[derive(Debug)]
pub(super) struct Durability {
    recovery_point: AtomicI64,
    flushing: Mutex<()>,
    unsynced_rolls: AtomicU64,
    high_watermark_cap: AtomicI64,
    /// The checkpoints of the log directory, and this log's key in them; `None` once the log is deleted. The read lock
    /// is held while the log writes a checkpoint, so that deleting the log waits for that write.
    checkpoints: RwLock<Option<(Arc<DirCheckpoints>, TopicPartition)>>,
}

impl Durability {
    pub(super) fn new(recovery_point: Offset, checkpoints: Option<(Arc<DirCheckpoints>, TopicPartition)>) -> Self {
        Self {
            recovery_point: recovery_point.0.into(),
            flushing: Mutex::new(()),
            unsynced_rolls: 0.into(),
            high_watermark_cap: i64::MAX.into(),
            checkpoints: RwLock::new(checkpoints),
        }
    }

    pub(super) fn recovery_point(&self) -> Offset {
        Offset(self.recovery_point.load(Ordering::Acquire))
    }

    pub(super) fn lower_recovery_point(&self, to: Offset) {
        self.recovery_point.fetch_min(to.0, Ordering::AcqRel);
    }

    /// Serializes flushes, so that one flush cannot advance the recovery point while another is still syncing.
    pub(super) fn begin_flush(&self) -> MutexGuard<'_, ()> {
        self.flushing.lock()
    }

    /// Records a finished flush, which has synced the records below `upto`. `rolls` is the value of `unsynced_rolls`
    /// when the flush began.
    pub(super) fn note_flush(&self, upto: Offset, rolls: u64) {
        self.recovery_point.fetch_max(upto.0, Ordering::AcqRel);
        self.unsynced_rolls.fetch_sub(rolls, Ordering::AcqRel);
    }

    pub(super) fn note_roll(&self) {
        self.unsynced_rolls.fetch_add(1, Ordering::AcqRel);
    }

    /// The number of rolls whose sealed segment has not been synced yet. While it is above 0, a segment other than the
    /// active one has unsynced files.
    pub(super) fn unsynced_rolls(&self) -> u64 {
        self.unsynced_rolls.load(Ordering::Acquire)
    }

    /// Sets or lifts an upper bound for the high watermark in the checkpoint.
    pub(super) fn cap_high_watermark(&self, cap: Option<Offset>) {
        self.high_watermark_cap.store(cap.map_or(i64::MAX, |cap| cap.0), Ordering::SeqCst);
    }

    pub(super) fn high_watermark_cap(&self) -> Offset {
        Offset(self.high_watermark_cap.load(Ordering::SeqCst))
    }

    /// Returns false for the metadata log, and for a log that was deleted.
    pub(super) fn has_checkpoints(&self) -> bool {
        self.checkpoints.read().is_some()
    }

    pub(super) fn detach_checkpoints(&self) {
        *self.checkpoints.write() = None;
    }

    pub(super) fn lacks_stored_recovery_point(&self) -> bool {
        self.checkpoints.read().as_ref().is_some_and(|(checkpoints, at)| !checkpoints.has_recovery_point(at))
    }

    pub(super) fn store_recovery_point(&self, offset: impl FnOnce() -> Offset) -> io::Result<()> {
        match &*self.checkpoints.read() {
            Some((checkpoints, partition)) => checkpoints.set_recovery_point(partition, offset),
            None => Ok(()),
        }
    }

    /// Lowers the cleaner checkpoint on disk to at most `offset`.
    pub(super) fn lower_cleaner_checkpoint(&self, offset: Offset) -> io::Result<()> {
        match &*self.checkpoints.read() {
            Some((checkpoints, partition)) => checkpoints.lower_cleaned(partition, offset),
            None => Ok(()),
        }
    }

    /// Lowers the checkpoints on disk to at most `end`, which lies in the segment at `base` (`LogManager.truncateTo`).
    /// Must run before the segments are truncated. Otherwise new records could land below the old recovery point, and
    /// recovery would not check them after a power cut.
    pub(super) fn lower_checkpoints(&self, end: Offset, base: Offset) -> io::Result<()> {
        // Truncating a segment does not fsync its indexes, so recovery must rebuild them after a crash. Recovery starts
        // in the segment that contains the recovery point. So keep that point inside the truncated segment, at
        // `end - 1`. `end` itself would not do: if the log rolls there, `end` belongs to the next segment.
        self.limit_checkpoints(Limit { recovery_point: end.plus(-1).max(base.min(end)), end });
        self.apply_checkpoint_limits()
    }

    pub(super) fn limit_checkpoints(&self, limit: Limit) {
        if let Some((checkpoints, partition)) = &*self.checkpoints.read() {
            checkpoints.limit(partition, limit);
        }
    }

    pub(super) fn apply_checkpoint_limits(&self) -> io::Result<()> {
        match &*self.checkpoints.read() {
            Some((checkpoints, _)) => checkpoints.apply_limits().map_err(io::Error::other),
            None => Ok(()),
        }
    }
}
