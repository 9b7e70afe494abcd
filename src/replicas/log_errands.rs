//! Creates and deletes logs for the metadata publisher, which must not wait for a stalled disk.
//!
//! Each log directory has a queue of errands, and so has each pair of directories between which a replica moves. The
//! publisher waits for the queues while they get on, and goes on without those that do not.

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

/// How long the publisher waits for one errand. Meanwhile no other change of the metadata takes effect on this broker.
const PATIENCE: Duration = Duration::from_secs(2);
/// The number of logs that one errand creates.
const LOGS_PER_ERRAND: usize = 64;

/// A log that was asked for; `None` if its disk has not got to it yet.
pub type Opened = Option<Result<Arc<Log>, CreateError>>;

pub struct LogErrands {
    logs: Arc<LogManager>,
    /// By the directories that their errands touch.
    queues: Mutex<BTreeMap<Vec<PathBuf>, Errands>>,
    /// The partitions with unfinished errands. Later errands for them must join the same queue.
    busy: Arc<Mutex<BTreeMap<TopicPartition, Busy>>>,
}

struct Busy {
    queue: Errands,
    errands: usize,
}

/// Counts an errand for its partitions, until it is dropped.
struct Claim {
    busy: Arc<Mutex<BTreeMap<TopicPartition, Busy>>>,
    partitions: Vec<TopicPartition>,
}

impl LogErrands {
    pub fn new(logs: Arc<LogManager>) -> Self {
        Self { logs, queues: Mutex::default(), busy: Arc::default() }
    }

    /// Returns the logs of partitions, in the same order, and creates those that do not exist. Ask again for those that
    /// are not there yet.
    pub fn get_or_create_all(&self, specs: Vec<LogSpec>) -> Vec<Opened> {
        let mut opened: Vec<Opened> = specs.iter().map(|_| None).collect();
        let is_free = |(_, spec): &(usize, LogSpec)| !self.busy.lock().contains_key(&spec.at);
        let (places, mut specs): (Vec<usize>, Vec<LogSpec>) = specs.into_iter().enumerate().filter(is_free).unzip();
        self.logs.place(&mut specs);
        let mut by_dir: BTreeMap<Vec<PathBuf>, Vec<(usize, LogSpec)>> = BTreeMap::new();
        for (place, spec) in places.into_iter().zip(specs) {
            by_dir.entry(paths(spec.placed.as_slice())).or_default().push((place, spec));
        }
        let done = Arc::new(Mutex::new(Vec::new()));
        for (dirs, specs) in by_dir {
            let queue = self.queue(dirs);
            for some in specs.chunks(LOGS_PER_ERRAND) {
                let (places, specs): (Vec<usize>, Vec<LogSpec>) = some.iter().cloned().unzip();
                let (logs, done) = (self.logs.clone(), done.clone());
                self.add(&queue, specs.iter().map(|spec| spec.at.clone()).collect(), move || {
                    let logs = logs.get_or_create_all(specs);
                    done.lock().extend(places.into_iter().zip(logs));
                });
            }
        }
        self.wait();
        for (place, log) in done.lock().drain(..) {
            opened[place] = Some(log);
        }
        opened
    }

    /// Begins to delete the log of a partition, unless it belongs to a new topic with the same name.
    pub fn delete(&self, partition: TopicPartition, topic_id: TopicId) {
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

    /// Blocks until all errands have ended, except those behind one that lasts.
    pub fn wait(&self) {
        self.wait_with(PATIENCE);
    }

    /// Blocks until all errands have ended.
    pub fn finish(&self) {
        self.wait_with(Duration::MAX);
    }

    fn wait_with(&self, patience: Duration) {
        let queues: Vec<Errands> = self.queues.lock().values().cloned().collect();
        for queue in queues {
            queue.wait(patience);
        }
    }

    fn queue(&self, dirs: Vec<PathBuf>) -> Errands {
        self.queues.lock().entry(dirs).or_default().clone()
    }

    fn add(&self, queue: &Errands, partitions: Vec<TopicPartition>, errand: impl FnOnce() + Send + 'static) {
        let mut busy = self.busy.lock();
        for partition in &partitions {
            busy.entry(partition.clone()).or_insert_with(|| Busy { queue: queue.clone(), errands: 0 }).errands += 1;
        }
        drop(busy);
        let claim = Claim { busy: self.busy.clone(), partitions };
        queue.add(move || {
            errand();
            drop(claim);
        });
    }
}

impl Drop for Claim {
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
