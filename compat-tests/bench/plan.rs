//! The sizes and durations of one run of the benchmark.

use std::time::Duration;

use anyhow::{Result, ensure};
use checks::options::Bench;

/// The fewest rounds whose median may be published.
const PUBLISHED_ROUNDS: u64 = 3;

#[derive(Clone, Copy, Debug)]
pub struct Plan {
    pub rounds: u64,
    /// The volume of a round of large batches. Slower clients move a part of it.
    pub bytes: u64,
    /// The length of a window of the steady loads.
    pub window: Duration,
    /// A broker that has not settled after this many windows is measured as it is.
    pub most_windows: u32,
    /// The records a second of all producers in `steady-keyed`.
    pub keyed_rate: u64,
    pub is_quick: bool,
}

impl Plan {
    /// # Errors
    /// A size is zero, or the figures would be too weak for `--page`.
    pub fn new(options: &Bench) -> Result<Self> {
        let is_quick = options.quick;
        let plan = Self {
            rounds: options.rounds.unwrap_or(if is_quick { 1 } else { PUBLISHED_ROUNDS }),
            bytes: options.mib.unwrap_or(if is_quick { 128 } else { 1024 }) << 20,
            window: Duration::from_secs(options.seconds.unwrap_or(if is_quick { 2 } else { 10 })),
            most_windows: if is_quick { 2 } else { 48 },
            keyed_rate: options.keyed_rate,
            is_quick,
        };
        let has_work = plan.rounds > 0 && plan.bytes > 0 && !plan.window.is_zero() && plan.keyed_rate > 0;
        ensure!(has_work, "--rounds, --mib, --seconds and --keyed-rate must be at least 1");
        if options.page {
            ensure!(!is_quick, "--page cannot go with --quick, in which no broker settles");
            ensure!(plan.rounds >= PUBLISHED_ROUNDS, "--page needs at least {PUBLISHED_ROUNDS} rounds");
        }
        Ok(plan)
    }

    /// Returns the length of a window of the other loads, in seconds. They are on one node, which settles sooner.
    pub fn short_seconds(&self) -> u64 {
        self.window.as_secs().div_ceil(2)
    }

    pub fn short_window(&self) -> Duration {
        Duration::from_secs(self.short_seconds())
    }
}
