//! Blocking calls that run on a thread of their own, so that their caller can stop waiting for a disk that stalls.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex, MutexGuard};
use tokio::runtime::Handle;

use super::{catch_panic, may_block};
use crate::clock::{Instant, monotonic};

/// A queue of calls, which run one after the other. It has a thread only while it has calls. Clones share the queue.
#[derive(Clone, Default)]
pub struct Errands(Arc<Shared>);

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    /// Notified when the last call has ended.
    is_idle: Condvar,
}

#[derive(Default)]
struct State {
    queued: VecDeque<Box<dyn FnOnce() + Send>>,
    /// When the running call began; `None` if there is no thread.
    running_since: Option<Instant>,
}

impl Errands {
    /// Queues a call. If it panics, the next one runs all the same.
    pub fn add(&self, errand: impl FnOnce() + Send + 'static) {
        let mut state = self.0.state.lock();
        state.queued.push_back(Box::new(errand));
        if state.running_since.is_none() {
            state.running_since = Some(monotonic());
            drop(state);
            self.start();
        }
    }

    /// Blocks until all calls have ended, and returns true. Returns false as soon as one call has lasted for
    /// `patience`.
    pub fn wait(&self, patience: Duration) -> bool {
        let mut state = self.0.state.lock();
        while let Some(since) = state.running_since {
            let left = patience.saturating_sub(Duration::from_millis(since.elapsed_ms()));
            if left.is_zero() || is_process_dead() {
                return false;
            }
            self.wait_at_most(&mut state, left);
        }
        true
    }

    fn wait_at_most(&self, state: &mut MutexGuard<'_, State>, time: Duration) {
        if_simulated!(_ => MutexGuard::unlocked(state, || crate::simulation::wait_ms(time.as_millis().clamp(1, 4) as u64)));
        may_block(|| self.0.is_idle.wait_for(state, time));
    }

    fn start(&self) {
        let errands = self.clone();
        if_simulated!(process => drop(super::spawn(process.blocking(Box::new(move || errands.run())))));
        let runtime = Handle::try_current().ok();
        let started = super::spawn_thread("errands", move || {
            // Enter the caller's runtime, because in a test the clock may belong to that runtime.
            let _entered = runtime.as_ref().map(Handle::enter);
            errands.run();
        });
        if started.is_err() {
            self.run();
        }
    }

    fn run(&self) {
        loop {
            let mut state = self.0.state.lock();
            let Some(errand) = state.queued.pop_front() else {
                state.running_since = None;
                self.0.is_idle.notify_all();
                return;
            };
            state.running_since = Some(monotonic());
            drop(state);
            if let Err(panic) = catch_panic(errand) {
                tracing::error!(panic, "a call in the background panicked");
            }
        }
    }
}

/// Returns true in a simulated process that has died. The tasks of such a process still finish their current polls, but
/// the blocking calls in its queues may never start.
fn is_process_dead() -> bool {
    if_simulated!(process => !process.is_alive());
    false
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use super::*;

    #[test]
    fn a_caller_gives_up_on_a_call_that_lasts_and_later_calls_keep_their_order() {
        let (errands, (release, released), (note, notes)) = (Errands::default(), channel::<()>(), channel());
        errands.add(move || assert!(released.recv().is_ok(), "deliberate panic"));
        for number in 0..3 {
            let note = note.clone();
            errands.add(move || note.send(number).unwrap());
        }
        assert!(!errands.wait(Duration::from_millis(10)));
        assert_eq!(notes.try_iter().count(), 0);
        drop(release);
        assert!(errands.wait(Duration::MAX));
        assert_eq!(Vec::from_iter(notes.try_iter()), [0, 1, 2]);
    }
}
