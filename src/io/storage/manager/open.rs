//! Opens the log directories: creates and locks them, and checks their `meta.properties`.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use host::sync::{Mutex, RwLock};
use model::{ClusterId, DirectoryId, NodeId, Timestamp};

use super::housekeeping::Schedule;
use super::{Directory, LogManager, LogManagerConfig};
use crate::checkpoints::DirCheckpoints;
use crate::dirs::{self, DirLock, LockError, LogDir};
use crate::meta_properties::{MetaProperties, MetaPropertiesError};
use crate::space::Volume;

/// Why the log directories cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum LogManagerError {
    /// Another process uses a directory.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// A directory's `meta.properties` is invalid.
    #[error("{path}: {error}", path = .0.display(), error = .1)]
    MetaProperties(PathBuf, MetaPropertiesError),
    /// No directory is formatted.
    #[error(
        "none of the log directories ({0}) is formatted: mount their disks. If they are new, run `ottla format` first"
    )]
    NotFormatted(String),
    /// A directory belongs to another node.
    #[error("{} belongs to node {found}, not to node {expected}: use its node.id or another directory", .dir.display())]
    OtherNode {
        /// The directory.
        dir: PathBuf,
        /// The node id in its `meta.properties`.
        found: NodeId,
        /// This node's id.
        expected: NodeId,
    },
    /// Two directories belong to different clusters.
    #[error("{} belongs to cluster {found}, but other log directories belong to {expected}", .dir.display())]
    OtherCluster {
        /// The directory.
        dir: PathBuf,
        /// The cluster id in its `meta.properties`.
        found: ClusterId,
        /// The cluster id of the preceding directories in `log.dirs`.
        expected: ClusterId,
    },
    /// Two directories have the same id: one is a link to the other, or a copy.
    #[error("{} is the same directory as {}, or a copy of it", .0.display(), .1.display())]
    Same(PathBuf, PathBuf),
    /// No directory is usable: at least one has failed, and any others are unformatted.
    #[error("none of the log directories can be used; the first error is: {0}")]
    AllFailed(String),
}

/// A locked directory, before the directories are checked against each other.
struct LockedDir {
    path: PathBuf,
    lock: DirLock,
    meta: Option<MetaProperties>,
}

impl LogManager {
    /// Locks the log directories and checks their `meta.properties`. A new directory gets an id, but is not formatted
    /// yet. A directory with an I/O error is offline from the start. Call [`LogManager::survey_dirs`] next.
    pub fn open(config: LogManagerConfig, now: Timestamp) -> Result<Self, LogManagerError> {
        let created: Vec<_> = config.log_dirs.iter().map(host::fs::create_dir_all_durably).collect();
        // Set up the volumes before the first write, which may need the space of the reserve file.
        let volumes = volumes(&config);
        let mut locked: Vec<Result<LockedDir, (PathBuf, io::Error)>> = Vec::new();
        for (path, created) in config.log_dirs.iter().zip(created) {
            let created = created.map_err(|error| LockError::Io(error).into());
            locked.push(match created.and_then(|()| lock_dir(path)) {
                Ok(one) => Ok(one),
                Err(LogManagerError::Lock(LockError::Io(error))) => Err((path.clone(), error)),
                Err(LogManagerError::MetaProperties(_, MetaPropertiesError::Io(error))) => Err((path.clone(), error)),
                Err(error) => return Err(error),
            });
        }
        let cluster_id = common_cluster_id(&config, locked.iter().filter_map(|one| one.as_ref().ok()))?;
        let Some(cluster_id) = cluster_id.or_else(|| config.cluster_id.clone()) else {
            let failed = locked.iter().find_map(|one| one.as_ref().err());
            return Err(match failed {
                Some((_, error)) => LogManagerError::AllFailed(error.to_string()),
                None => LogManagerError::NotFormatted(paths(&config.log_dirs)),
            });
        };
        let directories = locked.into_iter().map(|one| match one {
            Ok(one) => directory(one, &volumes, &config, &cluster_id, now),
            Err((path, error)) => Ok(offline(path, &error, Schedule::new(&config, now))),
        });
        let dirs = directories.collect::<Result<Vec<_>, LogManagerError>>()?;
        if let Some(dir) = dirs.first()
            && dirs.iter().all(|it| !it.dir.is_online())
        {
            return Err(LogManagerError::AllFailed(dir.dir.failure().unwrap_or_default().to_owned()));
        }
        Ok(Self {
            config,
            cluster_id,
            dirs,
            volumes,
            logs: RwLock::default(),
            future_logs: RwLock::default(),
            preferred_dirs: Mutex::default(),
            changes: super::Changes::default(),
            deleted: Mutex::default(),
            unopened: Mutex::default(),
            in_sync_elsewhere: Mutex::default(),
            missing: Mutex::default(),
            needed_strays: Mutex::default(),
            losses: Mutex::default(),
            intact: Mutex::default(),
            starts_version: 0.into(),
            last_cleaning: Mutex::default(),
            compaction_pauses: Mutex::default(),
        })
    }
}

fn volumes(config: &LogManagerConfig) -> Vec<Arc<Volume>> {
    let mut dirs = config.log_dirs.clone();
    if let Some(metadata_dir) = &config.metadata_dir
        && !dirs.contains(metadata_dir)
    {
        dirs.push(metadata_dir.clone());
    }
    Volume::of_dirs(&dirs, config.space)
}

fn lock_dir(path: &Path) -> Result<LockedDir, LogManagerError> {
    let lock = DirLock::acquire(path)?;
    let meta = MetaProperties::read(path).map_err(|e| LogManagerError::MetaProperties(path.to_owned(), e))?;
    Ok(LockedDir { path: path.to_owned(), lock, meta })
}

/// Returns the cluster id that all directories share; `None` if none is formatted.
fn common_cluster_id<'a>(
    config: &LogManagerConfig,
    locked: impl Iterator<Item = &'a LockedDir>,
) -> Result<Option<ClusterId>, LogManagerError> {
    let mut cluster: Option<ClusterId> = None;
    let mut seen: Vec<(DirectoryId, &Path)> = Vec::new();
    for one in locked {
        let Some(meta) = &one.meta else { continue };
        let dir = one.path.clone();
        if meta.node_id != config.node_id {
            return Err(LogManagerError::OtherNode { dir, found: meta.node_id, expected: config.node_id });
        }
        match &cluster {
            Some(expected) if *expected != meta.cluster_id => {
                let (found, expected) = (meta.cluster_id.clone(), expected.clone());
                return Err(LogManagerError::OtherCluster { dir, found, expected });
            }
            _ => cluster = Some(meta.cluster_id.clone()),
        }
        if let Some(id) = meta.directory_id {
            if let Some((_, first)) = seen.iter().find(|(other, _)| *other == id) {
                return Err(LogManagerError::Same(dir, first.to_path_buf()));
            }
            seen.push((id, &one.path));
        }
    }
    Ok(cluster)
}

fn directory(
    locked: LockedDir,
    volumes: &[Arc<Volume>],
    config: &LogManagerConfig,
    cluster: &ClusterId,
    now: Timestamp,
) -> Result<Directory, LogManagerError> {
    let stored_id = locked.meta.as_ref().and_then(|meta| meta.directory_id);
    let id = stored_id.unwrap_or_else(host::random::uuid);
    let volume = volumes.iter().find(|volume| volume.dirs().any(|dir| dir == locked.path));
    let dir = LogDir::new(locked.path.clone(), id, volume.cloned().unwrap_or_default());
    // Apache Kafka wrote no directory id before 3.7.
    if locked.meta.is_some() && stored_id.is_none() {
        let meta = MetaProperties { cluster_id: cluster.clone(), node_id: config.node_id, directory_id: Some(id) };
        if dir.watch(meta.write(&locked.path, now)).is_ok() {
            tracing::info!(dir = %locked.path.display(), %id, "gave a log directory an id");
        }
    }
    let clean = dir.watch(dirs::read_clean_shutdown(&locked.path)).ok().flatten();
    let (loaded, changed, checkpoints_stale) = Default::default();
    let schedule = Mutex::new(Schedule::new(config, now));
    let checkpoints = DirCheckpoints::new(dir.path().to_owned()).into();
    let lock = Mutex::new(Some(locked.lock));
    let is_formatted = locked.meta.is_some().into();
    Ok(Directory { dir, lock, is_formatted, clean, loaded, changed, schedule, checkpoints_stale, checkpoints })
}

fn offline(path: PathBuf, error: &io::Error, schedule: Schedule) -> Directory {
    let dir = LogDir::new(path, DirectoryId::ZERO, Arc::default());
    dir.fail(error);
    let dir: Arc<LogDir> = dir;
    let (loaded, changed, checkpoints_stale) = Default::default();
    let schedule = Mutex::new(schedule);
    let checkpoints = DirCheckpoints::new(dir.path().to_owned()).into();
    let lock = Mutex::new(None);
    Directory {
        dir,
        lock,
        is_formatted: true.into(),
        clean: None,
        loaded,
        changed,
        schedule,
        checkpoints_stale,
        checkpoints,
    }
}

fn paths(dirs: &[PathBuf]) -> String {
    dirs.iter().map(|dir| dir.display().to_string()).collect::<Vec<_>>().join(", ")
}
