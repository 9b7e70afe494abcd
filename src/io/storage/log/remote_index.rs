//! Searches the indexes of a segment in remote storage, which are in memory (`RemoteIndexCache.Entry`).
//!
//! Every function fails with `InvalidData` if the bytes are not whole entries.

use std::io;

use model::{Offset, Timestamp};

use super::index::Entry;
use super::offset_index::OffsetEntry;
use super::time_index::TimeEntry;
use super::txn_index::{self, AbortedTxn};

/// Returns the position of a batch at or shortly before `offset`, in the segment with the base offset `base`.
pub fn position_before(offset_index: &[u8], base: Offset, offset: Offset) -> io::Result<u64> {
    let entry = floor(offset_index, base, |entry: &OffsetEntry| entry.last_offset <= offset)?;
    Ok(entry.map_or(0, |entry| entry.position))
}

/// Returns an offset at or before the first batch that has a timestamp of at least `timestamp`.
pub fn offset_before(time_index: &[u8], base: Offset, timestamp: Timestamp) -> io::Result<Offset> {
    let entry = floor(time_index, base, |entry: &TimeEntry| entry.timestamp <= timestamp)?;
    Ok(entry.map_or(base, |entry| entry.offset))
}

/// Returns the transactions that were aborted in a segment, in the order of their markers.
pub fn aborted(txn_index: &[u8]) -> io::Result<Vec<AbortedTxn>> {
    txn_index::parse(txn_index)
}

/// Returns the last entry for which `before` is true. It must be true for a prefix of the index only.
fn floor<E: Entry>(index: &[u8], base: Offset, before: impl Fn(&E) -> bool) -> io::Result<Option<E>> {
    let damaged = || io::Error::new(io::ErrorKind::InvalidData, "malformed index entry");
    if !index.len().is_multiple_of(E::LEN) {
        return Err(damaged());
    }
    let (mut low, mut high, mut found) = (0, index.len() / E::LEN, None);
    while low < high {
        let middle = low + (high - low) / 2;
        let entry = index.get(middle * E::LEN..).and_then(|bytes| E::read(bytes, base)).ok_or_else(damaged)?;
        if before(&entry) {
            (low, found) = (middle + 1, Some(entry));
        } else {
            high = middle;
        }
    }
    Ok(found)
}
