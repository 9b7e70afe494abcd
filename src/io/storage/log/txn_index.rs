//! A segment's `.txnindex` file (`TransactionIndex`, KIP-98). It lists each transaction whose abort marker is in that
//! segment.

use std::io;
use std::path::Path;

use bytes::{Buf, BufMut};
use host::fs::File;
use model::{Offset, ProducerId};
use replication::producers::CompletedTxn;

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
        parse().ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "malformed transaction index entry"))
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
}
