//! Spaces out Fetch requests, so that they obey both the mirror's `--throttle` and the source's quota.

use std::time::Duration;

use host::clock::Instant;
use host::sync::Mutex;
use kafka_protocol::messages::FetchResponse;

/// The size limit of a response. Together with its headers, a response then fits in a buffer of 16 MiB.
const MAX_BYTES: u64 = 15 << 20;

/// The rate limit of the readers that share it.
pub struct Pace {
    bytes_per_second: Option<u64>,
    /// The time at which the rate limit allows the next fetch.
    free_at: Mutex<Option<Instant>>,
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
        let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        let bytes = partitions.filter_map(|data| data.records.as_ref()).map(|records| records.len() as u64).sum();
        Self { bytes, throttle_ms: u64::try_from(response.throttle_time_ms).unwrap_or(0) }
    }
}

impl Pace {
    pub fn new(bytes_per_second: Option<u64>) -> Self {
        Self { bytes_per_second, free_at: Mutex::new(None) }
    }

    /// Returns the size limit for a response.
    pub fn max_bytes(&self) -> i32 {
        self.bytes_per_second.map_or(MAX_BYTES, |rate| MAX_BYTES.min(rate / 4)) as i32
    }

    /// Counts a response against the rate limit, and waits until the next fetch may be sent.
    pub async fn wait_after(&self, cost: Cost, received_at: Instant) {
        let mut until = received_at.plus_ms(cost.throttle_ms);
        if let Some(rate) = self.bytes_per_second
            && cost.bytes > 0
        {
            let mut free_at = self.free_at.lock();
            let from = free_at.map_or(received_at, |at| at.max(received_at));
            let paid_at = from.plus(Duration::from_micros(cost.bytes * 1_000_000 / rate));
            *free_at = Some(paid_at);
            until = until.max(paid_at);
        }
        if until > received_at {
            host::task::sleep_until(until).await;
        }
    }
}
