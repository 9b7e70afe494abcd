//! Tasks, threads and timers. All of them are started here, so that they inherit their node's source of time and random
//! numbers (its [`System`](system::System)).
//!
//! Two mechanisms decide which threads run the tasks. Each has a worked example at the head of its file:
//!
//! - `task/watchdog.rs` replaces a worker thread that waits for a disk.
//! - `task/load.rs` runs the tasks on as few threads as the load needs.
//!
//! Tokio sees only one type of task and one type of call, so that its generic code is compiled once (`erased.rs`).

mod background;
mod condition;
mod control_plane;
mod cpu_bound;
mod erased;
mod errands;
mod essential;
mod join_handle;
mod join_set;
mod load;
mod parallel;
mod rounds;
mod stand_ins;
mod thread_limit;
mod turns;
mod watchdog;
mod worker;

use std::io;
use std::num::NonZeroUsize;
use std::pin::Pin;
use std::sync::OnceLock;
use std::time::Duration;

pub use background::{background, blocking, start_blocking};
pub use condition::{wait_for, wait_for_until};
pub use control_plane::{NodeRuntime, on_control_plane, on_data_plane};
#[cfg(feature = "simulation")]
pub(crate) use cpu_bound::outside_cpu_bound;
pub use cpu_bound::{CpuQueue, TimeSlice, cpu_bound, cpu_bound_at_once, cpu_bound_in};
pub use errands::Errands;
#[cfg(feature = "simulation")]
pub(crate) use essential::panic_message;
pub use essential::{Essential, Failure, catch_future_panic, catch_panic, restart_on_panic};
pub use join_handle::JoinHandle;
pub use join_set::JoinSet;
pub use parallel::parallel;
pub use rounds::{next_round, sleep_about};
pub use tokio::task::{JoinError, coop::consume_budget, yield_now};
pub use tokio::time::{Interval, MissedTickBehavior, Sleep, Timeout, error::Elapsed, interval, sleep, timeout};
pub use turns::{Turn, Turns};
pub(crate) use watchdog::{Wait, may_wait_for};
pub use watchdog::{busy_time, may_block};
pub use worker::{StopSignal, Worker};

use crate::clock::{Instant, monotonic};
use crate::system;

/// Makes an `async fn` return a [`BoxFuture`]. The body of a plain `async fn` is compiled again in each crate that
/// awaits it, together with everything that it awaits in turn. Use this for large functions that other crates call.
/// Each call allocates.
pub use async_recursion::async_recursion as compiled_once;

/// A boxed future.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A thread that was started for a blocking call ends after being idle for this long. Such a thread holds about half a
/// MiB, in its stack and its allocator cache, and is cheap to start again. With a longer time, recurring bursts would
/// keep alive as many threads as the largest burst needed.
const MAX_IDLE: Duration = Duration::from_secs(1);

/// Builds the runtime of a tool: one thread per processor.
pub fn runtime() -> io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread().enable_all().thread_name("ottla").build()
}

/// Set by [`NodeRuntime::new`].
static MAX_WORKERS: OnceLock<NonZeroUsize> = OnceLock::new();

/// Returns the number of processors that this process may use, capped at the node's maximum number of worker threads.
pub fn processors() -> usize {
    let available = crate::limits::processors();
    MAX_WORKERS.get().map_or(available, |max| available.min(max.get()))
}

/// Starts a task on the runtime. A panic in it is visible only through the handle: for a long-lived task that is never
/// awaited, use a [`Worker`], [`Essential::spawn`] or [`restart_on_panic`].
pub fn spawn<F>(future: F) -> JoinHandle<F::Output>
where
    F: Future<Output: Send + 'static> + Send + 'static,
{
    JoinHandle::new(spawn_erased(erased::task(future)))
}

#[allow(clippy::disallowed_methods, reason = "this wrapper passes the caller's `System` on to the task")]
fn spawn_erased(task: erased::Task) -> tokio::task::JoinHandle<erased::Output> {
    tokio::spawn(on_callers_system(task))
}

fn on_callers_system(task: erased::Task) -> system::OnSystem<erased::Task> {
    #[cfg(feature = "simulation")]
    let task = crate::simulation::scheduled(task);
    system::inherit(task)
}

/// Creates a future with `make` and runs it on a thread for blocking calls. The future runs to completion even if the
/// caller stops waiting. Unlike a task, the future need not be [`Send`]. An error means that the future panicked or the
/// runtime is shutting down.
pub async fn detached<T, F, M>(make: M) -> Result<T, JoinError>
where
    T: Send + 'static,
    F: Future<Output = T>,
    M: FnOnce() -> F + Send + 'static,
{
    let runtime = tokio::runtime::Handle::current();
    blocking(move || runtime.block_on(make())).await
}

/// Starts a dedicated thread for long-running work (housekeeping). The name shows in `top -H`.
pub fn spawn_thread<T, F>(name: &str, call: F) -> io::Result<std::thread::JoinHandle<T>>
where
    T: Send + 'static,
    F: FnOnce() -> T + Send + 'static,
{
    if_simulated!(_ => Err(io::Error::new(io::ErrorKind::Unsupported, "a simulated process has no threads")));
    let call: Box<dyn FnOnce() -> T + Send> = Box::new(call);
    std::thread::Builder::new().name(name.to_owned()).spawn(system::inherit_call(call))
}

/// Sleeps until an instant.
pub fn sleep_until(deadline: Instant) -> Sleep {
    tokio::time::sleep_until(deadline.0)
}

/// Waits for a future until a deadline. If the deadline has already passed, the call fails even if the future is ready.
/// Without this rule, a constant stream of events could keep an event loop running past its deadline.
pub async fn timeout_at<F: Future>(deadline: Instant, future: F) -> Result<F::Output, Elapsed> {
    if monotonic() >= deadline {
        return tokio::time::timeout_at(deadline.0, std::future::pending()).await;
    }
    tokio::time::timeout_at(deadline.0, future).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_deadline_ends_a_loop_over_endless_events() {
        let deadline = monotonic().plus_ms(20);
        let mut events = 0;
        while timeout_at(deadline, std::future::ready(())).await.is_ok() {
            assert!(deadline.elapsed_ms() < 5_000, "the loop should have ended, but ran for {events} events");
            events += 1;
        }
        assert!(events > 0);
    }
}
