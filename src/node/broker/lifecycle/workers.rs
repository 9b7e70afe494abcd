//! Notices that all worker threads are stuck. Heartbeats and probes have threads of their own, and must not vouch for a
//! broker that serves nobody.

use std::sync::atomic::Ordering;
use std::time::Duration;

use host::task::{on_data_plane, sleep_about, spawn, timeout};
use replicas::Contacts;

use super::BrokerLifecycle;

const TICK: Duration = Duration::from_secs(1);
/// The default of `broker.session.timeout.ms`. With less, busy workers could pass for stuck ones.
const MIN_TICKS: i32 = 9;

impl BrokerLifecycle {
    /// Returns true while the workers have not run an empty task for a whole session.
    pub fn is_stuck(&self) -> bool {
        self.is_stuck.load(Ordering::Acquire)
    }

    /// Runs on the control plane, until the future is dropped.
    pub(super) async fn watch_workers(&self, contacts: &Contacts, session_ms: i32) {
        loop {
            // After the workers were stuck, they have these ticks to learn of the broker's successors.
            let mut good_ticks = 0;
            while good_ticks < MIN_TICKS {
                sleep_about(TICK).await;
                let task = on_data_plane(async { _ = spawn(async {}).await });
                good_ticks = if self.await_worker(task, contacts, session_ms).await { good_ticks + 1 } else { 0 };
            }
            contacts.lease.lock().set_given_up(false);
        }
    }

    /// Returns true if the task has ended in time.
    async fn await_worker(&self, task: impl Future<Output = ()>, contacts: &Contacts, session_ms: i32) -> bool {
        let mut task = std::pin::pin!(task);
        // Ticks are counted, not time, so that a pause of the whole process counts as one.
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
