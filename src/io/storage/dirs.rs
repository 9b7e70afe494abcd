//! A log directory (an entry of `log.dirs`): its lock file, its clean shutdown marker, and its state.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use host::task::Failure;
use model::{BrokerEpoch, DirectoryId};

use crate::disk::Disk;
use crate::space::Volume;

/// The lock file: locked while a broker uses the directory.
pub const LOCK_FILE: &str = ".lock";
/// The clean shutdown marker (`CleanShutdownFileHandler`).
pub const CLEAN_SHUTDOWN_FILE: &str = ".kafka_cleanshutdown";
/// The name of the metadata log's partition directory.
pub const METADATA_DIR: &str = "__cluster_metadata-0";
/// A file that lists the ids of the missing log directories that the operator has given up by formatting this one. It
/// is removed once the metadata assigns no replica to any of them.
pub const GIVEN_UP_FILE: &str = "ottla-given-up-dirs";
/// What a format writes into the [`GIVEN_UP_FILE`], because it does not know the ids. The next start replaces it.
pub const FORMAT_MARK: &str = "those that the next start lacks\n";

/// The lock of a directory. Clones share it; dropping the last one releases it.
#[derive(Clone, Debug)]
pub struct DirLock(#[allow(dead_code, reason = "the file is only kept open to hold the lock")] Arc<host::fs::File>);

/// Why a directory cannot be locked.
#[derive(Debug, thiserror::Error)]
pub enum LockError {
    /// The lock file cannot be created or opened.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// Another process (Ottla or Apache Kafka) holds the lock.
    #[error("{} is locked: another broker is using this directory", .0.display())]
    Held(PathBuf),
}

impl DirLock {
    /// Locks a directory. Apache Kafka respects the same lock.
    pub fn acquire(dir: &Path) -> Result<Self, LockError> {
        let file = host::fs::File::open_append_rw(dir.join(LOCK_FILE))?;
        if file.try_lock_exclusive()? { Ok(Self(Arc::new(file))) } else { Err(LockError::Held(dir.to_owned())) }
    }
}

/// A log directory. After a failure it stays offline until the process ends.
#[derive(Debug)]
pub struct LogDir {
    path: PathBuf,
    id: DirectoryId,
    failure: Failure,
    cordoned: AtomicBool,
    disk: Arc<Disk>,
}

impl LogDir {
    /// Returns an online directory. `path` should be absolute, since tools display it.
    pub fn new(path: PathBuf, id: DirectoryId, volume: Arc<Volume>) -> Arc<Self> {
        let disk = Arc::new(Disk { volume, ..Disk::default() });
        Arc::new(Self { path, id, failure: Failure::default(), cordoned: AtomicBool::new(false), disk })
    }

    /// The directory's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The disk that the directory's logs share.
    pub fn disk(&self) -> &Arc<Disk> {
        &self.disk
    }

    /// The directory id in the cluster metadata (KIP-858).
    pub fn id(&self) -> DirectoryId {
        self.id
    }

    /// Returns whether the directory is online. If it is offline, requests for its logs fail with KAFKA_STORAGE_ERROR.
    pub fn is_online(&self) -> bool {
        self.failure.get().is_none()
    }

    /// Returns true if the directory is cordoned: no new partitions are placed in it (KIP-1066).
    pub fn is_cordoned(&self) -> bool {
        self.cordoned.load(Ordering::Acquire)
    }

    /// Cordons or uncordons the directory; returns true if the state changed.
    pub(crate) fn set_cordoned(&self, cordoned: bool) -> bool {
        self.cordoned.swap(cordoned, Ordering::AcqRel) != cordoned
    }

    /// The reason for the failure, if the directory is offline.
    pub fn failure(&self) -> Option<&str> {
        self.failure.get()
    }

    /// Waits until the directory is offline, and returns the reason.
    pub async fn failed(&self) -> &str {
        self.failure.wait().await
    }

    /// Takes the directory offline; returns true if it was online (`LogDirFailureChannel`).
    pub fn fail(&self, reason: impl ToString) -> bool {
        let first = self.failure.set(reason);
        if first {
            self.disk.note_change();
            tracing::error!(dir = %self.path.display(), reason = self.failure(), "log directory failed and is offline");
        }
        first
    }

    /// Takes the directory offline if `result` is an error.
    pub fn watch<T, E: std::fmt::Display>(&self, result: Result<T, E>) -> Result<T, E> {
        result.inspect_err(|error| {
            self.fail(error);
        })
    }
}

/// Reads the clean shutdown marker; `None` if it is missing, as after an unclean shutdown.
pub fn read_clean_shutdown(dir: &Path) -> io::Result<Option<CleanShutdown>> {
    let path = dir.join(CLEAN_SHUTDOWN_FILE);
    let text = match host::fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        // The content is unreadable, but the file's existence already shows that the logs are flushed.
        Err(error) if host::fs::is_unreadable(&error) => String::new(),
        Err(error) => return Err(error),
    };
    Ok(Some(CleanShutdown { broker_epoch: broker_epoch(&text) }))
}

/// Removes the clean shutdown marker. Without it, the next startup assumes an unclean shutdown.
pub fn remove_clean_shutdown(dir: &Path) -> io::Result<()> {
    host::fs::remove_file(dir.join(CLEAN_SHUTDOWN_FILE))?;
    host::fs::sync_dir(dir)
}

/// The content of the clean shutdown marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CleanShutdown {
    /// The broker epoch at shutdown, if the marker contains one. The broker sends this epoch to the controller in its
    /// next registration (KIP-966).
    pub broker_epoch: Option<BrokerEpoch>,
}

/// Writes the clean shutdown marker. All logs and checkpoints must be flushed already.
pub fn mark_clean_shutdown(dir: &Path, epoch: BrokerEpoch) -> io::Result<()> {
    let text = format!("{{\"version\":0,\"brokerEpoch\":{epoch}}}");
    host::fs::write_atomically(dir.join(CLEAN_SHUTDOWN_FILE), text.as_bytes())
}

/// Returns the broker epoch in a marker, or `None` if it cannot be parsed.
fn broker_epoch(text: &str) -> Option<BrokerEpoch> {
    let (_, rest) = text.split_once("\"brokerEpoch\"")?;
    let rest = rest.trim_start().strip_prefix(':')?.trim_start();
    let end = rest.find(|c: char| !c.is_ascii_digit() && c != '-').unwrap_or(rest.len());
    rest.get(..end)?.parse().ok().map(BrokerEpoch)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_stays_locked_until_the_last_clone_of_the_lock_is_dropped() {
        let dir = tempfile::tempdir().unwrap();
        let lock = DirLock::acquire(dir.path()).unwrap();
        let other = lock.clone();
        drop(lock);
        assert!(matches!(DirLock::acquire(dir.path()), Err(LockError::Held(_))));
        drop(other);
        DirLock::acquire(dir.path()).unwrap();
    }

    #[test]
    fn the_clean_shutdown_marker_matches_kafka() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(read_clean_shutdown(dir.path()).unwrap(), None);
        mark_clean_shutdown(dir.path(), BrokerEpoch(14)).unwrap();
        let text = host::fs::read_to_string(dir.path().join(CLEAN_SHUTDOWN_FILE)).unwrap();
        assert_eq!(text, r#"{"version":0,"brokerEpoch":14}"#);
        let clean = read_clean_shutdown(dir.path()).unwrap();
        assert_eq!(clean, Some(CleanShutdown { broker_epoch: Some(BrokerEpoch(14)) }));
        remove_clean_shutdown(dir.path()).unwrap();
        assert_eq!(read_clean_shutdown(dir.path()).unwrap(), None);
        assert_eq!(broker_epoch(""), None, "an empty marker from before KIP-966 should have no epoch");
        assert_eq!(broker_epoch(r#"{ "brokerEpoch" : -1, "x": 2 }"#), Some(BrokerEpoch(-1)));
    }

    #[test]
    fn only_the_first_failure_is_reported() {
        let dir = LogDir::new("/data".into(), DirectoryId::ZERO, Arc::default());
        assert!(dir.is_online());
        assert!(dir.watch(Err::<(), _>("disk on fire")).is_err());
        assert!(!dir.fail("again"));
        assert_eq!(dir.failure(), Some("disk on fire"));
    }
}
