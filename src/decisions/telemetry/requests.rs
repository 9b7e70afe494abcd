//! Request latencies by API (`RequestMetrics`).
//!
//! Latencies are first appended to one of several buffers. A buffer is flushed to the histograms when it fills up, and
//! at each scrape. Without the buffers, each request would update six shared histograms, and the cores would compete
//! for the histograms' cache lines.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

use crate::{Histogram, Summary};

const BUFFERS: usize = 32;
const SAMPLES_PER_BUFFER: usize = 64;

/// The latency of one request, broken down into consecutive stages.
#[derive(Clone, Copy, Debug, Default)]
pub struct RequestTimes {
    /// Identifies the request's API, usually by its key. Must be below [`RequestMetrics::SLOTS`].
    pub slot: usize,
    /// Time that the fully received request waits for memory or for earlier requests before it is handled.
    pub request_queue: Duration,
    /// Time spent in the handler.
    pub local: Duration,
    /// Time that a delayed response waits for other brokers or for records before it is ready.
    pub remote: Duration,
    /// Time that the response waits for earlier responses to be sent.
    pub response_queue: Duration,
    /// Time spent writing the response to the socket.
    pub response_send: Duration,
}

/// The latency histograms of all APIs.
#[derive(Debug, Default)]
pub struct RequestMetrics {
    buffers: [Buffer; BUFFERS],
    /// For each slot, one histogram per stage and one for the total.
    histograms: Mutex<BTreeMap<usize, [Histogram; 6]>>,
}

/// Samples that are not in the histograms yet. Aligned so that no two buffers share a cache line.
#[derive(Debug, Default)]
#[repr(align(64))]
struct Buffer(Mutex<Vec<Sample>>);

/// A compact form of [`RequestTimes`]: the stages and their total, in microseconds.
#[derive(Debug)]
struct Sample {
    slot: usize,
    micros: [u32; 6],
}

impl From<RequestTimes> for Sample {
    fn from(times: RequestTimes) -> Self {
        let RequestTimes { slot, request_queue, local, remote, response_queue, response_send } = times;
        let total = request_queue + local + remote + response_queue + response_send;
        let durations = [request_queue, local, remote, response_queue, response_send, total];
        Self { slot, micros: durations.map(|duration| u32::try_from(duration.as_micros()).unwrap_or(u32::MAX)) }
    }
}

impl RequestMetrics {
    /// The number of slots. A slot is the index under which the latencies of one API are recorded.
    pub const SLOTS: usize = 128;
    /// The slot of the Fetch requests of consumers, which is their API key.
    pub const FETCH_CONSUMER: usize = 1;
    /// The slot of the Fetch requests of followers.
    pub const FETCH_FOLLOWER: usize = Self::SLOTS - 1;
    /// The slot (the index of an API's latencies) for all Fetch requests together. As in Kafka, each Fetch request is
    /// recorded twice: here, and under either `FETCH_CONSUMER` or `FETCH_FOLLOWER`.
    pub const FETCH: usize = Self::SLOTS - 2;

    /// Records the latencies of completed requests. `connection` identifies the connection that the requests arrived
    /// on, and is used to spread the connections over several buffers.
    pub fn record(&self, connection: u64, requests: impl IntoIterator<Item = RequestTimes>) {
        let mut samples = self.buffers[connection as usize % BUFFERS].0.lock();
        for times in requests.into_iter().filter(|times| times.slot < Self::SLOTS) {
            samples.push(times.into());
            if samples.len() == SAMPLES_PER_BUFFER {
                self.flush(&mut samples);
            }
        }
    }

    /// Returns the latency summaries of each API that has had requests, with the API's index (its slot). There is one
    /// summary for each stage of a request, in the order of [`RequestTimes`], and then one for the total. If
    /// `new_window` is true, also starts a new quantile window: see [`Histogram::start_window`].
    pub fn collect(&self, new_window: bool) -> Vec<(usize, [Summary; 6])> {
        self.buffers.iter().for_each(|buffer| self.flush(&mut buffer.0.lock()));
        let summarize = |histogram: &mut Histogram| {
            let summary = histogram.summary();
            if new_window {
                histogram.start_window();
            }
            summary
        };
        let mut summaries = Vec::new();
        let mut histograms = self.histograms.lock();
        for slot in 0..Self::SLOTS {
            let Some(of_api) = histograms.get_mut(&slot) else { continue };
            summaries.push((slot, of_api.each_mut().map(summarize)));
            // Hand the lock over, so that a request does not have to wait until all APIs are summarized.
            MutexGuard::bump(&mut histograms);
        }
        summaries
    }

    /// Moves buffered samples to the histograms.
    fn flush(&self, samples: &mut Vec<Sample>) {
        let mut histograms = self.histograms.lock();
        for sample in samples.drain(..) {
            let is_fetch = matches!(sample.slot, Self::FETCH_CONSUMER | Self::FETCH_FOLLOWER);
            for slot in [sample.slot].into_iter().chain(is_fetch.then_some(Self::FETCH)) {
                for (histogram, micros) in histograms.entry(slot).or_default().iter_mut().zip(sample.micros) {
                    histogram.record(Duration::from_micros(micros.into()));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scrape_counts_every_request_once_even_if_it_is_still_buffered() {
        let metrics = RequestMetrics::default();
        let (local, remote) = (Duration::from_millis(1), Duration::from_millis(2));
        let times = RequestTimes { slot: 3, local, remote, ..RequestTimes::default() };
        for connection in 0..50 {
            metrics.record(connection, [times; 100]);
        }
        metrics.record(0, [RequestTimes { slot: RequestMetrics::SLOTS, ..times }]);
        assert!(metrics.buffers.iter().all(|buffer| buffer.0.lock().len() < SAMPLES_PER_BUFFER));
        for _ in 0..2 {
            let [(3, summaries)] = metrics.collect(true)[..] else { panic!("the used slots are not just slot 3") };
            assert_eq!(summaries.map(|summary| summary.count), [5_000; 6]);
            assert_eq!(summaries.map(|summary| summary.sum_ms), [0.0, 5_000.0, 10_000.0, 0.0, 0.0, 15_000.0]);
        }
    }
}
