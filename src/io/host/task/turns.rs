//! Limits the number of threads that wait for one disk. A task needs a *turn* to use the disk, and waits for its turn
//! without occupying a thread.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering::Relaxed, Ordering::SeqCst};

use tokio::sync::Semaphore;

use crate::clock::uptime;
use crate::sync::Sharded;

const FREE: i64 = i64::MAX;
/// Marks a slot that is reserved for a task that gets a permit of `passed_on`.
const PASSED_ON: i64 = i64::MAX - 1;

/// A fixed number of turns, which are permits to use a disk. Each turn is an atomic slot in an array. While no task is
/// waiting, each thread uses its own slot and takes no lock. Waiting tasks get their turns in order.
#[derive(Debug)]
pub struct Turns {
    /// The uptime at which each turn was taken, or `FREE`, or `PASSED_ON`.
    slots: Sharded<AtomicI64>,
    waiting: AtomicUsize,
    /// Has a permit for each slot that is `PASSED_ON`.
    passed_on: Semaphore,
}

/// The right to make calls that may block. Never hold a turn across an `await`.
#[derive(Debug)]
pub struct Turn {
    turns: Arc<Turns>,
    slot: usize,
}

impl Turns {
    /// Returns how many reads may use a disk at once. The same number applies to writes. It is higher than the number
    /// of workers, so no task has to wait as long as the disk keeps up.
    pub fn per_disk() -> usize {
        (super::processors() + 2).max(8)
    }

    /// Creates `count` turns.
    pub fn new(count: usize) -> Arc<Self> {
        let slots = Sharded::new(count, || FREE.into());
        Arc::new(Self { slots, waiting: AtomicUsize::new(0), passed_on: Semaphore::new(0) })
    }

    /// Takes a turn if one is free.
    pub fn try_take(self: &Arc<Self>) -> Option<Turn> {
        if let Some(turn) = self.claim(FREE) {
            return Some(turn);
        }
        // A turn may have been passed on to a task that has stopped waiting.
        self.passed_on.try_acquire().ok()?.forget();
        Some(self.claim_passed_on())
    }

    /// Takes a turn (a permit to use the disk) without waiting, for a thread that is dedicated to blocking work. If no
    /// turn is free, exceeds the limit with an extra turn, whose duration is not measured. A stalled disk is still
    /// detected, because the calls that hold the regular turns get stuck too.
    pub fn take_or_exceed(self: &Arc<Self>) -> Turn {
        self.try_take().unwrap_or_else(|| Turn { turns: self.clone(), slot: usize::MAX })
    }

    /// Waits for a turn. Cancel-safe.
    pub async fn take(self: &Arc<Self>) -> Turn {
        if let Some(turn) = self.try_take() {
            return turn;
        }
        // Register as waiting, and then look for a free slot again, so that no wake-up is lost. If another task ends
        // its turn just now, either that task sees us waiting, or we see its free slot.
        let _waiting = Waiting::new(&self.waiting);
        if let Some(turn) = self.claim(FREE) {
            return turn;
        }
        // `acquire` fails only on a closed semaphore, and this one is never closed.
        self.passed_on.acquire().await.into_iter().for_each(tokio::sync::SemaphorePermit::forget);
        self.claim_passed_on()
    }

    /// Returns for how many milliseconds the oldest turn has been held; 0 if all are free.
    pub fn longest_ms(&self) -> i64 {
        let oldest = self.slots.iter().map(|at| at.load(Relaxed)).min().unwrap_or(FREE);
        uptime().0.saturating_sub(oldest).max(0)
    }

    fn claim(self: &Arc<Self>, state: i64) -> Option<Turn> {
        let now = uptime().0;
        let claim =
            |at: &AtomicI64| at.load(SeqCst) == state && at.compare_exchange(state, now, SeqCst, SeqCst).is_ok();
        let (slot, _) = self.slots.iter_from_local().find(|(_, at)| claim(at))?;
        Some(Turn { turns: self.clone(), slot })
    }

    /// Takes a slot that another task has freed and marked `PASSED_ON` for a waiter. The caller has got a permit from
    /// `passed_on`, so such a slot exists. The search may still need several passes, because a slot can be marked just
    /// after the search has looked at it.
    fn claim_passed_on(self: &Arc<Self>) -> Turn {
        loop {
            if let Some(turn) = self.claim(PASSED_ON) {
                return turn;
            }
        }
    }

    fn end(&self, slot: usize) {
        let Some(slot) = self.slots.get(slot) else { return };
        slot.store(FREE, SeqCst);
        // If another thread claims the free slot first, that thread passes the slot on when its own turn ends.
        if self.waiting.load(SeqCst) > 0 && slot.compare_exchange(FREE, PASSED_ON, SeqCst, SeqCst).is_ok() {
            self.passed_on.add_permits(1);
        }
    }
}

/// Counts a task while it waits.
struct Waiting<'a>(&'a AtomicUsize);

impl<'a> Waiting<'a> {
    fn new(count: &'a AtomicUsize) -> Self {
        count.fetch_add(1, SeqCst);
        Self(count)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, SeqCst);
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.turns.end(self.slot);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::{sleep, spawn, timeout, yield_now};
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn turns_are_bounded_and_the_oldest_is_timed() {
        let turns = Turns::new(2);
        let first = turns.take().await;
        sleep(Duration::from_secs(1)).await;
        let second = turns.try_take().unwrap();
        assert!(turns.try_take().is_none());
        assert!(timeout(Duration::from_secs(1), turns.take()).await.is_err());
        assert_eq!(turns.longest_ms(), 2000);
        drop(first);
        drop(turns.take().await);
        assert_eq!(turns.longest_ms(), 1000);
        drop(second);
        assert_eq!(turns.longest_ms(), 0);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 4)]
    async fn no_turn_is_lost_or_doubled_when_tasks_compete_and_give_up() {
        let (turns, held) = (Turns::new(2), Arc::new(AtomicUsize::new(0)));
        let compete = |task: usize| {
            let (turns, held) = (turns.clone(), held.clone());
            spawn(async move {
                for _ in 0..2_000 {
                    let turn = tokio::select! {
                        biased;
                        () = yield_now(), if task.is_multiple_of(2) => continue,
                        turn = turns.take() => turn,
                    };
                    assert!(held.fetch_add(1, SeqCst) < 2);
                    yield_now().await;
                    held.fetch_sub(1, SeqCst);
                    drop(turn);
                }
            })
        };
        for task in Vec::from_iter((0..8).map(compete)) {
            timeout(Duration::from_secs(60), task).await.unwrap().unwrap();
        }
        let left = [turns.try_take(), turns.try_take(), turns.try_take()];
        assert_eq!(left.map(|turn| turn.is_some()), [true, true, false]);
    }
}
