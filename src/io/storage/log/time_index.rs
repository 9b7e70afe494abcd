//! The `.timeindex` file, which maps timestamps to offsets, with twelve bytes per entry (`TimeIndex`).

use model::{Offset, Timestamp};

use super::index::{Entry, Index};

/// An index entry: the segment's largest timestamp so far, and the last offset of the batch with that timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TimeEntry {
    pub(super) timestamp: Timestamp,
    pub(super) offset: Offset,
}

impl Entry for TimeEntry {
    const LEN: usize = 12;

    fn write(self, base: Offset, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.timestamp.0.to_be_bytes());
        out.extend_from_slice(&((self.offset.0 - base.0) as i32).to_be_bytes());
    }

    fn read(bytes: &[u8], base: Offset) -> Option<Self> {
        let timestamp = i64::from_be_bytes(*bytes.first_chunk()?);
        let relative = i32::from_be_bytes(*bytes.get(8..)?.first_chunk()?);
        Some(Self { timestamp: Timestamp(timestamp), offset: base.plus(i64::from(relative)) })
    }
}

impl Index<TimeEntry> {
    /// Adds an entry if its timestamp is larger than the last entry's timestamp.
    pub(super) fn push_if_larger(&mut self, entry: TimeEntry) {
        if entry.timestamp > self.last().map_or(Timestamp::NONE, |last| last.timestamp) {
            self.push(entry);
        }
    }
}
