//! The syncs that wait for one disk, and the threads that run them.
//!
//! Waking a thread costs about as much CPU as a quick sync. So a thread that has finished one sync takes the next one
//! itself. A further thread is called only while syncs are waiting, and only one at a time. If syncs are quick, a few
//! threads empty the queue before many have arrived. If each sync waits for milliseconds, as on a network volume, each
//! new thread finds more syncs waiting and calls another, up to the limit.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use host::clock::monotonic;
use host::sync::{Mutex, MutexGuard};
use host::task::Turns;

/// A thread takes no further sync after this time, and returns to its pool. If the operating system allows few threads,
/// other blocking calls, such as those of the metadata log, may be waiting for one there.
const MAX_STAY: Duration = Duration::from_millis(10);

/// What follows a sync.
#[derive(Debug)]
pub enum Next {
    /// Records were appended meanwhile, so the sync goes to the end of this queue. That is another queue than before if
    /// the log has moved to another disk.
    Repeat(Arc<SyncQueue>),
    /// The log needs no further sync.
    End,
}

/// A log's place in a [`SyncQueue`].
pub trait QueuedSync: Send {
    /// Syncs the log, and tells those who wait for it. Blocks on the disk.
    fn run(&self) -> Next;

    /// Tells those who wait for the sync that [`QueuedSync::run`] has panicked.
    fn fail(&self);
}

/// Runs syncs in the order of their arrival, on a limited number of threads.
pub struct SyncQueue {
    state: Mutex<State>,
    max_threads: usize,
    /// Has a turn for each thread, and serves only to time the running syncs.
    turns: Arc<Turns>,
}

#[derive(Default)]
struct State {
    waiting: VecDeque<Box<dyn QueuedSync>>,
    /// The threads that work on the queue, including the one that has been called.
    threads: usize,
    /// True while a thread has been called, but has not looked at the queue yet.
    is_thread_called: bool,
}

impl SyncQueue {
    pub(crate) fn new(max_threads: usize) -> Arc<Self> {
        Arc::new(Self { state: Mutex::default(), max_threads, turns: Turns::new(max_threads) })
    }

    /// Queues a sync. Does not block.
    pub fn push(self: &Arc<Self>, sync: Box<dyn QueuedSync>) {
        let mut state = self.state.lock();
        state.waiting.push_back(sync);
        if self.reserve_thread(&mut state) {
            // This task normally runs after the caller's, which first appends all the requests that it has received.
            // Those appends then share the sync.
            let queue = self.clone();
            drop(host::task::spawn(async move { queue.call_thread() }));
        }
    }

    /// Returns for how many milliseconds the oldest running sync has lasted; 0 if none is running.
    pub(crate) fn longest_ms(&self) -> i64 {
        self.turns.longest_ms()
    }

    /// Returns true if the queue needs another thread, which the caller must then call.
    fn reserve_thread(&self, state: &mut State) -> bool {
        if state.waiting.is_empty() || state.is_thread_called || state.threads >= self.max_threads {
            return false;
        }
        state.threads += 1;
        state.is_thread_called = true;
        true
    }

    fn call_thread(self: Arc<Self>) {
        host::task::start_blocking(move || self.work());
    }

    /// Releases the lock, and calls another thread for the syncs that are still waiting.
    fn share_work(self: &Arc<Self>, mut state: MutexGuard<'_, State>) {
        let is_needed = self.reserve_thread(&mut state);
        drop(state);
        if is_needed {
            self.clone().call_thread();
        }
    }

    fn work(self: &Arc<Self>) {
        let began = monotonic();
        let mut state = self.state.lock();
        state.is_thread_called = false;
        while let Some(sync) = state.waiting.pop_front() {
            self.share_work(state);
            let mut repeated = None;
            match self.run(&*sync) {
                // This needs no further thread, because this one is about to look at the queue.
                Next::Repeat(queue) if Arc::ptr_eq(&queue, self) => repeated = Some(sync),
                Next::Repeat(queue) => queue.push(sync),
                Next::End => {}
            }
            state = self.state.lock();
            state.waiting.extend(repeated);
            if monotonic().duration_since(began) > MAX_STAY {
                break;
            }
        }
        state.threads -= 1;
        self.share_work(state);
    }

    fn run(&self, sync: &dyn QueuedSync) -> Next {
        let _turn = self.turns.take_or_exceed();
        match host::task::catch_panic(|| sync.run()) {
            Ok(next) => next,
            Err(_) => {
                sync.fail();
                Next::End
            }
        }
    }
}

impl std::fmt::Debug for SyncQueue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SyncQueue").field("max_threads", &self.max_threads).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

    use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

    use super::*;

    /// Runs a closure in place of a sync, and reports each end with whether it has succeeded.
    struct Fake<F>(F, UnboundedSender<bool>);

    impl<F: Fn() -> Next + Send> QueuedSync for Fake<F> {
        fn run(&self) -> Next {
            let next = self.0();
            self.1.send(true).unwrap();
            next
        }

        fn fail(&self) {
            self.1.send(false).unwrap();
        }
    }

    #[tokio::test]
    async fn slow_syncs_get_as_many_threads_as_the_limit_allows() {
        const LIMIT: usize = 4;
        let queue = SyncQueue::new(LIMIT);
        let (ended, mut ends) = unbounded_channel();
        let all_running = Arc::new(Barrier::new(LIMIT));
        for _ in 0..3 * LIMIT {
            let (all_running, watched) = (all_running.clone(), queue.clone());
            let sync = move || {
                assert!(watched.state.lock().threads <= LIMIT);
                all_running.wait();
                Next::End
            };
            queue.push(Box::new(Fake(sync, ended.clone())));
        }
        for _ in 0..3 * LIMIT {
            assert_eq!(ends.recv().await, Some(true));
        }
    }

    #[tokio::test]
    async fn neither_a_busy_log_nor_a_panic_holds_up_the_others() {
        let queue = SyncQueue::new(1);
        let (ended, mut ends) = unbounded_channel();
        let runs = AtomicUsize::new(0);
        let same_queue = queue.clone();
        let busy = move || {
            // Outlast the thread's stay, so that another thread has to go on.
            let began = monotonic();
            while monotonic().duration_since(began) <= MAX_STAY {}
            if runs.fetch_add(1, SeqCst) < 5 { Next::Repeat(same_queue.clone()) } else { Next::End }
        };
        queue.push(Box::new(Fake(busy, ended.clone())));
        queue.push(Box::new(Fake(|| -> Next { panic!("on purpose") }, ended)));
        let mut outcomes = Vec::new();
        while let Some(outcome) = ends.recv().await {
            outcomes.push(outcome);
        }
        assert_eq!(outcomes, [true, false, true, true, true, true, true]);
    }

    #[tokio::test]
    async fn the_sync_of_a_moved_log_goes_on_in_the_queue_of_its_new_disk() {
        let (old, new) = (SyncQueue::new(1), SyncQueue::new(1));
        let (ended, mut ends) = unbounded_channel();
        let has_moved = move || match new.state.lock().threads {
            0 => Next::Repeat(new.clone()),
            _ => Next::End,
        };
        old.push(Box::new(Fake(has_moved, ended)));
        assert_eq!([ends.recv().await, ends.recv().await, ends.recv().await], [Some(true), Some(true), None]);
    }
}
