//! Carries out the [`Opening`] of the log directories: creates and locks them, and gives them their ids.

use std::io;
use std::path::Path;
use std::sync::Arc;

use host::sync::{Mutex, RwLock};
use model::{CLUSTER_METADATA, DirectoryId, Timestamp, TopicPartition};

use super::housekeeping::Schedule;
use super::start::{Opening, Step};
use super::{Directory, LogManager, LogManagerConfig, names};
use crate::checkpoints::DirCheckpoints;
use crate::dirs::{self, DirLock, LockError, LogDir, METADATA_DIR};
use crate::meta_properties::MetaProperties;
use crate::space::Volume;

impl LogManager {
    /// Locks the log directories, and carries out the plan. A directory with an I/O error is offline from the start.
    /// Fails if another process uses a directory, or if all are offline.
    pub fn open(config: LogManagerConfig, plan: Opening, now: Timestamp) -> Result<Self, LockError> {
        let created = Vec::from_iter(plan.steps.iter().map(|(path, _)| host::fs::create_dir_all_durably(path)));
        // Set up the volumes before the first write, which may need the space of the reserve file.
        let volumes = Volume::of_dirs(&config.all_dirs(), config.space);
        let mut dirs = Vec::new();
        for ((path, step), created) in plan.steps.iter().zip(created) {
            let lock = match step {
                Step::Offline(reason) => Err(io::Error::other(reason.clone()).into()),
                _ => created.map_err(LockError::Io).and_then(|()| DirLock::acquire(path)),
            };
            if let Err(held @ LockError::Held(_)) = lock {
                return Err(held);
            }
            dirs.push(Directory::new(path, step, lock, &volumes, Schedule::new(&config, now)));
        }
        let manager = Self {
            config,
            cluster_id: plan.cluster_id,
            dirs,
            volumes,
            logs: RwLock::default(),
            future_logs: RwLock::default(),
            preferred_dirs: Mutex::default(),
            changes: super::Changes::default(),
            deleted: Mutex::default(),
            unopened: Mutex::default(),
            in_sync_elsewhere: Mutex::default(),
            replica_plan: Mutex::default(),
            unformatted: Mutex::default(),
            needed_strays: Mutex::default(),
            losses: Mutex::default(),
            intact: Mutex::default(),
            starts_version: 0.into(),
            last_cleaning: Mutex::default(),
            compaction_pauses: Mutex::default(),
        };
        for (dir, (_, step)) in manager.dirs().zip(&plan.steps) {
            if dir.is_online() && *step == Step::GiveId {
                manager.write_id(dir, now);
            }
            if dir.is_online() && plan.older_metadata_logs.iter().any(|path| path == dir.path()) {
                let _ = dir.watch(set_metadata_log_aside(dir.path()));
            }
        }
        if manager.dirs().all(|dir| !dir.is_online()) {
            let first = manager.dirs().find_map(|dir| dir.failure()).unwrap_or_default();
            return Err(io::Error::other(format!("no log directory can be used; the first error is: {first}")).into());
        }
        Ok(manager)
    }

    /// Writes the `meta.properties` of a log directory. If that fails, the directory goes offline.
    pub(super) fn write_id(&self, dir: &LogDir, now: Timestamp) {
        let (cluster_id, node_id) = (self.cluster_id.clone(), self.config.node_id);
        let meta = MetaProperties { cluster_id, node_id, directory_id: Some(dir.id()) };
        if dir.watch(meta.write(dir.path(), now)).is_ok() {
            tracing::info!(dir = %dir.path().display(), id = %dir.id(), "formatted a log directory with a new id");
        }
    }
}

impl Directory {
    fn new(path: &Path, step: &Step, lock: Result<DirLock, LockError>, volumes: &[Arc<Volume>], due: Schedule) -> Self {
        let volume = volumes.iter().find(|volume| volume.dirs().any(|dir| dir == path)).cloned().unwrap_or_default();
        let dir = match (&lock, step) {
            (Err(_), _) => LogDir::new(path.to_owned(), DirectoryId::ZERO, Arc::default()),
            (Ok(_), Step::Use(id)) => LogDir::new(path.to_owned(), *id, volume),
            (Ok(_), _) => LogDir::new(path.to_owned(), host::random::uuid(), volume),
        };
        let lock = dir.watch(lock).ok();
        let clean = if lock.is_some() { dir.watch(dirs::read_clean_shutdown(path)).unwrap_or_default() } else { None };
        let (loaded, changed, checkpoints_stale) = Default::default();
        let (lock, schedule, was_unformatted) = (Mutex::new(lock), Mutex::new(due), *step == Step::Defer);
        let checkpoints = DirCheckpoints::new(path.to_owned()).into();
        Self { dir, lock, was_unformatted, clean, loaded, changed, schedule, checkpoints_stale, checkpoints }
    }
}

fn set_metadata_log_aside(dir: &Path) -> io::Result<()> {
    let to = dir.join(names::stray(&TopicPartition::new(CLUSTER_METADATA, 0)));
    host::fs::rename(dir.join(METADATA_DIR), &to)?;
    tracing::warn!(to = %to.display(), "marked an older metadata log as stray");
    host::fs::sync_dir(dir)
}
