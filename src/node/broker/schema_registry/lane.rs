//! A dedicated thread for the registry requests that need much memory.
//!
//! The allocator keeps address space reserved for each thread, even after the thread has freed its memory. If large
//! requests ran on different threads of a pool, the reservations would add up to several times the registry's memory
//! budget, and could exceed a limit such as `ulimit -d`.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{OnceLock, mpsc};

use tokio::sync::oneshot;

type Work = Box<dyn FnOnce() + Send>;

/// A thread with a queue of work. The thread starts with the first piece of work, and ends when this value is dropped.
/// The queue needs no limit of its own: each queued request holds part of the registry's memory budget, so the budget
/// limits their number.
#[derive(Default)]
pub struct Lane(OnceLock<Option<mpsc::Sender<Work>>>);

impl Lane {
    /// Runs `work` after all earlier work.
    pub async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, String> {
        let Some(queue) = self.0.get_or_init(start) else {
            return host::task::blocking(work).await.map_err(|error| error.to_string());
        };
        let (sender, result) = oneshot::channel();
        // Ignore a failure to send: the work is then dropped together with `sender`, so the wait below fails.
        let _ = queue.send(Box::new(move || drop(sender.send(work()))));
        result.await.map_err(|_| "the decision has panicked".to_owned())
    }
}

/// Returns `None` if there can be no thread, as in a simulation.
fn start() -> Option<mpsc::Sender<Work>> {
    let (queue, waiting) = mpsc::channel::<Work>();
    let serve = move || {
        for work in waiting {
            let _ = catch_unwind(AssertUnwindSafe(work));
        }
    };
    host::task::spawn_thread("schema-registry", serve).ok()?;
    Some(queue)
}
