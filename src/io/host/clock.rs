//! Clocks (Kafka's `Time`): the wall clock for records, the monotonic clock for deadlines, and a steady clock that
//! tracks the wall clock without jumping. Each node has its own clocks; see [`System`](crate::system::System).

use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use model::Timestamp;

use crate::system;

/// Returns the wall clock, in milliseconds since the Unix epoch. It may jump; use [`monotonic`] for durations.
pub fn now() -> Timestamp {
    system::current(|system| system.clocks.wall())
}

/// Returns the monotonic clock. Follows tokio's clock, so paused time in tests pauses it too.
pub fn monotonic() -> Instant {
    Instant(tokio::time::Instant::now())
}

/// Returns the monotonic clock in milliseconds since an arbitrary origin, for measuring durations. The value is
/// negative before the origin.
pub fn uptime() -> Timestamp {
    system::current(|system| system.clocks.uptime())
}

/// Returns the steady clock, which tracks the wall clock but never jumps. It advances with the monotonic clock, running
/// up to 10% faster or slower until it matches the wall clock. Use it for client and broker timeouts. With the wall
/// clock, they could all expire at once when the system time is changed or the machine resumes from suspend.
pub fn steady() -> Timestamp {
    steady_and_wall().0
}

/// Returns [`steady`] and [`now`], read together.
pub fn steady_and_wall() -> (Timestamp, Timestamp) {
    system::current(|system| system.clocks.steady_and_wall())
}

/// The clocks of one node.
#[derive(Debug)]
pub(crate) struct Clocks {
    /// The time at which [`uptime`] is 0.
    origin: OnceLock<Instant>,
    /// The simulated wall clock at the origin; `None` for the operating system's wall clock.
    wall_at_origin: Option<AtomicI64>,
    last_reading: Mutex<Option<SteadyReading>>,
}

impl Clocks {
    pub(crate) const fn real() -> Self {
        Self { origin: OnceLock::new(), wall_at_origin: None, last_reading: Mutex::new(None) }
    }

    pub(crate) fn simulated(wall: Timestamp) -> Self {
        Self { wall_at_origin: Some(AtomicI64::new(wall.0)), ..Self::real() }
    }

    /// Sets the wall clock if it is simulated; otherwise does nothing.
    pub(crate) fn set_wall(&self, time: Timestamp) {
        if let Some(at_origin) = &self.wall_at_origin {
            at_origin.store(time.ms_since(self.uptime()), Ordering::Relaxed);
        }
    }

    #[allow(clippy::disallowed_methods, reason = "this is the one place that reads the wall clock")]
    fn wall(&self) -> Timestamp {
        if let Some(at_origin) = &self.wall_at_origin {
            return self.uptime().plus_ms(at_origin.load(Ordering::Relaxed));
        }
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Timestamp(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
    }

    fn uptime(&self) -> Timestamp {
        let now = monotonic();
        let origin = *self.origin.get_or_init(|| now);
        let ms = |time: u64| i64::try_from(time).unwrap_or(i64::MAX);
        Timestamp(if now >= origin { ms(now.ms_since(origin)) } else { -ms(origin.ms_since(now)) })
    }

    fn steady_and_wall(&self) -> (Timestamp, Timestamp) {
        let mut reading = self.last_reading.lock().unwrap_or_else(PoisonError::into_inner);
        let (wall, uptime) = (self.wall(), self.uptime());
        let before = *reading.get_or_insert(SteadyReading { steady: wall, uptime });
        let advanced = before.advanced(wall, uptime);
        // Replace the stored reading only if it is at least 10 ms old. For a shorter interval, the 10% correction
        // rounds to 0 ms. If every reading were stored, a frequently read clock would never catch up.
        if advanced.uptime.ms_since(before.uptime) >= 10 {
            *reading = Some(advanced);
        }
        (advanced.steady, wall)
    }
}

/// A reading of the steady clock, with the monotonic clock at that time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SteadyReading {
    steady: Timestamp,
    uptime: Timestamp,
}

impl SteadyReading {
    fn advanced(self, wall: Timestamp, uptime: Timestamp) -> Self {
        let passed = uptime.ms_since(self.uptime).max(0);
        let gap = wall.ms_since(self.steady.plus_ms(passed));
        let max_correction = passed / 10;
        Self {
            steady: self.steady.plus_ms(passed + gap.clamp(-max_correction, max_correction)),
            uptime: uptime.max(self.uptime),
        }
    }
}

/// An instant of the monotonic clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instant(pub(crate) tokio::time::Instant);

impl Instant {
    /// Returns the milliseconds since this instant; 0 if it lies in the future.
    pub fn elapsed_ms(self) -> u64 {
        monotonic().ms_since(self)
    }

    /// Returns the microseconds since this instant; 0 if it lies in the future.
    pub fn elapsed_us(self) -> u64 {
        u64::try_from(monotonic().duration_since(self).as_micros()).unwrap_or(u64::MAX)
    }

    /// Returns the milliseconds from `earlier` to this instant; 0 if `earlier` is the later one.
    pub fn ms_since(self, earlier: Self) -> u64 {
        u64::try_from(self.duration_since(earlier).as_millis()).unwrap_or(u64::MAX)
    }

    /// Returns the time from `earlier` to this instant; zero if `earlier` is the later one.
    pub fn duration_since(self, earlier: Self) -> Duration {
        self.0.saturating_duration_since(earlier.0)
    }

    /// Returns this instant plus `ms` milliseconds; the duration is capped at about thirty years.
    pub fn plus_ms(self, ms: u64) -> Self {
        self.plus(Duration::from_millis(ms))
    }

    /// Returns this instant plus a duration, which is capped at about thirty years.
    pub fn plus(self, duration: Duration) -> Self {
        const FAR: Duration = Duration::from_secs(86_400 * 365 * 30);
        Self(self.0 + duration.min(FAR))
    }

    /// Subtracts a duration from this instant. On underflow, returns the instant unchanged.
    pub fn minus(self, duration: Duration) -> Self {
        Self(self.0.checked_sub(duration).unwrap_or(self.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_steady_clock_follows_jumps_of_the_wall_clock_slowly() {
        let reading = SteadyReading { steady: Timestamp(1_000_000), uptime: Timestamp(0) };
        let advance =
            |reading: SteadyReading, wall: i64, uptime: i64| reading.advanced(Timestamp(wall), Timestamp(uptime));
        assert_eq!(advance(reading, 1_000_500, 500).steady, Timestamp(1_000_500), "both clocks should advance alike");
        let ahead = advance(reading, 1_900_500, 500);
        assert_eq!(ahead.steady, Timestamp(1_000_550), "the clock should run 10% faster after a jump ahead");
        assert_eq!(advance(ahead, 1_901_500, 1_500).steady, Timestamp(1_001_650));
        assert_eq!(advance(reading, 100_500, 500).steady, Timestamp(1_000_450), "the clock should run 10% slower");
        assert_eq!(
            advance(reading, 1_000_520, 500).steady,
            Timestamp(1_000_520),
            "a small difference should be corrected at once"
        );
        assert_eq!(advance(reading, 0, 0).steady, reading.steady, "the steady clock should never go back");
    }

    #[test]
    fn instants_are_ordered_and_never_underflow() {
        let start = monotonic();
        let later = start.plus_ms(250);
        assert!(later > start);
        assert_eq!((later.ms_since(start), start.ms_since(later)), (250, 0));
        assert!(start.plus_ms(u64::MAX) > later, "an infinite timeout should not overflow");
        assert!(now().0 > 1_600_000_000_000);
    }
}
