//! The tasks that watch the space on a node's file systems. Controllers have them too.

use std::sync::Arc;
use std::time::Duration;

use config::topic_rule::stored_rules;
use host::task::{Essential, StopSignal, Worker};
use metadata::Image;
use mirroring::{Definition, State, Tag};
use storage::manager::LogManager;
use storage::space::{Restriction, Volume};
use tls::SharedConfig;

type Images = tokio::sync::watch::Receiver<quorum::AppliedImage>;

const INTERVAL: Duration = Duration::from_millis(500);
/// An idle file system with plenty of free space is measured only once in this many intervals.
const IDLE_INTERVALS: u32 = 4;

/// Starts a task for each file system, so that a stalled one delays no other.
pub fn start(tasks: &Essential, logs: &Arc<LogManager>, config: &SharedConfig, images: &Images) -> Vec<Worker> {
    let mut workers = Vec::new();
    for volume in logs.volumes() {
        workers.push(Worker::essential(tasks, "disk space", |stop| {
            watch(logs.clone(), volume.clone(), config.clone(), images.clone(), stop)
        }));
    }
    workers
}

async fn watch(logs: Arc<LogManager>, volume: Arc<Volume>, config: SharedConfig, images: Images, stop: StopSignal) {
    loop {
        let logs = logs.clone();
        let measured = volume.clone();
        let images = images.clone();
        let min_free_bytes = config.load().logs.min_free_bytes.try_into().ok();
        let measure =
            move || logs.watch_space(&measured, min_free_bytes, &|topic| restriction(&images.borrow().image, topic));
        if let Err(error) = host::task::blocking(measure).await {
            tracing::error!(%error, "the disk space could not be measured");
        }
        for _ in 0..IDLE_INTERVALS {
            if !stop.sleep_about(INTERVAL).await {
                return;
            }
            if !volume.is_idle_with_room() {
                break;
            }
        }
    }
}

fn restriction(image: &Image, topic: &str) -> Option<Restriction> {
    if Tag::of(image, topic).is_some_and(|tag| tag.state != State::Stopped) {
        return Some(Restriction::Mirror);
    }
    let rules = stored_rules(image.config(&Definition::resource()).into_iter().flatten());
    rules.into_iter().find(|(_, rule)| rule.protects(topic)).map(|(name, _)| Restriction::Rule(name))
}
