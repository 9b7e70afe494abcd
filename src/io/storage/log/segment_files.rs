//! The files of a segment. They can be renamed while readers use them.
//!
//! A compacted segment can take over the file names of the one it replaces. Readers of the old segment must never open
//! the new files by mistake.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use host::fs::File;
use host::sync::RwLock;
use model::{Offset, Timestamp};

use super::damage::SegmentWatcher;
use super::error::corrupt;
use super::files::{self, DELETED, LOG, OF_SEGMENT, PartitionDir};

/// The files of one segment.
#[derive(Debug)]
pub(super) struct SegmentFiles {
    base: Offset,
    partition_dir: Arc<PartitionDir>,
    state: RwLock<State>,
    has_final_name: AtomicBool,
    pub(super) watcher: Arc<SegmentWatcher>,
}

#[derive(Debug)]
enum State {
    /// The files have their regular names plus this suffix: empty, `.cleaned` or `.swap`.
    Live(&'static str),
    /// The files have the suffix `.deleted`. This variant keeps them open, because readers cannot safely open them by
    /// name: another segment may reuse the names.
    Deleted(Vec<(&'static str, Arc<File>)>),
}

impl SegmentFiles {
    pub(super) fn disk(&self) -> &crate::disk::Disk {
        &self.partition_dir.disk
    }

    pub(super) fn new(partition_dir: &Arc<PartitionDir>, base: Offset, temp_suffix: &'static str) -> Self {
        let watcher = Arc::new(SegmentWatcher { condition: Arc::default(), dir: partition_dir.clone() });
        Self {
            base,
            partition_dir: partition_dir.clone(),
            watcher,
            has_final_name: temp_suffix.is_empty().into(),
            state: RwLock::new(State::Live(temp_suffix)),
        }
    }

    /// Returns the path of a file. The caller must rule out concurrent renames, or the path may be stale.
    pub(super) fn path(&self, extension: &str) -> PathBuf {
        match &*self.state.read() {
            State::Live(temp_suffix) => self.path_with(extension, temp_suffix),
            State::Deleted(_) => self.path_with(extension, DELETED),
        }
    }

    /// Returns true once the files have lost their temporary suffix. Does not wait for a rename.
    pub(super) fn has_final_name(&self) -> bool {
        self.has_final_name.load(Ordering::Acquire)
    }

    fn path_with(&self, extension: &str, temp_suffix: &str) -> PathBuf {
        self.partition_dir.path(&format!("{}{temp_suffix}", files::name(self.base, extension)))
    }

    /// Opens a file under its current name, and blocks renames meanwhile.
    pub(super) fn open(
        &self,
        extension: &str,
        open: impl FnOnce(PathBuf) -> io::Result<File>,
    ) -> io::Result<Arc<File>> {
        // A file that is gone from its directory is damage to one log, not a failure of the disk.
        let open = |path: PathBuf| match open(path.clone()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound && path.parent().is_some_and(host::fs::exists) => {
                Err(corrupt(format!("{} is missing", path.display())))
            }
            opened => opened,
        };
        match &*self.state.read() {
            State::Live(temp_suffix) => self
                .partition_dir
                .open(&format!("{}{temp_suffix}", files::name(self.base, extension)), open)
                .map(|file| Arc::new(file.watched_by(self.watcher.clone()))),
            State::Deleted(kept) => {
                let kept = kept.iter().find(|(kept_extension, _)| *kept_extension == extension);
                kept.map(|(_, file)| file.clone()).ok_or_else(|| corrupt("a file of a deleted segment is missing"))
            }
        }
    }

    /// Calls `work` with the path of a file, and blocks renames meanwhile. Does nothing if the segment is deleted.
    pub(super) fn unless_deleted(
        &self,
        extension: &str,
        work: impl FnOnce(PathBuf) -> io::Result<()>,
    ) -> io::Result<()> {
        let state = self.state.read();
        let State::Live(temp_suffix) = *state else { return Ok(()) };
        self.partition_dir.open(&format!("{}{temp_suffix}", files::name(self.base, extension)), work)
    }

    /// The modification time of the `.log` file.
    pub(super) fn modified(&self) -> io::Result<Timestamp> {
        self.open(LOG, File::open_read)?.modified()
    }

    /// Returns the segment's file names with `temp_suffix` appended, in the order in which the files are renamed:
    /// `.log` first.
    pub(super) fn names(base: Offset, temp_suffix: &str) -> [String; 4] {
        OF_SEGMENT.map(|extension| format!("{}{temp_suffix}", files::name(base, extension)))
    }

    /// Renames all files of the segment: replaces their temporary suffix, such as `.cleaned`, with `to`.
    pub(super) fn rename(&self, to: &'static str) -> io::Result<()> {
        let mut state = self.state.write();
        let State::Live(from) = *state else { return Err(io::ErrorKind::NotFound.into()) };
        self.move_files(from, to)?;
        *state = State::Live(to);
        self.has_final_name.store(to.is_empty(), Ordering::Release);
        Ok(())
    }

    /// Renames the files to `.deleted` and keeps them open for readers. Returns the new names.
    pub(super) fn mark_deleted(&self) -> io::Result<Vec<String>> {
        let mut state = self.state.write();
        let State::Live(from) = *state else { return Ok(Vec::new()) };
        let mut kept = Vec::new();
        for extension in OF_SEGMENT {
            match File::open_rw(self.path_with(extension, from)) {
                Ok(file) => kept.push((extension, Arc::new(file))),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        let moved = self.move_files(from, DELETED)?;
        *state = State::Deleted(kept);
        Ok(moved)
    }

    fn move_files(&self, from: &str, to: &str) -> io::Result<Vec<String>> {
        let mut moved = Vec::new();
        for (from, to) in Self::names(self.base, from).iter().zip(Self::names(self.base, to)) {
            match host::fs::rename(self.partition_dir.path(from), self.partition_dir.path(&to)) {
                Ok(()) => moved.push(to),
                // Skip a missing file: only segments with aborted transactions have a `.txnindex`.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        Ok(moved)
    }
}
