//! Counts the bytes of a connection's requests and responses.

use std::sync::{Arc, OnceLock};

use telemetry::Counter;

/// The sizes of requests and responses, with their length prefixes, and without the overhead of TLS.
#[derive(Debug, Default)]
pub struct ByteCounts {
    /// The size of the requests.
    pub received: Counter,
    /// The size of the responses.
    pub sent: Counter,
}

/// Counts the bytes of one connection.
#[derive(Debug, Default)]
pub struct Meter {
    own: ByteCounts,
    total: OnceLock<Arc<ByteCounts>>,
}

impl Meter {
    /// Returns the bytes of this connection.
    pub fn counts(&self) -> &ByteCounts {
        &self.own
    }

    /// Adds the bytes to `total` too, starting with the request that is being handled. Only the first call has an
    /// effect.
    pub fn add_to(&self, total: Arc<ByteCounts>) {
        self.total.get_or_init(|| total);
    }

    pub(crate) fn count_received(&self, bytes: u64) {
        self.own.received.add(bytes);
        if let Some(total) = self.total.get() {
            total.received.add(bytes);
        }
    }

    pub(crate) fn count_sent(&self, bytes: u64) {
        self.own.sent.add(bytes);
        if let Some(total) = self.total.get() {
            total.sent.add(bytes);
        }
    }
}
