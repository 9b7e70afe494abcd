//! Finds the segments in a partition's directory, and which of their indexes must be rebuilt.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use host::fs::DirEntryInfo;
use model::{Offset, Timestamp};
use sorting::Collect as _;

use super::plan::{Findings, Found};
use crate::log::error::{is_corruption, unless_corrupt};
use crate::log::files::{self, INDEX, LOG, PartitionDir, TIME_INDEX, TXN_INDEX};
use crate::log::index::{Entry, Index};
use crate::log::offset_index::OffsetEntry;
use crate::log::segment::Segment;
use crate::log::segment_list::SegmentList;
use crate::log::time_index::TimeEntry;
use crate::log::txn_index;

/// The index files of a segment that must be rebuilt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::log) enum Unsound {
    #[default]
    Nothing,
    OffsetsAndTimes,
    /// Also the `.txnindex`.
    All,
}

type Indexes = (Index<OffsetEntry>, Index<TimeEntry>);

/// Returns the segments in order, and adds them to `findings`. If a segment's files match its entry in `list`, its
/// offset and time indexes are not read.
pub(super) fn load(
    dir: &Arc<PartitionDir>,
    found: &[DirEntryInfo],
    list: &SegmentList,
    findings: &mut Findings,
    now: Timestamp,
) -> io::Result<Vec<Arc<Segment>>> {
    let sizes: BTreeMap<(Offset, &str), u64> =
        found.iter().filter_map(|entry| Some((files::parse(&entry.name)?, entry.len))).collect_map();
    let mut bases = Vec::new();
    for &(base, suffix) in sizes.keys() {
        if suffix == LOG {
            bases.push(base);
        } else if files::OF_SEGMENT.contains(&suffix) && !sizes.contains_key(&(base, LOG)) {
            findings.orphans.push(files::name(base, suffix));
        }
    }
    let mut segments = Vec::new();
    for (at, &base) in bases.iter().enumerate() {
        let next_base = bases.get(at + 1).copied();
        let mut end = None;
        let size = sizes[&(base, LOG)];
        let has_aborted = sizes.contains_key(&(base, TXN_INDEX));
        let is_aborted_sound =
            if has_aborted { is_txn_index_sound(dir, base)? } else { !list.with_aborted.contains(&base) };
        let on_disk = [LOG, INDEX, TIME_INDEX].map(|suffix| sizes.get(&(base, suffix)).copied());
        let indexes = match list.sealed.get(&base) {
            _ if !is_aborted_sound => None,
            Some(listed) if listed.sizes.map(Some) == on_disk && next_base == Some(listed.next_base) => {
                end = next_base;
                let [_, index_bytes, time_index_bytes] = listed.sizes;
                let offsets = Index::known(base, index_bytes, listed.last_indexed);
                Some((offsets, Index::known(base, time_index_bytes, listed.last_time)))
            }
            _ => load_indexes(dir, base, size)?,
        };
        let unsound = match indexes {
            Some(_) => Unsound::Nothing,
            None if has_aborted && is_aborted_sound => Unsound::OffsetsAndTimes,
            // Rebuild the `.txnindex` too. If the other indexes were lost, a missing `.txnindex` may have been lost
            // with them.
            None => Unsound::All,
        };
        let indexes = indexes.unwrap_or_else(|| (Index::empty(base), Index::empty(base)));
        segments.push(Arc::new(Segment::existing(dir, base, size, indexes, has_aborted, now)));
        findings.segments.push(Found { base, end, next_base, unsound, ..Found::default() });
    }
    Ok(segments)
}

fn is_txn_index_sound(dir: &PartitionDir, base: Offset) -> io::Result<bool> {
    let aborted = unless_corrupt(txn_index::read(&dir.file(base, TXN_INDEX)))?;
    Ok(aborted.is_some_and(|aborted| aborted.iter().all(|txn| txn.last_offset >= base)))
}

/// Returns `None` if either index is missing, or cannot be that of a segment of this size.
fn load_indexes(dir: &PartitionDir, base: Offset, size: u64) -> io::Result<Option<Indexes>> {
    let Some(offsets) = load_index::<OffsetEntry>(dir, base, INDEX)? else { return Ok(None) };
    if offsets.last().is_some_and(|last| last.last_offset < base || !(1..size).contains(&last.position)) {
        return Ok(None);
    }
    let Some(times) = load_index::<TimeEntry>(dir, base, TIME_INDEX)? else { return Ok(None) };
    if let Some(last) = times.last() {
        let first = unless_corrupt(times.first(&dir.file(base, TIME_INDEX)))?.flatten();
        // After a crash, Apache Kafka can leave a time index full of zeros.
        let grows = first.is_some_and(|first| times.len() < 2 || first.timestamp < last.timestamp);
        if !grows || last.offset < base {
            return Ok(None);
        }
    }
    Ok(Some((offsets, times)))
}

/// Loads an index; `None` if the file is missing or corrupt.
fn load_index<E: Entry>(dir: &PartitionDir, base: Offset, suffix: &str) -> io::Result<Option<Index<E>>> {
    match Index::load(base, &dir.file(base, suffix)) {
        Err(error) if host::fs::is_unreadable(&error) => {
            tracing::warn!(%error, "rebuilding an unreadable index");
            Ok(None)
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound || is_corruption(&error) => Ok(None),
        loaded => loaded,
    }
}
