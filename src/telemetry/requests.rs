//! Request latencies by API (`RequestMetrics`).

use std::sync::{Arc, OnceLock};

use crate::{Histogram, Summary};

/// The request latency of one API, broken down into consecutive stages.
#[derive(Debug, Default)]
pub struct RequestTimes {
    /// Time from receiving the whole request until handling starts, spent waiting for memory or earlier requests.
    pub request_queue: Histogram,
    /// Time spent in the handler.
    pub local: Histogram,
    /// Time until a delayed response is ready, spent waiting for other brokers or for records.
    pub remote: Histogram,
    /// Time that the response waits for earlier responses to be sent.
    pub response_queue: Histogram,
    /// Time spent writing the response to the socket.
    pub response_send: Histogram,
    /// The total over all stages.
    pub total: Histogram,
}

/// The latencies of all APIs, indexed by a slot number that the caller chooses, usually the API key.
#[derive(Debug)]
pub struct RequestMetrics([OnceLock<Arc<RequestTimes>>; Self::SLOTS]);

impl RequestTimes {
    fn histograms(&self) -> [&Histogram; 6] {
        [&self.request_queue, &self.local, &self.remote, &self.response_queue, &self.response_send, &self.total]
    }
}

impl Default for RequestMetrics {
    fn default() -> Self {
        Self([const { OnceLock::new() }; Self::SLOTS])
    }
}

impl RequestMetrics {
    /// The number of slots.
    pub const SLOTS: usize = 128;

    /// Returns the latencies of a slot; `None` if there is no such slot. The histograms are allocated on first use.
    pub fn of(&self, slot: usize) -> Option<Arc<RequestTimes>> {
        Some(self.0.get(slot)?.get_or_init(Arc::default).clone())
    }

    /// Returns the summaries of each used slot, in the field order of [`RequestTimes`]. If `new_window` is true, also
    /// starts a new quantile window: see [`Histogram::forget`].
    pub fn collect(&self, new_window: bool) -> Vec<(usize, [Summary; 6])> {
        let used = self.0.iter().enumerate().filter_map(|(slot, times)| Some((slot, times.get()?)));
        let summary = |histogram: &Histogram| {
            let summary = histogram.summary();
            if new_window {
                histogram.forget();
            }
            summary
        };
        used.map(|(slot, times)| (slot, times.histograms().map(summary))).collect()
    }
}
