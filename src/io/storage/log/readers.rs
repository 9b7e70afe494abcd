//! What a log remembers to make reads cheap: which files stay open, and which records were appended so recently that
//! they need no check for damage.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

use host::sync::Mutex;
use model::{Offset, Timestamp};

use super::segment::Segment;

/// The number of sealed (no longer active) segments per log whose files stay open for readers.
const KEPT_OPEN: usize = 2;

/// For how many milliseconds appended batches count as too new to be damaged.
const FRESH_MS: i64 = 1_000;

#[derive(Debug, Default)]
pub(super) struct Readers {
    /// The time and the first offset of a recent append.
    fresh_at: AtomicI64,
    fresh_from: AtomicI64,
    /// Sealed segments whose files are kept open, oldest first.
    recently_read: Mutex<Vec<Arc<Segment>>>,
}

impl Readers {
    pub(super) fn note_append(&self, offset: Offset, now: Timestamp) {
        if !self.has_fresh(now) {
            self.fresh_from.store(offset.0, Relaxed);
            self.fresh_at.store(now.0, Relaxed);
        }
    }

    pub(super) fn is_fresh(&self, offset: Offset, now: Timestamp) -> bool {
        self.has_fresh(now) && offset.0 >= self.fresh_from.load(Relaxed)
    }

    fn has_fresh(&self, now: Timestamp) -> bool {
        (0..FRESH_MS).contains(&now.ms_since(Timestamp(self.fresh_at.load(Relaxed))))
    }

    /// Keeps the file of a sealed segment open. If too many are open, closes the oldest, unless it belongs to the
    /// segment with the base offset `active`.
    pub(super) fn keep_open(&self, segment: &Arc<Segment>, active: Offset) {
        let mut recent = self.recently_read.lock();
        recent.push(segment.clone());
        if recent.len() > KEPT_OPEN {
            let oldest = recent.remove(0);
            if oldest.base != active {
                oldest.close_file();
            }
        }
    }

    pub(super) fn forget(&self, segment: &Arc<Segment>) {
        self.recently_read.lock().retain(|cached| !Arc::ptr_eq(cached, segment));
    }

    pub(super) fn forget_all(&self) {
        self.recently_read.lock().clear();
    }
}
