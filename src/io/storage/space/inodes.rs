//! Tracks the free inodes of a file system. Writes to users' topics are refused before the inodes run out, so that some
//! inodes remain for the metadata log and for deletions.

use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

use super::{UNLIMITED, signed};

/// The most files that a new log or a roll creates.
const FILES_PER_LOG: i64 = 6;

/// The number of inodes that users' topics may still take.
#[derive(Debug)]
pub(crate) struct Inodes(AtomicI64);

impl Default for Inodes {
    fn default() -> Self {
        Self(AtomicI64::new(UNLIMITED))
    }
}

impl Inodes {
    /// Records a measurement. Some file systems always report 0 free inodes, so that value is believed only after a
    /// higher one has been seen.
    pub(super) fn note(&self, total: u64, free: u64) {
        let was_counted = self.0.load(Relaxed) < UNLIMITED / 2;
        if free > 0 || was_counted {
            self.0.store(signed(free) - signed((total / 8).min(1_000)), Relaxed);
        }
    }

    /// Counts the files of a new log or segment.
    pub(crate) fn charge(&self) {
        self.0.fetch_sub(FILES_PER_LOG, Relaxed);
    }

    pub(crate) fn are_scarce(&self) -> bool {
        self.0.load(Relaxed) <= 0
    }
}
