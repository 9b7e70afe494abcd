//! Warns in `ottla cluster health` of a disk on which writes wait for seconds until they are synced.
//!
//! Such a disk need not be faulty. A rotating disk takes 10 ms for a sync, so if producers write to 800 partitions, each
//! write waits for eight seconds. The operator then has to choose between speed and safety in a power cut.

use std::sync::Arc;

use host::troubles::{Held, Trouble};

use crate::dirs::LogDir;

/// A check counts as slow if a sync has not ended this many milliseconds after it was queued.
const SLOW_MS: i64 = 2_000;
/// The warning begins when this many of the last 64 checks were slow, which is 8 of the last 32 seconds. So a single
/// burst of writes causes no warning.
const SLOW_CHECKS: u32 = 16;

/// Watches the syncs of one log directory.
pub struct SlowSyncs {
    dir: Arc<LogDir>,
    /// Has a bit for each of the last 64 checks, which is set if that check was slow.
    history: u64,
    warning: Option<Held>,
}

impl SlowSyncs {
    /// Starts watching a directory.
    pub fn new(dir: Arc<LogDir>) -> Self {
        Self { dir, history: 0, warning: None }
    }

    /// Begins or ends the warning. It ends when none of the last 64 checks was slow. Call this twice a second.
    pub fn check(&mut self) {
        let disk = self.dir.disk();
        let waited_ms = disk.lone_syncs.longest_wait_ms().max(disk.syncs.longest_wait_ms());
        let is_slow = waited_ms >= SLOW_MS;
        self.history = self.history << 1 | u64::from(is_slow);
        let dir = self.dir.path().display();
        if is_slow && self.history.count_ones() >= SLOW_CHECKS {
            if self.warning.is_none() {
                tracing::warn!(%dir, waited_ms, "writes wait for seconds for fsync; {}", Trouble::SlowSyncs.advice());
            }
            let cause = format_args!("a write has waited for {} s", waited_ms / 1_000);
            Trouble::SlowSyncs.keep(&mut self.warning, dir, cause);
        } else if self.history == 0 && self.warning.is_some() {
            self.warning = None;
            tracing::info!(%dir, "fsync keeps up with the writes again");
        }
    }
}
