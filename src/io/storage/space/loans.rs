//! Tracks the disk space that running compactions have *borrowed* for the segments that they are writing.
//!
//! The new segments either replace at least as many bytes as they use, or are removed when the disk really runs out.
//! Either way the space comes back. So it counts as free when the node decides whether to refuse writers.

use std::sync::Arc;

use host::clock::{self, Instant};

use super::Volume;

/// The time that a file system may take to show the space of removed files.
const RETURN_MS: u64 = 5_000;

/// All loans of a file system.
#[derive(Debug, Default)]
pub(super) struct Loans {
    /// The bytes in unfinished copies.
    pub(super) held: u64,
    /// The loans that have just ended, with their bytes.
    ended: Vec<(Instant, u64)>,
}

impl Loans {
    /// Returns the bytes that a measurement may or may not see as free again.
    pub(super) fn returning(&mut self) -> u64 {
        self.ended.retain(|(at, _)| at.elapsed_ms() < RETURN_MS);
        self.ended.iter().map(|(_, bytes)| bytes).sum()
    }
}

/// The space that one copy has borrowed. Drop the loan before removing the files that give the space back.
pub(crate) struct Loan {
    volume: Arc<Volume>,
    bytes: u64,
}

impl Loan {
    pub(crate) fn new(volume: Arc<Volume>) -> Self {
        Self { volume, bytes: 0 }
    }

    pub(crate) fn grow(&mut self, bytes: u64) {
        self.volume.loans.lock().held += bytes;
        self.bytes += bytes;
    }
}

impl Drop for Loan {
    fn drop(&mut self) {
        if self.bytes == 0 {
            return;
        }
        let mut loans = self.volume.loans.lock();
        loans.held -= self.bytes;
        loans.ended.retain(|(at, _)| at.elapsed_ms() < RETURN_MS);
        loans.ended.push((clock::monotonic(), self.bytes));
    }
}
