//! Checks the files of one log.

use std::io;
use std::ops::ControlFlow;
use std::path::Path;

use host::fs::DirEntryInfo;
use model::batch::Batch;
use model::{LeaderEpoch, Offset, Timestamp};
use replication::epochs::EpochCache;
use replication::producers::Producers;

use super::derived::DerivedCheck;
use super::{Known, LogCheck, Problem, missing, problem};
use crate::log::inspect::{self, parse_file_name};
use crate::log::read_topic_id;

/// The offset and leader epoch that the check has reached, carried over from one segment to the next.
struct Position {
    /// The offset after the last batch.
    next: Offset,
    epoch: LeaderEpoch,
    /// True once a segment has had offsets without records before its end, which only compaction causes.
    is_sparse: bool,
}

/// Checks a log. Also returns its end offset.
pub(super) fn check(dir: &Path, known: &Known) -> io::Result<(LogCheck, Offset)> {
    let mut check = LogCheck::default();
    let entries = host::fs::list_dir(dir)?;
    let as_segment = |entry: &DirEntryInfo| match parse_file_name(&entry.name) {
        Some((base, "log")) => Some((base, entry.path.clone(), entry.len)),
        _ => None,
    };
    // No need to sort the segments: `list_dir` sorts by name, and therefore by base offset.
    let segments: Vec<_> = entries.iter().filter_map(as_segment).collect();
    let start = segments.first().map_or(Offset(0), |(base, ..)| *base);
    let mut at = Position { next: start, epoch: LeaderEpoch(-1), is_sparse: false };
    let (epochs, mut gaps) = (inspect::leader_epochs(dir), Vec::new());
    gaps.extend(epochs.earliest().filter(|_| known.starts_with_epochs).map(|(_, first)| first..start));
    for (number, (base, path, len)) in segments.iter().enumerate() {
        if *base < at.next {
            check
                .problems
                .push(problem(path, format!("it starts at {base}, but the previous segment ends at {}", at.next)));
        }
        gaps.push(at.next..*base);
        at.next = *base;
        let is_last = number + 1 == segments.len();
        let derived = DerivedCheck::new(path, *base, &epochs, known.flushed)?;
        check.problems.extend(segment(path, *base, &mut at, is_last, derived)?);
        check.bytes += len;
    }
    check.problems.extend(missing::check(dir, &gaps, known.was_compacted || at.is_sparse)?);
    for entry in &entries {
        check.problems.extend(other(entry, at.next)?);
    }
    if let Err(error) = read_topic_id(dir) {
        check.problems.push(problem(dir, error));
    }
    Ok((check, at.next))
}

/// Checks a segment and its indexes.
fn segment(
    path: &Path,
    base: Offset,
    at: &mut Position,
    is_last: bool,
    mut derived: DerivedCheck<'_>,
) -> io::Result<Vec<Problem>> {
    let mut problems = Vec::new();
    let index_path = path.with_extension("index");
    let index = if_there(inspect::offset_index(&index_path, base))?;
    let mut entries = index.iter().peekable();
    let (mut wrong_entry, mut pending_entry) = (None, None::<(Offset, u64)>);
    let visit = |position: u64, batch: Batch<'_>| {
        let first = batch.base_offset();
        if let Err(error) = batch.check_crc() {
            problems.push(problem(path, format!("the batch at offset {first}, position {position}: {error}")));
        }
        if first < at.next || batch.last_offset() < first {
            let message =
                format!("the batch at position {position} has base offset {first}, expected {} or more", at.next);
            problems.push(problem(path, message));
        }
        if batch.leader_epoch() < at.epoch {
            let message =
                format!("the leader epoch at offset {first} is {}, down from {}", batch.leader_epoch(), at.epoch);
            problems.push(problem(path, message));
        }
        while let Some((offset, entry_position)) = entries.next_if(|(_, entry_position)| *entry_position <= position) {
            match *entry_position == position && *offset >= batch.last_offset() {
                true => pending_entry = Some((*offset, *entry_position)),
                false => drop(wrong_entry.get_or_insert((*offset, *entry_position))),
            }
        }
        // Before 4.0, Apache Kafka wrote one index entry for an append of several batches. The entry has the position
        // of the first batch, but the last offset of the last batch. So keep the entry pending, and check its offset
        // when the scan reaches that offset.
        if let Some(entry) = pending_entry.take_if(|(offset, _)| *offset <= batch.last_offset())
            && entry.0 != batch.last_offset()
        {
            wrong_entry.get_or_insert(entry);
        }
        derived.compare(&batch);
        at.is_sparse |= at.next.plus(batch.count().into()) < batch.next_offset();
        (at.next, at.epoch) = (batch.next_offset().max(at.next), batch.leader_epoch());
        Ok(ControlFlow::Continue(()))
    };
    let (end, error) = inspect::for_each_batch(path, visit)?;
    if let Some(error) = error {
        let repair = if is_last { "; the broker will truncate the log there at startup" } else { "" };
        problems.push(problem(path, format!("no batch at position {end}: {error}{repair}")));
    }
    // Report that the indexes or the leader epochs contradict the batches only if the batches are undamaged. Otherwise
    // the damaged batches may be the cause of the mismatch.
    if problems.is_empty() {
        problems = derived.finish(at.next);
    }
    if let Some((offset, position)) = wrong_entry.or(pending_entry).or_else(|| entries.next().copied()) {
        let message =
            format!("the entry for offset {offset} points to position {position}, but its batch is not there");
        problems.push(problem(&index_path, message));
    }
    let time_path = path.with_extension("timeindex");
    let times = if_there(inspect::time_index(&time_path, base))?;
    let in_order =
        |(before, after): (&(Timestamp, Offset), &(Timestamp, Offset))| before.0 <= after.0 && before.1 <= after.1;
    let is_sorted = times.iter().zip(times.iter().skip(1)).all(in_order);
    if !is_sorted || times.iter().any(|(_, offset)| *offset < base || *offset >= at.next) {
        problems.push(problem(&time_path, "its entries are out of order or point outside the segment"));
    }
    let txn_path = path.with_extension("txnindex");
    if let Err(error) = inspect::aborted_txns(&txn_path) {
        problems.push(problem(&txn_path, error));
    }
    Ok(problems)
}

/// Checks a leader epoch checkpoint, a producer snapshot or a metadata snapshot. Ignores other files.
fn other(entry: &DirEntryInfo, end: Offset) -> io::Result<Option<Problem>> {
    let path = &entry.path;
    if entry.name == "leader-epoch-checkpoint" {
        return Ok(match EpochCache::from_checkpoint(&String::from_utf8_lossy(&host::fs::read(path)?)) {
            Err(error) => Some(problem(path, error)),
            Ok(epochs) => {
                let beyond = epochs.latest().filter(|(_, start)| *start > end);
                beyond.map(|(epoch, start)| {
                    problem(path, format!("epoch {epoch} starts at {start}, after the log's end {end}"))
                })
            }
        });
    }
    if let Some((offset, "snapshot")) = parse_file_name(&entry.name) {
        let producers = Producers::from_snapshot(&host::fs::read(path)?, offset, Timestamp(0), i64::MAX);
        return Ok(producers.err().map(|error| problem(path, error)));
    }
    // A `.checkpoint` file is a KRaft metadata snapshot: check the CRC of each batch.
    if entry.name.ends_with(".checkpoint") {
        let mut invalid = None;
        let (end, error) = inspect::for_each_batch(path, |position, batch| {
            invalid = batch.check_crc().err().map(|error| (position, error));
            Ok(if invalid.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })?;
        let invalid = invalid.or_else(|| error.map(|error| (end, error)));
        return Ok(invalid.map(|(position, error)| problem(path, format!("the batch at position {position}: {error}"))));
    }
    Ok(None)
}

/// Treats a missing index as empty: the broker rebuilds it at startup.
pub(super) fn if_there<T>(entries: io::Result<Vec<T>>) -> io::Result<Vec<T>> {
    match entries {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        entries => entries,
    }
}
