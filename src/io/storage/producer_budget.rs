//! Counts the producers in the logs of a directory, and limits how many a log loads when its producer state is rebuilt
//! from disk.

use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering::Relaxed};

use replication::producers::Producers;

/// The producer state of a log directory. A producer counts once in each log that it has written to.
#[derive(Debug)]
pub struct ProducerBudget {
    held: AtomicUsize,
    /// The budget of the whole broker.
    of_broker: AtomicUsize,
    /// While the directory has more producers than this, a log that rebuilds its producer state drops the idle ones.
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

    /// Sets the limits. `of_broker` is the number of producers that the whole broker should keep state for. Once this
    /// directory has more than `relaxed_upto` producers, a log that loads its producer state forgets those that have
    /// been idle for `idle_ms`.
    pub fn set(&self, of_broker: usize, relaxed_upto: usize, idle_ms: i64) {
        self.of_broker.store(of_broker, Relaxed);
        self.relaxed_upto.store(relaxed_upto, Relaxed);
        self.idle_ms.store(idle_ms, Relaxed);
    }

    /// Notes that the number of producers in one log has changed from `before` to `after`.
    pub(crate) fn recount(&self, before: usize, after: usize) {
        self.held.fetch_add(after.wrapping_sub(before), Relaxed);
    }

    /// Limits the number of producers in a state during a replay. Call this after each batch.
    ///
    /// The state keeps its most recent producers. It may keep twice as many as the whole broker should, because a
    /// running log may exceed the broker's number a little.
    pub(crate) fn bound(&self, replayed: &mut Producers) {
        replayed.keep_latest(self.of_broker.load(Relaxed).saturating_mul(2));
    }

    /// Drops the idle producers from a state that was rebuilt from disk, if the directory would otherwise have too
    /// many. `replaced` is the number of producers in the state that `loaded` replaces.
    pub(crate) fn fit(&self, loaded: &mut Producers, replaced: usize) {
        let returned = loaded.held().saturating_sub(replaced);
        if returned > 0 && self.held() + returned > self.relaxed_upto.load(Relaxed) {
            loaded.forget_by_timestamps(host::clock::now(), self.idle_ms.load(Relaxed));
        }
    }
}
