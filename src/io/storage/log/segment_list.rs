//! A file that lists a log's segments. It has two uses:
//!
//! - After a clean shutdown, the startup need not read the rolled segments, or their offset and time indexes.
//! - Any startup can tell that a `.txnindex` was lost. Without the list, such a segment would look like one that has no
//!   aborted transactions.
//!
//! The list is not synced, so it may be outdated after a crash. An outdated list only causes indexes to be rebuilt.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use model::{Offset, Timestamp};
use sorting::Collect as _;

use super::files::{self, PartitionDir};
use super::offset_index::OffsetEntry;
use super::own_file;
use super::segment::Segment;
use super::time_index::TimeEntry;

pub(super) const SEGMENT_LIST: &str = "ottla-segments.deleted";

#[derive(Default)]
pub(super) struct SegmentList {
    /// The base offsets of the segments that have a `.txnindex`.
    pub(super) with_aborted: BTreeSet<Offset>,
    /// The sealed segments that were sound when the log was closed, by base offset.
    pub(super) sealed: BTreeMap<Offset, Listed>,
    /// True if the log had a gap file, which explains the gaps between these segments.
    pub(super) has_gap_file: bool,
}

/// The values that a startup would otherwise read from the files of a sealed segment. If an index is empty, its last
/// entry here is a placeholder.
#[derive(Clone, Copy)]
pub(super) struct Listed {
    pub(super) next_base: Offset,
    /// The sizes of the `.log`, `.index` and `.timeindex` files.
    pub(super) sizes: [u64; 3],
    pub(super) last_indexed: OffsetEntry,
    pub(super) last_time: TimeEntry,
}

impl SegmentList {
    /// Returns the list of a log that is open.
    pub(super) fn of_open(segments: &[Arc<Segment>]) -> Self {
        let with_aborted = segments.iter().filter(|segment| segment.has_aborted());
        Self { with_aborted: with_aborted.map(|segment| segment.base).collect_set(), ..Self::default() }
    }

    /// Returns the list of a log that is being closed.
    pub(super) fn of_closed(segments: &[Arc<Segment>], has_gap_file: bool) -> Self {
        let mut list = Self { has_gap_file, ..Self::of_open(segments) };
        for (segment, next) in segments.iter().zip(&segments[1..]) {
            if !segment.is_sound() || !segment.has_indexed_max_timestamp() {
                continue;
            }
            let (index_bytes, time_index_bytes) = segment.index_bytes();
            let listed = Listed {
                next_base: next.base,
                sizes: [segment.size(), index_bytes, time_index_bytes],
                last_indexed: segment.last_indexed().unwrap_or(OffsetEntry { last_offset: segment.base, position: 0 }),
                last_time: segment.max_timestamp_so_far(),
            };
            list.sealed.insert(segment.base, listed);
        }
        list
    }

    pub(super) fn read(dir: &PartitionDir) -> io::Result<Self> {
        Ok(own_file::read(dir, SEGMENT_LIST, Self::decode)?.unwrap_or_default())
    }

    /// Replaces the file. If there is nothing to list, or the disk has no room, removes the file instead.
    pub(super) fn write(&self, dir: &PartitionDir) -> io::Result<()> {
        let path = dir.path(SEGMENT_LIST);
        if !self.with_aborted.is_empty() || !self.sealed.is_empty() {
            match host::fs::replace(&path, &own_file::framed(self.encode().as_bytes())) {
                Err(error) if host::fs::is_out_of_space(&error) => {}
                written => return written,
            }
        }
        files::remove_if_there(&path).map(drop)
    }

    fn encode(&self) -> String {
        let mut text = format!("gap-file {}\n", u8::from(self.has_gap_file));
        for base in &self.with_aborted {
            text += &format!("aborted {base}\n");
        }
        for (base, Listed { next_base, sizes: [log, index, time_index], last_indexed, last_time }) in &self.sealed {
            text += &format!(
                "sealed {base} {next_base} {log} {index} {time_index} {} {} {} {}\n",
                last_indexed.last_offset, last_indexed.position, last_time.timestamp.0, last_time.offset
            );
        }
        text
    }

    fn decode(content: &[u8]) -> Option<Self> {
        let mut list = Self::default();
        for line in str::from_utf8(content).ok()?.lines() {
            let (kind, numbers) = line.split_once(' ')?;
            let numbers: Vec<i64> = numbers.split(' ').map(|word| word.parse().ok()).collect::<Option<_>>()?;
            match (kind, &numbers[..]) {
                ("gap-file", &[flag]) => list.has_gap_file = flag == 1,
                ("aborted", &[base]) => {
                    list.with_aborted.insert(Offset(base));
                }
                ("sealed", &[base, next_base, log, index, time_index, indexed, position, timestamp, timed]) => {
                    let listed = Listed {
                        next_base: Offset(next_base),
                        sizes: [log, index, time_index].map(i64::unsigned_abs),
                        last_indexed: OffsetEntry { last_offset: Offset(indexed), position: position.unsigned_abs() },
                        last_time: TimeEntry { timestamp: Timestamp(timestamp), offset: Offset(timed) },
                    };
                    list.sealed.insert(Offset(base), listed);
                }
                _ => return None,
            }
        }
        Some(list)
    }
}
