//! Adapts the size of each file read or write to the speed of the store's folder. A blocking call shows no progress
//! while it runs, so on a slow network share each call must be small enough to end before the timeout.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

const SHORTEST: u64 = 64 << 10;
const LONGEST: u64 = 8 << 20;

pub(super) struct Stride(AtomicU64);

impl Stride {
    pub fn new() -> Self {
        Self(AtomicU64::new(1 << 20))
    }

    pub fn bytes(&self) -> u64 {
        self.0.load(Relaxed)
    }

    /// Records how long a read or write of `bytes` took, even if it timed out. Adjusts the size of later calls, so that
    /// each takes at most a quarter of the timeout.
    pub fn note(&self, bytes: u64, took: Duration, timeout: Duration) {
        if took > timeout / 4 {
            self.0.fetch_min((bytes / 4).max(SHORTEST), Relaxed);
        } else if took < timeout / 16 {
            self.0.fetch_max((bytes * 2).min(LONGEST), Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_shrink_to_fit_a_slow_share_and_grow_again() {
        let (stride, timeout) = (Stride::new(), Duration::from_secs(10));
        let timeouts_at = |bytes_per_ms: u64| {
            let times_out = |_: &u32| {
                let took = Duration::from_millis(stride.bytes() / bytes_per_ms).min(timeout);
                stride.note(stride.bytes(), took, timeout);
                took == timeout
            };
            (0..20).filter(times_out).count()
        };
        assert_eq!(timeouts_at(300), 0);
        assert_eq!((timeouts_at(100_000), stride.bytes()), (0, LONGEST));
        assert_eq!(timeouts_at(300), 1);
    }
}
