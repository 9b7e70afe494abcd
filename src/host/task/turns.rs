//! Bounds the threads that wait for one disk. Tasks beyond the bound wait without a thread.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

use tokio::sync::Semaphore;

use crate::clock::uptime;

const FREE: i64 = i64::MAX;

/// A fixed number of turns, which are given out in the order in which they are asked for.
#[derive(Debug)]
pub struct Turns {
    free: Semaphore,
    /// The uptime at which each turn was taken, or `FREE`.
    taken_at: Box<[AtomicI64]>,
}

/// The right to make calls that may block. Hold it across no `await`.
#[derive(Debug)]
pub struct Turn {
    turns: Arc<Turns>,
    slot: usize,
}

impl Turns {
    /// Returns the number of turns for a disk's reads, and for its writes. It is above the number of workers, so nobody
    /// waits for a turn while the disk keeps up.
    pub fn per_disk() -> usize {
        (super::processors() + 2).max(8)
    }

    /// Creates `count` turns.
    pub fn new(count: usize) -> Arc<Self> {
        Arc::new(Self { free: Semaphore::new(count), taken_at: (0..count).map(|_| FREE.into()).collect() })
    }

    /// Takes a turn if one is free.
    pub fn try_take(self: &Arc<Self>) -> Option<Turn> {
        self.free.try_acquire().ok()?.forget();
        Some(self.begin())
    }

    /// Takes a turn without waiting, for a thread that is there to block. If none is free, this one is not counted:
    /// the calls that hold the others reveal a stall.
    pub fn take_or_exceed(self: &Arc<Self>) -> Turn {
        self.try_take().unwrap_or_else(|| Turn { turns: self.clone(), slot: self.taken_at.len() })
    }

    /// Waits for a turn. Cancel-safe.
    pub async fn take(self: &Arc<Self>) -> Turn {
        // `acquire` fails only on a closed semaphore, and this one is never closed.
        self.free.acquire().await.into_iter().for_each(tokio::sync::SemaphorePermit::forget);
        self.begin()
    }

    /// Returns for how many milliseconds the oldest turn has been held; 0 if all are free.
    pub fn longest_ms(&self) -> i64 {
        let oldest = self.taken_at.iter().map(|at| at.load(Relaxed)).min().unwrap_or(FREE);
        uptime().0.saturating_sub(oldest).max(0)
    }

    fn begin(self: &Arc<Self>) -> Turn {
        let now = uptime().0;
        let claim =
            |at: &AtomicI64| at.load(Relaxed) == FREE && at.compare_exchange(FREE, now, Relaxed, Relaxed).is_ok();
        // A slot is free for each permit, but it may be behind the search by the time that it is freed.
        let slot = std::iter::repeat_with(|| self.taken_at.iter().position(claim)).flatten().next().unwrap_or(0);
        Turn { turns: self.clone(), slot }
    }

    fn end(&self, slot: usize) {
        if let Some(taken_at) = self.taken_at.get(slot) {
            taken_at.store(FREE, Relaxed);
            self.free.add_permits(1);
        }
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

    use super::super::{sleep, timeout};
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
}
