//! Tells a few bad sectors, which are repaired, from a disk that is failing.

use std::collections::VecDeque;
use std::io;
use std::sync::OnceLock;

use host::clock::{Instant, monotonic};
use host::sync::Mutex;

/// A disk has failed if more segments than this turn out unreadable within [`PERIOD_MINUTES`].
pub(crate) const MAX_SEGMENTS: usize = 64;
const PERIOD_MINUTES: u64 = 10;

/// The recent read errors of a log directory.
#[derive(Debug, Default)]
pub(crate) struct ReadErrors {
    times: Mutex<VecDeque<Instant>>,
    failure: OnceLock<String>,
}

impl ReadErrors {
    /// Counts a segment with a read error. A segment counts again after each repair, so if repairs do not last, the
    /// disk eventually counts as failed.
    pub(crate) fn count(&self, error: &io::Error) {
        let mut times = self.times.lock();
        times.retain(|at| at.elapsed_ms() < PERIOD_MINUTES * 60_000);
        if times.len() < MAX_SEGMENTS {
            times.push_back(monotonic());
            return;
        }
        self.failure.get_or_init(|| {
            format!("over {MAX_SEGMENTS} segments had read errors within {PERIOD_MINUTES} minutes, the last: {error}")
        });
    }

    /// Returns an I/O error once there have been too many read errors, so that the caller treats the disk as failed.
    pub(crate) fn check(&self) -> io::Result<()> {
        match self.failure.get() {
            Some(reason) => Err(io::Error::other(reason.clone())),
            None => Ok(()),
        }
    }
}
