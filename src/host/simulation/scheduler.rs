//! Decides which task runs next.
//!
//! Tokio owns the tasks, so that join handles, aborts and timers are the real ones. But a task's future is polled only
//! when it has the turn, and is given a waker of ours, which puts the task into an ordered set. The turn is drawn from
//! that set. So the order of wake-ups has no effect: Tokio's `watch` channels wake their receivers in a random order
//! that cannot be seeded.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use parking_lot::Mutex;

use super::dice::Dice;
use super::{Process, note_panic, process};
use crate::task::{BoxFuture, panic_message};

/// After this many steps, time advances by a millisecond. Tasks that keep each other busy would otherwise stop it.
const STEPS_PER_MS: u64 = 2_000;

#[derive(Debug)]
pub(super) struct Scheduler {
    dice: Dice,
    tasks: BTreeMap<u64, Task>,
    next_task: u64,
    ready: BTreeSet<u64>,
    /// Tasks that were woken, but may not run before a time.
    held: BTreeSet<(u64, u64)>,
    /// The tasks that were woken, for each paused process.
    paused: BTreeMap<u64, BTreeSet<u64>>,
    turn: Option<u64>,
    /// The milliseconds that the calls of the current step would have blocked its thread for.
    pub(super) blocked_ms: u64,
    /// Wakes the loop that calls [`Scheduler::dispatch`].
    dispatcher: Option<Waker>,
    pub(super) steps: u64,
    /// A millisecond, and the number of steps before it.
    last_ms: (u64, u64),
}

#[derive(Debug)]
struct Task {
    process: u64,
    not_before: u64,
    /// Tokio's waker. `None` until Tokio polls the task for the first time, which it does by itself.
    waker: Option<Waker>,
}

/// The result of [`Scheduler::dispatch`].
pub(super) enum Dispatched {
    Task,
    /// No task can run before this time, unless one is woken.
    NoneUntil(u64),
}

impl Scheduler {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            dice: Dice::new(seed),
            tasks: BTreeMap::new(),
            next_task: 0,
            ready: BTreeSet::new(),
            held: BTreeSet::new(),
            paused: BTreeMap::new(),
            turn: None,
            blocked_ms: 0,
            dispatcher: None,
            steps: 0,
            last_ms: (0, 0),
        }
    }

    /// Returns true if no task has the turn. `dispatcher` is woken when a turn ends or a task gets ready.
    pub(super) fn is_between_steps(&mut self, dispatcher: &Waker) -> bool {
        self.dispatcher = Some(dispatcher.clone());
        self.turn.is_none()
    }

    /// Gives the turn to a task.
    pub(super) fn dispatch(&mut self, now: u64) -> Dispatched {
        if self.last_ms.0 != now {
            self.last_ms = (now, self.steps);
        } else if self.steps - self.last_ms.1 >= STEPS_PER_MS {
            return Dispatched::NoneUntil(now + 1);
        }
        while let Some((_, id)) = self.held.first().copied().filter(|(until, _)| *until <= now) {
            self.held.pop_first();
            self.ready.insert(id);
        }
        while let Some(id) = self.ready.iter().nth(self.dice.below(self.ready.len())).copied() {
            self.ready.remove(&id);
            let Some(task) = self.tasks.get(&id) else { continue };
            if let Some(woken) = self.paused.get_mut(&task.process) {
                woken.insert(id);
            } else if task.not_before > now {
                self.held.insert((task.not_before, id));
            } else {
                task.waker.iter().for_each(Waker::wake_by_ref);
                (self.turn, self.blocked_ms) = (Some(id), 0);
                self.steps += 1;
                return Dispatched::Task;
            }
        }
        Dispatched::NoneUntil(self.held.first().map_or(u64::MAX, |(until, _)| *until))
    }

    /// Keeps the running task from its next step for this much longer.
    pub(super) fn block_for(&mut self, ms: u64) {
        self.blocked_ms += ms;
    }

    pub(super) fn pause(&mut self, process: u64) {
        self.paused.entry(process).or_default();
    }

    pub(super) fn is_paused(&self, process: u64) -> bool {
        self.paused.contains_key(&process)
    }

    pub(super) fn resume(&mut self, process: u64) {
        self.ready.extend(self.paused.remove(&process).into_iter().flatten());
    }

    /// Gives each task of a dead process one more turn, in which it is dropped.
    pub(super) fn reap(&mut self, process: u64) {
        self.paused.remove(&process);
        for (id, task) in self.tasks.iter_mut().filter(|(_, task)| task.process == process) {
            task.not_before = 0;
            self.ready.insert(*id);
        }
    }

    fn add(&mut self, process: u64) -> u64 {
        let id = self.next_task;
        self.next_task += 1;
        self.tasks.insert(id, Task { process, not_before: 0, waker: None });
        self.wake(id);
        id
    }

    fn wake(&mut self, id: u64) {
        if self.tasks.contains_key(&id) && self.ready.insert(id) && self.turn.is_none() {
            self.dispatcher.iter().for_each(Waker::wake_by_ref);
        }
    }

    fn has_turn(&mut self, id: u64, waker: &Waker) -> bool {
        if let Some(task) = self.tasks.get_mut(&id) {
            task.waker.get_or_insert_with(|| waker.clone());
        }
        self.turn == Some(id)
    }

    fn end_turn(&mut self, id: u64, not_before: u64) {
        if let Some(task) = self.tasks.get_mut(&id) {
            task.not_before = not_before + self.blocked_ms;
        }
        self.turn.take_if(|turn| *turn == id);
        self.dispatcher.iter().for_each(Waker::wake_by_ref);
    }

    fn remove(&mut self, id: u64) {
        self.tasks.remove(&id);
        self.ready.remove(&id);
        self.end_turn(id, 0);
    }
}

struct TaskWaker(Arc<Mutex<Scheduler>>, u64);

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        self.0.lock().wake(self.1);
    }
}

/// Puts the future of a new task under its world's scheduler, if the caller is a simulated process.
pub(crate) fn scheduled<T: 'static>(future: BoxFuture<'static, T>) -> BoxFuture<'static, T> {
    let Some(process) = process() else { return future };
    let scheduler = process.core().scheduler.clone();
    let id = scheduler.lock().add(process.id);
    let waker = Waker::from(Arc::new(TaskWaker(scheduler, id)));
    Box::pin(Scheduled { future: Some(future), process, id, waker })
}

struct Scheduled<T> {
    /// `None` once the process has died.
    future: Option<BoxFuture<'static, T>>,
    process: Arc<Process>,
    id: u64,
    waker: Waker,
}

impl<T> Future for Scheduled<T> {
    type Output = T;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<T> {
        let Self { future, process, id, waker } = self.get_mut();
        let core = process.core();
        if !core.scheduler.lock().has_turn(*id, cx.waker()) {
            return Poll::Pending;
        }
        let Some(running) = future.as_mut().filter(|_| process.is_alive()) else {
            core.scheduler.lock().remove(*id);
            *future = None;
            return Poll::Pending;
        };
        process.machine.note_step(*id);
        let polled = catch_unwind(AssertUnwindSafe(|| running.as_mut().poll(&mut Context::from_waker(waker))));
        let delay = process.machine.timing().task;
        let not_before = core.now() + core.dice.lock().delay(delay);
        core.scheduler.lock().end_turn(*id, not_before);
        polled.unwrap_or_else(|panic| {
            note_panic(&panic_message(&*panic));
            resume_unwind(panic)
        })
    }
}

impl<T> Drop for Scheduled<T> {
    fn drop(&mut self) {
        self.process.core().scheduler.lock().remove(self.id);
    }
}
