//! Distinguishes a leader that cannot be reached from one that is only slow. While a fetch is overdue, the fetcher
//! tries to open new connections to the leader. The link counts as lost only if that fails too.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::Duration;

use host::clock::uptime;
use tokio::sync::Notify;

use super::fetcher_task::connect;
use super::{LeaderFetcher, LocalReplicas};

/// A fetch is overdue this long after `replica.fetch.wait.max.ms`.
const OVERDUE_MS: i64 = 500;
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1_500);
const NOT_WAITING: i64 = i64::MAX;

/// The state of a fetcher's link to its leader.
pub(super) struct Link {
    /// The uptime at which the first fetch after the last response was sent.
    waiting_since: AtomicI64,
    on_overdue: Notify,
    has_failed_to_connect: AtomicBool,
}

impl Default for Link {
    fn default() -> Self {
        Self { waiting_since: NOT_WAITING.into(), on_overdue: Notify::new(), has_failed_to_connect: false.into() }
    }
}

impl Link {
    pub(super) fn begin_waiting(&self, now: model::Timestamp) {
        self.waiting_since.fetch_min(now.0, Relaxed);
    }

    pub(super) fn end_waiting(&self) {
        self.waiting_since.store(NOT_WAITING, Relaxed);
    }

    /// Returns true if the leader should have responded by now. `fetch_wait_ms` is `replica.fetch.wait.max.ms`.
    pub(super) fn is_overdue(&self, fetch_wait_ms: i32) -> bool {
        uptime().0.saturating_sub(self.waiting_since.load(Relaxed)) >= i64::from(fetch_wait_ms) + OVERDUE_MS
    }

    /// Returns true if a fetch is overdue, and the last attempt to open a new connection has failed too. Call this
    /// regularly, because each call with an overdue fetch triggers the next attempt.
    pub(super) fn is_lost(&self, fetch_wait_ms: i32) -> bool {
        if !self.is_overdue(fetch_wait_ms) {
            self.has_failed_to_connect.store(false, Relaxed);
            return false;
        }
        self.on_overdue.notify_waiters();
        self.has_failed_to_connect.load(Relaxed)
    }
}

/// Tries a connection whenever [`Link::is_lost`] finds a fetch overdue.
pub(super) async fn probe(local: Weak<LocalReplicas>, leader: Arc<LeaderFetcher>) {
    loop {
        leader.link.on_overdue.notified().await;
        let Some(local) = local.upgrade() else { return };
        let connected = host::task::timeout(CONNECT_TIMEOUT, Box::pin(connect(&local, &leader))).await;
        leader.link.has_failed_to_connect.store(!matches!(connected, Ok(Ok(_))), Relaxed);
    }
}
