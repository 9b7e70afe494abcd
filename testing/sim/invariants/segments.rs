//! Reads the batches of a log from its files, without the code of `storage`. The log only says which files are its own.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use host::fs::{self, File};
use model::batch::{Batch, Batches, EndTransactionMarker};
use replicas::Partition;

use crate::node::Node;

/// What identifies a stored batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stored {
    pub first: i64,
    pub last: i64,
    pub epoch: i32,
    pub producer: i64,
    /// The producer's epoch, and the first sequence number.
    pub sequence: (i16, i32),
    /// The highest timestamp.
    pub timestamp: i64,
    pub crc: u32,
    pub content: Content,
    /// True if compaction has left only the header.
    pub is_empty: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Content {
    Plain,
    Transactional,
    /// A control batch without a producer, such as the end of a mirror.
    Control,
    Marker {
        commits: bool,
        coordinator_epoch: i32,
    },
}

/// A place in a segment.
pub type Cursor = Option<(PathBuf, u64)>;

/// The suffixes that a published segment has until the files that it replaces are gone: after compaction, and a reset.
const TEMPORARY: [&str; 2] = [".swap", ".new.deleted"];

/// Returns the intact batches that end within `offsets`. `cursor` is where the last read has ended; it may be stale.
/// Bytes that a fault has changed are read as they were.
pub fn read(
    node: &Node,
    partition: &Partition,
    offsets: Range<i64>,
    cursor: &mut Cursor,
) -> io::Result<Vec<(Stored, Bytes)>> {
    node.machine.inspect(|| read_log(node, published_files(partition, &offsets), &offsets, cursor))
}

/// As [`read`], for all segments in the directory of a log that is at rest.
pub fn read_dir(node: &Node, dir: &Path, offsets: Range<i64>) -> io::Result<Vec<(Stored, Bytes)>> {
    node.machine.inspect(|| {
        let files = fs::list_dir(dir)?.into_iter().filter(|file| file.name.ends_with(".log"));
        read_log(node, files.map(|file| file.path).collect(), &offsets, &mut None)
    })
}

/// Returns the files in which readers would look for `offsets`. One that is lost shows by its missing records.
fn published_files(partition: &Partition, offsets: &Range<i64>) -> Vec<PathBuf> {
    let log = partition.log();
    let dir = log.dir();
    let segments = log.published_segments();
    let first = segments.iter().rposition(|(base, _)| base.0 <= offsets.start).unwrap_or(0);
    let mut files = Vec::new();
    for (base, has_final_name) in segments.into_iter().skip(first).take_while(|(base, _)| base.0 < offsets.end) {
        let temporary: &[&str] = if has_final_name { &[] } else { &TEMPORARY };
        let mut paths = temporary.iter().chain(&[""]).map(|suffix| dir.join(format!("{:020}.log{suffix}", base.0)));
        files.extend(paths.find(|path| fs::exists(path)));
    }
    files
}

fn read_log(
    node: &Node,
    files: Vec<PathBuf>,
    offsets: &Range<i64>,
    cursor: &mut Cursor,
) -> io::Result<Vec<(Stored, Bytes)>> {
    if let Some((path, position)) = cursor.take().filter(|(path, _)| files.contains(path))
        && let Ok(batches) = read_segment(node, path, position, offsets, cursor)
        && batches.first().zip(batches.last()).is_some_and(|(a, z)| (a.0.first..z.0.last + 1) == *offsets)
    {
        return Ok(batches);
    }
    let mut batches = Vec::new();
    for path in files {
        batches.extend(read_segment(node, path, 0, offsets, cursor)?);
    }
    Ok(batches)
}

fn read_segment(
    node: &Node,
    path: PathBuf,
    mut position: u64,
    offsets: &Range<i64>,
    cursor: &mut Cursor,
) -> io::Result<Vec<(Stored, Bytes)>> {
    let file = File::open_read(&path)?;
    let mut bytes = vec![0; file.len()?.saturating_sub(position) as usize];
    file.read_exact_at(&mut bytes, position)?;
    node.wounds.values().filter(|wound| wound.path == path).for_each(|wound| wound.undo(&mut bytes, position));
    let (bytes, mut batches) = (Bytes::from(bytes), Vec::new());
    for batch in Batches::new(&bytes).map_while(Result::ok).take_while(|batch| batch.last_offset().0 < offsets.end) {
        position += batch.len() as u64;
        if batch.last_offset().0 >= offsets.start && batch.check_crc().is_ok() {
            batches.push((Stored::of(&batch), bytes.slice_ref(batch.bytes())));
        }
    }
    *cursor = Some((path, position));
    Ok(batches)
}

impl Stored {
    fn of(batch: &Batch<'_>) -> Self {
        let marker = batch.is_control().then(|| EndTransactionMarker::of(batch).ok().flatten()).flatten();
        let content = match marker {
            Some(marker) => Content::Marker { commits: marker.commit, coordinator_epoch: marker.coordinator_epoch },
            None if batch.is_transactional() && !batch.is_control() => Content::Transactional,
            None if batch.is_control() && batch.producer_id().0 < 0 => Content::Control,
            None => Content::Plain,
        };
        Self {
            first: batch.base_offset().0,
            last: batch.last_offset().0,
            epoch: batch.leader_epoch().0,
            producer: batch.producer_id().0,
            sequence: (batch.producer_epoch().0, batch.base_sequence().0),
            timestamp: batch.max_timestamp().0,
            crc: batch.crc(),
            content,
            is_empty: batch.count() == 0,
        }
    }
}
