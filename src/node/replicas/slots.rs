//! Limits how many tasks do something at once, by a setting that may change while they run.

use std::sync::atomic::{AtomicI32, Ordering};

use tokio::sync::Notify;

/// The places of the running tasks.
#[derive(Default)]
pub struct Slots {
    taken: AtomicI32,
    freed: Notify,
}

/// A place, which is freed when this is dropped.
pub struct Slot<'a>(&'a Slots);

impl Slots {
    /// Waits until fewer than `limit()` tasks hold a slot, and takes a slot. If the limit is raised meanwhile, a
    /// waiting task notices that only when the next slot is freed.
    pub async fn take(&self, limit: impl Fn() -> i32) -> Slot<'_> {
        let one_more = |taken: i32| (taken < limit().max(1)).then_some(taken + 1);
        let try_take = || self.taken.try_update(Ordering::AcqRel, Ordering::Acquire, one_more).ok();
        host::task::wait_for(&self.freed, try_take).await;
        Slot(self)
    }
}

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        self.0.taken.fetch_sub(1, Ordering::AcqRel);
        self.0.freed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use host::task::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_current_limit_counts() {
        let slots = Slots::default();
        let take = |limit| timeout(Duration::from_secs(1), slots.take(move || limit));
        let first = take(1).await.unwrap();
        assert!(take(1).await.is_err());
        let second = take(2).await.unwrap();
        let (third, ()) = tokio::join!(take(1), async { drop((first, second)) });
        assert!(third.is_ok());
    }
}
