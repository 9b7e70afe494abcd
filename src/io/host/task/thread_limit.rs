//! Fits the number of workers to the threads that the operating system allows.
//!
//! Tokio hangs if it can start only some of its workers. The limit may come from `ulimit -u`, from any control group
//! above this process, or from the kernel, and other processes use a part of it. So the only reliable way to learn it is
//! to start threads.

use std::io;
use std::sync::OnceLock;
use std::thread;

/// The number of threads that a node wants in addition to those for its workers. They run the control plane (the
/// runtime for Raft and heartbeats), the watchdogs, and a few blocking calls.
const OTHER_THREADS: usize = 12;
/// A worker also needs a stand-in, and a thread for calls that block.
const THREADS_PER_WORKER: usize = 3;
/// The fewest threads with which a node can start. It needs one worker for clients, two workers for Raft and
/// heartbeats, a watchdog for each of these two runtimes, and one thread to read files at startup.
const MIN_THREADS: usize = 6;

/// Returns `wanted`, or fewer workers if the operating system allows too few threads for that many.
pub(super) fn affordable_workers(wanted: usize) -> io::Result<usize> {
    workers_with(wanted, &mut thread::Builder::new)
}

fn workers_with(wanted: usize, new_thread: &mut dyn FnMut() -> thread::Builder) -> io::Result<usize> {
    let Err((threads, error)) = start_at_once(OTHER_THREADS + wanted * THREADS_PER_WORKER, new_thread) else {
        return Ok(wanted);
    };
    let cause = format!(
        "the operating system allows only {threads} more threads ({error}); raise `ulimit -u`, TasksMax or the container's \
         limit on processes"
    );
    if threads < MIN_THREADS {
        return Err(io::Error::other(cause));
    }
    let workers = (threads.saturating_sub(OTHER_THREADS) / THREADS_PER_WORKER).max(1);
    tracing::warn!(workers, processors = wanted, "{cause}");
    Ok(workers)
}

/// Starts `count` threads, and ends them again. If the operating system refuses a thread, returns how many were
/// running, and the error.
fn start_at_once(count: usize, new_thread: &mut dyn FnMut() -> thread::Builder) -> Result<(), (usize, io::Error)> {
    let may_end = OnceLock::<()>::new();
    thread::scope(|scope| {
        let mut running = Vec::new();
        let mut result = Ok(());
        while running.len() < count && result.is_ok() {
            match new_thread().spawn_scoped(scope, || *may_end.wait()) {
                Ok(thread) => running.push(thread),
                Err(error) => result = Err((running.len(), error)),
            }
        }
        may_end.get_or_init(|| ());
        // The scope waits only for the closures, but a thread counts against the limit until it has exited.
        for thread in running {
            let _ = thread.join();
        }
        result
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The operating system refuses the threads beyond `limit`, because they ask for an impossible stack.
    fn workers(wanted: usize, limit: usize) -> io::Result<usize> {
        let mut started = 0;
        workers_with(wanted, &mut || {
            started += 1;
            thread::Builder::new().stack_size(if started > limit { usize::MAX / 4 } else { 64 << 10 })
        })
    }

    #[test]
    fn a_low_limit_gives_fewer_workers_or_an_error_with_the_cause() {
        assert_eq!([6, 30, 35, 36, 100].map(|limit| workers(8, limit).unwrap()), [1, 6, 7, 8, 8]);
        let error = workers(8, 5).unwrap_err().to_string();
        assert!(error.contains("allows only 5 more threads"), "{error}");
    }
}
