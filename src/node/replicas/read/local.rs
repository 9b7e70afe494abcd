//! Reads records from the local disk. This file decides whether such a read needs a permit for the disk, whether it is
//! limited to the page cache, and whether its batches are checked for damage before they are sent.

use model::Offset;
use storage::log::{Boundary, Log, ReadError, Slice, Verify};

use super::{Batches, Purpose, Records, Wanted};
use crate::throttles::ReadChecks;

/// Calls `read` while holding a turn (a permit) to read from the log's disk. If no permit is free, `read` runs anyway,
/// but gets only what is in the page cache. The newest records are usually cached, so their readers do not wait for
/// readers of old records.
pub fn in_turn<T>(log: &Log, read: impl FnOnce() -> T) -> T {
    match log.disk().reads.try_take() {
        Some(_turn) => read(),
        None => host::fs::only_cached(read),
    }
}

pub(super) fn read(log: &Log, wanted: &Wanted, checks: &ReadChecks) -> Result<Option<Records>, ReadError> {
    let now = host::clock::now();
    let choose_check = |slice: &Slice| match (checks, wanted.purpose) {
        (ReadChecks::All, _) | (_, Purpose::Repair | Purpose::Search) => Verify::Everything,
        _ if log.is_fresh(slice.from, now) => Verify::Nothing,
        (_, Purpose::Follower) => Verify::Everything,
        (ReadChecks::Within(rate), Purpose::Consumer) if rate.try_take(slice.len as usize) => Verify::Everything,
        (ReadChecks::Within(_), Purpose::Consumer) => Verify::Stale,
        (ReadChecks::None, Purpose::Consumer) => Verify::Nothing,
    };
    let read = || {
        let slice = log.read_on(wanted.offsets.clone(), wanted.size, now, choose_check)?;
        if slice.len == 0 {
            return Ok(None);
        }
        let aborted = if wanted.with_aborted { log.aborted_in(&slice)? } else { Vec::new() };
        let next_offset = (!slice.ends_at_roll).then_some(slice.next_offset);
        // A response keeps its files open until it is sent, and it may have more partitions than the process may open
        // files. So copy the batches to memory when file descriptors are scarce. If the copy fails, for example after a
        // truncation, keep the file range: the response then fails when it is sent.
        let copy = storage::log::are_files_scarce().then(|| slice.read_all().ok()).flatten();
        let is_known_ordinary = slice.is_known_ordinary;
        let batches = copy.map_or(Batches::File(slice), Batches::Memory);
        Ok(Some(Records { is_known_ordinary, ..Records::new(batches, aborted, next_offset) }))
    };
    if wanted.offsets.is_empty() { read() } else { in_turn(log, read) }
}

pub(super) fn boundaries(log: &Log, batches: &Batches, upto: Offset) -> Result<Vec<Boundary>, ReadError> {
    batches.boundaries(upto).or_else(|error| {
        // Read the batches again with checks, so that the log finds the damaged one and has it repaired.
        if let Batches::File(slice) = batches {
            let good = log.read_checked(slice.from..slice.next_offset, slice.len as usize)?;
            log.read_checked(good.next_offset..slice.next_offset, 0)?;
        }
        Err(error.into())
    })
}
