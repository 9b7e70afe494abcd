//! Creates and deletes logs for the metadata publisher, which must not wait for a stalled disk.
//!
//! Such a piece of work is called an *errand*. Each log directory has a queue of errands, and so has each pair of
//! directories between which a replica moves. The publisher waits for a queue as long as its errands finish quickly. If
//! an errand takes too long, the publisher continues without waiting for that queue.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use host::sync::Mutex;
use host::task::Errands;
use model::{TopicId, TopicPartition};
use storage::dirs::LogDir;
use storage::log::Log;
use storage::manager::{CreateError, LogManager, LogSpec};
use tracing::warn;

/// How long the metadata publisher waits for a job that creates logs. While it waits, no other change of the metadata
/// takes effect on this broker.
const CREATION_PATIENCE: Duration = Duration::from_secs(2);
/// How long the metadata publisher waits for any other job on a disk, such as deleting logs. The wait is short, because
/// nothing depends on a deletion except a new log of the same name.
const PATIENCE: Duration = Duration::from_millis(300);
/// The number of logs that one errand creates.
const LOGS_PER_ERRAND: usize = 16;

/// The result of opening a log; `None` if the errand that opens it has not finished yet.
pub type Opened = Option<Result<Arc<Log>, CreateError>>;

pub struct LogErrands {
    logs: Arc<LogManager>,
    /// The queues, keyed by the directories that their errands touch.
    queues: Mutex<BTreeMap<Vec<PathBuf>, Queue>>,
    /// The partitions with unfinished errands. Later errands for them must join the same queue.
    busy: Arc<Mutex<BTreeMap<TopicPartition, Busy>>>,
}

#[derive(Clone)]
struct Queue {
    errands: Errands,
    dirs: Arc<[PathBuf]>,
}

struct Busy {
    queue: Queue,
    errands: usize,
}

/// Counts an errand as unfinished for its partitions, until this guard is dropped.
struct BusyGuard {
    busy: Arc<Mutex<BTreeMap<TopicPartition, Busy>>>,
    partitions: Vec<TopicPartition>,
}

impl LogErrands {
    pub fn new(logs: Arc<LogManager>) -> Self {
        Self { logs, queues: Mutex::default(), busy: Arc::default() }
    }

    /// Returns the logs of partitions, in the same order, and creates those that do not exist. The result is `None` for
    /// a log that is not ready yet; the caller must ask for it again later.
    pub fn get_or_create_all(&self, specs: Vec<LogSpec>) -> Vec<Opened> {
        let mut opened: Vec<Opened> = specs.iter().map(|_| None).collect();
        let (all, mut places, mut specs) = (specs, Vec::new(), Vec::new());
        for (place, spec) in all.into_iter().enumerate() {
            if self.busy.lock().contains_key(&spec.at) {
                continue;
            }
            match self.logs.get(&spec.at) {
                Some(log) if log.topic_id() == Some(spec.topic_id) && !log.is_offline() => {
                    opened[place] = Some(Ok(log))
                }
                _ => {
                    places.push(place);
                    specs.push(spec);
                }
            }
        }
        if specs.is_empty() {
            return opened;
        }
        self.logs.place(&mut specs);
        let mut by_dir: BTreeMap<Vec<PathBuf>, Vec<(usize, LogSpec)>> = BTreeMap::new();
        for (place, spec) in places.into_iter().zip(specs) {
            by_dir.entry(paths(spec.placed.as_slice())).or_default().push((place, spec));
        }
        let (done, mut awaited) = (Arc::new(Mutex::new(Vec::new())), Vec::new());
        for (dirs, specs) in by_dir {
            let queue = self.queue(dirs);
            // Do not wait for a queue that is still busy with errands from an earlier call.
            if queue.errands.wait(Duration::ZERO) {
                awaited.push(queue.clone());
            }
            for some in specs.chunks(LOGS_PER_ERRAND) {
                let (places, specs): (Vec<usize>, Vec<LogSpec>) = some.iter().cloned().unzip();
                let (logs, done) = (self.logs.clone(), done.clone());
                self.add(&queue, specs.iter().map(|spec| spec.at.clone()).collect(), move || {
                    let logs = logs.get_or_create_all(specs);
                    done.lock().extend(places.into_iter().zip(logs));
                });
            }
        }
        for queue in awaited {
            queue.errands.wait(CREATION_PATIENCE);
        }
        for (place, log) in done.lock().drain(..) {
            opened[place] = Some(log);
        }
        opened
    }

    /// Deletes the logs of partitions, except those that belong to a new topic with the same name. Returns early if a
    /// disk is slow.
    pub fn delete_all(&self, partitions: Vec<(TopicPartition, TopicId)>) {
        if partitions.is_empty() {
            return;
        }
        for (partition, topic_id) in partitions {
            self.delete(partition, topic_id);
        }
        self.wait_with(PATIENCE);
    }

    fn delete(&self, partition: TopicPartition, topic_id: TopicId) {
        let joined = self.busy.lock().get(&partition).map(|busy| busy.queue.clone());
        let (logs, dirs, at) = (self.logs.clone(), paths(&self.logs.dirs_of(&partition)), partition.clone());
        let delete = move || {
            let found = logs.get(&partition).and_then(|log| log.topic_id());
            if found.is_none_or(|found| found == topic_id)
                && let Err(error) = logs.delete(&partition)
            {
                warn!(%partition, %error, "failed to delete the log of a removed replica");
            }
        };
        match joined {
            Some(queue) => self.add(&queue, vec![at], delete),
            None if dirs.is_empty() => delete(),
            None => self.add(&self.queue(dirs), vec![at], delete),
        }
    }

    /// Returns true if a partition's errands are in a queue for a disk that has stalled.
    pub fn is_stalled(&self, partition: &TopicPartition) -> bool {
        let Some(queue) = self.busy.lock().get(partition).map(|busy| busy.queue.clone()) else { return false };
        self.logs.dirs().any(|dir| dir.disk().is_stalled() && queue.dirs.iter().any(|path| path == dir.path()))
    }

    /// Blocks until all errands have ended.
    pub fn finish(&self) {
        self.wait_with(Duration::MAX);
    }

    fn wait_with(&self, patience: Duration) {
        let queues: Vec<Queue> = self.queues.lock().values().cloned().collect();
        for queue in queues {
            queue.errands.wait(patience);
        }
    }

    fn queue(&self, dirs: Vec<PathBuf>) -> Queue {
        let new = |dirs: &Vec<PathBuf>| Queue { errands: Errands::default(), dirs: dirs.as_slice().into() };
        self.queues.lock().entry(dirs).or_insert_with_key(new).clone()
    }

    fn add(&self, queue: &Queue, partitions: Vec<TopicPartition>, errand: impl FnOnce() + Send + 'static) {
        let mut busy = self.busy.lock();
        for partition in &partitions {
            busy.entry(partition.clone()).or_insert_with(|| Busy { queue: queue.clone(), errands: 0 }).errands += 1;
        }
        drop(busy);
        let guard = BusyGuard { busy: self.busy.clone(), partitions };
        queue.errands.add(move || {
            errand();
            drop(guard);
        });
    }
}

impl Drop for BusyGuard {
    fn drop(&mut self) {
        let mut busy = self.busy.lock();
        for partition in &self.partitions {
            let Some(entry) = busy.get_mut(partition) else { continue };
            entry.errands -= 1;
            if entry.errands == 0 {
                busy.remove(partition);
            }
        }
    }
}

fn paths(dirs: &[Arc<LogDir>]) -> Vec<PathBuf> {
    dirs.iter().map(|dir| dir.path().to_owned()).collect()
}
