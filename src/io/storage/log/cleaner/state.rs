//! How far a log is compacted, and who may rewrite its sealed segments now (`LogCleanerManager`).

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::SeqCst};

use host::sync::Mutex;
use host::troubles::Held;
use model::{Offset, Timestamp};

#[derive(Debug, Default)]
pub struct CompactionState {
    /// The offset up to which the log is compacted, or -1.
    checkpoint: AtomicI64,
    /// True if `checkpoint` was lowered, which leaves the value on disk too high.
    was_lowered: AtomicBool,
    /// True once a compaction has been completed since the log was opened.
    has_run: AtomicBool,
    generation: AtomicU64,
    /// True while a compaction or a repair is running.
    is_claimed: AtomicBool,
    /// True while the log is being copied to another log directory.
    is_paused: AtomicBool,
    /// Set if a compaction failed on corrupt records; the cleaner skips this log until a repair or a restart.
    uncleanable: Mutex<Option<Held>>,
    /// When the active segment was last rolled because of `max.compaction.lag.ms`.
    pub last_overdue_roll: Mutex<Option<Timestamp>>,
}

impl CompactionState {
    pub fn new(checkpoint: Option<Offset>) -> Self {
        let state = Self::default();
        state.set_checkpoint(checkpoint);
        state
    }

    pub fn checkpoint(&self) -> Option<Offset> {
        Some(Offset(self.checkpoint.load(SeqCst))).filter(|offset| offset.0 >= 0)
    }

    pub fn set_checkpoint(&self, offset: Option<Offset>) {
        self.checkpoint.store(offset.unwrap_or(Offset::NONE).0, SeqCst);
    }

    /// Returns true if the checkpoint was above `offset`.
    pub fn lower_checkpoint(&self, offset: Offset) -> bool {
        let was_higher = self.checkpoint.fetch_min(offset.0, SeqCst) > offset.0;
        self.was_lowered.fetch_or(was_higher, SeqCst);
        was_higher
    }

    pub fn take_lowered(&self) -> bool {
        self.was_lowered.swap(false, SeqCst)
    }

    pub fn note_run(&self) {
        self.has_run.store(true, SeqCst);
    }

    pub fn has_run(&self) -> bool {
        self.has_run.load(SeqCst)
    }

    /// Returns the generation, a counter that is raised to abort a running compaction or repair. It rises when the log
    /// is truncated, moved, closed or deleted, and when compaction is paused or switched off.
    pub fn generation(&self) -> u64 {
        self.generation.load(SeqCst)
    }

    /// Returns whether a compaction or a repair that started in `generation` has been aborted.
    pub fn is_aborted(&self, generation: u64) -> bool {
        self.generation() != generation
    }

    /// Aborts the running compaction or repair, because the data that it has read may be stale.
    pub fn abort(&self) {
        self.generation.fetch_add(1, SeqCst);
    }

    /// Takes the exclusive right to rewrite segments, until [`CompactionState::release`]. Returns false if another
    /// compaction or repair has that right.
    pub fn claim(&self) -> bool {
        !self.is_claimed.swap(true, SeqCst)
    }

    pub fn release(&self) {
        self.is_claimed.store(false, SeqCst);
    }

    pub fn is_claimed(&self) -> bool {
        self.is_claimed.load(SeqCst)
    }

    pub fn set_paused(&self, is_paused: bool) {
        self.is_paused.store(is_paused, SeqCst);
    }

    pub fn is_paused(&self) -> bool {
        self.is_paused.load(SeqCst)
    }

    pub fn set_uncleanable(&self, reason: Option<Held>) {
        *self.uncleanable.lock() = reason;
    }

    pub fn is_uncleanable(&self) -> bool {
        self.uncleanable.lock().is_some()
    }
}
