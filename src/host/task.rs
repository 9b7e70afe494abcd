//! Tasks, threads and timers. All of them are started here, so that they inherit their node's source of time and random
//! numbers (its [`System`](system::System)).
//!
//! Futures and closures are boxed before they are passed to tokio. Otherwise tokio's task code would be compiled again
//! for each of them.

mod background;
mod condition;
mod control_plane;
mod cpu_bound;
mod doze;
mod errands;
mod essential;
mod join_set;
mod reserve;
mod rounds;
mod stand_ins;
mod turns;
mod worker;

use std::io;
use std::num::NonZeroUsize;
use std::pin::Pin;
use std::sync::{LazyLock, Mutex};
use std::time::Duration;

pub use background::{background, blocking};
pub use condition::{wait_for, wait_for_until};
pub use control_plane::{NodeRuntime, on_control_plane, on_data_plane};
#[cfg(feature = "simulation")]
pub(crate) use cpu_bound::outside_cpu_bound;
pub use cpu_bound::{TimeSlice, cpu_bound};
pub use errands::Errands;
#[cfg(feature = "simulation")]
pub(crate) use essential::panic_message;
pub use essential::{Essential, Failure, catch_future_panic, catch_panic, restart_on_panic};
pub use join_set::JoinSet;
pub use reserve::may_block;
pub(crate) use reserve::{Wait, may_wait_for};
pub use rounds::{next_round, sleep_about};
pub use tokio::task::{JoinError, JoinHandle, coop::consume_budget, yield_now};
pub use tokio::time::{Interval, MissedTickBehavior, Sleep, Timeout, error::Elapsed, interval, sleep, timeout};
pub use turns::{Turn, Turns};
pub use worker::{StopSignal, Worker};

use crate::clock::{Instant, monotonic};
use crate::system;

/// A boxed future. The body of an `async fn` is compiled again in each crate that awaits it. To compile a large future
/// only once, in the crate that defines it, return it as a `BoxFuture` from a non-generic function.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Builds the runtime of a tool: one thread per processor.
pub fn runtime() -> io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread().enable_all().thread_name("ottla").build()
}

/// Returns the number of processors that this process may use.
pub fn processors() -> usize {
    if_simulated!(_ => crate::simulation::PROCESSORS);
    static COUNT: LazyLock<usize> = LazyLock::new(|| std::thread::available_parallelism().map_or(1, NonZeroUsize::get));
    *COUNT
}

/// Returns the total busy time of each worker thread of the current runtime.
pub fn busy_time() -> Vec<Duration> {
    if_simulated!(_ => vec![Duration::ZERO; processors()]);
    let metrics = tokio::runtime::Handle::current().metrics();
    (0..metrics.num_workers()).map(|worker| metrics.worker_total_busy_duration(worker)).collect()
}

/// Starts a task on the runtime. A panic in it is visible only through the handle: for a long-lived task that is never
/// awaited, use a [`Worker`], [`Essential::spawn`] or [`restart_on_panic`].
#[allow(clippy::disallowed_methods, reason = "this wrapper passes the caller's `System` on to the task")]
pub fn spawn<F>(future: F) -> JoinHandle<F::Output>
where
    F: Future<Output: Send + 'static> + Send + 'static,
{
    let future: BoxFuture<'static, F::Output> = Box::pin(future);
    #[cfg(feature = "simulation")]
    let future = crate::simulation::scheduled(future);
    tokio::spawn(system::inherit(future))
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
    std::thread::Builder::new().name(name.to_owned()).spawn(system::inherit_call(call))
}

/// Calls `work` on every item, and returns the results in the order of the items. Uses up to `threads` threads,
/// including the calling thread. Threads take items one by one, so a slow item does not delay the others. If `work`
/// panics, this call panics too, after all threads have finished.
pub fn parallel<I, T, F>(name: &str, threads: NonZeroUsize, items: Vec<I>, work: F) -> Vec<T>
where
    I: Send,
    T: Send,
    F: Fn(I) -> T + Sync,
{
    if_simulated!(process => process.parallel(items, work));
    let helpers = threads.get().min(items.len()).saturating_sub(1);
    let queue = Mutex::new(items.into_iter().enumerate());
    let next = || queue.lock().unwrap_or_else(std::sync::PoisonError::into_inner).next();
    let drain = || {
        let mut done = Vec::new();
        while let Some((at, item)) = next() {
            done.push((at, work(item)));
        }
        done
    };
    let mut results = std::thread::scope(|scope| {
        // Ignore a thread that cannot be started: the others do its work.
        let start = |_| {
            let thread = std::thread::Builder::new().name(name.to_owned());
            thread.spawn_scoped(scope, system::inherit_call(drain)).ok()
        };
        let started: Vec<_> = (0..helpers).filter_map(start).collect();
        let mut results = drain();
        for thread in started {
            match thread.join() {
                Ok(more) => results.extend(more),
                Err(panic) => std::panic::resume_unwind(panic),
            }
        }
        results
    });
    results.sort_by_key(|(at, _)| *at);
    results.into_iter().map(|(_, result)| result).collect()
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

    #[test]
    fn parallel_results_keep_the_order_of_the_items() {
        let four = NonZeroUsize::new(4).unwrap();
        let squares = parallel("test", four, (0..1000u64).collect(), |n| n * n);
        assert_eq!(squares, (0..1000u64).map(|n| n * n).collect::<Vec<_>>());
        assert!(parallel("test", four, Vec::<u8>::new(), |n| n).is_empty());
        assert!(std::panic::catch_unwind(|| parallel("test", four, vec![1, 2], |n| assert_eq!(n, 1))).is_err());
    }
}
