//! Waits until a condition holds. A [`Notify`] signals that the condition may have changed.

use tokio::sync::Notify;

use super::timeout_at;
use crate::clock::Instant;

/// Calls `check` at once and after each notification, until it returns a value. A notification during a check is not
/// missed. Use `Notify::notify_waiters` if several tasks may wait.
pub async fn wait_for<T>(changed: &Notify, mut check: impl FnMut() -> Option<T>) -> T {
    loop {
        // Create the future before the check, so that it catches notifications sent during the check.
        let notified = changed.notified();
        if let Some(found) = check() {
            return found;
        }
        notified.await;
    }
}

/// As [`wait_for`], but returns `None` once the deadline has passed. `check` is called at least once.
pub async fn wait_for_until<T>(deadline: Instant, changed: &Notify, mut check: impl FnMut() -> Option<T>) -> Option<T> {
    loop {
        let notified = changed.notified();
        let found = check();
        if found.is_some() || timeout_at(deadline, notified).await.is_err() {
            return found;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::monotonic;

    #[tokio::test(start_paused = true)]
    async fn a_change_during_the_check_is_not_missed() {
        let changed = Notify::new();
        let mut checks = 0;
        let found = wait_for(&changed, || {
            checks += 1;
            // Notify from inside the check, to simulate a change that arrives just before the wait starts.
            changed.notify_waiters();
            (checks == 2).then_some("found")
        });
        assert_eq!(found.await, "found");
    }

    #[tokio::test(start_paused = true)]
    async fn the_wait_ends_at_the_deadline() {
        let (start, changed) = (monotonic(), Notify::new());
        assert_eq!(wait_for_until(start, &changed, || Some(7)).await, Some(7), "the check should run at least once");
        let mut checks = 0;
        let waiting = wait_for_until(start.plus_ms(100), &changed, || {
            checks += 1;
            None::<()>
        });
        let notifying = async {
            crate::task::sleep(std::time::Duration::from_millis(50)).await;
            changed.notify_one();
        };
        assert_eq!(tokio::join!(waiting, notifying).0, None);
        assert_eq!((checks, start.elapsed_ms()), (2, 100));
    }
}
