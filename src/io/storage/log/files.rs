//! A log's files: their names, their directory, and deleted files that are still on disk (`LogFileUtils`).

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use host::sync::{Mutex, RwLock};
use model::{Offset, Timestamp, TopicId};

use super::LogConfig;
use super::error::OpenError;
use crate::disk::Disk;

pub(super) const LOG: &str = "log";
pub(super) const INDEX: &str = "index";
pub(super) const TIME_INDEX: &str = "timeindex";
pub(super) const TXN_INDEX: &str = "txnindex";
pub(super) const SNAPSHOT: &str = "snapshot";
/// The suffixes of a segment's files.
pub(super) const OF_SEGMENT: [&str; 4] = [LOG, INDEX, TIME_INDEX, TXN_INDEX];
pub(super) const DELETED: &str = ".deleted";
pub(super) const CLEANED: &str = ".cleaned";
pub(super) const SWAP: &str = ".swap";
/// The leader epoch checkpoint (`LeaderEpochCheckpointFile`).
pub(super) const EPOCHS: &str = "leader-epoch-checkpoint";
/// The file that stores the topic id (`PartitionMetadataFile`, KIP-516).
pub(super) const METADATA: &str = "partition.metadata";

/// Returns the name of a segment or snapshot file.
pub(super) fn name(offset: Offset, suffix: &str) -> String {
    format!("{:020}.{suffix}", offset.0)
}

/// Returns the offset in a file name, and the suffix after the first dot.
pub fn parse(name: &str) -> Option<(Offset, &str)> {
    let (number, suffix) = name.split_once('.')?;
    let is_offset = number.len() >= 20 && number.bytes().all(|b| b.is_ascii_digit());
    let offset = number.parse().ok().filter(|_| is_offset)?;
    Some((Offset(offset), suffix))
}

/// The directory of a partition. It is renamed when the partition is deleted or moved.
#[derive(Debug)]
pub(super) struct PartitionDir {
    /// Locked for writing during a rename.
    path: RwLock<PathBuf>,
    /// A copy of `path`, for callers that must not wait for a rename.
    last_known: Mutex<PathBuf>,
    pub(super) disk: Arc<Disk>,
    /// True once the disk has refused to read a file of a segment.
    pub(super) had_read_error: AtomicBool,
}

impl PartitionDir {
    pub(super) fn new(dir: PathBuf, disk: Arc<Disk>) -> Self {
        Self { last_known: Mutex::new(dir.clone()), path: RwLock::new(dir), disk, had_read_error: false.into() }
    }

    /// Returns the path without waiting for a rename.
    pub(super) fn dir(&self) -> PathBuf {
        self.last_known.lock().clone()
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.path.read().join(name)
    }

    pub(super) fn file(&self, offset: Offset, suffix: &str) -> PathBuf {
        self.path(&name(offset, suffix))
    }

    /// Opens a file in the directory, and blocks renames of the directory meanwhile.
    pub(super) fn open<T>(&self, name: &str, open: impl FnOnce(PathBuf) -> io::Result<T>) -> io::Result<T> {
        let dir = self.path.read();
        open(dir.join(name))
    }

    /// Renames the directory. Calls to `open` wait until the rename is done.
    pub(super) fn rename(&self, to: PathBuf) -> io::Result<()> {
        let mut dir = self.path.write();
        host::fs::rename(&*dir, &to)?;
        self.last_known.lock().clone_from(&to);
        *dir = to;
        Ok(())
    }
}

/// Removes a file; returns false if it does not exist.
pub(super) fn remove_if_there(path: &Path) -> io::Result<bool> {
    match host::fs::remove_file(path) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

/// Files renamed to `.deleted`, each with the time at which it is due for removal.
#[derive(Debug, Default)]
pub(super) struct DeletedFiles(Vec<(String, Timestamp)>);

impl DeletedFiles {
    /// If the file exists, appends `.deleted` to its name and schedules it for removal at `due`.
    pub(super) fn add(&mut self, partition_dir: &PartitionDir, name: &str, due: Timestamp) -> io::Result<()> {
        let to = format!("{name}{DELETED}");
        match host::fs::rename(partition_dir.path(name), partition_dir.path(&to)) {
            Ok(()) => self.0.push((to, due)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Adds files that are already renamed to `.deleted`, for removal at `due`.
    pub(super) fn renamed(&mut self, names: Vec<String>, due: Timestamp) {
        self.0.extend(names.into_iter().map(|name| (name, due)));
    }

    /// Returns the files that are due, and drops them from the list.
    pub(super) fn take_due(&mut self, now: Timestamp) -> Vec<String> {
        self.0.extract_if(.., |(_, due)| *due <= now).map(|(name, _)| name).collect()
    }

    /// The number of files on the list.
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }
}

/// Replaces `leader-epoch-checkpoint`. A tiered log syncs the content: recovery cannot rebuild it from local segments.
pub(super) fn write_epochs(partition_dir: &PartitionDir, text: &str, config: &LogConfig) -> io::Result<()> {
    let write = if config.tier.is_some() { host::fs::write_whole } else { host::fs::replace };
    write(partition_dir.path(EPOCHS), text.as_bytes())
}

/// Reads the topic id in `partition.metadata`; `None` if the file does not exist or the id is zero.
pub fn read_topic_id(dir: &Path) -> Result<Option<TopicId>, OpenError> {
    let path = dir.join(METADATA);
    let text = match host::fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    let invalid = |what: &str| OpenError::Metadata(path.clone(), what.to_owned());
    let value = |key: &str| text.lines().find_map(|line| line.strip_prefix(key)).map(str::trim);
    match value("version:") {
        Some("0") => {}
        _ => return Err(invalid("the version is missing or unsupported; expected version 0")),
    }
    let id: TopicId = value("topic_id:")
        .ok_or_else(|| invalid("there is no topic_id"))?
        .parse()
        .map_err(|_| invalid("the topic_id is not a valid UUID"))?;
    Ok((!id.is_zero()).then_some(id))
}

/// Rewrites `partition.metadata` if it differs in at most eight bytes from the right content for topic `id`. Returns
/// true if it was rewritten. Topic ids are random, so the id of an earlier topic with the same name is never that
/// similar.
pub(crate) fn mend_topic_id(dir: &Path, id: TopicId) -> io::Result<bool> {
    let found = host::fs::read(dir.join(METADATA))?;
    let expected = topic_id_text(id);
    let wrong = found.iter().zip(expected.as_bytes()).filter(|(found, expected)| found != expected).count();
    if wrong + found.len().abs_diff(expected.len()) > 8 {
        return Ok(false);
    }
    write_topic_id(dir, id)?;
    Ok(true)
}

pub(super) fn write_topic_id(dir: &Path, id: TopicId) -> io::Result<()> {
    host::fs::write_atomically(dir.join(METADATA), topic_id_text(id).as_bytes())
}

/// Hard-links `partition.metadata` from `sibling`, another partition directory of the same topic. Falls back to writing
/// a new file. Either way the content is on disk before the name exists, so a power cut leaves the whole file or none.
pub(super) fn share_topic_id(dir: &Path, id: TopicId, sibling: Option<&Path>) -> io::Result<()> {
    let path = dir.join(METADATA);
    // Fall back to writing the file if linking fails: the sibling's file may be deleted or have too many links, or the
    // file system may not support hard links.
    if sibling.is_some_and(|sibling| host::fs::hard_link(sibling.join(METADATA), &path).is_ok()) {
        return Ok(());
    }
    host::fs::write_whole(path, topic_id_text(id).as_bytes())
}

fn topic_id_text(id: TopicId) -> String {
    format!("version: 0\ntopic_id: {id}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_names_match_kafka() {
        assert_eq!(name(Offset(170_210), LOG), "00000000000000170210.log");
        assert_eq!(parse("00000000000000170210.log"), Some((Offset(170_210), "log")));
        assert_eq!(parse("00000000000000000000.timeindex.swap"), Some((Offset(0), "timeindex.swap")));
        for other in ["partition.metadata", "leader-epoch-checkpoint", "1.log", "0000000000000000000x.log"] {
            assert_eq!(parse(other), None, "{other}");
        }
    }

    #[test]
    fn partitions_of_a_topic_share_partition_metadata() {
        let (dir, id) = (tempfile::tempdir().unwrap(), host::random::uuid());
        let [first, second, third] = ["0", "1", "2"].map(|name| dir.path().join(name));
        for dir in [&first, &second, &third] {
            host::fs::create_dir_all(dir).unwrap();
        }
        share_topic_id(&first, id, None).unwrap();
        share_topic_id(&second, id, Some(&first)).unwrap();
        host::fs::remove_dir_all(&first).unwrap();
        share_topic_id(&third, id, Some(&first)).unwrap();
        assert_eq!([&second, &third].map(|dir| read_topic_id(dir).unwrap()), [Some(id); 2]);
    }

    #[test]
    fn the_topic_id_is_written_and_read() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(read_topic_id(dir.path()).unwrap(), None);
        let id = host::random::uuid();
        write_topic_id(dir.path(), id).unwrap();
        assert_eq!(read_topic_id(dir.path()).unwrap(), Some(id));
        host::fs::write_atomically(dir.path().join(METADATA), b"version: 1\n").unwrap();
        assert!(read_topic_id(dir.path()).is_err());
    }
}
