//! The inodes of a file system. Users' topics stop while the metadata log and deletions still have some.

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
    /// Takes a measurement. Some file systems always report none as free, so that alone is not believed.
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
