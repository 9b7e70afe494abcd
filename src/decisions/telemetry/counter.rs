//! A number that only increases.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// A total since the node started. Unlike Kafka's `Meter`, it keeps no rates: Prometheus derives them.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Adds one.
    pub fn increment(&self) {
        self.add(1);
    }

    /// Adds a number.
    pub fn add(&self, number: u64) {
        self.0.fetch_add(number, Relaxed);
    }

    /// Returns the current value.
    pub fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }
}
