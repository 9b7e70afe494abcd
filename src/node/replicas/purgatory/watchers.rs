//! A purgatory (`DelayedOperationPurgatory`): instead of polling, an operation parks on a partition and is woken when
//! the partition changes. Produce requests, DeleteRecords requests, coordinators and log directory moves all wait here.
//! Fetches have their own purgatory: see `delayed_fetch`.

use std::sync::atomic::{AtomicBool, Ordering, fence};
use std::sync::{Arc, Weak};

use host::sync::Mutex;
use tokio::sync::Notify;

/// The operations that are parked on one partition (`DelayedOperationPurgatory.Watchers`).
#[derive(Default)]
pub struct Watchers {
    parked: Mutex<Vec<Weak<Notify>>>,
    /// True while `parked` has entries; changed under its lock.
    has_parked: AtomicBool,
}

impl Watchers {
    /// Parks `waiter`, so that each [`Watchers::wake`] notifies it. The waiter stays parked until it is dropped or
    /// removed. Check the awaited condition after parking, so that no change is missed.
    pub fn park(&self, waiter: &Arc<Notify>) {
        let mut parked = self.parked.lock();
        // Purge dropped waiters only when the list is full, to amortize the cost.
        if parked.len() == parked.capacity() {
            parked.retain(|waiter| waiter.strong_count() > 0);
        }
        parked.push(Arc::downgrade(waiter));
        self.has_parked.store(true, Ordering::Relaxed);
        drop(parked);
        // Pairs with the fence in `wake_each`: either the waker sees this waiter, or the waiter sees the change.
        fence(Ordering::SeqCst);
    }

    /// Removes a waiter.
    pub fn remove(&self, waiter: &Arc<Notify>) {
        let mut parked = self.parked.lock();
        parked.retain(|parked| !std::ptr::eq(parked.as_ptr(), Arc::as_ptr(waiter)));
        self.has_parked.store(!parked.is_empty(), Ordering::Relaxed);
    }

    /// Wakes all waiters, so that they check their conditions again.
    pub fn wake(&self) {
        Self::wake_each(&[self]);
    }

    /// Wakes all waiters in several lists. This runs on every log append and must be cheap, so it skips empty lists
    /// without locking them.
    pub fn wake_each(lists: &[&Self]) {
        fence(Ordering::SeqCst);
        lists.iter().filter(|list| list.has_parked.load(Ordering::Relaxed)).for_each(|list| list.notify());
    }

    fn notify(&self) {
        let mut parked = self.parked.lock();
        parked.retain(|waiter| {
            waiter.upgrade().is_some_and(|waiter| {
                waiter.notify_one();
                true
            })
        });
        self.has_parked.store(!parked.is_empty(), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_notification_is_not_lost_if_it_arrives_before_the_waiter_waits() {
        let (watchers, waiter) = (Watchers::default(), Arc::new(Notify::new()));
        watchers.park(&waiter);
        watchers.wake();
        waiter.notified().await;
    }

    #[test]
    fn a_removed_waiter_is_not_woken() {
        let (watchers, stays, leaves) = (Watchers::default(), Arc::new(Notify::new()), Arc::new(Notify::new()));
        watchers.park(&stays);
        watchers.park(&leaves);
        watchers.remove(&leaves);
        watchers.wake();
        let is_woken = |waiter: &Notify| {
            let mut notified = std::pin::pin!(waiter.notified());
            notified.as_mut().enable()
        };
        assert_eq!((is_woken(&stays), is_woken(&leaves)), (true, false));
    }

    #[test]
    fn dropped_waiters_are_removed() {
        let watchers = Watchers::default();
        for _ in 0..10_000 {
            watchers.park(&Arc::new(Notify::new()));
        }
        assert!(watchers.parked.lock().len() < 100);
    }
}
