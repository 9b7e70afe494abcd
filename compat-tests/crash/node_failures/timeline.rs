//! Tracks the times of requests and responses, to measure how long a partition was unavailable.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Kind of request that a client sends continuously.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RequestKind {
    /// A batch with acks=all.
    Produce,
    /// A group's offset commit. It counts as a request to the group's partition of `__consumer_offsets`.
    Commit,
    /// A consumer's fetch that returns records.
    Read,
}

impl RequestKind {
    pub fn text(self) -> &'static str {
        match self {
            Self::Produce => "produce",
            Self::Commit => "commit",
            Self::Read => "read",
        }
    }
}

/// Times of a request and its response, since the start of the test.
#[derive(Clone, Copy, Debug)]
struct Exchange {
    sent: Duration,
    received: Duration,
}

/// Successful requests to one partition.
#[derive(Debug)]
pub struct Timeline {
    pub kind: RequestKind,
    pub topic: &'static str,
    pub partition: i32,
    exchanges: Mutex<Vec<Exchange>>,
}

impl Timeline {
    pub fn new(kind: RequestKind, topic: &'static str, partition: i32) -> Self {
        Self { kind, topic, partition, exchanges: Mutex::default() }
    }

    pub fn record(&self, sent: Duration, received: Duration) {
        self.exchanges().push(Exchange { sent, received });
    }

    /// Returns the time from `start` to the first response, or `None` if none has arrived yet. Ignores requests sent
    /// before `start`.
    pub fn first_response(&self, start: Duration) -> Option<Duration> {
        let exchanges = self.exchanges();
        let first =
            exchanges.iter().filter(|exchange| exchange.sent >= start).map(|exchange| exchange.received).min()?;
        Some(first.saturating_sub(start))
    }

    /// Returns the longest time without a response in `from..to`. A gap that extends past `to` is measured until the
    /// next response, if one has arrived.
    pub fn longest_gap(&self, from: Duration, to: Duration) -> Duration {
        let (mut last, mut longest) = (from, Duration::ZERO);
        for received in self.exchanges().iter().map(|exchange| exchange.received).filter(|received| *received >= from) {
            longest = longest.max(received.saturating_sub(last));
            last = received;
            if last > to {
                break;
            }
        }
        longest.max(to.saturating_sub(last))
    }

    /// Discards the exchanges whose response arrived before `before`.
    pub fn discard_before(&self, before: Duration) {
        self.exchanges().retain(|exchange| exchange.received >= before);
    }

    fn exchanges(&self) -> MutexGuard<'_, Vec<Exchange>> {
        self.exchanges.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(n: u64) -> Duration {
        Duration::from_millis(n)
    }

    #[test]
    fn first_response_ignores_requests_in_flight_and_longest_gap_includes_unfinished_gaps() {
        let timeline = Timeline::new(RequestKind::Produce, "t", 0);
        for (sent, received) in [(0, 10), (90, 105), (106, 400), (401, 405), (500, 1200)] {
            timeline.record(ms(sent), ms(received));
        }
        assert_eq!(
            timeline.first_response(ms(100)),
            Some(ms(300)),
            "the response at 105 should not count, because its request was sent before 100"
        );
        assert_eq!(timeline.first_response(ms(600)), None);
        assert_eq!(timeline.longest_gap(ms(100), ms(420)), ms(795), "a gap that ends after the span should count");
        assert_eq!(timeline.longest_gap(ms(1100), ms(2000)), ms(800), "an ongoing gap should count");
        timeline.discard_before(ms(500));
        assert_eq!(timeline.first_response(ms(0)), Some(ms(1200)));
    }
}
