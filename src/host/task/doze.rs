//! The sleep of a [watchdog](super::reserve) while calls are few.
//!
//! A tick wakes a thread, which costs more than most calls do. So the watchdog sleeps on a timer that runs only during
//! calls, and ticks only after a call has lasted, or while calls are so frequent that setting the timer would cost more.
//! Where the system has no such timer, each call wakes it.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

use crate::clock::{Instant, monotonic};
use crate::os::Timer;

/// The watchdog ticks while more calls than this begin within [`PERIOD_MS`].
const FEW_CALLS: u64 = 16;
pub(super) const PERIOD_MS: u64 = 32;
/// Zero would stop a timer.
const AT_ONCE: Duration = Duration::from_nanos(1);

#[derive(Debug)]
pub(super) struct Doze {
    /// How long a call may take without waking the watchdog.
    patience: Duration,
    timer: Option<Timer>,
    is_asleep: AtomicBool,
    state: Mutex<State>,
    /// Takes the place of a missing timer.
    woken: Condvar,
}

#[derive(Debug)]
struct State {
    /// The calls for which the timer runs.
    timed: usize,
    /// The number of calls since `period_start`.
    begun: u64,
    period_start: Instant,
    is_closed: bool,
}

impl Doze {
    pub(super) fn new(patience: Duration) -> Self {
        let state = State { timed: 0, begun: 0, period_start: monotonic(), is_closed: false };
        Self {
            patience,
            timer: Timer::new(),
            is_asleep: AtomicBool::new(false),
            state: Mutex::new(state),
            woken: Condvar::new(),
        }
    }

    /// Returns true if the watchdog should sleep after a period in which this many calls have begun.
    pub(super) fn is_due_after(&self, calls: u64) -> bool {
        if self.timer.is_some() { calls <= FEW_CALLS / 2 } else { calls == 0 }
    }

    /// Sleeps until the watchdog has to tick. Returns at once if `is_in_call` finds a call in progress.
    pub(super) fn sleep(&self, is_in_call: impl FnOnce() -> bool) {
        // Either a thread that begins a call sees the flag, or this check sees the call.
        self.is_asleep.store(true, SeqCst);
        if !is_in_call() {
            self.wait();
        }
        self.is_asleep.store(false, SeqCst);
    }

    fn wait(&self) {
        let mut state = self.state.lock();
        if state.is_closed || !self.is_asleep.load(SeqCst) {
            return;
        }
        match &self.timer {
            Some(timer) => {
                drop(state);
                timer.wait();
            }
            None => self.woken.wait(&mut state),
        }
    }

    /// Announces a call, which the watchdog can see already. If this returns true, call [`Doze::end_call`] before the
    /// watchdog can see the end.
    pub(super) fn begin_call(&self) -> bool {
        if !self.is_asleep.load(SeqCst) {
            return false;
        }
        let mut state = self.state.lock();
        if state.period_start.elapsed_ms() >= PERIOD_MS {
            state.period_start = monotonic();
            state.begun = 0;
        }
        state.begun += 1;
        let Some(timer) = &self.timer else {
            self.wake();
            return false;
        };
        if state.begun > FEW_CALLS {
            self.wake();
            return false;
        }
        state.timed += 1;
        if state.timed == 1 {
            timer.set(self.patience);
        }
        true
    }

    pub(super) fn end_call(&self) {
        let mut state = self.state.lock();
        state.timed -= 1;
        // Without the flag, the timer may be what wakes the watchdog.
        if state.timed == 0
            && self.is_asleep.load(SeqCst)
            && let Some(timer) = &self.timer
        {
            timer.stop();
        }
    }

    /// Wakes the watchdog for good.
    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        state.is_closed = true;
        self.wake();
    }

    /// The caller holds the lock.
    fn wake(&self) {
        self.is_asleep.store(false, SeqCst);
        match &self.timer {
            Some(timer) => timer.set(AT_ONCE),
            None => _ = self.woken.notify_one(),
        }
    }

    #[cfg(test)]
    pub(super) fn is_asleep(&self) -> bool {
        self.is_asleep.load(SeqCst)
    }
}
