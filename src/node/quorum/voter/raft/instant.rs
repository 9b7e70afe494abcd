//! openraft's instants, read from `host`'s monotonic clock.

use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::time::Duration;

use host::clock;

/// An instant of the monotonic clock, with the operators that openraft needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Instant(pub(super) clock::Instant);

impl openraft::Instant for Instant {
    fn now() -> Self {
        Self(clock::monotonic())
    }

    fn checked_add(&self, duration: Duration) -> Option<Self> {
        Some(*self + duration)
    }

    fn checked_sub(&self, duration: Duration) -> Option<Self> {
        Some(*self - duration)
    }
}

impl Add<Duration> for Instant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0.plus(duration))
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, duration: Duration) {
        *self = *self + duration;
    }
}

impl Sub<Duration> for Instant {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self(self.0.minus(duration))
    }
}

impl SubAssign<Duration> for Instant {
    fn sub_assign(&mut self, duration: Duration) {
        *self = *self - duration;
    }
}

impl Sub for Instant {
    type Output = Duration;

    /// Returns the time since `earlier`, or zero if `earlier` is after `self`.
    fn sub(self, earlier: Self) -> Duration {
        self.0.duration_since(earlier.0)
    }
}
