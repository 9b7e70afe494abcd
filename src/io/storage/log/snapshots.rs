//! Producer snapshots: `.snapshot` files with the state of all producers at an offset (`ProducerStateManager`).

use std::collections::BTreeSet;
use std::io;
use std::ops::Bound::{Excluded, Included};

use host::fs::File;
use model::{Offset, Timestamp};
use replication::producers::Producers;
use sorting::Collect as _;

use super::files::{self, DeletedFiles, PartitionDir, SNAPSHOT};

/// The offsets of a log's producer snapshots.
#[derive(Debug, Default)]
pub(super) struct Snapshots(BTreeSet<Offset>);

impl Snapshots {
    pub(super) fn new(offsets: impl IntoIterator<Item = Offset>) -> Self {
        Self(offsets.collect_set())
    }

    pub(super) fn latest(&self) -> Option<Offset> {
        self.0.last().copied()
    }

    /// Returns the snapshots above `from`, up to and including `upto`.
    pub(super) fn between(&self, from: Offset, upto: Offset) -> impl Iterator<Item = Offset> + '_ {
        let range = (from < upto).then(|| self.0.range((Excluded(from), Included(upto))));
        range.into_iter().flatten().copied()
    }

    /// Returns true if there is a snapshot in `from..=upto`.
    pub(super) fn has_any(&self, from: Offset, upto: Offset) -> bool {
        self.between(from.plus(-1), upto).next().is_some()
    }

    /// Writes a snapshot, if the end offset of `producers` is above the latest snapshot (`takeSnapshot`). The next
    /// flush syncs it.
    pub(super) fn take(&mut self, partition_dir: &PartitionDir, producers: &Producers) -> io::Result<()> {
        self.take_with(partition_dir, producers.end_offset(), || producers.to_snapshot())
    }

    /// As [`Snapshots::take`], for the producer state at `offset` that `encode` returns.
    pub(super) fn take_with(
        &mut self,
        partition_dir: &PartitionDir,
        offset: Offset,
        encode: impl FnOnce() -> bytes::Bytes,
    ) -> io::Result<()> {
        if offset > self.latest().unwrap_or(Offset(0)) {
            let path = partition_dir.file(offset, SNAPSHOT);
            files::remove_if_there(&path)?;
            File::create_new(&path)?.write_all_at(&encode(), 0)?;
            self.0.insert(offset);
        }
        Ok(())
    }

    /// Writes a missing snapshot, which may lie below the recovery point, and syncs it.
    pub(super) fn restore(&mut self, partition_dir: &PartitionDir, offset: Offset, bytes: &[u8]) -> io::Result<()> {
        let path = partition_dir.file(offset, SNAPSHOT);
        files::remove_if_there(&path)?;
        let file = File::create_new(&path)?;
        file.write_all_at(bytes, 0)?;
        file.sync_data()?;
        self.0.insert(offset);
        Ok(())
    }

    /// Removes the snapshots for which `unwanted` returns true.
    pub(super) fn remove(&mut self, partition_dir: &PartitionDir, unwanted: impl Fn(Offset) -> bool) -> io::Result<()> {
        for offset in self.0.extract_if(.., |offset| unwanted(*offset)) {
            files::remove_if_there(&partition_dir.file(offset, SNAPSHOT))?;
        }
        Ok(())
    }

    /// Adds the suffix `.deleted` to the snapshot at `offset`, and schedules its removal for the time `due`.
    pub(super) fn delete_later(
        &mut self,
        partition_dir: &PartitionDir,
        deleted_files: &mut DeletedFiles,
        offset: Offset,
        due: Timestamp,
    ) -> io::Result<()> {
        if self.0.remove(&offset) {
            deleted_files.add(partition_dir, &files::name(offset, SNAPSHOT), due)?;
        }
        Ok(())
    }

    /// Removes stray snapshots, which match no segment's base offset. Keeps the newest stray if it is above the last
    /// segment's base offset, because a clean shutdown writes such a snapshot (`removeStraySnapshots`).
    pub(super) fn remove_strays(&mut self, partition_dir: &PartitionDir, bases: &BTreeSet<Offset>) -> io::Result<()> {
        let stray: BTreeSet<Offset> = self.0.difference(bases).copied().collect_set();
        let kept = stray.last().copied().filter(|newest| bases.last().is_none_or(|base| newest > base));
        self.remove(partition_dir, |offset| stray.contains(&offset) && Some(offset) != kept)
    }

    /// Loads the newest valid snapshot at or below `upto`. Removes any corrupt snapshots found on the way. Without a
    /// valid snapshot, returns an empty producer state that begins at `start`.
    pub(super) fn load(
        &mut self,
        partition_dir: &PartitionDir,
        start: Offset,
        upto: Offset,
        now: Timestamp,
        expiration_ms: i64,
    ) -> io::Result<Producers> {
        while let Some(offset) = self.0.range(..=upto).next_back().copied() {
            let path = partition_dir.file(offset, SNAPSHOT);
            let bytes = match host::fs::read(&path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound || host::fs::is_unreadable(&error) => Vec::new(),
                read => read?,
            };
            match Producers::from_snapshot(&bytes, offset, now, expiration_ms) {
                Ok(producers) => return Ok(producers),
                Err(error) => {
                    tracing::warn!(path = %path.display(), %error, "removing an invalid producer snapshot");
                    self.remove(partition_dir, |bad| bad == offset)?;
                }
            }
        }
        Ok(Producers::starting_at(start))
    }
}

/// Syncs a snapshot, if it still exists.
pub(super) fn sync(partition_dir: &PartitionDir, offset: Offset) -> io::Result<()> {
    match partition_dir.open(&files::name(offset, SNAPSHOT), File::open_read) {
        Ok(file) => file.sync_data(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}
