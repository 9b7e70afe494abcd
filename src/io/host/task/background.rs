//! Runs calls that block or compute for long on other threads than the runtime's.

use std::sync::{Arc, LazyLock};

use parking_lot::Mutex;
use tokio::runtime::{Builder, Handle, Runtime, RuntimeFlavor};
use tokio::task::{JoinError, JoinHandle};

use super::erased::{self, Call, Output};
use super::{MAX_IDLE, catch_panic, may_block};
use crate::{os, system};

/// The nice value of background threads, which still get about 25% of a CPU that they share with a normal thread.
const NICE: i32 = 5;
/// Maximum number of threads of a pool. Further calls are queued. The limit is high because each coordinator whose disk
/// has stalled may block one thread.
const MAX_THREADS: usize = 512;

/// A runtime that is used only for its blocking pool. `None` if it cannot be started.
type Pool = LazyLock<Option<Runtime>>;

static BLOCKING: Pool = LazyLock::new(|| pool("blocking").build().ok());
static BACKGROUND: Pool =
    LazyLock::new(|| pool("background").on_thread_start(|| os::lower_thread_priority(NICE)).build().ok());

fn pool(name: &str) -> Builder {
    let mut builder = Builder::new_current_thread();
    builder.max_blocking_threads(MAX_THREADS).thread_keep_alive(MAX_IDLE).thread_name(name);
    builder
}

/// Runs a blocking call, such as disk I/O, and awaits its result. The call may start tasks on the caller's runtime. An
/// error means that the call panicked or the runtime is shutting down.
pub async fn blocking<T, F>(call: F) -> Result<T, JoinError>
where
    T: Send + 'static,
    F: FnOnce() -> T + Send + 'static,
{
    run_in(&BLOCKING, erased::call(call)).await.map(erased::restore)
}

/// As [`blocking`], for a call whose end nobody awaits.
pub fn start_blocking(call: impl FnOnce() + Send + 'static) {
    drop(run_in(&BLOCKING, erased::call(call)));
}

/// As [`blocking`], for a CPU-heavy call. It has a lower priority, so that requests get a processor first.
pub async fn background<T, F>(call: F) -> Result<T, JoinError>
where
    T: Send + 'static,
    F: FnOnce() -> T + Send + 'static,
{
    run_in(&BACKGROUND, erased::call(call)).await.map(erased::restore)
}

#[allow(clippy::disallowed_methods, reason = "`inherit_call` passes on the caller's clocks and random numbers")]
fn run_in(pool: &Pool, call: Call) -> JoinHandle<Output> {
    if_simulated!(process => super::spawn_erased(process.blocking(call)));
    let (runtime, call) = (Handle::current(), system::inherit_call(call));
    // On a single-threaded runtime, use that runtime's own blocking pool, because a test may have paused its clock. If
    // the call ran in another pool, the runtime would look idle, and Tokio would advance the paused clock.
    match (runtime.runtime_flavor() != RuntimeFlavor::CurrentThread).then(|| pool.as_ref()).flatten() {
        Some(pool) => run_in_pool_or_task(pool.handle(), Box::new(call)),
        None => runtime.spawn_blocking(call),
    }
}

/// Runs a call in `pool`. If the pool has no thread and the operating system refuses to start one, runs the call as a
/// task instead.
#[allow(clippy::disallowed_methods, reason = "the call has its clocks and random numbers already")]
fn run_in_pool_or_task(pool: &Handle, call: Call) -> JoinHandle<Output> {
    let runtime = Handle::current();
    let slot = Arc::new(Mutex::new(Some(call)));
    let shared = slot.clone();
    let job = move || {
        // If the pool could not start a thread, the fallback below has taken the call and run it as a task. This job
        // stays in the pool's queue anyway, and later finds no call. Nobody waits for its result, so just unwind.
        let Some(call) = shared.lock().take() else { std::panic::resume_unwind(Box::new(())) };
        let _entered = runtime.enter();
        call()
    };
    let mut slot = slot.lock();
    // Tokio panics if it cannot start a pool's first thread.
    catch_panic(|| pool.spawn_blocking(job)).unwrap_or_else(|_| {
        let call = slot.take().expect("the slot is locked until the job is queued");
        tokio::spawn(async move { may_block(call) })
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
    use std::time::Duration;

    use super::*;
    use crate::task::{sleep, timeout};

    /// A pool wakes its threads in turn, so a few calls a second can keep many from being idle for long.
    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn the_threads_of_a_burst_end_although_calls_go_on() {
        const BURST: usize = 32;
        static ENDED: AtomicUsize = AtomicUsize::new(0);
        let pool = pool("burst").on_thread_stop(|| _ = ENDED.fetch_add(1, Relaxed)).build().unwrap();
        let all_started = Arc::new(Barrier::new(BURST));
        for _ in 0..BURST {
            let all_started = all_started.clone();
            drop(run_in_pool_or_task(pool.handle(), erased::call(move || _ = all_started.wait())));
        }
        let light_load = async {
            while ENDED.load(Relaxed) < BURST / 2 {
                run_in_pool_or_task(pool.handle(), erased::call(|| ())).await.unwrap();
                sleep(Duration::from_millis(200)).await;
            }
        };
        let result = timeout(Duration::from_mins(1), light_load).await;
        pool.shutdown_background();
        assert!(result.is_ok(), "only {} of {BURST} threads have ended", ENDED.load(Relaxed));
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn a_call_runs_even_if_its_pool_gets_no_thread() {
        let refused = pool("refused").thread_stack_size(usize::MAX / 4).build().unwrap();
        let result = run_in_pool_or_task(refused.handle(), erased::call(|| 7)).await;
        refused.shutdown_background();
        assert_eq!(erased::restore::<i32>(result.unwrap()), 7);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn background_calls_have_a_lower_priority_and_use_the_callers_runtime() {
        let nice = || rustix::process::nice(0).unwrap();
        let normal = nice();
        let (lower, task) = background(move || (nice(), super::super::spawn(async move { nice() }))).await.unwrap();
        assert_eq!(lower, if os::is_portable() { normal } else { (normal + NICE).min(19) });
        assert_eq!(task.await.unwrap(), normal);
    }
}
