//! Has a node's periodic work begin at the same instants, because waking a thread costs more than most such work.
//!
//! These instants are 64 ms apart, counted from the start of the runtime. That is the width of a slot in the second level
//! of tokio's timer wheel: for a later instant within a slot, tokio would wake twice.

use std::time::Duration;

use super::{Sleep, sleep_until};
use crate::clock::{Instant, monotonic};

const STEP_MS: u64 = 64;
/// Shorter periods are kept exactly.
const SHORTEST_MS: u64 = 100;

/// Returns when the next round of periodic work is due: after `period_ms`, give or take 32 ms on a node's runtime.
pub fn next_round(period_ms: u64) -> Instant {
    let due = monotonic().plus_ms(period_ms);
    match super::reserve::runtime_start() {
        Some(start) if period_ms >= SHORTEST_MS => nearest_step(start, due),
        _ => due,
    }
}

/// Sleeps until the [`next_round`].
pub fn sleep_about(period: Duration) -> Sleep {
    sleep_until(next_round(u64::try_from(period.as_millis()).unwrap_or(u64::MAX)))
}

fn nearest_step(start: Instant, due: Instant) -> Instant {
    let steps = due.ms_since(start).saturating_add(STEP_MS / 2) / STEP_MS;
    start.plus_ms(steps * STEP_MS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instants_that_are_close_become_the_same() {
        let start = monotonic();
        let rounded = [95, 96, 100, 159, 160, 500].map(|ms| nearest_step(start, start.plus_ms(ms)).ms_since(start));
        assert_eq!(rounded, [64, 128, 128, 128, 192, 512]);
    }
}
