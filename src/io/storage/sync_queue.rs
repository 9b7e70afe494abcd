//! The syncs that wait for one disk, and the threads that run them.
//!
//! Waking a thread costs about as much CPU as a quick sync. So a thread that has finished one sync takes the next one
//! itself. A further thread is called only while syncs are waiting, and only one at a time. If syncs are quick, a few
//! threads empty the queue before many have arrived. If each sync waits for milliseconds, as on a network volume, each
//! new thread finds more syncs waiting and calls another, up to the limit.
//!
//! The coordinators' logs have their own line. An offset commit times out after five seconds, whereas a producer only
//! gets slower, so a commit must not wait behind the syncs of a thousand partitions. While both lines have syncs, they
//! take turns. So a coordinator's log waits for at most one other sync for each coordinator's log ahead of it, and busy
//! coordinators leave half of the syncs to the other logs.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use host::clock::{monotonic, uptime};
use host::sync::{Mutex, MutexGuard};
use host::task::Turns;
use model::{Timestamp, TopicName};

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

/// The line of a [`SyncQueue`] in which a log waits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Line {
    /// The logs of the group, transaction and share coordinators.
    Coordinators,
    /// All other logs.
    #[default]
    Records,
}

impl Line {
    /// Returns the line for the logs of a topic.
    pub fn of(topic: &TopicName) -> Self {
        if topic.is_internal() { Self::Coordinators } else { Self::Records }
    }
}

/// Runs the syncs of each [`Line`] in the order of their arrival, on a limited number of threads.
pub struct SyncQueue {
    state: Mutex<State>,
    max_threads: usize,
    /// Has a turn for each thread, and serves only to time the running syncs.
    turns: Arc<Turns>,
}

#[derive(Default)]
struct State {
    waiting: Lines,
    /// When each running sync was queued.
    running: Vec<Timestamp>,
    /// The threads that work on the queue, including the one that has been called.
    threads: usize,
    /// True while a thread has been called, but has not looked at the queue yet.
    is_thread_called: bool,
}

#[derive(Default)]
struct Lines {
    coordinators: VecDeque<Waiting>,
    records: VecDeque<Waiting>,
    last_served: Line,
}

struct Waiting {
    sync: Box<dyn QueuedSync>,
    /// The uptime at which the sync was queued.
    since: Timestamp,
}

impl Lines {
    fn of(&mut self, line: Line) -> &mut VecDeque<Waiting> {
        match line {
            Line::Coordinators => &mut self.coordinators,
            Line::Records => &mut self.records,
        }
    }

    fn push(&mut self, line: Line, sync: Box<dyn QueuedSync>) {
        self.of(line).push_back(Waiting { sync, since: uptime() });
    }

    fn pop(&mut self) -> Option<(Line, Waiting)> {
        let order = match self.last_served {
            Line::Coordinators => [Line::Records, Line::Coordinators],
            Line::Records => [Line::Coordinators, Line::Records],
        };
        for line in order {
            if let Some(waiting) = self.of(line).pop_front() {
                self.last_served = line;
                return Some((line, waiting));
            }
        }
        None
    }

    fn is_empty(&self) -> bool {
        self.coordinators.is_empty() && self.records.is_empty()
    }
}

impl SyncQueue {
    pub(crate) fn new(max_threads: usize) -> Arc<Self> {
        Arc::new(Self { state: Mutex::default(), max_threads, turns: Turns::new(max_threads) })
    }

    /// Queues a sync. Does not block.
    pub fn push(self: &Arc<Self>, line: Line, sync: Box<dyn QueuedSync>) {
        let mut state = self.state.lock();
        state.waiting.push(line, sync);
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

    /// Returns how many milliseconds ago the oldest unfinished sync was queued; 0 if there is none.
    pub(crate) fn longest_wait_ms(&self) -> i64 {
        let state = self.state.lock();
        let fronts = state.waiting.coordinators.front().into_iter().chain(state.waiting.records.front());
        let oldest = fronts.map(|waiting| waiting.since).chain(state.running.iter().copied()).min();
        oldest.map_or(0, |since| uptime().ms_since(since))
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
        while let Some((line, Waiting { sync, since })) = state.waiting.pop() {
            state.running.push(since);
            self.share_work(state);
            let mut repeated = None;
            match self.run(&*sync) {
                // This needs no further thread, because this one is about to look at the queue.
                Next::Repeat(queue) if Arc::ptr_eq(&queue, self) => repeated = Some(sync),
                Next::Repeat(queue) => queue.push(line, sync),
                Next::End => {}
            }
            state = self.state.lock();
            if let Some(at) = state.running.iter().position(|other| *other == since) {
                state.running.swap_remove(at);
            }
            if let Some(sync) = repeated {
                state.waiting.push(line, sync);
            }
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
            queue.push(Line::Records, Box::new(Fake(sync, ended.clone())));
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
        queue.push(Line::Records, Box::new(Fake(busy, ended.clone())));
        queue.push(Line::Records, Box::new(Fake(|| -> Next { panic!("on purpose") }, ended)));
        let mut outcomes = Vec::new();
        while let Some(outcome) = ends.recv().await {
            outcomes.push(outcome);
        }
        assert_eq!(outcomes, [true, false, true, true, true, true, true]);
    }

    #[tokio::test]
    async fn a_busy_coordinator_goes_first_and_then_takes_turns_with_the_other_logs() {
        let queue = SyncQueue::new(1);
        let (ended, mut ends) = unbounded_channel();
        let order = Arc::new(Mutex::new(String::new()));
        for (topic, letter, runs) in [("a", 'a', 1), ("b", 'b', 1), ("c", 'c', 1), ("__consumer_offsets", 'O', 5)] {
            let order = order.clone();
            let same_queue = queue.clone();
            let sync = move || {
                let mut order = order.lock();
                order.push(letter);
                if order.matches(letter).count() < runs { Next::Repeat(same_queue.clone()) } else { Next::End }
            };
            queue.push(Line::of(&topic.into()), Box::new(Fake(sync, ended.clone())));
        }
        drop(ended);
        while ends.recv().await.is_some() {}
        assert_eq!(*order.lock(), "OaObOcOO");
    }

    #[tokio::test]
    async fn the_wait_for_a_running_sync_includes_its_time_in_the_queue() {
        let queue = SyncQueue::new(1);
        let (ended, mut ends) = unbounded_channel();
        let same_queue = queue.clone();
        let sync = move || {
            assert!(same_queue.longest_wait_ms() >= 3_000);
            Next::End
        };
        queue.push(Line::Records, Box::new(Fake(sync, ended)));
        queue.state.lock().waiting.records[0].since = uptime().plus_ms(-3_000);
        assert_eq!(ends.recv().await, Some(true));
    }

    #[tokio::test]
    async fn the_sync_of_a_moved_log_goes_on_in_the_queue_of_its_new_disk() {
        let (old, new) = (SyncQueue::new(1), SyncQueue::new(1));
        let (ended, mut ends) = unbounded_channel();
        let has_moved = move || match new.state.lock().threads {
            0 => Next::Repeat(new.clone()),
            _ => Next::End,
        };
        old.push(Line::Records, Box::new(Fake(has_moved, ended)));
        assert_eq!([ends.recv().await, ends.recv().await, ends.recv().await], [Some(true), Some(true), None]);
    }
}
