//! Runs blocking work on the files of the metadata log, and tracks that work to tell whether the disk is slow.

use std::sync::Arc;

use host::clock::{self, Instant};
use host::system::PerProcess;
use host::task::{self, JoinError};
use tokio::sync::watch;

/// Work that has lasted for this many milliseconds makes the disk count as slow.
const SLOW_MS: u64 = 500;

/// The start time of each piece of unfinished work, oldest first.
type Begun = watch::Sender<Vec<Instant>>;

static BEGUN: PerProcess<Begun> = PerProcess::new(|| Begun::new(Vec::new()));

struct Unfinished(Arc<Begun>, Instant);

impl Drop for Unfinished {
    fn drop(&mut self) {
        self.0.send_modify(|begun| {
            if let Some(at) = begun.iter().position(|it| *it == self.1) {
                begun.remove(at);
            }
        });
    }
}

/// Runs `work` as [`task::blocking`] does, and tracks how long it takes. Use it for any work that may delay new
/// metadata.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, JoinError> {
    let unfinished = Unfinished(BEGUN.get().into_owned(), clock::monotonic());
    unfinished.0.send_modify(|begun| begun.push(unfinished.1));
    task::blocking(move || {
        let _unfinished = unfinished;
        work()
    })
    .await
}

/// Returns true if some unfinished work has lasted for `SLOW_MS` or longer.
pub(crate) fn is_slow() -> bool {
    BEGUN.get().borrow().first().is_some_and(|oldest| oldest.elapsed_ms() >= SLOW_MS)
}

/// Waits until [`is_slow`] returns true.
pub(crate) async fn until_slow() {
    let mut begun = BEGUN.get().subscribe();
    while !is_slow() {
        let oldest = begun.borrow_and_update().first().copied();
        match oldest {
            Some(oldest) => task::sleep_until(oldest.plus_ms(SLOW_MS)).await,
            None => drop(begun.changed().await),
        }
    }
}
