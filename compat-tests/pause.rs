//! Fixed sleeps, for pacing a load and for polling.

use std::time::Duration;

use crate::kit::Stopwatch;

pub const SHORT: Duration = Duration::from_millis(5);

/// Sleeps until the stopwatch shows `at`.
#[expect(clippy::disallowed_methods, reason = "sleeps pace a load or a polling loop")]
pub fn until(watch: Stopwatch, at: Duration) {
    if let Some(left) = watch.left_of(at) {
        std::thread::sleep(left);
    }
}

/// Sleeps between two polls of a broker.
pub fn short() {
    until(Stopwatch::start(), SHORT);
}
