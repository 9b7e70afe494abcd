//! Detects that all worker threads are stuck. Heartbeats and probes run on threads of their own, so without this check
//! they would go on reporting a broker as alive although it serves no requests.

use std::sync::atomic::Ordering;
use std::time::Duration;

use host::task::{on_data_plane, sleep_about, spawn, timeout};
use replicas::Contacts;

use super::BrokerLifecycle;

const TICK: Duration = Duration::from_secs(1);
/// The minimum number of one-second ticks without progress after which the worker threads count as stuck. It matches
/// the default of `broker.session.timeout.ms`. With fewer ticks, threads that are merely busy could be mistaken for
/// stuck ones.
const MIN_TICKS: i32 = 9;

impl BrokerLifecycle {
    /// Returns true if the workers have failed to run an empty test task within a session timeout, and still have not
    /// run it.
    pub fn is_stuck(&self) -> bool {
        self.is_stuck.load(Ordering::Acquire)
    }

    /// Runs on the control plane, until the future is dropped.
    pub(super) async fn watch_workers(&self, contacts: &Contacts, session_ms: i32) {
        loop {
            // While the worker threads are stuck, the broker gives up its lease, which is its right to acknowledge
            // acks=1 writes without waiting for followers. Take the lease up again only after several ticks in a row
            // without a stall. The workers need that time to learn which partitions have got new leaders meanwhile.
            let mut good_ticks = 0;
            while good_ticks < MIN_TICKS {
                sleep_about(TICK).await;
                let task = on_data_plane(async { _ = spawn(async {}).await });
                good_ticks = if self.await_worker(task, contacts, session_ms).await { good_ticks + 1 } else { 0 };
            }
            contacts.lease.lock().set_given_up(false);
        }
    }

    /// Waits for the test task, and returns true if it finished in time. If it takes too long, the broker counts as
    /// stuck until the task finishes.
    async fn await_worker(&self, task: impl Future<Output = ()>, contacts: &Contacts, session_ms: i32) -> bool {
        let mut task = std::pin::pin!(task);
        // Count ticks instead of measuring time, so that a pause of the whole process counts as only one tick.
        for _ in 0..(session_ms / 1_000).max(MIN_TICKS) {
            if timeout(TICK, &mut task).await.is_ok() {
                return true;
            }
        }
        contacts.lease.lock().set_given_up(true);
        self.is_stuck.store(true, Ordering::Release);
        self.wake();
        tracing::error!("no thread that handles requests makes progress; this broker asks to be fenced");
        task.await;
        self.is_stuck.store(false, Ordering::Release);
        self.wake();
        tracing::info!("the threads that handle requests make progress again");
        false
    }
}

#[cfg(test)]
mod tests {
    use host::task::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn workers_are_stuck_after_a_session_and_until_they_run_a_task() {
        let lifecycle = BrokerLifecycle::default();
        for (session_ms, seconds, is_stuck) in [(2_000, 8, false), (9_000, 10, true), (30_000, 29, false)] {
            let task = async {
                sleep(seconds * TICK).await;
                assert_eq!(lifecycle.is_stuck(), is_stuck, "after {seconds} s");
            };
            assert_eq!(lifecycle.await_worker(task, &Contacts::default(), session_ms).await, !is_stuck);
            assert!(!lifecycle.is_stuck());
        }
    }
}
