//! Aligns a node's periodic work to common instants, because waking a thread costs more than most such work does.
//!
//! Periodic work is due at multiples of 64 ms, counted from the start of the runtime. 64 ms is the width of a slot in
//! the second level of tokio's timer wheel. For a timer in the middle of such a slot, tokio would wake twice: at the
//! start of the slot, and again when the timer is due.

use std::time::Duration;

use super::{Sleep, sleep_until};
use crate::clock::{Instant, monotonic};

const SLOT_MS: u64 = 64;
/// Work with at least this period is due only at multiples of this time.
const LONGEST_STEP_MS: u64 = 512;
/// Shorter periods are kept exactly.
const SHORTEST_MS: u64 = 100;

/// Returns when the next round of periodic work is due, about `period_ms` from now. On a node's runtime the result may
/// be up to 32 ms later or up to half a second sooner, so do not use it where a minimum wait is required.
pub fn next_round(period_ms: u64) -> Instant {
    let now = monotonic();
    match super::watchdog::runtime_start() {
        Some(start) if period_ms >= SHORTEST_MS => start.plus_ms(due_ms(now.ms_since(start), period_ms)),
        _ => now.plus_ms(period_ms),
    }
}

/// Sleeps until the [`next_round`].
pub fn sleep_about(period: Duration) -> Sleep {
    sleep_until(next_round(u64::try_from(period.as_millis()).unwrap_or(u64::MAX)))
}

fn due_ms(now_ms: u64, period_ms: u64) -> u64 {
    let rounded_ms = period_ms.saturating_add(SLOT_MS / 2) / SLOT_MS * SLOT_MS;
    let step_ms = rounded_ms.min(LONGEST_STEP_MS);
    now_ms.saturating_add(rounded_ms) / step_ms * step_ms
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tasks_that_start_at_different_times_meet_and_then_keep_their_periods() {
        assert_eq!([0, 70, 511].map(|now_ms| due_ms(now_ms, 500)), [512; 3]);
        assert_eq!([100, 200, 500, 1_000].map(|period_ms| due_ms(1_537, period_ms) - 1_536), [128, 192, 512, 1_024]);
    }
}
