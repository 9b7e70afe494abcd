//! Download of a snapshot from another node, chunk by chunk.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use host::sync::Mutex;

use super::metadata_state_machine::{MetadataSnapshot, MetadataStateMachine};
use crate::files::disk;
use crate::files::mark::RaftMark;
use crate::files::snapshot::SUFFIX;

/// A partly received snapshot. Dropping it removes its file. A file that a crash leaves behind is removed at the next
/// startup.
pub(crate) struct SnapshotDownload {
    mark: RaftMark,
    path: PathBuf,
    file: Arc<host::fs::File>,
    received: u64,
}

impl SnapshotDownload {
    /// Starts an empty download in the directory of the metadata log.
    pub(crate) fn begin(dir: &Path, mark: RaftMark) -> io::Result<Self> {
        // Use a unique name, so that dropping an earlier download of the same snapshot does not remove this file.
        let suffix = format!("-{}.checkpoint.part", host::random::below(u64::MAX));
        let path = dir.join(mark.position.id().file_name().replace(SUFFIX, &suffix));
        let file = host::fs::File::open_append_rw(&path)?;
        Ok(Self { mark, path, file: Arc::new(file), received: 0 })
    }

    /// Returns the point at which the snapshot was taken, both as a Raft entry and as a position in the metadata log.
    pub(crate) fn mark(&self) -> &RaftMark {
        &self.mark
    }

    /// Returns the number of received bytes.
    pub(crate) fn received(&self) -> u64 {
        self.received
    }

    /// Appends the next chunk.
    pub(crate) async fn append(&mut self, chunk: Bytes) -> io::Result<()> {
        let (file, at, len) = (self.file.clone(), self.received, chunk.len() as u64);
        disk::blocking(move || file.write_all_at(&chunk, at)).await.map_err(io::Error::other)??;
        self.received += len;
        Ok(())
    }

    /// Validates a complete snapshot and moves it to `destination`. Blocks on the disk.
    pub(crate) fn save_as(self, destination: &Path) -> io::Result<()> {
        self.file.sync_all()?;
        MetadataSnapshot::read(&self.path, self.mark.clone()).map_err(io::Error::other)?;
        host::fs::rename(&self.path, destination)?;
        destination.parent().map_or(Ok(()), host::fs::sync_dir)
    }

    /// Validates a complete snapshot, calls `before_rename`, and gives the file its final name. If the snapshot is not
    /// newer than the state machine's position, only validates and deletes the file. Blocks on the disk.
    pub(crate) fn finish(
        self,
        state_machine: &Mutex<MetadataStateMachine>,
        before_rename: impl FnOnce(&Path, &RaftMark) -> io::Result<()>,
    ) -> io::Result<MetadataSnapshot> {
        self.file.sync_all()?;
        let snapshot = MetadataSnapshot::read(&self.path, self.mark.clone()).map_err(io::Error::other)?;
        let mut state_machine = state_machine.lock();
        let dir = state_machine.dir().to_owned();
        if snapshot.id() <= state_machine.mark().position.id() {
            return Ok(snapshot);
        }
        before_rename(&dir, &snapshot.mark)?;
        host::fs::rename(&self.path, dir.join(snapshot.id().file_name()))?;
        host::fs::sync_dir(&dir)?;
        state_machine.snapshots.add(snapshot.id());
        tracing::info!(snapshot = snapshot.id().file_name(), bytes = self.received, "received a metadata snapshot");
        Ok(snapshot)
    }
}

impl Drop for SnapshotDownload {
    fn drop(&mut self) {
        // Ignore errors: the file is already gone if it was renamed, and a leftover file is removed at the next
        // startup.
        let _ = host::fs::remove_file(&self.path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_abandoned_download_removes_only_its_own_file() {
        let dir = tempfile::tempdir().unwrap();
        let first = SnapshotDownload::begin(dir.path(), RaftMark::default()).unwrap();
        let second = SnapshotDownload::begin(dir.path(), RaftMark::default()).unwrap();
        let path = first.path.clone();
        drop(first);
        assert!(!host::fs::exists(path));
        assert!(host::fs::exists(&second.path));
    }
}
