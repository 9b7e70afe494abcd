//! The queue of coordinator events that are not processed by the task that sends them. These are expensive events, all
//! events of a replicated partition, and any event that arrives while the queue is being drained.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};

use host::sync::Mutex;
use model::Timestamp;

use super::shard::CoordinatorShard;

/// An entry of the queue.
pub(super) enum Job<M: CoordinatorShard> {
    /// An event. If it is a request, it comes with the token under which its reply is awaited.
    Event(M::Event, Option<u64>),
    /// Process the deadlines that are due by this time.
    Deadlines(Timestamp),
}

/// The queue. It needs no length limit, because each connection can have only a limited number of requests in flight.
/// The queue holds at most one `Job::Deadlines`.
pub(super) struct Backlog<M: CoordinatorShard> {
    jobs: Mutex<VecDeque<Job<M>>>,
    /// True while a thread processes the queue.
    busy: AtomicBool,
}

impl<M: CoordinatorShard> Default for Backlog<M> {
    fn default() -> Self {
        Self { jobs: Mutex::default(), busy: AtomicBool::new(false) }
    }
}

impl<M: CoordinatorShard> Backlog<M> {
    /// Returns true while a thread drains the queue. New events must then be queued too, to keep their order.
    pub(super) fn is_busy(&self) -> bool {
        self.busy.load(Ordering::Acquire)
    }

    /// Adds a job. Returns true if no thread is draining the queue; the caller must then start such a thread.
    pub(super) fn put(&self, job: Job<M>) -> bool {
        let mut jobs = self.jobs.lock();
        jobs.push_back(job);
        !self.busy.swap(true, Ordering::AcqRel)
    }

    /// Returns the next job. If there is none, marks the queue as idle. The caller must then stop draining it.
    pub(super) fn next(&self) -> Option<Job<M>> {
        let mut jobs = self.jobs.lock();
        let next = jobs.pop_front();
        if next.is_none() {
            self.busy.store(false, Ordering::Release);
        }
        next
    }

    /// Returns the next job if it is an event for which `is_wanted` returns true.
    pub(super) fn next_event_if(&self, is_wanted: impl FnOnce(&M::Event) -> bool) -> Option<Job<M>> {
        self.jobs.lock().pop_front_if(|job| matches!(job, Job::Event(event, _) if is_wanted(event)))
    }

    /// If the queue has no job, marks it as idle and returns true.
    pub(super) fn end_if_empty(&self) -> bool {
        let jobs = self.jobs.lock();
        if jobs.is_empty() {
            self.busy.store(false, Ordering::Release);
        }
        jobs.is_empty()
    }

    /// Drops all jobs. The caller must fail their requests.
    pub(super) fn clear(&self) {
        let mut jobs = self.jobs.lock();
        self.busy.store(false, Ordering::Release);
        let dropped = std::mem::take(&mut *jobs);
        drop(jobs);
        drop(dropped);
    }
}
