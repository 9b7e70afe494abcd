//! Measurements of the link to another voter, which determine timeouts and message sizes.
//!
//! Timeouts adapt to the round-trip time. A lost message is thus detected quickly within a data center, and requests
//! between distant regions do not time out too early.

/// Minimum timeout: a busy machine or a lost packet may delay a response this long.
const MIN_TIMEOUT_MS: u64 = 300;
/// Minimum rate of a usable link in bytes per millisecond: 256 kbit/s.
const MIN_RATE: u64 = 32;
/// Bytes per message: initial, minimum and maximum. On a link of 4 Mbit/s a message of the initial size takes an eighth
/// of a second to send, and may delay heartbeats by that much.
const MESSAGE_BYTES: (usize, usize, usize) = (64 << 10, 8 << 10, 1 << 20);
/// Target range for a message's round-trip time. Faster responses increase the message size; slower ones reduce it.
const TARGET_MS: (u64, u64) = (200, 600);

/// Measurements of a link.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LinkStats {
    /// The longest recent round-trip time of small messages such as heartbeats. It decays by an eighth with each
    /// response. `None` before the first response.
    round_trip_ms: Option<u64>,
    message_bytes: usize,
}

impl Default for LinkStats {
    fn default() -> Self {
        Self { round_trip_ms: None, message_bytes: MESSAGE_BYTES.0 }
    }
}

impl LinkStats {
    /// Returns the round-trip time of a small message; 0 until one has been measured.
    pub(crate) fn round_trip_ms(&self) -> u64 {
        self.round_trip_ms.unwrap_or(0)
    }

    /// Returns the timeout of a small message, such as a heartbeat; `max_ms` before the first round trip.
    pub(crate) fn timeout_ms(&self, max_ms: u64) -> u64 {
        self.round_trip_ms.map_or(max_ms, |ms| ms.saturating_mul(4).max(MIN_TIMEOUT_MS).min(max_ms))
    }

    /// Returns the maximum size of the next message in bytes.
    pub(crate) fn message_bytes(&self) -> usize {
        self.message_bytes
    }

    /// Records the response to a small message.
    pub(crate) fn on_response(&mut self, took_ms: u64) {
        let before = self.round_trip_ms.unwrap_or(0);
        self.round_trip_ms = Some(took_ms.max(before - before.div_ceil(8)));
    }

    /// Records that a small message timed out, which doubles the next timeout.
    pub(crate) fn on_timeout(&mut self, waited_ms: u64) {
        // The timeout is four times `round_trip_ms`, so the next timeout will be twice `waited_ms`.
        self.round_trip_ms = Some(waited_ms / 2);
    }

    /// Records the response to a message with `bytes` bytes of Raft entries or snapshot data.
    pub(crate) fn on_transfer(&mut self, bytes: usize, took_ms: u64) {
        if took_ms > TARGET_MS.1 {
            self.message_bytes = (self.message_bytes / 2).max(MESSAGE_BYTES.1);
        } else if took_ms < TARGET_MS.0 && bytes >= self.message_bytes {
            self.message_bytes = (self.message_bytes * 2).min(MESSAGE_BYTES.2);
        }
    }

    /// Records a failed transfer.
    pub(crate) fn on_lost_transfer(&mut self) {
        self.message_bytes = (self.message_bytes / 4).max(MESSAGE_BYTES.1);
    }
}

/// Returns the time allowed for transferring `bytes`, on top of a small message's timeout.
pub(crate) fn transfer_ms(bytes: usize) -> u64 {
    bytes as u64 / MIN_RATE
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_timeout_follows_the_round_trip() {
        let mut link = LinkStats::default();
        assert_eq!(link.timeout_ms(2_000), 2_000, "the maximum should apply before the first round trip");
        link.on_response(0);
        assert_eq!(link.timeout_ms(2_000), 300);
        link.on_response(150);
        assert_eq!((link.timeout_ms(2_000), link.timeout_ms(500)), (600, 500));
        (0..100).for_each(|_| link.on_response(1));
        assert_eq!(link.timeout_ms(2_000), 300);
        let waits: Vec<u64> = (0..4)
            .map(|_| {
                let waited = link.timeout_ms(2_000);
                link.on_timeout(waited);
                waited
            })
            .collect();
        assert_eq!(waits, [300, 600, 1_200, 2_000]);
    }

    #[test]
    fn the_message_size_follows_the_rate_of_the_link() {
        // Each case has a round-trip time in ms, a rate in bytes per ms, and the expected message size in KiB.
        for (round_trip, rate, expected) in [(0, 100_000, 1024), (150, 500, 64), (150, 50, 16), (40, 10_000, 1024)] {
            let mut link = LinkStats::default();
            for _ in 0..20 {
                link.on_transfer(link.message_bytes(), round_trip + link.message_bytes() as u64 / rate);
            }
            assert_eq!(link.message_bytes() >> 10, expected, "{round_trip} ms, {rate} bytes/ms");
        }
    }
}
