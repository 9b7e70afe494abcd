//! Names the seed of a step that never ends, and ends the program.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::Duration;

use crate::plan::Plan;
use crate::run::{self, Outcome};

/// The watchdog counts its own looks and reads no clock, so a suspended or starved program does not seem to hang.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// A step takes microseconds.
const LOOKS_WITHOUT_STEP: u32 = 120;

thread_local! {
    static STEPS: Arc<AtomicU64> = Arc::default();
}

/// Notes that the run on this thread has got on.
pub fn note_step() {
    STEPS.with(|steps| steps.fetch_add(1, Relaxed));
}

/// Plays a plan without its story.
pub fn play(plan: &Plan) -> Outcome {
    let (_playing, ended) = mpsc::channel();
    let (steps, seed, command) = (STEPS.with(Arc::clone), plan.seed, plan.command());
    let watch = move || {
        if hangs(&steps, &ended, LOOK_INTERVAL) {
            println!("seed {seed}: a step never ends\nreplay: {command} --trace all");
            std::process::exit(1);
        }
    };
    host::task::spawn_thread("watchdog", watch).expect("a thread can be started");
    run::play(plan, None)
}

/// Returns true if `steps` stands still before the sender of `ended` is dropped.
fn hangs(steps: &AtomicU64, ended: &Receiver<()>, interval: Duration) -> bool {
    let (mut seen, mut looks) = (steps.load(Relaxed), 0);
    while looks < LOOKS_WITHOUT_STEP {
        if ended.recv_timeout(interval) != Err(RecvTimeoutError::Timeout) {
            return false;
        }
        let now = steps.load(Relaxed);
        looks = if now == seen { looks + 1 } else { 0 };
        seen = now;
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_without_steps_hangs_unless_it_has_ended() {
        let (playing, ended) = mpsc::channel();
        assert!(hangs(&AtomicU64::new(0), &ended, Duration::ZERO));
        drop(playing);
        assert!(!hangs(&AtomicU64::new(0), &ended, Duration::ZERO));
    }
}
