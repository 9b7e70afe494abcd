//! The *debt* of a throttle: the bytes in excess of the quota, which are carried over from one window to the next.
//!
//! As soon as the rate is within the quota again, all fetchers get a response at once, and together they can overshoot
//! it by far. For example, a quota of 1 MiB/s allows 11 MiB in a window of 11 seconds, so four responses of 6 MiB are
//! 13 MiB too much. If that excess were forgotten after 11 seconds, the same burst would repeat, and the rate would
//! stay at 2.2 MiB/s. So the fetchers also wait until the excess is paid off.
//!
//! In-sync replicas count against a throttle, but the throttle never stops them. Their excess could therefore grow
//! without bound, and would block a lagging replica long after their traffic has ended. So the excess is capped at one
//! response for each fetcher.

use std::collections::BTreeMap;

use model::{NodeId, Timestamp};

/// The broker at the other end of a fetcher's connection, and a number that tells its connections apart.
pub type FetcherId = (NodeId, u32);

/// A throttle's debt. Bytes are measured in time: the milliseconds that it takes to send them at the rate of the quota.
#[derive(Debug, Default)]
pub(super) struct Debt {
    /// The time by which the quota has paid for all responses.
    paid_at_ms: f64,
    /// The cost and the time of each fetcher's largest response within the last window.
    largest: BTreeMap<FetcherId, (f64, Timestamp)>,
}

impl Debt {
    pub(super) fn add(&mut self, fetcher: FetcherId, cost_ms: f64, window_ms: i64, now: Timestamp) {
        self.largest.retain(|_, (_, at)| now.ms_since(*at) < window_ms);
        let largest = self.largest.entry(fetcher).or_insert((cost_ms, now));
        if cost_ms >= largest.0 {
            *largest = (cost_ms, now);
        }
        let max_excess_ms: f64 = self.largest.values().map(|(cost_ms, _)| cost_ms).sum();
        let limit_ms = now.plus_ms(window_ms).0 as f64 + max_excess_ms;
        let with_response_ms = self.paid_at_ms.max(now.0 as f64) + cost_ms;
        self.paid_at_ms = self.paid_at_ms.max(with_response_ms.min(limit_ms));
    }

    /// Returns the time at which the debt has shrunk to what the quota allows in one window.
    pub(super) fn free_at(&self, window_ms: i64) -> Timestamp {
        Timestamp(self.paid_at_ms as i64 - window_ms)
    }
}
