//! Keeps a missing log directory from being mistaken for an empty directory.
//!
//! The metadata assigns each replica to a directory id (KIP-858). If no directory has that id, the disk may only be
//! unmounted, or left out of `log.dirs`. If the broker then created a new, empty log, that log could become the leader,
//! and the real logs would be truncated to match it. So such a replica *waits*, and is created again only in two cases:
//!
//! - Another broker leads the partition, and has just confirmed that. That broker has all committed records.
//! - The operator has *given up* the directory: in `ottla.lost.log.dir.ids`, or by formatting a new directory.
//!
//! An unformatted directory may be the bare mount point of the missing disk. Mounting the disk later would hide
//! whatever was written there. So the directory stays unformatted and offline if any replica has to wait.
//!
//! At startup, call [`LogManager::survey_dirs`], ask the leaders of the partitions that it returns, give their answers
//! to [`LogManager::set_led_elsewhere`], and then load the logs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::Relaxed;

use model::{DirectoryId, Timestamp, TopicPartition};
use sorting::Collect as _;

use super::names::{self, DirKind};
use super::{CreateError, Directory, LogManager, LogSpec};
use crate::checkpoints::{self, Offsets};
use crate::dirs::LogDir;
use crate::meta_properties::MetaProperties;

/// A file that lists the ids of the missing log directories that the operator has declared lost by formatting a new
/// directory. The file lies in that new directory, and preserves the decision across a crash. It is removed once the
/// metadata assigns no replica to any of these ids.
const GIVEN_UP_FILE: &str = "ottla-given-up-dirs";
/// `ottla format` writes this file. A node that formats a directory by itself does not.
const BOOTSTRAP_FILE: &str = "bootstrap.checkpoint";

#[derive(Debug, Default)]
pub(super) struct MissingDirs {
    /// The directory ids that replicas are assigned to, but that are neither present nor given up.
    ids: BTreeSet<DirectoryId>,
    given_up: BTreeSet<DirectoryId>,
    /// The paths of the [`GIVEN_UP_FILE`]s.
    files: Vec<PathBuf>,
    /// The partitions that have no current log here, but may have one on a missing disk.
    without_log: BTreeSet<TopicPartition>,
    /// The partitions that another broker led just before the logs were loaded.
    led_elsewhere: BTreeSet<TopicPartition>,
}

/// The folders that a partition has in the online directories.
#[derive(Clone, Copy, Default)]
struct Folders {
    current: usize,
    has_future: bool,
}

impl LogManager {
    /// Compares the directories with `assigned`, which has the directory of each of this broker's replicas. Returns the
    /// partitions whose log may be on a missing disk, or that have several logs. The caller must find out which of
    /// these partitions another broker leads.
    pub fn survey_dirs(&self, assigned: &BTreeMap<TopicPartition, DirectoryId>) -> BTreeSet<TopicPartition> {
        let mut absent = assigned.values().copied().collect_set();
        absent.retain(|id| self.is_absent(*id));
        let (mut given_up, files) = self.given_up_by_format(&absent);
        given_up.extend(&self.config.lost_dir_ids);
        for dir in self.dirs().filter(|dir| self.config.lost_dir_ids.contains(&dir.id())) {
            tracing::warn!(dir = %dir.path().display(), "this directory is back: take it out of ottla.lost.log.dir.ids");
        }
        absent.retain(|id| !given_up.contains(id));

        let has_unformatted = !self.unformatted_dirs().is_empty();
        let may_lack_disk = has_unformatted || !absent.is_empty();
        let on_disk = if may_lack_disk || self.dirs.len() > 1 { self.list_folders() } else { BTreeMap::new() };
        let mut without_log = BTreeSet::new();
        let mut in_doubt = BTreeSet::new();
        for (at, id) in assigned {
            let folders = on_disk.get(at).copied().unwrap_or_default();
            let may_be_elsewhere = absent.contains(id)
                || (*id == DirectoryId::LOST_DIR && has_unformatted)
                || (folders.has_future && may_lack_disk);
            if may_be_elsewhere && folders.current == 0 {
                without_log.insert(at.clone());
            }
            if may_be_elsewhere || folders.current > 1 {
                in_doubt.insert(at.clone());
            }
        }
        *self.missing.lock() = MissingDirs { ids: absent, given_up, files, without_log, ..MissingDirs::default() };
        in_doubt
    }

    /// Records which of the partitions from [`LogManager::survey_dirs`] are led by another broker. If any other
    /// partition may have its log on a missing disk, the unformatted directories go offline, because one of them may be
    /// that disk's mount point.
    pub fn set_led_elsewhere(&self, partitions: BTreeSet<TopicPartition>) {
        let mut missing = self.missing.lock();
        let waiting = missing.without_log.difference(&partitions).next().cloned();
        missing.led_elsewhere = partitions;
        let ids = Vec::from_iter(missing.ids.iter().map(DirectoryId::to_string)).join(",");
        drop(missing);
        let Some(example) = waiting else { return };
        // A node without another directory exits, so health cannot name the ids.
        let or_setting = if ids.is_empty() { String::new() } else { format!(", or set ottla.lost.log.dir.ids={ids}") };
        for directory in self.dirs.iter().filter(|directory| !directory.is_formatted.load(Relaxed)) {
            directory.dir.fail(format_args!(
                "{} is not formatted, and the log of {example} is missing: mount the disk and restart the node. Only \
                 if the disk is new, run `ottla format --ignore-formatted`{or_setting}",
                directory.dir.path().display()
            ));
        }
    }

    /// Formats the unformatted directories that are online, with the cluster id of the others.
    pub fn format_new_dirs(&self, now: Timestamp) {
        for Directory { dir, is_formatted, .. } in &self.dirs {
            if is_formatted.load(Relaxed) || !dir.is_online() {
                continue;
            }
            // Check again that the directory is unformatted. The node may have waited a long time for the controllers
            // since the first check.
            if !matches!(MetaProperties::read(dir.path()), Ok(None)) {
                dir.fail("a disk was mounted here while the node started: restart the node");
                continue;
            }
            let (cluster_id, node_id) = (self.cluster_id.clone(), self.config.node_id);
            let meta = MetaProperties { cluster_id, node_id, directory_id: Some(dir.id()) };
            // Mark the directory as formatted before the write. If the write fails, the directory then counts as a
            // failed disk, and not as the mount point of a missing one.
            is_formatted.store(true, Relaxed);
            if dir.watch(meta.write(dir.path(), now)).is_ok() {
                tracing::info!(dir = %dir.path().display(), id = %dir.id(), "formatted a new log directory");
            }
        }
    }

    /// Returns the paths of the directories that are not formatted.
    pub fn unformatted_dirs(&self) -> Vec<&Path> {
        let unformatted = self.dirs.iter().filter(|directory| !directory.is_formatted.load(Relaxed));
        unformatted.map(|directory| directory.dir.path()).collect()
    }

    /// Returns true if none of the broker's log directories has this id, and the operator has not declared that
    /// directory lost.
    pub fn is_missing(&self, id: DirectoryId) -> bool {
        self.is_absent(id) && !self.missing.lock().given_up.contains(&id)
    }

    /// Returns true until [`LogManager::forget_given_up`] has nothing left to do.
    pub fn remembers_given_up(&self) -> bool {
        !self.missing.lock().files.is_empty()
    }

    /// Forgets which log directories the operator has declared lost by formatting a new one, and removes the files that
    /// list them. Does nothing while a replica is still `assigned` to a lost directory that is absent.
    ///
    /// If the files stayed, a disk that returns and is later unmounted again would still count as lost.
    pub fn forget_given_up(&self, assigned: &BTreeSet<DirectoryId>) {
        let mut missing = self.missing.lock();
        if assigned.iter().any(|id| missing.given_up.contains(id) && self.is_absent(*id)) {
            return;
        }
        let files = std::mem::take(&mut missing.files);
        drop(missing);
        for file in files {
            if let Err(error) = host::fs::remove_file(&file) {
                tracing::warn!(%error, "cannot remove the list of the log directories that were given up");
            }
        }
    }

    /// Checks that a log may be created although its assigned directory is not online.
    pub(super) fn check_may_create_elsewhere(&self, spec: &LogSpec) -> Result<(), CreateError> {
        // A log that was never assigned a directory is assumed to be new.
        let Some(assigned) = spec.assigned.filter(|id| *id != DirectoryId::UNASSIGNED_DIR) else { return Ok(()) };
        if self.has_failed_dir() {
            return Err(CreateError::Offline(spec.at.clone()));
        }
        // A reserved id does not say which directory has the log.
        let may_exist = if is_reserved(assigned) { self.has_offline() } else { self.is_missing(assigned) };
        if may_exist && !spec.is_led_elsewhere {
            return Err(CreateError::AwaitsLeader(spec.at.clone()));
        }
        Ok(())
    }

    /// Returns true if a directory is offline for any reason other than being left unformatted.
    pub(super) fn has_failed_dir(&self) -> bool {
        self.dirs.iter().any(|directory| !directory.dir.is_online() && directory.is_formatted.load(Relaxed))
    }

    pub(super) fn has_missing_dir(&self) -> bool {
        !self.missing.lock().ids.is_empty()
    }

    pub(super) fn was_led_elsewhere(&self, at: &TopicPartition) -> bool {
        self.missing.lock().led_elsewhere.contains(at)
    }

    fn is_absent(&self, id: DirectoryId) -> bool {
        !is_reserved(id) && self.dirs().all(|dir| dir.id() != id)
    }

    /// Returns the ids of the log directories that the operator has declared lost by formatting a new directory, and
    /// the files that list those ids. If a directory has just been formatted, the ids in `absent` are added to them.
    fn given_up_by_format(&self, absent: &BTreeSet<DirectoryId>) -> (BTreeSet<DirectoryId>, Vec<PathBuf>) {
        let (mut ids, mut files) = (BTreeSet::new(), Vec::new());
        // Treat no directory as lost while one is unformatted. `ottla format` leaves no directory unformatted, so that
        // directory's disk must have gone missing after the operator ran the command.
        let may_give_up = !absent.is_empty() && self.unformatted_dirs().is_empty();
        for dir in self.dirs().filter(|dir| dir.is_online()) {
            let file = dir.path().join(GIVEN_UP_FILE);
            if (may_give_up || self.dirs.len() > 1) && is_newly_formatted(dir) {
                let mut written = Ok(());
                if may_give_up {
                    let list = Vec::from_iter(absent.iter().map(DirectoryId::to_string)).join("\n");
                    tracing::info!(dir = %dir.path().display(), "a newly formatted directory replaces the missing ones");
                    written = host::fs::write_atomically(&file, list.as_bytes());
                    ids.extend(absent);
                }
                // If the file could not be written, the directory must still look new at the next start.
                if written.is_ok() {
                    mark_as_used(dir);
                }
            }
            if let Ok(list) = host::fs::read_to_string(&file) {
                ids.extend(list.lines().filter_map(|line| line.parse::<DirectoryId>().ok()));
                files.push(file);
            }
        }
        (ids, files)
    }

    fn list_folders(&self) -> BTreeMap<TopicPartition, Folders> {
        let mut found: BTreeMap<TopicPartition, Folders> = BTreeMap::new();
        for dir in self.dirs().filter(|dir| dir.is_online()) {
            for entry in dir.watch(host::fs::list_dir(dir.path())).unwrap_or_default() {
                match names::parse(&entry.name) {
                    DirKind::Current(at) if entry.is_dir => found.entry(at).or_default().current += 1,
                    DirKind::Future(at) if entry.is_dir => found.entry(at).or_default().has_future = true,
                    _ => {}
                }
            }
        }
        found
    }
}

/// Ids below 100 name no directory. For example, one of them marks a replica as lost.
fn is_reserved(id: DirectoryId) -> bool {
    id.0.as_u128() < 100
}

/// Returns true if `ottla format` has prepared a directory, and no broker has used it since.
fn is_newly_formatted(dir: &LogDir) -> bool {
    let entries = host::fs::list_dir(dir.path()).unwrap_or_default();
    let is_partition = |name: &str| names::is_log_name(name) && !name.starts_with(model::CLUSTER_METADATA);
    let is_used = entries.iter().any(|entry| is_partition(&entry.name) || checkpoints::ALL.contains(&&*entry.name));
    !is_used && entries.iter().any(|entry| entry.name == BOOTSTRAP_FILE)
}

/// Marks a directory as used, by writing its first checkpoint early.
///
/// A newly formatted directory means that the operator has declared all missing disks lost. If the node were killed
/// before its first regular checkpoint, the directory would look new again at the next startup. Any disk that is
/// missing at that time would then count as lost too.
fn mark_as_used(dir: &LogDir) {
    if let Err(error) = checkpoints::write(dir.path(), checkpoints::RECOVERY_POINT, &Offsets::new()) {
        tracing::warn!(%error, "cannot write the first checkpoint of a log directory");
    }
}
