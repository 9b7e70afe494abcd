//! Joins the logs to the space on their file systems: their sizes for its watch, and logs that wait for room.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use model::TopicPartition;
use model::space::Shortages;
use sorting::Collect as _;

use super::{CreateError, Hosted, LogManager, LogSpec};
use crate::log::{Log, OpenError, OpenOptions};
use crate::space::{LogSizes, NoRoom, Volume};

/// A log whose recovery has to copy more than there is room for.
#[derive(Clone, Debug)]
pub(super) struct AwaitedRecovery {
    pub refused: NoRoom,
    pub options: OpenOptions,
}

impl LogManager {
    /// Returns the file systems of the log directories and of the metadata log.
    pub fn volumes(&self) -> &[Arc<Volume>] {
        &self.volumes
    }

    /// Measures one of [`LogManager::volumes`], and keeps its reserve. Call it twice a second. Blocks on the disk.
    pub fn watch_space(&self, volume: &Arc<Volume>) {
        volume.watch(|| self.sizes_on(volume));
    }

    /// Returns the free bytes of the emptiest log directory that takes new replicas; 0 if all are short of space.
    pub fn room_for_replicas(&self) -> Option<u64> {
        let open = self.dirs().filter(|dir| dir.is_online() && !dir.is_cordoned());
        let volumes = open.map(|dir| &dir.disk().volume);
        volumes.map(|volume| if volume.is_short() { 0 } else { volume.free_bytes() }).max()
    }

    /// Returns the log directories that are short of space.
    pub fn shortages(&self) -> Shortages {
        let short = self.dirs().filter(|dir| dir.disk().volume.is_short());
        Shortages(short.map(|dir| (dir.id(), dir.disk().volume.shortage())).collect_map())
    }

    fn sizes_on(&self, volume: &Arc<Volume>) -> Option<LogSizes> {
        let mut sizes = LogSizes::default();
        for (at, Hosted { log, .. }) in self.all_hosted().into_iter().chain(self.all_future_logs()) {
            if Arc::ptr_eq(&log.disk().volume, volume) {
                sizes.logs += 1;
                sizes.active_bytes += log.active_bytes();
                *sizes.by_topic.entry(at.topic).or_default() += log.size();
            }
        }
        let is_loaded = self.dirs.iter().any(|directory| directory.loaded.load(Ordering::Acquire));
        is_loaded.then_some(sizes)
    }

    /// Opens a log whose recovery has waited, if there is room by now. Does nothing for any other log.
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
        // The first attempt has stopped half way, as if by a crash.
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
