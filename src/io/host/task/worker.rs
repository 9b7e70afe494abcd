//! Background tasks that run until they are stopped (Kafka's `ShutdownableThread`).

use std::time::Duration;

use tokio::sync::watch;

use super::{Essential, JoinHandle, restart_on_panic, sleep_about, spawn, timeout};

/// A background task. Dropping the handle signals the task to stop, but does not wait for it to exit.
#[derive(Debug)]
pub struct Worker {
    name: &'static str,
    task: JoinHandle<()>,
    /// Dropped to stop the task.
    _running: watch::Sender<()>,
}

/// Tells a worker to stop. All clones receive the signal.
#[derive(Clone, Debug)]
pub struct StopSignal(watch::Receiver<()>);

impl Worker {
    /// Starts a task that the node cannot run without: a panic in it is fatal.
    pub fn essential<F>(tasks: &Essential, name: &'static str, work: impl FnOnce(StopSignal) -> F) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        Self::start(name, |stop| tasks.watch(name, work(stop)))
    }

    /// Starts a task that is restarted one second after a panic, for work whose failure must not stop the node.
    pub fn restarted<F>(name: &'static str, work: impl Fn(StopSignal) -> F + Send + 'static) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        Self::start(name, |stop| restart_on_panic(name, move || work(stop.clone())))
    }

    fn start<F>(name: &'static str, work: impl FnOnce(StopSignal) -> F) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (running, stop) = watch::channel(());
        Self { name, task: spawn(work(StopSignal(stop))), _running: running }
    }

    /// Signals the task to stop, and waits for it to finish its current work and exit.
    pub async fn stop(self) {
        Self::stop_all([self]).await;
    }

    /// Stops several tasks at the same time, and waits for all of them to exit.
    pub async fn stop_all(workers: impl IntoIterator<Item = Self>) {
        let stopping: Vec<_> = workers.into_iter().map(|worker| (worker.name, worker.task)).collect();
        for (name, task) in stopping {
            if let Err(error) = task.await {
                tracing::warn!(task = name, %error, "a background task failed");
            }
        }
    }

    /// Cancels the task at its current await point, and returns when it has ended.
    pub async fn cancel(self) {
        self.task.abort();
        // Ignore the error, which only says that the task was cancelled.
        let _ = self.task.await;
    }
}

impl StopSignal {
    /// Returns whether the worker has been asked to stop.
    pub fn is_set(&self) -> bool {
        self.0.has_changed().is_err()
    }

    /// Waits until the worker is asked to stop.
    pub async fn wait(&self) {
        let mut running = self.0.clone();
        while running.changed().await.is_ok() {}
    }

    /// Sleeps between two rounds of work. Returns true after `time`, or false as soon as the worker is asked to stop.
    pub async fn sleep(&self, time: Duration) -> bool {
        timeout(time, self.wait()).await.is_err()
    }

    /// As [`StopSignal::sleep`], for work that is repeated all the time: see [`sleep_about`].
    pub async fn sleep_about(&self, period: Duration) -> bool {
        tokio::select! {
            biased;
            () = self.wait() => false,
            () = sleep_about(period) => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

    use super::*;
    use crate::clock::monotonic;
    use crate::task::sleep;

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn stop_waits_for_work_in_progress_but_interrupts_the_sleep_between_rounds() {
        let start = monotonic();
        let rounds = Arc::new(AtomicU32::new(0));
        let counted = rounds.clone();
        let worker = Worker::essential(&Essential::default(), "test", |stop| async move {
            while stop.sleep(SECOND * 10).await {
                sleep(SECOND * 5).await;
                counted.fetch_add(1, Relaxed);
            }
        });
        sleep(SECOND * 26).await;
        assert_eq!(rounds.load(Relaxed), 1, "the second round should still be in progress");
        worker.stop().await;
        assert_eq!((rounds.load(Relaxed), start.elapsed_ms()), (2, 30_000));

        let idle = |_| Worker::essential(&Essential::default(), "test", |stop| async move { stop.wait().await });
        Worker::stop_all((0..3).map(idle)).await;
        assert_eq!(start.elapsed_ms(), 30_000);
    }

    #[tokio::test(start_paused = true)]
    async fn cancel_waits_until_the_worker_has_ended() {
        let held = Arc::new(());
        let held_by_worker = held.clone();
        let worker = Worker::restarted("test", move |_| {
            let held_by_worker = held_by_worker.clone();
            async move {
                std::future::pending::<()>().await;
                drop(held_by_worker);
            }
        });
        sleep(SECOND).await;
        assert_eq!(Arc::strong_count(&held), 3);
        worker.cancel().await;
        assert_eq!(Arc::strong_count(&held), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_dropped_worker_stops() {
        let (ended_tx, ended_rx) = tokio::sync::oneshot::channel();
        let worker = Worker::essential(&Essential::default(), "test", |stop| async move {
            stop.wait().await;
            let _ = ended_tx.send(());
        });
        drop(worker);
        ended_rx.await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn a_panic_is_fatal_only_in_an_essential_worker() {
        let tasks = Essential::default();
        let _worker = Worker::essential(&tasks, "cleaner", |_| async { panic!("deliberate panic") });
        assert_eq!(tasks.failed().await, "the task \"cleaner\" panicked: deliberate panic");

        let runs = Arc::new(AtomicU32::new(0));
        let counted = runs.clone();
        let worker = Worker::restarted("test", move |stop| {
            let run = counted.fetch_add(1, Relaxed);
            async move {
                assert!(run > 0, "deliberate panic");
                stop.wait().await;
            }
        });
        sleep(SECOND * 3).await;
        worker.stop().await;
        assert_eq!(runs.load(Relaxed), 2);
    }
}
