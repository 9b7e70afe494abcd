//! Runs long computations on threads with a lower priority, so that requests get a processor first.

use std::sync::LazyLock;

use tokio::runtime::{Builder, Handle, Runtime, RuntimeFlavor};
use tokio::task::JoinError;

use super::blocking;
use crate::{os, system};

/// The threads' nice value. A background thread still gets about 25% of a CPU that it shares with a normal thread.
const NICE: i32 = 5;
/// Maximum number of threads. Further calls are queued.
const MAX_THREADS: usize = 64;

/// A runtime that is used only for its blocking pool. `None` if it cannot be started.
static POOL: LazyLock<Option<Runtime>> = LazyLock::new(|| {
    let mut builder = Builder::new_multi_thread();
    builder.worker_threads(1).max_blocking_threads(MAX_THREADS).thread_name("background");
    builder.on_thread_start(|| os::lower_thread_priority(NICE)).build().ok()
});

/// Runs a CPU-heavy or blocking call and awaits its result. The call may start tasks on the caller's runtime. An error
/// means that the call panicked.
#[allow(clippy::disallowed_methods, reason = "`inherit_call` passes on the caller's clocks and random numbers")]
pub async fn background<T, F>(call: F) -> Result<T, JoinError>
where
    T: Send + 'static,
    F: FnOnce() -> T + Send + 'static,
{
    let runtime = Handle::current();
    match &*POOL {
        // Use `POOL` only from a multi-threaded runtime. A single-threaded one may have a paused clock, as in tests.
        // If such a runtime used `POOL`, it would look idle during the call, and Tokio would auto-advance its clock.
        Some(pool) if runtime.runtime_flavor() != RuntimeFlavor::CurrentThread => {
            let call = system::inherit_call(call);
            pool.spawn_blocking(move || {
                let _entered = runtime.enter();
                call()
            })
            .await
        }
        _ => blocking(call).await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn background_calls_have_a_lower_priority_and_use_the_callers_runtime() {
        let nice = || rustix::process::nice(0).unwrap();
        let normal = nice();
        let (lower, task) = background(move || (nice(), super::super::spawn(async move { nice() }))).await.unwrap();
        assert_eq!(lower, if os::is_portable() { normal } else { (normal + NICE).min(19) });
        assert_eq!(task.await.unwrap(), normal);
    }
}
