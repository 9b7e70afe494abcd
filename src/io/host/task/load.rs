//! Keeps a light load on one thread. Tokio wakes another worker whenever two tasks are ready, which costs more than
//! most tasks do.
//!
//! | load | workers | [watchdog](super::watchdog) | ends when |
//! |---|---|---|---|
//! | light | all but one are *spares*: they sleep inside a task, so tokio takes them for busy | sleeps on a timer | the worker has not parked for 8 ms, or was busy for half of a period |
//! | heavy | all run tasks | ticks | together they were busy for less than a third of a period |

use std::time::Duration;

use parking_lot::{Condvar, Mutex};

use crate::clock::{Instant, monotonic};
use crate::os::Timer;

/// The time over which the load is measured.
pub(super) const PERIOD: Duration = Duration::from_millis(64);
/// The timer is set to this time, unless [`MIN_PATIENCE`] is left of it. So a burst of wake-ups sets it once.
const PATIENCE: Duration = Duration::from_millis(8);
const MIN_PATIENCE: Duration = Duration::from_millis(7);
/// At this distance between wake-ups, the timer is not worth stopping: the next one sets it again in time.
const SHORT_SLEEP: Duration = Duration::from_millis(6);

/// The load of one runtime.
#[derive(Debug)]
pub(super) struct Load {
    workers: usize,
    state: Mutex<State>,
    timer: Timer,
    became_heavy: Condvar,
}

#[derive(Debug)]
struct State {
    is_heavy: bool,
    is_closed: bool,
    spares: usize,
    /// The workers that tokio has not parked. That includes the spares.
    unparked: usize,
    /// The sum of the times for which workers were awake, up to `counted_at`.
    busy: Duration,
    counted_at: Instant,
    period: Period,
    /// True if the worker woke often in the last period.
    wakes_often: bool,
    timer_due: Option<Instant>,
}

#[derive(Debug)]
struct Period {
    start: Instant,
    busy_before: Duration,
    wake_ups: u32,
}

impl Load {
    /// The load counts as heavy at first.
    pub(super) fn new(workers: usize) -> Self {
        let now = monotonic();
        let state = State {
            is_heavy: true,
            is_closed: false,
            spares: 0,
            unparked: workers,
            busy: Duration::ZERO,
            counted_at: now,
            period: Period { start: now, busy_before: Duration::ZERO, wake_ups: 0 },
            wakes_often: false,
            timer_due: None,
        };
        Self { workers, state: Mutex::new(state), timer: Timer::new(), became_heavy: Condvar::new() }
    }

    /// Called by a worker that has tasks again.
    pub(super) fn on_unpark(&self) {
        let mut state = self.state.lock();
        let now = state.count_busy_time();
        state.unparked += 1;
        self.note_awake(&mut state, now);
    }

    /// Called by a worker that has run out of tasks.
    pub(super) fn on_park(&self) {
        let mut state = self.state.lock();
        let now = state.count_busy_time();
        state.unparked -= 1;
        self.note_asleep(&mut state, now);
    }

    /// Blocks the calling worker while the load is light, unless it is the last one.
    pub(super) fn sleep_as_spare(&self) {
        let mut state = self.state.lock();
        if state.spares + 1 == self.workers {
            return;
        }
        let now = state.count_busy_time();
        state.spares += 1;
        self.note_asleep(&mut state, now);
        self.became_heavy.wait_while(&mut state, |state| !state.is_heavy);
        state.count_busy_time();
        state.spares -= 1;
    }

    /// Ends a period of heavy load. If one worker would have done, the load is light from now on, and the result is the
    /// number of workers that should call [`Load::sleep_as_spare`].
    pub(super) fn try_to_lighten(&self, needs_ticks: impl FnOnce() -> bool) -> Option<usize> {
        let mut state = self.state.lock();
        let now = state.count_busy_time();
        if state.end_period(now) >= 1.0 / 3.0 || state.is_closed || needs_ticks() {
            return None;
        }
        state.is_heavy = false;
        self.set_timer(&mut state, now);
        Some(self.workers - 1)
    }

    /// Blocks the watchdog while the load is light.
    pub(super) fn wait_until_heavy(&self) {
        loop {
            self.timer.wait();
            let mut state = self.state.lock();
            let has_expired = state.timer_due.is_some_and(|due| due <= monotonic());
            if has_expired && state.awake() > 0 {
                self.wake_all(&mut state);
            }
            if state.is_heavy {
                return;
            }
        }
    }

    /// Wakes the spares and the watchdog.
    pub(super) fn make_heavy(&self) {
        self.wake_all(&mut self.state.lock());
    }

    /// Wakes them for good.
    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        state.is_closed = true;
        self.wake_all(&mut state);
    }

    /// Returns the mean time for which a worker has been awake.
    pub(super) fn busy_time(&self) -> Duration {
        let mut state = self.state.lock();
        state.count_busy_time();
        state.busy / self.workers as u32
    }

    fn note_awake(&self, state: &mut State, now: Instant) {
        // A second worker must not put off the timer of one that is stuck.
        if state.is_heavy || state.awake() > 1 {
            return;
        }
        state.period.wake_ups += 1;
        if state.timer_due.is_none_or(|due| due < now.plus(MIN_PATIENCE)) {
            self.set_timer(state, now);
        }
    }

    fn note_asleep(&self, state: &mut State, now: Instant) {
        if state.is_heavy {
            return;
        }
        // A stand-in with a stale offer has taken over from a spare, and has parked. The spares are chosen anew.
        if state.unparked < state.spares {
            return self.wake_all(state);
        }
        if now.duration_since(state.period.start) >= PERIOD && state.end_period(now) > 0.5 {
            self.wake_all(state);
        } else if state.awake() == 0 && !state.wakes_often {
            state.timer_due = None;
            self.timer.stop();
        }
    }

    fn set_timer(&self, state: &mut State, now: Instant) {
        state.timer_due = Some(now.plus(PATIENCE));
        self.timer.set(PATIENCE);
    }

    fn wake_all(&self, state: &mut State) {
        if state.is_heavy {
            return;
        }
        state.is_heavy = true;
        let now = state.count_busy_time();
        state.end_period(now);
        self.timer.set(Duration::ZERO);
        self.became_heavy.notify_all();
    }

    #[cfg(test)]
    pub(super) fn has_only_one_worker(&self) -> bool {
        let state = self.state.lock();
        !state.is_heavy && state.spares + 1 == self.workers
    }
}

impl State {
    fn awake(&self) -> u32 {
        self.unparked.saturating_sub(self.spares) as u32
    }

    /// Returns the current time.
    fn count_busy_time(&mut self) -> Instant {
        let now = monotonic();
        self.busy += now.duration_since(self.counted_at) * self.awake();
        self.counted_at = now;
        now
    }

    /// Returns the mean number of workers that were awake in the period.
    fn end_period(&mut self, now: Instant) -> f64 {
        let ended = std::mem::replace(&mut self.period, Period { start: now, busy_before: self.busy, wake_ups: 0 });
        let length = now.duration_since(ended.start);
        self.wakes_often = SHORT_SLEEP * ended.wake_ups >= length;
        (self.busy - ended.busy_before).div_duration_f64(length)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn a_spare_wakes_if_its_worker_goes_on_without_it() {
        let load = Arc::new(Load::new(2));
        {
            let mut state = load.state.lock();
            state.is_heavy = false;
            state.period.start = monotonic().plus_ms(3_600_000);
        }
        let shared = load.clone();
        let spare = crate::task::spawn_thread("spare", move || shared.sleep_as_spare()).unwrap();
        while !load.has_only_one_worker() {
            std::thread::yield_now();
        }
        load.on_park();
        load.on_park();
        assert!(load.state.lock().is_heavy);
        spare.join().unwrap();
        assert_eq!(load.state.lock().awake(), 0);
    }
}
