//! Runs a runtime's tasks on as few threads as the load needs. Tokio by itself wakes another worker whenever two tasks
//! are ready. That wake-up costs more than most tasks do, and each thread that runs tasks also keeps its own memory.
//!
//! A worker is either *active* or a *spare*. A spare sleeps inside a task, so tokio considers it busy and does not wake
//! it. The load is measured over a *period* of 64 ms. Under a heavy load it is also measured at each *tick*, the check
//! that the [watchdog](super::watchdog) thread makes every 4 ms.
//!
//! For example, a node with eight workers and a few clients runs on one worker, and the seven spares sleep. When a
//! burst of requests keeps that worker busy for 8 ms, the load becomes heavy and a second worker wakes. If both stay
//! busy, the next ticks raise the number to four and then eight. After a period in which all workers together were busy
//! for less than 21 ms, seven become spares again.
//!
//! - Under a **light** load, one worker is active, and the watchdog sleeps on a timer. The load becomes heavy if the
//!   worker has not parked for 8 ms, or was busy for half of a period. It also becomes heavy if a long computation
//!   makes a file call, because the watchdog must then watch that call.
//! - Under a **heavy** load, the watchdog ticks. The number of active workers doubles whenever they were busy for three
//!   quarters of a tick, or for half of a period. The load becomes light when all workers together were busy for less
//!   than a third of a period.
//!
//! Tasks must never wait forever while a spare worker sleeps. That cannot happen: an active worker that is stuck counts
//! as busy, so the measured load rises, and spares are woken.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;

use crate::clock::{Instant, monotonic};
use crate::os::Timer;

/// The time over which the load is measured.
pub(super) const PERIOD: Duration = Duration::from_millis(64);
/// Under a light load, the only active worker may stay busy for this long before the load counts as heavy. The worker
/// sets the watchdog's timer to this duration when it wakes. If at least [`MIN_PATIENCE`] is still left on the timer,
/// the worker leaves it alone, so that a burst of wake-ups sets the timer only once.
const PATIENCE: Duration = Duration::from_millis(8);
const MIN_PATIENCE: Duration = Duration::from_millis(7);
/// If the only active worker wakes at least this often on average, it leaves the watchdog's timer ([`PATIENCE`])
/// running when it parks. Its next wake-up will normally reset the timer before it expires.
const SHORT_SLEEP: Duration = Duration::from_millis(6);

/// If the active workers are busy for more than this share of a period, their number is doubled.
const BUSY_PERIOD: f64 = 0.5;
/// The same threshold for one tick of the watchdog.
const BUSY_TICK: f64 = 0.75;

/// The load of one runtime.
#[derive(Debug)]
pub(super) struct Load {
    workers: usize,
    state: Mutex<State>,
    timer: Timer,
}

#[derive(Debug)]
struct State {
    is_heavy: bool,
    is_closed: bool,
    /// The number of workers that should not be spares.
    active: usize,
    /// For each spare (a worker that sleeps because the load does not need it), the signal that wakes it. The spare
    /// that fell asleep last is woken first, so that the same few threads run all tasks.
    spares: Vec<Arc<OnceLock<()>>>,
    /// The workers that tokio has not parked. That includes the spares.
    unparked: usize,
    /// The sum of the times for which workers were awake, up to `counted_at`.
    busy: Duration,
    counted_at: Instant,
    /// The time of computations that have left their workers.
    computed: Duration,
    ticked_at: Instant,
    busy_at_tick: Duration,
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
            active: workers.min(2),
            spares: Vec::new(),
            unparked: workers,
            busy: Duration::ZERO,
            counted_at: now,
            computed: Duration::ZERO,
            ticked_at: now,
            busy_at_tick: Duration::ZERO,
            period: Period { start: now, busy_before: Duration::ZERO, wake_ups: 0 },
            wakes_often: false,
            timer_due: None,
        };
        Self { workers, state: Mutex::new(state), timer: Timer::new() }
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

    /// Returns the number of workers that should call [`Load::sleep_as_spare`].
    pub(super) fn missing_spares(&self) -> usize {
        let state = self.state.lock();
        self.workers - state.active - state.spares.len()
    }

    /// Blocks the calling worker until the load needs it.
    pub(super) fn sleep_as_spare(&self) {
        let mut state = self.state.lock();
        if state.spares.len() + state.active == self.workers {
            return;
        }
        let now = state.count_busy_time();
        let needed = Arc::new(OnceLock::new());
        state.spares.push(needed.clone());
        self.note_asleep(&mut state, now);
        drop(state);
        needed.wait();
    }

    /// Wakes spares if the active workers were busy since the last tick.
    pub(super) fn on_tick(&self) {
        let mut state = self.state.lock();
        let now = state.count_busy_time();
        // Count all workers that have not been put to sleep as spares. There may be more of them than `state.active`,
        // the number that the load needs: a surplus worker adds busy time until it actually falls asleep.
        let available = self.workers - state.spares.len();
        if state.end_tick(now) > BUSY_TICK * available as f64 {
            self.double_workers(&mut state);
        }
    }

    /// Ends a measuring period while the load is heavy. If one worker would have been enough for that period, switches
    /// to the mode for a light load, with one active worker, and returns true.
    pub(super) fn try_to_lighten(&self, needs_ticks: impl FnOnce() -> bool) -> bool {
        let mut state = self.state.lock();
        let now = state.count_busy_time();
        let busy_workers = state.end_period(now);
        if busy_workers > BUSY_PERIOD * state.active as f64 {
            self.double_workers(&mut state);
        }
        if busy_workers >= 1.0 / 3.0 || state.is_closed || needs_ticks() {
            return false;
        }
        state.is_heavy = false;
        state.active = 1;
        self.set_timer(&mut state, now);
        true
    }

    /// Blocks the watchdog thread until the load becomes heavy. Returns true if the reason is that the only active
    /// worker was still busy when its timer ([`PATIENCE`]) expired.
    pub(super) fn wait_until_heavy(&self) -> bool {
        loop {
            self.timer.wait();
            let mut state = self.state.lock();
            if state.is_heavy {
                return false;
            }
            let has_expired = state.timer_due.is_some_and(|due| due <= monotonic());
            if has_expired && state.awake() > 0 {
                self.double_workers(&mut state);
                return true;
            }
        }
    }

    /// Wakes the watchdog, but no spare.
    pub(super) fn start_ticks(&self) {
        self.make_heavy(&mut self.state.lock());
    }

    /// Wakes the watchdog and all spares for good.
    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        state.is_closed = true;
        self.activate(&mut state, self.workers);
    }

    /// Counts a computation towards [`Load::busy_time`]. It needs no worker, so it wakes no spare.
    pub(super) fn add_computation(&self, time: Duration) {
        self.state.lock().computed += time;
    }

    /// Returns the time for which workers have been awake or computations have run, divided by the number of workers.
    pub(super) fn busy_time(&self) -> Duration {
        let mut state = self.state.lock();
        state.count_busy_time();
        (state.busy + state.computed) / self.workers as u32
    }

    fn note_awake(&self, state: &mut State, now: Instant) {
        // Do not set the timer again when a second worker wakes, because the first worker may be stuck.
        if state.is_heavy || state.awake() > 1 {
            return;
        }
        state.period.wake_ups += 1;
        if state.timer_due.is_none_or(|due| due < now.plus(MIN_PATIENCE)) {
            self.set_timer(state, now);
        }
    }

    fn note_asleep(&self, state: &mut State, now: Instant) {
        // A spare (a worker that the load does not need) sleeps inside a task, so it counts as unparked. There should
        // therefore never be more spares than unparked workers. But a stand-in thread (`stand_ins.rs`) can wake late,
        // take over a spare's worker, and park it. Our count of spares is then wrong, so wake them all, and let the
        // watchdog choose new ones later.
        if state.unparked < state.spares.len() {
            return self.activate(state, self.workers);
        }
        if state.is_heavy {
            return;
        }
        if now.duration_since(state.period.start) >= PERIOD && state.end_period(now) > BUSY_PERIOD {
            self.double_workers(state);
        } else if state.awake() == 0 && !state.wakes_often {
            state.timer_due = None;
            self.timer.stop();
        }
    }

    fn set_timer(&self, state: &mut State, now: Instant) {
        state.timer_due = Some(now.plus(PATIENCE));
        self.timer.set(PATIENCE);
    }

    fn double_workers(&self, state: &mut State) {
        let active = self.workers.min(2 * state.active);
        self.activate(state, active);
    }

    /// Wakes spares until `active` workers run tasks.
    fn activate(&self, state: &mut State, active: usize) {
        self.make_heavy(state);
        state.count_busy_time();
        state.active = active;
        let left_asleep = state.spares.len().min(self.workers - active);
        for needed in state.spares.drain(left_asleep..) {
            needed.get_or_init(|| ());
        }
    }

    fn make_heavy(&self, state: &mut State) {
        if state.is_heavy {
            return;
        }
        state.is_heavy = true;
        let now = state.count_busy_time();
        state.end_period(now);
        state.end_tick(now);
        self.timer.set(Duration::ZERO);
    }

    #[cfg(test)]
    pub(super) fn has_only_one_worker(&self) -> bool {
        let state = self.state.lock();
        !state.is_heavy && state.spares.len() + 1 == self.workers
    }
}

impl State {
    fn awake(&self) -> u32 {
        self.unparked.saturating_sub(self.spares.len()) as u32
    }

    /// Adds the time since the last call to `busy`, once for each worker that is awake. Returns the current time.
    fn count_busy_time(&mut self) -> Instant {
        let now = monotonic();
        self.busy += now.duration_since(self.counted_at) * self.awake();
        self.counted_at = now;
        now
    }

    /// Returns the mean number of workers that were awake since the last tick.
    fn end_tick(&mut self, now: Instant) -> f64 {
        let awake = (self.busy - self.busy_at_tick).div_duration_f64(now.duration_since(self.ticked_at));
        self.ticked_at = now;
        self.busy_at_tick = self.busy;
        awake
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
    use super::*;

    #[test]
    fn a_spare_wakes_if_its_worker_goes_on_without_it() {
        let load = Arc::new(Load::new(2));
        {
            let mut state = load.state.lock();
            state.is_heavy = false;
            state.active = 1;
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

    #[tokio::test(start_paused = true)]
    async fn spares_wake_only_while_the_active_workers_are_busy_and_the_last_one_first() {
        let load = Load::new(8);
        let spares = [(); 7].map(|()| Arc::new(OnceLock::new()));
        {
            let mut state = load.state.lock();
            state.is_heavy = false;
            state.active = 1;
            state.spares = spares.to_vec();
        }
        let asleep = || spares.iter().take_while(|needed| needed.get().is_none()).count();
        let asleep_after_tick = async || {
            tokio::time::advance(Duration::from_millis(4)).await;
            load.on_tick();
            asleep()
        };
        load.start_ticks();
        assert_eq!(asleep(), 7);
        assert_eq!(asleep_after_tick().await, 6);
        load.on_park();
        assert_eq!(asleep_after_tick().await, 6, "one long task needs no third worker");
        load.on_unpark();
        assert_eq!(asleep_after_tick().await, 4);
        assert_eq!(asleep_after_tick().await, 0);
        assert_eq!(asleep_after_tick().await, 0);
    }
}
