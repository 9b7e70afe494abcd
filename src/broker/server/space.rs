//! The tasks that watch the space on a node's file systems. Controllers have them too.

use std::sync::Arc;
use std::time::Duration;

use host::task::{Essential, StopSignal, Worker};
use storage::manager::LogManager;
use storage::space::Volume;

const INTERVAL: Duration = Duration::from_millis(500);

/// Starts a task for each file system, so that a stalled one delays no other.
pub fn start(tasks: &Essential, logs: &Arc<LogManager>) -> Vec<Worker> {
    let mut workers = Vec::new();
    for volume in logs.volumes() {
        workers.push(Worker::essential(tasks, "disk space", |stop| watch(logs.clone(), volume.clone(), stop)));
    }
    workers
}

async fn watch(logs: Arc<LogManager>, volume: Arc<Volume>, stop: StopSignal) {
    loop {
        let logs = logs.clone();
        let volume = volume.clone();
        if let Err(error) = host::task::blocking(move || logs.watch_space(&volume)).await {
            tracing::error!(%error, "the disk space could not be measured");
        }
        if !stop.sleep_about(INTERVAL).await {
            return;
        }
    }
}
