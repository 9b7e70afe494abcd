//! Tells a broker that is shutting down whether other brokers still need it. It is needed while a follower fetches from
//! it, or a leader has it in an ISR. If no controller is available, nobody can elect another leader or shrink the ISR,
//! so writes with acks=all would stop when this broker exits.
//!
//! A broker that is shutting down announces that in its fetches and fetch responses, so that brokers that stop together
//! do not wait for each other.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use host::clock::{Instant, monotonic};
use host::sync::Mutex;
use wire::own_fields::{self, StoppingBroker, TaggedFields};

/// How much later than `replica.fetch.wait.max.ms` the next fetch, or its response, may come.
const LATE_MS: u64 = 1_500;

/// The fetches from and by this broker during its controlled shutdown.
#[derive(Default)]
pub struct Shutdown {
    has_begun: AtomicBool,
    is_closing: AtomicBool,
    /// The last sign, since the shutdown began, that a broker which is not stopping needs this one.
    needed_at: Mutex<Option<Instant>>,
}

impl Shutdown {
    /// Notes that this broker is stopping. From now on it answers acks=1 only when the ISR has the record.
    pub fn begin(&self) {
        self.has_begun.store(true, Relaxed);
    }

    /// Returns true once this broker is stopping.
    pub fn has_begun(&self) -> bool {
        self.has_begun.load(Relaxed)
    }

    /// Notes that the controlled shutdown is over, and that the listeners are about to close.
    pub fn close(&self) {
        self.is_closing.store(true, Relaxed);
    }

    pub(crate) fn is_closing(&self) -> bool {
        self.is_closing.load(Relaxed)
    }

    /// Notes that another broker still needs this one, unless `fields` say that the other broker is stopping too.
    /// `fields` are the tagged fields of a Fetch request from an authorized follower, or of a Fetch response from a
    /// leader that has this broker in an ISR.
    pub fn note_fetch(&self, fields: &TaggedFields) {
        if self.has_begun() && !own_fields::is_requested::<StoppingBroker>(fields) {
            *self.needed_at.lock() = Some(monotonic());
        }
    }

    /// Returns true if a broker that is not stopping needs this one, given `replica.fetch.wait.max.ms`.
    pub fn is_needed(&self, fetch_wait_ms: i32) -> bool {
        let patience_ms = u64::from(fetch_wait_ms.unsigned_abs()) + LATE_MS;
        self.needed_at.lock().is_some_and(|at| at.elapsed_ms() < patience_ms)
    }

    /// If this broker is stopping, says so in the tagged fields of a Fetch request.
    pub(crate) fn announce(&self, fields: &mut TaggedFields) {
        if self.has_begun() {
            fields.extend(own_fields::request::<StoppingBroker>());
        }
    }
}
