//! Runs log compaction in the background, and limits its I/O (`LogCleaner`, `Throttler`).

mod holds;
mod kafka_replicas;
mod removals;

use std::sync::Arc;
use std::time::Duration;

use config::NodeConfig;
use host::sync::Mutex;
use host::task::{Essential, StopSignal, Worker};
use host::troubles::Trouble;
use storage::log::CleanerConfig;
use tracing::warn;

use crate::manager::ReplicaManager;
use crate::throttles::Throttler;
use holds::Holds;
use removals::Removals;

/// Interval between checks for a changed configuration.
const CONFIG_CHECK: Duration = Duration::from_millis(500);

/// The longest backoff while a disk is short of space.
const SPACE_CHECK: Duration = Duration::from_secs(1);

/// Returns the total memory for the offset maps of all cleaner tasks, in bytes.
type Memory = fn(&NodeConfig) -> u64;

/// The configuration of the log cleaner. All of it can change dynamically.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Settings {
    threads: i32,
    bytes_per_second: f64,
    backoff_ms: u64,
    each: CleanerConfig,
}

impl Settings {
    fn of(config: &NodeConfig, memory: Memory) -> Self {
        let logs = &config.logs;
        let threads = u64::try_from(logs.cleaner_threads).unwrap_or(0).max(1);
        let per_thread = |all: i64| u64::try_from(all).unwrap_or(0) / threads;
        // Replace NaN: it is not equal to itself, so `supervise` would mistake it for a changed setting.
        let replace_nan = |value: f64, otherwise: f64| if value.is_nan() { otherwise } else { value };
        Self {
            threads: logs.cleaner_threads,
            bytes_per_second: replace_nan(logs.cleaner_io_max_bytes_per_second, f64::MAX),
            backoff_ms: u64::try_from(logs.cleaner_backoff_ms).unwrap_or(0),
            each: CleanerConfig {
                // Cap the offset map at 2 GiB, like Kafka, which keeps it in a Java byte array.
                map_bytes: (memory(config) / threads).min(i32::MAX as u64),
                load_factor: replace_nan(logs.cleaner_io_buffer_load_factor, 1.0),
                // Halve the I/O buffer: one half is for reading, the other for writing.
                buffer_bytes: usize::try_from(per_thread(i64::from(logs.cleaner_io_buffer_size)) / 2).unwrap_or(0),
            },
        }
    }
}

/// The cleaner tasks of a node.
pub struct Cleaner(Vec<Worker>);

impl Cleaner {
    /// Starts the cleaner tasks, if `log.cleaner.enable` is set.
    pub fn start(tasks: &Essential, replicas: Arc<ReplicaManager>, memory: Memory) -> Self {
        let holds = Arc::new(Holds::default());
        let watched = holds.clone();
        let manager = replicas.clone();
        let mut workers =
            vec![Worker::restarted("held compactions", move |stop| watched.clone().watch(manager.clone(), stop))];
        if replicas.metadata.config().logs.cleaner_enable {
            workers.push(Worker::essential(tasks, "log cleaner", |stop| supervise(replicas, memory, holds, stop)));
        } else {
            warn!("log.cleaner.enable=false: compacted topics, including __consumer_offsets, will grow without limit");
        }
        Self(workers)
    }

    /// Stops the cleaner tasks. A compaction in progress is abandoned.
    pub async fn stop(self) {
        Worker::stop_all(self.0).await;
    }
}

/// Runs the configured number of cleaner tasks, and restarts them when the configuration changes
/// (`LogCleaner.reconfigure`).
async fn supervise(replicas: Arc<ReplicaManager>, memory: Memory, holds: Arc<Holds>, stop: StopSignal) {
    let metadata = &replicas.metadata;
    while !stop.is_set() {
        let settings = Settings::of(&metadata.config(), memory);
        let throttler = Arc::new(Mutex::new(Throttler::new(settings.bytes_per_second, host::clock::monotonic())));
        let start = |_| {
            let replicas = replicas.clone();
            let throttler = throttler.clone();
            let holds = holds.clone();
            Worker::restarted("log cleaner", move |stop| {
                work(replicas.clone(), settings, throttler.clone(), holds.clone(), stop)
            })
        };
        let workers: Vec<Worker> = (0..settings.threads).map(start).collect();
        while Settings::of(&metadata.config(), memory) == settings && stop.sleep_about(CONFIG_CHECK).await {}
        Worker::stop_all(workers).await;
    }
}

/// Compacts logs one at a time, highest dirty ratio first, and deletes old segments of compacted logs. Backs off after
/// a failed compaction, or when no compaction is due.
async fn work(
    replicas: Arc<ReplicaManager>,
    settings: Settings,
    throttler: Arc<Mutex<Throttler>>,
    holds: Arc<Holds>,
    stop: StopSignal,
) {
    while !stop.is_set() {
        let cleaned = clean_one(&replicas, settings.each, &throttler, &holds, &stop).await;
        let logs = replicas.logs.clone();
        let deleted = host::task::blocking(move || logs.delete_from_compacted(host::clock::now())).await;
        if let (Err(error), _) | (_, Err(error)) = (&cleaned, &deleted) {
            Trouble::Compaction.recurs("", error, Duration::from_millis(settings.backoff_ms));
            warn!(%error, "log compaction failed");
        }
        if !cleaned.unwrap_or(false) {
            back_off(&replicas, Duration::from_millis(settings.backoff_ms.max(1)), &stop).await;
        }
    }
}

/// Sleeps for `time`, but ends the sleep early if a disk is short of space.
async fn back_off(replicas: &ReplicaManager, time: Duration, stop: &StopSignal) {
    let is_filling = || replicas.logs.volumes().iter().any(|volume| volume.is_low_on_space());
    let until_filling = async { while stop.sleep_about(SPACE_CHECK).await && !is_filling() {} };
    let _ = host::task::timeout(time, until_filling).await;
}

/// Compacts the log with the highest dirty ratio. Returns false if no log needs compaction, or if the compaction
/// failed.
async fn clean_one(
    replicas: &ReplicaManager,
    settings: CleanerConfig,
    throttler: &Mutex<Throttler>,
    holds: &Holds,
    stop: &StopSignal,
) -> Result<bool, host::task::JoinError> {
    let manager = &replicas.logs;
    let logs = manager.clone();
    let job = host::task::blocking(move || {
        logs.roll_for_compaction(host::clock::now());
        logs.clean_filthiest(settings, host::clock::now())
    })
    .await?;
    let Some(mut job) = job else { return Ok(false) };
    let (log, id) = (job.log().clone(), job.partition().clone());
    let (least_compacted, without_report) = replicas.others.least_compacted(&id).await;
    job.set_compacted_elsewhere(least_compacted.upto);
    let key = (log.topic_id().unwrap_or_default(), id.partition);
    if kafka_replicas::has_replica_on_kafka(replicas, key).await {
        job.set_has_replica_on_kafka();
    }
    let mut kept_by_kafka = None;
    if !without_report.is_empty() {
        let mut removals = Removals::new(log.clone(), key, &without_report);
        // An error ends the comparison. The tombstones and markers that were not compared stay until the next
        // compaction.
        while !stop.is_set()
            && let Ok(Some(bytes)) = removals.step(&replicas.others).await
        {
            pace(throttler, bytes, stop).await;
        }
        let found = removals.finish();
        kept_by_kafka = found.first_kept;
        job.set_removed_elsewhere(found.removed);
    }
    while !stop.is_set() {
        let logs = manager.clone();
        let bytes;
        (job, bytes) = host::task::blocking(move || {
            let bytes = logs.clean_step(&mut job);
            (job, bytes)
        })
        .await
        // After a panic, mark the log as uncleanable. Otherwise it would be picked again and starve all other logs.
        .inspect_err(|panic| log.compaction().set_uncleanable(Trouble::Uncleanable.hold(log.dir().display(), panic)))?;
        let Some(bytes) = bytes else { break };
        pace(throttler, bytes, stop).await;
    }
    holds.note(id, job.has_kept_for_others().then_some(least_compacted).or(kept_by_kafka));
    let has_failed = job.has_failed();
    // Drop the job on a blocking thread, since dropping it deletes its unfinished files.
    host::task::blocking(move || drop(job)).await?;
    Ok(!has_failed)
}

async fn pace(throttler: &Mutex<Throttler>, bytes: u64, stop: &StopSignal) {
    let wait = throttler.lock().charge(bytes, host::clock::monotonic());
    if wait > 0 {
        stop.sleep(Duration::from_millis(wait)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_throttler_spreads_bytes_over_time() {
        let start = host::clock::monotonic();
        let mut throttler = Throttler::new(1_000_000.0, start);
        assert_eq!(throttler.charge(500_000, start), 500);
        assert_eq!(throttler.charge(500_000, start), 1000, "the waits of two tasks should add up");
        assert_eq!(throttler.charge(1000, start.plus_ms(600)), 401);
        assert_eq!(throttler.charge(1000, start.plus_ms(60_000)), 1, "idle time should not earn credit");
        let mut unlimited = Throttler::new(f64::MAX, start);
        assert_eq!(unlimited.charge(u64::MAX, start), 0);
    }

    #[test]
    fn shared_buffers_are_divided_among_the_threads() {
        let config = |more: &[&str]| {
            let text = "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=C\n\
                listeners=PLAINTEXT://:9092,C://:9093\ncontroller.quorum.voters=1@localhost:9093\n\
                listener.security.protocol.map=C:PLAINTEXT,PLAINTEXT:PLAINTEXT\n";
            NodeConfig::from_text(text, &more.iter().map(|line| line.to_string()).collect::<Vec<_>>()).unwrap()
        };
        let settings = |more: &[&str]| Settings::of(&config(more), |it| it.logs.cleaner_dedupe_buffer_size as u64);
        let one = settings(&[]);
        assert_eq!(
            (one.threads, one.backoff_ms, one.each.map_bytes, one.each.buffer_bytes),
            (1, 15_000, 128 << 20, 256 << 10)
        );
        let four = settings(&["log.cleaner.threads=4", "log.cleaner.io.buffer.load.factor=0.5"]);
        assert_eq!((four.each.map_bytes, four.each.buffer_bytes, four.each.load_factor), (32 << 20, 64 << 10, 0.5));
        let huge = settings(&["log.cleaner.dedupe.buffer.size=99999999999"]);
        assert_eq!(huge.each.map_bytes, i32::MAX as u64);
    }
}
