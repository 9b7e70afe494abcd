//! Spaces out Fetch requests, so that they obey both the mirror's `--throttle` and the source's quota.

use std::time::Duration;

use host::clock::Instant;
use host::sync::Mutex;
use kafka_protocol::messages::FetchResponse;

/// The size limit of a response. Together with its headers, a response then fits in a buffer of 16 MiB.
const MAX_BYTES: u64 = 15 << 20;
/// While a backlog is being copied, a comparison in the background uses at most one of this many parts of the rate.
const BACKGROUND_PARTS: u32 = 10;
/// A backlog counts as being copied until this long after the next fetch was due.
const BACKLOG_MARGIN: Duration = Duration::from_secs(1);

/// The rate limit of the readers that share it.
pub struct Pace {
    bytes_per_second: Option<u64>,
    /// The time at which the rate limit allows the next fetch.
    free_at: Mutex<Option<Instant>>,
    /// The time until which a backlog counts as being copied.
    backlog_until: Mutex<Option<Instant>>,
}

/// What a Fetch response has cost.
#[derive(Clone, Copy)]
pub struct Cost {
    pub bytes: u64,
    /// How long the source wants this client to wait, because of a quota (KIP-219).
    pub throttle_ms: u64,
}

impl Cost {
    pub fn of(response: &FetchResponse) -> Self {
        let bytes = client::protocol::record_bytes(response) as u64;
        Self { bytes, throttle_ms: u64::try_from(response.throttle_time_ms).unwrap_or(0) }
    }
}

impl Pace {
    pub fn new(bytes_per_second: Option<u64>) -> Self {
        Self { bytes_per_second, free_at: Mutex::new(None), backlog_until: Mutex::new(None) }
    }

    /// Returns the size limit for a response.
    pub fn max_bytes(&self) -> i32 {
        self.bytes_per_second.map_or(MAX_BYTES, |rate| MAX_BYTES.min(rate / 4)) as i32
    }

    /// Counts a response against the rate limit. Returns the time at which its reader may send the next request.
    pub fn charge(&self, cost: Cost, received_at: Instant) -> Instant {
        let unthrottled_at = received_at.plus_ms(cost.throttle_ms);
        let price = self.price(cost);
        if price.is_zero() {
            return unthrottled_at;
        }
        let mut free_at = self.free_at.lock();
        let paid_at = free_at.map_or(received_at, |at| at.max(received_at)).plus(price);
        *free_at = Some(paid_at);
        paid_at.max(unthrottled_at)
    }

    /// As [`Pace::charge`], for records that are copied. A response with at least half of the `max_bytes` that the
    /// fetch has asked for shows a backlog.
    pub fn charge_fetch(&self, cost: Cost, max_bytes: i32, received_at: Instant) -> Instant {
        let next_at = self.charge(cost, received_at);
        if 2 * cost.bytes >= max_bytes as u64 {
            *self.backlog_until.lock() = Some(next_at.plus(BACKLOG_MARGIN));
        }
        next_at
    }

    /// As [`Pace::charge`], for a fetch whose records were dropped, as they are before a comparison. The next fetch
    /// gets them again, so it waits only for the earlier responses. The one after it waits for both.
    pub fn charge_dropped(&self, cost: Cost, received_at: Instant) -> Instant {
        let earlier_paid_at = self.free_at.lock().unwrap_or(received_at);
        let unthrottled_at = received_at.plus_ms(cost.throttle_ms);
        let paid_at = self.charge(cost, received_at);
        paid_at.min(earlier_paid_at).max(unthrottled_at)
    }

    /// As [`Pace::charge`], for a reader that leaves most of the rate to a backlog.
    pub fn charge_background(&self, cost: Cost, received_at: Instant) -> Instant {
        let next_at = self.charge(cost, received_at);
        let has_backlog = self.backlog_until.lock().is_some_and(|until| received_at < until);
        if has_backlog { next_at.max(received_at.plus(BACKGROUND_PARTS * self.price(cost))) } else { next_at }
    }

    /// Returns the time that a response takes at the permitted rate.
    fn price(&self, cost: Cost) -> Duration {
        self.bytes_per_second.map_or(Duration::ZERO, |rate| Duration::from_micros(cost.bytes * 1_000_000 / rate))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_background_shares_the_rate_and_leaves_most_of_it_to_a_backlog() {
        let (pace, start) = (Pace::new(Some(1_000)), host::clock::monotonic());
        let cost = |bytes| Cost { bytes, throttle_ms: 0 };
        assert_eq!(pace.charge_fetch(cost(10), pace.max_bytes(), start).ms_since(start), 10);
        assert_eq!(pace.charge_background(cost(700), start).ms_since(start), 710);
        assert_eq!(pace.charge_fetch(cost(0), pace.max_bytes(), start), start);
        assert_eq!(pace.charge_fetch(cost(250), pace.max_bytes(), start).ms_since(start), 960);
        assert_eq!(pace.charge_background(cost(700), start).ms_since(start), 7_000);
        let later = start.plus_ms(7_000);
        assert_eq!(pace.charge_background(cost(700), later).ms_since(later), 700);
    }

    #[test]
    fn dropped_records_are_paid_for_one_fetch_later() {
        let (pace, start) = (Pace::new(Some(1_000)), host::clock::monotonic());
        let cost = |bytes| Cost { bytes, throttle_ms: 0 };
        assert_eq!(pace.charge_dropped(cost(700), start), start);
        assert_eq!(pace.charge_dropped(cost(0), start), start);
        assert_eq!(pace.charge_dropped(cost(700), start).ms_since(start), 700);
        assert_eq!(pace.charge_fetch(cost(700), pace.max_bytes(), start).ms_since(start), 2_100);
    }
}
