//! Detects idle and slow connections with a coarse clock, so that requests need not read the system clock or set
//! timers.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use crate::Limits;

/// The times of the last transfers on a connection. The connection's reader and writer store these times, and the
/// connection registry checks them periodically.
///
/// All times are in milliseconds on the registry's coarse clock, which starts at 1.
#[derive(Debug)]
pub(crate) struct Activity {
    last_byte: AtomicU64,
    /// The transfer rate of an incomplete frame is measured in consecutive time windows. This is the start of the
    /// current window; 0 if no frame is being timed. The first window starts when the reader has to wait for bytes.
    /// `frame_is_slow` starts the later ones.
    frame_since: AtomicU64,
    frame_received: AtomicU64,
    /// The number of bytes of the frame that had already arrived at `frame_since`.
    watched_from: AtomicU64,
    /// True if the frame was arriving too slowly at the last evaluation.
    frame_slow: AtomicBool,
    /// When the socket stopped accepting response bytes; 0 while it accepts them.
    write_since: AtomicU64,
}

impl Activity {
    pub(crate) fn new(now: u64) -> Self {
        Self {
            last_byte: AtomicU64::new(now),
            frame_since: AtomicU64::new(0),
            frame_received: AtomicU64::new(0),
            watched_from: AtomicU64::new(0),
            frame_slow: AtomicBool::new(false),
            write_since: AtomicU64::new(0),
        }
    }

    /// Records a transfer in either direction.
    pub(crate) fn record_transfer(&self, now: u64) {
        self.last_byte.store(now, Relaxed);
    }

    /// Records that the socket accepts no more bytes.
    pub(crate) fn write_blocks(&self, now: u64) {
        self.write_since.store(now, Relaxed);
    }

    /// Records that the socket accepts bytes again.
    pub(crate) fn write_resumes(&self) {
        self.write_since.store(0, Relaxed);
    }

    /// Records that the reader is waiting for the rest of a frame. `received` is the number of bytes read so far.
    pub(crate) fn frame_waits(&self, now: u64, received: usize) {
        self.frame_received.store(received as u64, Relaxed);
        if self.frame_since.load(Relaxed) == 0 {
            self.watched_from.store(received as u64, Relaxed);
            self.frame_since.store(now, Relaxed);
        }
    }

    /// Records that the frame is complete.
    pub(crate) fn frame_completed(&self) {
        if self.frame_since.load(Relaxed) != 0 {
            self.frame_since.store(0, Relaxed);
            self.frame_slow.store(false, Relaxed);
        }
    }

    /// Pauses the rate measurement. Call it when the server itself delays the reader, for example because no memory is
    /// free. Returns the age of the current window in milliseconds, or `None` if no frame is being timed. Pass the
    /// result to [`Self::resume`].
    pub(crate) fn pause(&self, now: u64) -> Option<u64> {
        let since = self.frame_since.swap(0, Relaxed);
        (since != 0).then(|| now.saturating_sub(since))
    }

    pub(crate) fn resume(&self, now: u64, age: Option<u64>) {
        if let Some(age) = age {
            self.frame_since.store(now.saturating_sub(age).max(1), Relaxed);
        }
    }

    /// Returns the milliseconds since the last transfer. If a write is blocked, returns how long it has been blocked
    /// instead.
    pub(crate) fn idle_ms(&self, now: u64) -> u64 {
        match self.write_stall_ms(now) {
            0 => now.saturating_sub(self.last_byte.load(Relaxed)),
            stall => stall,
        }
    }

    /// Returns whether `connections.max.idle.ms` has passed without a transfer, and the server is waiting for the
    /// client. `waits_for_server` is true if the client has requests in flight.
    pub(crate) fn is_idle(&self, now: u64, waits_for_server: bool, limits: &Limits) -> bool {
        let Ok(max_idle_ms) = u64::try_from(limits.connections_max_idle_ms) else { return false };
        let waits_for_client =
            !waits_for_server || self.write_since.load(Relaxed) != 0 || self.frame_since.load(Relaxed) != 0;
        waits_for_client && self.idle_ms(now) > max_idle_ms
    }

    /// Returns whether the incomplete frame arrives too slowly, measured over about `frame_grace_ms`. Call it
    /// regularly.
    pub(crate) fn frame_is_slow(&self, now: u64, limits: &Limits) -> bool {
        let since = self.frame_since.load(Relaxed);
        if since == 0 {
            return false;
        }
        let ms = now.saturating_sub(since);
        if ms > limits.frame_grace_ms {
            let received = self.frame_received.load(Relaxed);
            let arrived = received.saturating_sub(self.watched_from.swap(received, Relaxed));
            // Start a new window and store the result, unless the reader has completed the frame in the meantime.
            if self.frame_since.compare_exchange(since, now, Relaxed, Relaxed).is_ok() {
                self.frame_slow.store(arrived < limits.frame_bytes_per_second.saturating_mul(ms) / 1_000, Relaxed);
            }
        }
        self.frame_slow.load(Relaxed)
    }

    /// Returns how long the current write has been blocked, in milliseconds; 0 if no write is blocked.
    pub(crate) fn write_stall_ms(&self, now: u64) -> u64 {
        match self.write_since.load(Relaxed) {
            0 => 0,
            since => now.saturating_sub(since),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_spent_waiting_for_the_server_does_not_make_a_client_idle_or_slow() {
        let limits = Limits { connections_max_idle_ms: 1_000, ..Limits::default() };
        let activity = Activity::new(1);
        assert!(!activity.is_idle(1_001, false, &limits) && activity.is_idle(1_002, false, &limits));
        assert!(!activity.is_idle(9_000, true, &limits), "a client awaiting a response should not be idle");
        activity.write_blocks(8_000);
        activity.record_transfer(9_500);
        assert!(activity.is_idle(9_500, true, &limits), "a client that sends but does not read should count as idle");
        assert_eq!(activity.write_stall_ms(9_500), 1_500);
        activity.write_resumes();
        let never_idle = Limits { connections_max_idle_ms: -1, ..limits };
        assert!(!activity.is_idle(u64::MAX, false, &never_idle));

        activity.frame_waits(10_000, 65_536);
        assert!(!activity.frame_is_slow(12_000, &never_idle), "a frame should have a grace period of 2 s");
        activity.frame_waits(12_500, 65_536 * 4);
        assert!(!activity.frame_is_slow(13_000, &never_idle), "192 KiB in 3 s should be fast enough");
        activity.frame_waits(14_000, 65_536 * 5);
        assert!(!activity.frame_is_slow(15_000, &never_idle) && activity.frame_is_slow(15_001, &never_idle));
        activity.frame_waits(15_100, 65_536 * 8);
        assert!(!activity.frame_is_slow(17_100, &never_idle), "the latest window should be fast enough");
        let age = activity.pause(17_100);
        assert!(!activity.frame_is_slow(60_000, &never_idle), "a frame waiting for memory should not count as slow");
        activity.resume(60_000, age);
        assert!(activity.frame_is_slow(62_001, &never_idle));
        activity.frame_completed();
        assert!(!activity.frame_is_slow(90_000, &never_idle));
    }
}
