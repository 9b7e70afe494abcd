//! Measures the time that a request spends in each stage (`RequestChannel.Request.updateRequestMetrics`).

use std::sync::Arc;
use std::time::Duration;

use host::clock::{Instant, monotonic};
use telemetry::RequestTimes;

/// Times one request. Each stage is recorded when it ends.
#[derive(Debug)]
pub(crate) struct Timer {
    times: Arc<RequestTimes>,
    arrived: Instant,
    /// The end of the previous stage.
    last: Instant,
}

impl Timer {
    /// Starts a timer after [`crate::Service::request`] has returned. The request arrived at `arrived`, and was
    /// passed to the service at `started`.
    pub(crate) fn after_handling(times: Arc<RequestTimes>, arrived: Instant, started: Instant) -> Self {
        let last = monotonic();
        times.request_queue.record(started.duration_since(arrived));
        times.local.record(last.duration_since(started));
        Self { times, arrived, last }
    }

    /// Records that the response was ready immediately: its remote time is zero.
    pub(crate) fn is_ready(&self) {
        self.times.remote.record(Duration::ZERO);
    }

    /// Records that a delayed response has become ready, which ends its remote time.
    pub(crate) fn becomes_ready(&mut self) {
        let now = monotonic();
        self.times.remote.record(now.duration_since(self.last));
        self.last = now;
    }

    /// Records that the connection's writer took the response from the response queue.
    pub(crate) fn dequeued(&mut self, now: Instant) {
        self.times.response_queue.record(now.duration_since(self.last));
        self.last = now;
    }

    /// Records that the response was sent.
    pub(crate) fn sent(self, now: Instant) {
        self.times.response_send.record(now.duration_since(self.last));
        self.times.total.record(now.duration_since(self.arrived));
    }
}
