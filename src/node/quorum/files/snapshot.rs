//! Snapshot files of the metadata: `<end offset>-<epoch>.checkpoint` (`Snapshots`, `RecordsSnapshotWriter`, KIP-630).

use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use model::batch::{Batch, BatchError};
use model::{LeaderEpoch, Offset, Timestamp};
use sorting::Order as _;

use super::batches::{self, Damaged, Entry};
use super::control::{Control, Voter};

/// Suffix of a snapshot's file name.
pub(crate) const SUFFIX: &str = ".checkpoint";
const PART: &str = ".checkpoint.part";
const DELETED: &str = ".checkpoint.deleted";

/// Maximum bytes and records per batch. The record limit is Kafka's; the byte limit bounds memory use.
const BATCH: (usize, i32) = (1024 * 1024, 1024);

/// Identifies a snapshot by its last record's epoch and its end offset (`OffsetAndEpoch`). The snapshot holds the state
/// that results from all records before `end`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SnapshotId {
    /// The epoch of the last record. This field comes first, so that ids compare as in Kafka.
    pub epoch: LeaderEpoch,
    /// The offset after the last record.
    pub end: Offset,
}

/// The quorum's own state, from control records: kraft.version and the voters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct KraftState {
    /// kraft.version: 0 for static voters, 1 for dynamic ones.
    pub(crate) kraft_version: i16,
    /// The dynamic voters.
    pub(crate) voters: Option<Vec<Voter>>,
}

impl KraftState {
    /// Returns the voters if they are dynamic.
    pub(crate) fn dynamic_voters(&self) -> Option<&[Voter]> {
        self.voters.as_deref().filter(|voters| self.kraft_version > 0 && !voters.is_empty())
    }
}

/// State of a snapshot file.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A complete snapshot.
    Whole,
    /// A partly written snapshot, or one marked for deletion.
    Leftover,
}

impl SnapshotId {
    /// The bootstrap snapshot, which is written when storage is formatted for a dynamic quorum.
    pub const BOOTSTRAP: Self = Self { epoch: LeaderEpoch(0), end: Offset(0) };

    /// Returns the file name.
    pub fn file_name(self) -> String {
        format!("{:020}-{:010}{SUFFIX}", self.end.0, self.epoch.0)
    }

    /// Parses the name of a snapshot file. Returns `None` for any other name.
    pub(crate) fn parse(name: &str) -> Option<(Self, Kind)> {
        let kind = if name.ends_with(PART) || name.ends_with(DELETED) { Kind::Leftover } else { Kind::Whole };
        if kind == Kind::Whole && !name.ends_with(SUFFIX) {
            return None;
        }
        let number = |range: std::ops::Range<usize>| name.get(range).filter(|n| n.bytes().all(|b| b.is_ascii_digit()));
        let end = number(0..20)?.parse().ok()?;
        let epoch = (name.get(20..21)? == "-").then(|| number(21..31))??.parse().ok()?;
        Some((Self { epoch: LeaderEpoch(epoch), end: Offset(end) }, kind))
    }
}

/// Lists the complete snapshots of a directory, oldest first. Deletes files that are partly written or marked for
/// deletion.
pub(crate) fn list(dir: &Path) -> io::Result<Vec<SnapshotId>> {
    let mut found = Vec::new();
    for entry in host::fs::list_dir(dir)? {
        match SnapshotId::parse(&entry.name) {
            Some((id, Kind::Whole)) => found.push(id),
            Some((_, Kind::Leftover)) => host::fs::remove_file(&entry.path)?,
            None => {}
        }
    }
    found.order();
    Ok(found)
}

/// Writes a snapshot; it is complete on disk when this returns. Returns its size in bytes.
pub(crate) fn write(
    dir: &Path,
    id: SnapshotId,
    (last_contained, now): (Timestamp, Timestamp),
    kraft_state: &KraftState,
    records: impl IntoIterator<Item = Bytes>,
) -> io::Result<u64> {
    let part = dir.join(id.file_name().replace(SUFFIX, PART));
    let written = write_file(&part, id.epoch, (last_contained, now), kraft_state, records).inspect_err(|_| {
        // Remove the partial file, because the node may keep running and need the space. If the removal fails, the next
        // start removes the file.
        let _ = host::fs::remove_file(&part);
    })?;
    host::fs::rename(&part, dir.join(id.file_name()))?;
    host::fs::sync_dir(dir)?;
    Ok(written)
}

/// Writes the content of a snapshot to a path, and flushes it. Returns its size in bytes.
pub(crate) fn write_file(
    path: &Path,
    epoch: LeaderEpoch,
    times: (Timestamp, Timestamp),
    kraft_state: &KraftState,
    records: impl IntoIterator<Item = Bytes>,
) -> io::Result<u64> {
    let batches =
        encode(epoch, times, kraft_state, records).map_err(|e| io::Error::new(io::ErrorKind::InvalidData, e))?;
    let file = host::fs::File::open_append_rw(path)?;
    file.set_len(0)?;
    let mut position = 0;
    for batch in batches {
        file.write_all_at(&batch, position)?;
        position += batch.len() as u64;
    }
    file.sync_all()?;
    Ok(position)
}

/// Returns the batches of a snapshot.
pub(crate) fn encode(
    epoch: LeaderEpoch,
    (last_contained, now): (Timestamp, Timestamp),
    kraft_state: &KraftState,
    records: impl IntoIterator<Item = Bytes>,
) -> Result<Vec<Bytes>, BatchError> {
    let mut head = vec![Control::SnapshotHeader { last_contained }];
    if kraft_state.kraft_version > 0 {
        head.push(Control::KraftVersion(kraft_state.kraft_version));
        head.extend(kraft_state.voters.clone().map(Control::Voters));
    }
    let mut all = vec![batches::control_batch(Offset(0), epoch, now, &head)?];
    let mut next = Offset(head.len() as i64);
    for batch in batches::record_batches(next, epoch, now, records, BATCH)? {
        next = Batch::first(&batch)?.next_offset();
        all.push(batch);
    }
    all.push(batches::control_batch(next, epoch, now, &[Control::SnapshotFooter])?);
    Ok(all)
}

/// Failure to read a snapshot.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The file cannot be read.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The content is damaged.
    #[error("{path}: {damage}", path = .0.display(), damage = .1)]
    Damaged(PathBuf, Damaged),
    /// The snapshot has no footer.
    #[error("{} has no footer: it is incomplete", .0.display())]
    Unfinished(PathBuf),
}

/// The contents of the control records at the start of a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Head {
    /// The timestamp of the last record that the snapshot contains.
    pub(crate) last_contained: Timestamp,
    /// kraft.version and the voters.
    pub(crate) kraft_state: KraftState,
}

/// Reads a snapshot, and calls `each` with the offset and encoded bytes of every metadata record.
pub(crate) fn read(path: &Path, each: impl FnMut(Offset, &[u8]) -> Result<(), Damaged>) -> Result<Head, SnapshotError> {
    parse(path, &host::fs::read(path)?, each)
}

/// Checks a snapshot, reading it from the disk instead of the page cache. Returns its size in bytes.
pub(crate) fn verify(path: &Path) -> Result<u64, SnapshotError> {
    let bytes = host::fs::read_uncached(path)?;
    parse(path, &bytes, |_, _| Ok(()))?;
    Ok(bytes.len() as u64)
}

/// Does the same as [`read`] for a snapshot that is in memory. `path` only names the snapshot in errors.
pub(crate) fn parse(
    path: &Path,
    bytes: &[u8],
    mut each: impl FnMut(Offset, &[u8]) -> Result<(), Damaged>,
) -> Result<Head, SnapshotError> {
    let (mut head, mut has_footer) = (Head::default(), false);
    batches::for_each(bytes, Offset(0), |at, _, entry| {
        match entry {
            Entry::Control(Control::SnapshotHeader { last_contained }) => head.last_contained = last_contained,
            Entry::Control(Control::SnapshotFooter) => has_footer = true,
            Entry::Control(Control::KraftVersion(version)) => head.kraft_state.kraft_version = version,
            Entry::Control(Control::Voters(voters)) => head.kraft_state.voters = Some(voters),
            Entry::Control(Control::LeaderChange { .. }) => {}
            Entry::Record(record) => each(at, record)?,
        }
        Ok(())
    })
    .map_err(|damage| SnapshotError::Damaged(path.to_owned(), damage))?;
    if has_footer { Ok(head) } else { Err(SnapshotError::Unfinished(path.to_owned())) }
}

/// Returns the timestamp in a snapshot's header; reads the first batch only.
pub(crate) fn last_contained(path: &Path) -> Result<Timestamp, SnapshotError> {
    let file = host::fs::File::open_read(path)?;
    let mut bytes = vec![0; file.len()?.min(64 * 1024) as usize];
    file.read_exact_at(&mut bytes, 0)?;
    let damaged = |e| SnapshotError::Damaged(path.to_owned(), Damaged::Batch(Offset(0), e));
    let first = Batch::first(&bytes).map_err(damaged)?;
    let mut found = Timestamp::NONE;
    batches::for_each(first.bytes(), Offset(0), |_, _, entry| {
        if let Entry::Control(Control::SnapshotHeader { last_contained }) = entry {
            found = last_contained;
        }
        Ok(())
    })
    .map_err(|damage| SnapshotError::Damaged(path.to_owned(), damage))?;
    Ok(found)
}

/// Deletes a snapshot. Atomic: a crash leaves the whole file or none.
pub(crate) fn remove(dir: &Path, id: SnapshotId) -> io::Result<()> {
    host::fs::remove_file(dir.join(id.file_name()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_names_are_parsed_as_in_kafka() {
        let id = SnapshotId { epoch: LeaderEpoch(3), end: Offset(1234) };
        assert_eq!(id.file_name(), "00000000000000001234-0000000003.checkpoint");
        assert_eq!(SnapshotId::parse(&id.file_name()), Some((id, Kind::Whole)));
        let part = "00000000000000001234-0000000003-8817.checkpoint.part";
        assert_eq!(SnapshotId::parse(part), Some((id, Kind::Leftover)));
        for other in ["bootstrap.checkpoint", "00000000000000001234.log", "quorum-state", "é.checkpoint"] {
            assert_eq!(SnapshotId::parse(other), None);
        }
    }

    #[test]
    fn a_snapshot_is_read_back_and_rejected_without_its_footer() {
        let dir = tempfile::tempdir().unwrap();
        let id = SnapshotId { epoch: LeaderEpoch(1), end: Offset(9) };
        let kraft_state = KraftState { kraft_version: 1, voters: Some(Vec::new()) };
        let records: Vec<Bytes> = (0..2500u16).map(|i| i.to_be_bytes().to_vec().into()).collect();
        let times = (Timestamp(77), Timestamp(99));
        let len = write(dir.path(), id, times, &kraft_state, records.clone()).unwrap();
        let path = dir.path().join(id.file_name());
        assert_eq!(host::fs::metadata_len(&path).unwrap(), len);
        let mut found = Vec::new();
        let head = read(&path, |_, record| {
            found.push(Bytes::copy_from_slice(record));
            Ok(())
        });
        assert_eq!(head.unwrap(), Head { last_contained: Timestamp(77), kraft_state });
        assert_eq!(found, records);
        assert_eq!(last_contained(&path).unwrap(), Timestamp(77));

        host::fs::write_atomically(dir.path().join("00000000000000000009-0000000001-x.checkpoint.part"), b"").unwrap();
        assert_eq!(list(dir.path()).unwrap(), [id]);
        let footer_len = model::batch::HEADER_LENGTH as u64 + 14;
        host::fs::File::open_append_rw(&path).unwrap().set_len(len - footer_len).unwrap();
        assert!(matches!(read(&path, |_, _| Ok(())), Err(SnapshotError::Unfinished(_))));
        host::fs::File::open_append_rw(&path).unwrap().set_len(len - 3).unwrap();
        assert!(matches!(read(&path, |_, _| Ok(())), Err(SnapshotError::Damaged(..))));
    }
}
