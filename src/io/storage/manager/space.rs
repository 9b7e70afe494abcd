//! Connects the logs with the tracking of disk space. Reports the sizes of the logs, and opens the logs whose recovery
//! had to wait for free space.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use model::space::Shortages;
use model::{Offset, TopicName, TopicPartition};
use sorting::Collect as _;

use super::{CreateError, Hosted, LogManager, LogSpec};
use crate::log::{Log, OpenError, OpenOptions};
use crate::space::{LogSizes, Logs, NoRoom, ReplicaSize, Restriction, TopicUse, Volume};

/// A log whose recovery has to copy more than there is room for.
#[derive(Clone, Debug)]
pub(super) struct AwaitedRecovery {
    pub refused: NoRoom,
    pub options: OpenOptions,
}

type Restrictions<'a> = &'a dyn Fn(&TopicName) -> Option<Restriction>;

/// The logs on one file system.
struct LogsOn<'a> {
    manager: &'a LogManager,
    volume: &'a Arc<Volume>,
    restriction: Restrictions<'a>,
}

impl LogsOn<'_> {
    fn all(&self) -> impl Iterator<Item = (TopicName, Arc<Log>)> {
        let all = self.manager.all_hosted().into_iter().chain(self.manager.all_future_logs());
        all.map(|(at, hosted)| (at.topic, hosted.log)).filter(|(_, log)| Arc::ptr_eq(&log.disk().volume, self.volume))
    }
}

impl Logs for LogsOn<'_> {
    fn sizes(&self) -> Option<LogSizes> {
        let mut sizes = LogSizes::default();
        for (topic, log) in self.all() {
            sizes.logs += 1;
            sizes.active_bytes += log.active_bytes();
            *sizes.by_topic.entry(topic).or_default() += log.size();
        }
        let is_loaded = self.manager.dirs.iter().any(|directory| directory.loaded.load(Ordering::Acquire));
        is_loaded.then_some(sizes)
    }

    fn allocated_ahead(&self) -> u64 {
        self.all().map(|(_, log)| log.allocated_ahead()).sum()
    }

    fn topic(&self, name: &TopicName) -> TopicUse {
        let mut found = TopicUse { restriction: (self.restriction)(name), ..TopicUse::default() };
        for (_, log) in self.all().filter(|(topic, _)| topic == name) {
            let sealed = log.sealed_segments(Offset(0));
            let largest_segment = sealed.iter().map(|segment| segment.size).fold(log.active_bytes(), u64::max);
            found.replicas.push(ReplicaSize { size: log.size(), largest_segment });
            found.config = (*log.config()).clone();
        }
        found
    }
}

impl LogManager {
    /// Returns the file systems of the log directories and of the metadata log.
    pub fn volumes(&self) -> &[Arc<Volume>] {
        &self.volumes
    }

    /// Measures one of [`LogManager::volumes`], and refills its reserve file. Call this regularly. Blocks on the disk.
    pub fn watch_space(&self, volume: &Arc<Volume>, min_free_bytes: Option<u64>, restriction: Restrictions<'_>) {
        volume.watch(&LogsOn { manager: self, volume, restriction }, min_free_bytes);
    }

    /// Returns the free bytes of the emptiest log directory that takes new replicas; 0 if all are short of space.
    pub fn room_for_replicas(&self) -> Option<u64> {
        let open = self.dirs().filter(|dir| dir.is_online() && !dir.is_cordoned());
        let volumes = open.map(|dir| &dir.disk().volume);
        volumes.map(|volume| if volume.is_low_on_space() { 0 } else { volume.free_bytes() }).max()
    }

    /// Returns the log directories that are short of space.
    pub fn shortages(&self) -> Shortages {
        let low_on_space = self.dirs().filter(|dir| dir.disk().volume.is_low_on_space());
        Shortages(low_on_space.map(|dir| (dir.id(), dir.disk().volume.shortage())).collect_map())
    }

    /// Opens a log whose recovery has been waiting for disk space, if there is room now. Does nothing for any other
    /// log.
    pub(super) fn resume_recovery(&self, spec: &LogSpec) -> Result<(), CreateError> {
        let at = &spec.at;
        let waiting = self.unopened.lock().get(at).and_then(|it| Some((it.dir.clone(), it.awaited.clone()?)));
        let Some((dir, AwaitedRecovery { refused, options })) = waiting else { return Ok(()) };
        if !dir.is_online() {
            return Err(CreateError::Offline(at.clone()));
        }
        if !dir.disk().volume.has_room_for(&refused) {
            return Err(OpenError::NoRoom(refused).into());
        }
        // The first attempt stopped halfway, so recover as after a crash.
        let options = OpenOptions { clean: false, config: spec.config.clone(), ..options };
        match Log::open(options.clone(), host::clock::now()) {
            Ok(log) => {
                tracing::info!(partition = %at, "recovered a log that had waited for disk space");
                if self.future_log(at).is_some() {
                    log.compaction().pause();
                }
                self.logs.write().insert(at.clone(), Hosted { log: log.into(), dir: dir.clone() });
                self.unopened.lock().remove(at);
                dir.disk().note_change();
                Ok(())
            }
            Err(OpenError::NoRoom(refused)) => {
                self.set_awaited(at, Some(AwaitedRecovery { refused: refused.clone(), options }));
                Err(OpenError::NoRoom(refused).into())
            }
            Err(OpenError::Io(error)) => {
                dir.fail(error);
                self.take_logs_offline(&dir);
                Err(CreateError::Offline(at.clone()))
            }
            Err(error) => {
                self.set_awaited(at, None);
                Err(error.into())
            }
        }
    }

    fn set_awaited(&self, at: &TopicPartition, awaited: Option<AwaitedRecovery>) {
        if let Some(unopened) = self.unopened.lock().get_mut(at) {
            unopened.awaited = awaited;
        }
    }
}
