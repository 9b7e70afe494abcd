//! Tells a broker that shuts down whether others still need it. Its own fetches say that it is stopping, so that
//! brokers that stop together do not wait for each other.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use host::clock::{Instant, monotonic};
use host::sync::Mutex;
use wire::own_fields::{self, StoppingFollower, TaggedFields};

/// How much later than `replica.fetch.wait.max.ms` a follower's next fetch may come.
const LATE_MS: u64 = 1_500;

/// The fetches from and by this broker during its controlled shutdown.
#[derive(Default)]
pub struct Shutdown {
    has_begun: AtomicBool,
    /// The last fetch, since the shutdown began, of a follower that is not stopping.
    needed_at: Mutex<Option<Instant>>,
}

impl Shutdown {
    /// Notes that this broker is stopping.
    pub fn begin(&self) {
        self.has_begun.store(true, Relaxed);
    }

    /// Takes the tagged fields of a Fetch request from an authorized follower.
    pub fn note_fetch(&self, fields: &TaggedFields) {
        if self.has_begun.load(Relaxed) && !own_fields::is_requested::<StoppingFollower>(fields) {
            *self.needed_at.lock() = Some(monotonic());
        }
    }

    /// Returns true if a broker that is not stopping fetches from this one, given `replica.fetch.wait.max.ms`.
    pub fn is_needed(&self, fetch_wait_ms: i32) -> bool {
        let patience_ms = u64::from(fetch_wait_ms.unsigned_abs()) + LATE_MS;
        self.needed_at.lock().is_some_and(|at| at.elapsed_ms() < patience_ms)
    }

    /// Adds to the tagged fields of this broker's Fetch requests.
    pub(crate) fn announce(&self, fields: &mut TaggedFields) {
        if self.has_begun.load(Relaxed) {
            fields.extend(own_fields::request::<StoppingFollower>());
        }
    }
}
