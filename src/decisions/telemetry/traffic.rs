//! The bytes that clients have written and read in the last three minutes.
//!
//! The bytes are counted in slots of 15 seconds. No timer is involved, so an idle replica causes no work: old slots are
//! cleared when bytes are added, and a reader ignores the slots that are too old.

use model::Timestamp;
use parking_lot::Mutex;

/// The time over which rates are averaged.
const WINDOW_MS: i64 = 180_000;
const SLOT_MS: i64 = 15_000;
/// The number of 15-second slots that are kept. A window of three minutes usually begins and ends in the middle of a
/// slot, so it touches 13 slots rather than 12.
const SLOTS: i64 = WINDOW_MS / SLOT_MS + 1;
/// The shortest time over which a rate is computed. Without it, the first batch would show as a huge rate.
const MIN_MEASURED_MS: i64 = 1_000;

/// A number of bytes, and the time in which they were counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Counted {
    /// The bytes.
    pub bytes: i64,
    /// The time; at least a second.
    pub measured_ms: i64,
}

impl Counted {
    fn per_second(self) -> i64 {
        self.bytes * 1_000 / self.measured_ms
    }
}

/// Counts bytes in a sliding window. All times must come from one monotonic clock.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Window {
    /// The start of slot 0.
    pub(crate) origin: Timestamp,
    newest_slot: i64,
    ring: [i64; SLOTS as usize],
}

impl Window {
    pub(crate) fn new(origin: Timestamp) -> Self {
        Self { origin, newest_slot: 0, ring: Default::default() }
    }

    pub(crate) fn add(&mut self, bytes: u64, now: Timestamp) {
        // Requests read the clock before they take the lock, so times may arrive out of order.
        let slot = self.newest_slot.max((now.0 - self.origin.0) / SLOT_MS);
        for reused in (self.newest_slot + 1..slot + 1).take(SLOTS as usize) {
            self.ring[(reused % SLOTS) as usize] = 0;
        }
        self.newest_slot = slot;
        self.ring[(slot % SLOTS) as usize] += bytes.cast_signed();
    }

    /// Returns the bytes of the whole window.
    pub(crate) fn all(&self, now: Timestamp) -> Counted {
        self.last(WINDOW_MS, now)
    }

    /// Returns the bytes that were counted in the last `span_ms`, or since counting began if that is more recent. Bytes
    /// are counted in slots of 15 seconds. If the span includes only a third of its oldest slot, for example, a third
    /// of that slot's bytes is counted.
    fn last(&self, span_ms: i64, now: Timestamp) -> Counted {
        let age_ms = now.0 - self.origin.0;
        let mut bytes = 0;
        for slot in (0..=self.newest_slot).rev().take(SLOTS as usize) {
            let covered_ms = (slot + 1) * SLOT_MS - (age_ms - span_ms);
            bytes += self.ring[(slot % SLOTS) as usize] * covered_ms.clamp(0, SLOT_MS) / SLOT_MS;
        }
        Counted { bytes, measured_ms: age_ms.clamp(MIN_MEASURED_MS, span_ms) }
    }
}

/// The traffic between clients and one replica, in its current role.
#[derive(Debug)]
pub struct ReplicaTraffic(Mutex<Measurement>);

#[derive(Debug)]
struct Measurement {
    role_since: Timestamp,
    /// The byte counters; `None` until the first bytes arrive. Measuring starts then, and not when the replica becomes
    /// the leader. Clients need time to find a new leader, and that idle time would lower the leader's rates.
    windows: Option<Box<Windows>>,
}

#[derive(Debug)]
struct Windows {
    written: Window,
    read: Window,
    read_by_rack: Window,
}

/// The rates of a replica, in bytes per second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MeasuredTraffic {
    /// From producers.
    pub bytes_in: i64,
    /// To consumers.
    pub bytes_out: i64,
    /// The part of `bytes_out` that goes to consumers that choose a replica by their rack.
    pub bytes_out_by_rack: i64,
    /// The time over which the three rates above are averaged.
    pub measured_ms: i64,
    /// From producers, in the last 15 seconds.
    pub recent_bytes_in: i64,
}

impl Measurement {
    fn windows(&mut self, now: Timestamp) -> &mut Windows {
        self.windows.get_or_insert_with(|| {
            let empty = Window::new(now);
            Box::new(Windows { written: empty, read: empty, read_by_rack: empty })
        })
    }
}

impl ReplicaTraffic {
    /// Starts to measure. All times must come from one monotonic clock.
    pub fn new(now: Timestamp) -> Self {
        Self(Mutex::new(Measurement { role_since: now, windows: None }))
    }

    /// Forgets the traffic so far, because the replica has begun or ceased to lead.
    pub fn restart(&self, now: Timestamp) {
        *self.0.lock() = Measurement { role_since: now, windows: None };
    }

    /// Counts bytes from a producer.
    pub fn add_in(&self, bytes: u64, now: Timestamp) {
        if bytes > 0 {
            self.0.lock().windows(now).written.add(bytes, now);
        }
    }

    /// Counts bytes to a consumer.
    pub fn add_out(&self, bytes: u64, now: Timestamp) {
        if bytes > 0 {
            self.0.lock().windows(now).read.add(bytes, now);
        }
    }

    /// Counts bytes that went to a consumer that chooses a replica by its rack. The caller must also pass the same
    /// bytes to [`ReplicaTraffic::add_out`].
    pub fn note_out_by_rack(&self, bytes: u64, now: Timestamp) {
        if bytes > 0 {
            self.0.lock().windows(now).read_by_rack.add(bytes, now);
        }
    }

    /// Returns the rates.
    pub fn rates(&self, now: Timestamp) -> MeasuredTraffic {
        let measurement = self.0.lock();
        let Some(windows) = &measurement.windows else {
            let measured_ms = (now.0 - measurement.role_since.0).clamp(0, WINDOW_MS);
            return MeasuredTraffic { measured_ms, ..MeasuredTraffic::default() };
        };
        let written = windows.written.all(now);
        MeasuredTraffic {
            bytes_in: written.per_second(),
            bytes_out: windows.read.all(now).per_second(),
            bytes_out_by_rack: windows.read_by_rack.all(now).per_second(),
            measured_ms: written.measured_ms,
            recent_bytes_in: windows.written.last(SLOT_MS, now).per_second(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: i64) -> Timestamp {
        Timestamp(seconds * 1_000)
    }

    fn rates(bytes_in: i64, bytes_out: i64, seconds: i64, recent_bytes_in: i64) -> MeasuredTraffic {
        MeasuredTraffic { bytes_in, bytes_out, bytes_out_by_rack: 0, measured_ms: seconds * 1_000, recent_bytes_in }
    }

    #[test]
    fn a_steady_rate_is_right_at_every_age() {
        let traffic = ReplicaTraffic::new(at(-100));
        traffic.add_out(0, at(-50));
        assert_eq!(traffic.rates(at(-7)), rates(0, 0, 93, 0));
        for age in 1..600 {
            traffic.add_in(1_000, at(age - 8));
            traffic.add_out(3_000, at(age - 8));
            assert_eq!(traffic.rates(at(age - 7)), rates(1_000, 3_000, age.min(180), 1_000));
        }
        traffic.restart(at(600));
        assert_eq!(traffic.rates(at(602)), rates(0, 0, 2, 0));
    }

    #[test]
    fn bytes_leave_the_window_and_do_not_come_back() {
        for pause in [180, 195, 200, 400, 1_000_000_000] {
            let traffic = ReplicaTraffic::new(at(0));
            for second in 0..300 {
                traffic.add_in(1_000, at(second));
            }
            assert_eq!(traffic.rates(at(390)), rates(500, 0, 180, 0));
            assert_eq!(traffic.rates(at(300 + pause)), rates(0, 0, 180, 0));
            traffic.add_in(900, at(300 + pause));
            // A request that has waited for the lock.
            traffic.add_in(900, at(299 + pause));
            assert_eq!(traffic.rates(at(300 + pause)), rates(10, 0, 180, 120));
        }
    }
}
