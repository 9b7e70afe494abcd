//! A segment's `.txnindex` file (`TransactionIndex`, KIP-98). It lists each transaction whose abort marker is in that
//! segment.

use std::io;
use std::ops::{ControlFlow, Range};
use std::path::Path;

use bytes::{Buf, BufMut};
use host::fs::File;
use model::{Offset, ProducerId};
use replication::producers::CompletedTxn;

use super::error::corrupt;

/// An aborted transaction. Its index entry is 34 bytes long and starts with a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedTxn {
    /// The producer id.
    pub producer_id: ProducerId,
    /// The first offset of the transaction.
    pub first_offset: Offset,
    /// The offset of the abort marker.
    pub last_offset: Offset,
    /// The last stable offset after the marker. All transactions later in the index start at or above this offset.
    pub last_stable_offset: Offset,
}

const VERSION: i16 = 0;
/// Size of an entry, in bytes.
pub(super) const ENTRY: usize = 34;
/// A search reads this many entries at a time.
const BLOCK: usize = 256;

impl From<CompletedTxn> for AbortedTxn {
    fn from(CompletedTxn { producer_id, first_offset, last_offset, last_stable_offset, .. }: CompletedTxn) -> Self {
        Self { producer_id, first_offset, last_offset, last_stable_offset }
    }
}

impl AbortedTxn {
    fn encode(self) -> [u8; ENTRY] {
        let mut bytes = [0; ENTRY];
        let mut out = bytes.as_mut_slice();
        out.put_i16(VERSION);
        out.put_i64(self.producer_id.0);
        out.put_i64(self.first_offset.0);
        out.put_i64(self.last_offset.0);
        out.put_i64(self.last_stable_offset.0);
        bytes
    }

    fn decode(mut bytes: &[u8]) -> io::Result<Self> {
        let mut parse = || -> Option<Self> {
            (bytes.try_get_i16().ok()? == VERSION).then_some(())?;
            Some(Self {
                producer_id: ProducerId(bytes.try_get_i64().ok()?),
                first_offset: Offset(bytes.try_get_i64().ok()?),
                last_offset: Offset(bytes.try_get_i64().ok()?),
                last_stable_offset: Offset(bytes.try_get_i64().ok()?),
            })
        };
        parse().ok_or_else(|| corrupt("malformed transaction index entry"))
    }
}

/// Reads all entries of a file. A missing file is treated as empty.
pub fn read(path: &Path) -> io::Result<Vec<AbortedTxn>> {
    match host::fs::read(path) {
        Ok(bytes) => parse(&bytes),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

/// Decodes the content of a file.
pub(super) fn parse(bytes: &[u8]) -> io::Result<Vec<AbortedTxn>> {
    bytes.chunks(ENTRY).map(AbortedTxn::decode).collect()
}

/// Adds the transactions that overlap `offsets` to `found` (`TransactionIndex.collectAbortedTxns`). Returns `Break` if
/// no later segment can have any more.
///
/// # Errors
/// `InvalidData` if the file ends within an entry, or if an entry that the search reads is malformed.
pub(super) fn search(file: &File, offsets: &Range<Offset>, found: &mut Vec<AbortedTxn>) -> io::Result<ControlFlow<()>> {
    let len = usize::try_from(file.len()?).map_err(io::Error::other)?;
    if !len.is_multiple_of(ENTRY) {
        return Err(corrupt("incomplete transaction index entry"));
    }
    let count = len / ENTRY;
    for first in (entries_to_skip(file, count, offsets.start)?..count).step_by(BLOCK) {
        for txn in read_entries(file, first..count.min(first + BLOCK))? {
            if txn.last_offset >= offsets.start && txn.first_offset < offsets.end {
                found.push(txn);
            }
            if txn.last_stable_offset >= offsets.end {
                return Ok(ControlFlow::Break(()));
            }
        }
    }
    Ok(ControlFlow::Continue(()))
}

/// Returns a number of leading entries whose markers are all below `from`. Unless the file is damaged, at most a
/// [`BLOCK`] of such entries is left over.
///
/// The entries are sorted by their markers, so this is a binary search. But the file has no checksum, and a damaged
/// offset that is too low must not make us skip intact entries: their records would pass for committed. So we skip up
/// to an entry only if it and the next one are both below `from`, and are in order, which a run of zeros is not.
fn entries_to_skip(file: &File, count: usize, from: Offset) -> io::Result<usize> {
    let (mut low, mut high) = (0, count);
    // Most consumers read the end of the log, so try the last block first.
    let mut at = count.saturating_sub(BLOCK);
    while high - low > BLOCK {
        match read_entries(file, at..at + 2)?[..] {
            [one, next] if one.last_offset < next.last_offset && next.last_offset < from => low = at,
            _ => high = at,
        }
        at = low.midpoint(high);
    }
    Ok(low)
}

fn read_entries(file: &File, entries: Range<usize>) -> io::Result<Vec<AbortedTxn>> {
    let mut bytes = vec![0; entries.len() * ENTRY];
    file.read_exact_at(&mut bytes, (entries.start * ENTRY) as u64)?;
    parse(&bytes)
}

/// Appends an entry; creates the file if needed.
pub(super) fn append(path: &Path, txn: AbortedTxn) -> io::Result<()> {
    let file = File::open_append_rw(path)?;
    let position = file.len()? / ENTRY as u64 * ENTRY as u64;
    file.write_all_at(&txn.encode(), position)
}

/// Replaces the file.
pub(super) fn replace(path: &Path, aborted: &[AbortedTxn]) -> io::Result<()> {
    host::fs::write_whole(path, &Vec::from_iter(aborted.iter().flat_map(|txn| txn.encode())))
}

/// Removes the transactions with markers at or after `end`.
pub(super) fn truncate(path: &Path, end: Offset) -> io::Result<()> {
    let kept = read(path)?.iter().take_while(|txn| txn.last_offset < end).count();
    File::open_append_rw(path)?.set_len((kept * ENTRY) as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_match_kafka() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("00000000000000000000.txnindex");
        assert!(read(&path).unwrap().is_empty());
        let txn = |first: i64, last: i64| AbortedTxn {
            producer_id: ProducerId(7),
            first_offset: Offset(first),
            last_offset: Offset(last),
            last_stable_offset: Offset(last + 1),
        };
        append(&path, txn(1, 5)).unwrap();
        append(&path, txn(2, 9)).unwrap();
        let bytes = host::fs::read(&path).unwrap();
        assert_eq!((bytes.len(), &bytes[..10]), (68, &[0u8, 0, 0, 0, 0, 0, 0, 0, 0, 7][..]));
        assert_eq!(read(&path).unwrap(), [txn(1, 5), txn(2, 9)]);
        truncate(&path, Offset(9)).unwrap();
        assert_eq!(read(&path).unwrap(), [txn(1, 5)]);
        host::fs::File::open_append_rw(&path).unwrap().set_len(40).unwrap();
        assert!(read(&path).is_err());
    }

    /// Returns an index of several blocks. Each transaction overlaps the next one.
    fn long_index() -> Vec<AbortedTxn> {
        let txn = |number: i64| AbortedTxn {
            producer_id: ProducerId(number),
            first_offset: Offset(10 * number),
            last_offset: Offset(10 * number + 15),
            last_stable_offset: Offset(10 * number + 10),
        };
        (0..4 * BLOCK as i64 + 7).map(txn).collect()
    }

    fn file_with(aborted: &[AbortedTxn]) -> (tempfile::NamedTempFile, File) {
        let path = tempfile::NamedTempFile::new().unwrap();
        let file = File::open_rw(path.path()).unwrap();
        file.write_all_at(&Vec::from_iter(aborted.iter().flat_map(|txn| txn.encode())), 0).unwrap();
        (path, file)
    }

    fn searched(file: &File, offsets: Range<i64>) -> io::Result<Vec<AbortedTxn>> {
        let mut found = Vec::new();
        let _ = search(file, &(Offset(offsets.start)..Offset(offsets.end)), &mut found)?;
        Ok(found)
    }

    /// Checks that searches find each of the entries that overlap their offsets.
    fn assert_finds_all(aborted: &[AbortedTxn]) {
        let (_path, file) = file_with(aborted);
        for from in (0..10 * aborted.len() as i64 + 400).step_by(397) {
            for upto in [from + 1, from + 3_000] {
                let mut expected = aborted.to_vec();
                expected.retain(|txn| txn.last_offset.0 >= from && txn.first_offset.0 < upto);
                assert_eq!(searched(&file, from..upto).unwrap(), expected, "{from}..{upto}");
            }
        }
    }

    #[test]
    fn a_search_finds_the_overlapping_transactions() {
        for count in [0, 1, BLOCK, BLOCK + 1, 4 * BLOCK + 7] {
            assert_finds_all(&long_index()[..count]);
        }
    }

    #[test]
    fn offsets_that_damage_has_lowered_hide_no_other_entry() {
        // A search reads these two entries first.
        let first = long_index().len() - BLOCK;
        for damaged in [first..first + 1, first + 1..first + 2, first - 5..first + 10] {
            let mut aborted = long_index();
            aborted[damaged].iter_mut().for_each(|txn| txn.last_offset = Offset(0));
            assert_finds_all(&aborted);
        }
    }

    #[test]
    fn a_search_reads_only_around_its_offsets_and_fails_on_damage_there() {
        let aborted = long_index();
        let end = 10 * aborted.len() as i64;
        let (_path, file) = file_with(&aborted);
        let malformed = 2 * BLOCK;
        file.write_all_at(&[1], (malformed * ENTRY) as u64).unwrap();
        assert_eq!(searched(&file, 0..1).unwrap(), aborted[..1]);
        assert_eq!(searched(&file, end..end + 1).unwrap(), aborted[aborted.len() - 1..]);
        let offset = aborted[malformed].first_offset.0;
        assert_eq!(searched(&file, offset..offset + 1).unwrap_err().kind(), io::ErrorKind::InvalidData);

        file.set_len((aborted.len() * ENTRY - 1) as u64).unwrap();
        assert_eq!(searched(&file, 0..1).unwrap_err().kind(), io::ErrorKind::InvalidData);
    }
}
