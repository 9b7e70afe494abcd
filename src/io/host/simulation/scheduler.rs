//! Decides which task runs next.
//!
//! Tokio owns the tasks, so join handles, aborts and timers are the real ones. But only the task that this scheduler
//! has chosen is polled; we say that this task has the *turn*. Each future gets our own waker, which adds its task to a
//! sorted set, and the next task is drawn from that set. So the order of wake-ups has no effect. This matters because
//! Tokio's `watch` channels wake their receivers in a random order that cannot be seeded.

use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use parking_lot::Mutex;

use super::dice::Dice;
use super::step::{self, Progress, Wait, Waiting};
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
    /// The tasks whose steps wait for a lock, for each process.
    locked_out: BTreeMap<u64, BTreeSet<u64>>,
    /// The tasks whose steps wait inside a call.
    waiting: BTreeSet<u64>,
    /// Wakes the loop that calls [`Scheduler::dispatch`].
    dispatcher: Option<Waker>,
    pub(super) steps: u64,
    /// The current millisecond, and the number of steps that ran before it began.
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
            locked_out: BTreeMap::new(),
            waiting: BTreeSet::new(),
            dispatcher: None,
            steps: 0,
            last_ms: (0, 0),
        }
    }

    /// Returns true if no task is currently chosen to run. `dispatcher` is woken when the chosen task has finished its
    /// poll, or when a task becomes ready.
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
                self.turn = Some(id);
                self.steps += 1;
                return Dispatched::Task;
            }
        }
        Dispatched::NoneUntil(self.held.first().map_or(u64::MAX, |(until, _)| *until))
    }

    /// Returns true if a step waits inside a call.
    pub(super) fn has_waiting_steps(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Returns true if a step of this process waits inside a call.
    pub(super) fn is_in_call(&self, process: u64) -> bool {
        self.waiting.iter().filter_map(|id| self.tasks.get(id)).any(|task| task.process == process)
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

    /// Schedules each task of a dead process, so that it finishes its current poll, if any, and is then dropped.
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
            task.not_before = not_before;
        }
        self.turn.take_if(|turn| *turn == id);
        self.dispatcher.iter().for_each(Waker::wake_by_ref);
    }

    /// Ends the turn of a task whose step waits inside a call.
    fn suspend(&mut self, id: u64, process: u64, wait: Wait, now: u64) {
        if !self.waiting.insert(id) && wait != Wait::SameLock {
            self.retry_locks(process);
        }
        match wait {
            Wait::Milliseconds(ms) => {
                self.ready.insert(id);
                self.end_turn(id, now.saturating_add(ms));
            }
            Wait::Lock | Wait::SameLock => {
                self.locked_out.entry(process).or_default().insert(id);
                self.end_turn(id, now);
            }
        }
    }

    /// Called when a task finishes a poll that was suspended in a blocking call. The task may have been woken during
    /// that call, so it is scheduled again.
    fn end_wait(&mut self, id: u64, process: u64) {
        self.waiting.remove(&id);
        self.ready.insert(id);
        self.retry_locks(process);
    }

    /// Lets the tasks that are blocked on a lock try again. Only one task runs at a time, so the lock's holder must be
    /// a task that was suspended in the middle of a poll. It is therefore enough to call this after such a task has
    /// run.
    fn retry_locks(&mut self, process: u64) {
        self.ready.extend(self.locked_out.remove(&process).into_iter().flatten());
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
    let id = process.core().scheduler.lock().add(process.id);
    Box::pin(Scheduled::new(Stage::BetweenSteps(future), process, id))
}

struct Scheduled<T: 'static> {
    stage: Stage<T>,
    process: Arc<Process>,
    id: u64,
    waker: Waker,
}

enum Stage<T> {
    BetweenSteps(BoxFuture<'static, T>),
    InStep(Waiting),
    /// The task was aborted in this step, and ends with it.
    InLastStep(Waiting),
    Ended,
}

/// The result of a step: the task's future, and what polling it gave.
type Stepped<T> = (BoxFuture<'static, T>, std::thread::Result<Poll<T>>);

impl<T> Scheduled<T> {
    fn new(stage: Stage<T>, process: Arc<Process>, id: u64) -> Self {
        let waker = Waker::from(Arc::new(TaskWaker(process.core().scheduler.clone(), id)));
        Self { stage, process, id, waker }
    }

    fn begin_step(&self, mut future: BoxFuture<'static, T>) -> Progress<Stepped<T>> {
        let waker = self.waker.clone();
        step::begin(move || {
            let polled = catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(&mut Context::from_waker(&waker))));
            (future, polled)
        })
    }
}

impl<T> Future for Scheduled<T> {
    type Output = T;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<T> {
        let this = self.get_mut();
        let (process, id) = (&this.process, this.id);
        let core = process.core();
        if !core.scheduler.lock().has_turn(id, cx.waker()) {
            return Poll::Pending;
        }
        process.machine.note_step(id);
        let stage = std::mem::replace(&mut this.stage, Stage::Ended);
        let (has_waited, is_last) = (!matches!(stage, Stage::BetweenSteps(_)), matches!(stage, Stage::InLastStep(_)));
        let progress = match stage {
            Stage::InStep(waiting) | Stage::InLastStep(waiting) => waiting.resume(),
            Stage::BetweenSteps(future) if process.is_alive() => this.begin_step(future),
            Stage::BetweenSteps(_) | Stage::Ended => {
                core.scheduler.lock().remove(id);
                return Poll::Pending;
            }
        };
        let (future, polled) = match progress {
            Progress::Done(stepped) => stepped,
            Progress::Waits(wait, waiting) => {
                this.stage = if is_last { Stage::InLastStep(waiting) } else { Stage::InStep(waiting) };
                core.scheduler.lock().suspend(id, process.id, wait, core.now());
                return Poll::Pending;
            }
        };
        let not_before = core.now() + core.dice.lock().delay(process.machine.timing().task);
        if has_waited {
            core.scheduler.lock().end_wait(id, process.id);
        }
        core.scheduler.lock().end_turn(id, not_before);
        if !is_last {
            this.stage = Stage::BetweenSteps(future);
        }
        polled.unwrap_or_else(|panic| {
            note_panic(&panic_message(&*panic));
            resume_unwind(panic)
        })
    }
}

impl<T> Drop for Scheduled<T> {
    fn drop(&mut self) {
        let core = self.process.core();
        let Stage::InStep(waiting) = std::mem::replace(&mut self.stage, Stage::Ended) else {
            return core.scheduler.lock().remove(self.id);
        };
        // The task was aborted inside a blocking call. On a real thread, an abort does not interrupt such a call. So
        // spawn another Tokio task that finishes the current poll in place of the aborted task.
        if let Some(task) = core.scheduler.lock().tasks.get_mut(&self.id) {
            task.waker = None;
        }
        let rest = Self::new(Stage::InLastStep(waiting), self.process.clone(), self.id);
        let mut rest = Box::pin(rest);
        core.runtime.spawn(crate::system::inherit(poll_fn(move |cx| rest.as_mut().poll(cx).map(drop))));
    }
}
