//! The excess that a throttle carries over from one window to the next.
//!
//! When a throttle becomes free, all fetchers get a response at once. With 1 MiB/s and a window of 11 seconds, four
//! responses of 6 MiB are 13 MiB more than the window allows. If they were forgotten with their sample, the rate would be
//! 2.2 MiB/s for good. So the fetchers also wait until the excess is paid off.
//!
//! In-sync replicas count against a throttle, but it never stops them. Their excess has no bound, and would shut out a
//! lagging replica long after they have gone quiet. So the excess is at most one response for each fetcher.

use std::collections::BTreeMap;

use model::{NodeId, Timestamp};

/// The broker at the other end of a fetcher's connection, and a number that tells its connections apart.
pub type FetcherId = (NodeId, u32);

/// Bytes are measured as the milliseconds that the quota allows for them.
#[derive(Debug, Default)]
pub(super) struct Debt {
    /// The time by which the quota has paid for all responses.
    paid_at_ms: f64,
    /// The largest response of each fetcher within the last window, and its time.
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

    /// Returns the time from which the debt is no more than one window allows.
    pub(super) fn free_at(&self, window_ms: i64) -> Timestamp {
        Timestamp(self.paid_at_ms as i64 - window_ms)
    }
}
