//! Panic handling for background tasks: a panic in an essential task stops the node; other tasks can be restarted.

use std::any::Any;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::task::Poll;
use std::time::Duration;

use tokio::sync::Notify;

use super::{BoxFuture, JoinHandle, sleep, spawn};

/// Delay between a panic and the restart of the task.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// The reason for a failure. Only the first reason is kept, and any number of tasks may wait for it.
#[derive(Debug, Default)]
pub struct Failure {
    reason: OnceLock<String>,
    set: Notify,
}

impl Failure {
    /// Sets the reason; returns false if one was set already.
    pub fn set(&self, reason: impl ToString) -> bool {
        let is_first = self.reason.set(reason.to_string()).is_ok();
        if is_first {
            self.set.notify_waiters();
        }
        is_first
    }

    /// Returns the reason, if it is set.
    pub fn get(&self) -> Option<&str> {
        self.reason.get().map(String::as_str)
    }

    /// Waits until the reason is set.
    pub async fn wait(&self) -> &str {
        super::wait_for(&self.set, || self.get()).await
    }
}

/// The tasks that a node cannot run without. A panic in any of them is fatal. The caller must await
/// [`Essential::failed`] while the node runs, and exit the process if that call returns.
#[derive(Clone, Debug, Default)]
pub struct Essential(Arc<Failure>);

impl Essential {
    /// Starts an essential task. If it panics, `name` appears in the failure reason.
    pub fn spawn<F>(&self, name: &'static str, future: F) -> JoinHandle<()>
    where
        F: Future<Output = ()> + Send + 'static,
    {
        spawn(self.watch(name, future))
    }

    /// Wraps a future so that a panic in it is fatal. The caller must spawn or await the result.
    pub fn watch<'a>(&self, name: &'static str, future: impl Future<Output = ()> + Send + 'a) -> BoxFuture<'a, ()> {
        self.watch_boxed(name, Box::pin(future))
    }

    fn watch_boxed<'a>(&self, name: &'static str, future: BoxFuture<'a, ()>) -> BoxFuture<'a, ()> {
        let failure = self.0.clone();
        Box::pin(async move {
            if let Err(panic) = catch_future_panic(future).await {
                failure.set(format!("the task \"{name}\" panicked: {panic}"));
            }
        })
    }

    /// Waits for a panic of an essential task, and returns the reason.
    pub async fn failed(&self) -> &str {
        self.0.wait().await
    }
}

/// Runs the future that `make` returns, and restarts it one second after a panic. Use it for work whose failure must
/// not stop the node, such as work that concerns a single leader or partition. Returns once a run completes without a
/// panic.
pub fn restart_on_panic<'a, F>(name: &'static str, make: impl Fn() -> F + Send + 'a) -> BoxFuture<'a, ()>
where
    F: Future<Output = ()> + Send + 'a,
{
    restart_boxed(name, Box::new(move || Box::pin(make())))
}

fn restart_boxed<'a>(name: &'static str, make: Box<dyn Fn() -> BoxFuture<'a, ()> + Send + 'a>) -> BoxFuture<'a, ()> {
    Box::pin(async move {
        while let Err(panic) = catch_future_panic(make()).await {
            tracing::error!(task = name, panic, "a task panicked and will be restarted");
            sleep(RESTART_DELAY).await;
        }
    })
}

/// Runs a future to completion. If it panics, returns the panic message as an error.
///
/// # Errors
/// The future panicked; it is dropped.
pub async fn catch_future_panic<F: Future>(future: F) -> Result<F::Output, String> {
    let mut future = pin!(future);
    poll_fn(|cx| match catch_panic(|| future.as_mut().poll(cx)) {
        Ok(polled) => polled.map(Ok),
        Err(panic) => Poll::Ready(Err(panic)),
    })
    .await
}

/// Calls `work`. If it panics, returns the panic message as an error.
///
/// # Errors
/// The call panicked.
pub fn catch_panic<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(work)).map_err(caught)
}

fn caught(panic: Box<dyn Any + Send>) -> String {
    let message = panic_message(&*panic);
    #[cfg(feature = "simulation")]
    crate::simulation::note_panic(&message);
    message
}

pub(crate) fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "no message".to_owned())
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    #[tokio::test]
    async fn the_panic_of_an_essential_task_is_reported_with_its_name() {
        let tasks = Essential::default();
        tasks.spawn("one that ends normally", async {}).await.unwrap();
        let aborted = tasks.spawn("one that is aborted", std::future::pending());
        aborted.abort();
        assert!(aborted.await.unwrap_err().is_cancelled());
        assert_eq!(tasks.0.get(), None);
        let other = tasks.clone();
        let waiting = spawn(async move { other.failed().await.to_owned() });
        let panicking = tasks.spawn("heartbeats", async {
            super::super::yield_now().await;
            panic!("deliberate panic {}", 7)
        });
        panicking.await.unwrap();
        assert_eq!(waiting.await.unwrap(), "the task \"heartbeats\" panicked: deliberate panic 7");
        tasks.spawn("a later one", async { panic!("too late") }).await.unwrap();
        assert_eq!(tasks.failed().await, "the task \"heartbeats\" panicked: deliberate panic 7");
    }

    #[tokio::test(start_paused = true)]
    async fn a_task_is_restarted_after_a_panic() {
        let runs = Arc::new(AtomicU32::new(0));
        let counter = runs.clone();
        restart_on_panic("test", move || {
            let run = counter.fetch_add(1, Ordering::Relaxed);
            async move { assert!(run == 2, "deliberate panic in the first two runs") }
        })
        .await;
        assert_eq!(runs.load(Ordering::Relaxed), 3);
    }
}
