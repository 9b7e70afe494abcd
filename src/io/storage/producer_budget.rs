//! Counts the producers that the logs of a directory hold, and bounds those that a log gets back when it is read again.

use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering::Relaxed};

use replication::producers::Producers;

/// The producer state of a log directory. A producer counts once in each log that it has written to.
#[derive(Debug)]
pub struct ProducerBudget {
    held: AtomicUsize,
    /// The budget of the whole broker.
    of_broker: AtomicUsize,
    /// While the directory holds more, a log that is read again forgets its idle producers.
    relaxed_upto: AtomicUsize,
    idle_ms: AtomicI64,
}

impl Default for ProducerBudget {
    fn default() -> Self {
        Self { held: 0.into(), of_broker: usize::MAX.into(), relaxed_upto: usize::MAX.into(), idle_ms: i64::MAX.into() }
    }
}

impl ProducerBudget {
    /// Returns the number of producers in all logs.
    pub fn held(&self) -> usize {
        self.held.load(Relaxed)
    }

    /// Sets the broker's budget, the number of producers that this directory may load without forgetting any, and the
    /// time for which a producer must have been idle to be forgotten.
    pub fn set(&self, of_broker: usize, relaxed_upto: usize, idle_ms: i64) {
        self.of_broker.store(of_broker, Relaxed);
        self.relaxed_upto.store(relaxed_upto, Relaxed);
        self.idle_ms.store(idle_ms, Relaxed);
    }

    /// Notes that a log which held `before` producers holds `after`.
    pub(crate) fn recount(&self, before: usize, after: usize) {
        self.held.fetch_add(after.wrapping_sub(before), Relaxed);
    }

    /// Bounds a state during a replay. Call it after each batch.
    ///
    /// A running log may exceed the budget a little. A producer goes only after twice as many newer ones.
    pub(crate) fn bound(&self, replayed: &mut Producers) {
        replayed.keep_latest(self.of_broker.load(Relaxed).saturating_mul(2));
    }

    /// Makes a state that was read again fit in. It replaces one with `replaced` producers.
    pub(crate) fn fit(&self, loaded: &mut Producers, replaced: usize) {
        let returned = loaded.held().saturating_sub(replaced);
        if returned > 0 && self.held() + returned > self.relaxed_upto.load(Relaxed) {
            loaded.forget_by_timestamps(host::clock::now(), self.idle_ms.load(Relaxed));
        }
    }
}
