//! Measures the time that a request spends in each stage (`RequestChannel.Request.updateRequestMetrics`).

use host::clock::{Instant, monotonic};
use telemetry::RequestTimes;

/// The timestamps of one request.
#[derive(Debug)]
pub(crate) struct Timer {
    /// The index of this request's API in the latency metrics.
    slot: usize,
    arrived: Instant,
    started: Instant,
    handled: Instant,
    response_ready: Instant,
}

impl Timer {
    /// Starts a timer after [`crate::Service::request`] has returned. The request arrived at `arrived`, and was
    /// passed to the service at `started`.
    pub(crate) fn after_handling(slot: usize, arrived: Instant, started: Instant) -> Self {
        let handled = monotonic();
        Self { slot, arrived, started, handled, response_ready: handled }
    }

    /// Records that a delayed response has become ready, which ends the request's `RemoteTimeMs`.
    pub(crate) fn on_response_ready(&mut self) {
        self.response_ready = monotonic();
    }

    /// Returns the request's latencies. Its response left the response queue at `dequeued`, and was written at `sent`.
    pub(crate) fn finish(self, dequeued: Instant, sent: Instant) -> RequestTimes {
        RequestTimes {
            slot: self.slot,
            request_queue: self.started.duration_since(self.arrived),
            local: self.handled.duration_since(self.started),
            remote: self.response_ready.duration_since(self.handled),
            response_queue: dequeued.duration_since(self.response_ready),
            response_send: sent.duration_since(dequeued),
        }
    }
}
