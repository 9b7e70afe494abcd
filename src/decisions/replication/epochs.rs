//! Leader epochs of a log with their start offsets (KIP-101, `LeaderEpochFileCache`), and their checkpoint file.

use std::fmt::Write;
use std::sync::Arc;

use model::{LeaderEpoch, Offset};

/// The start offset of each leader epoch in a log. Epochs and offsets both increase.
///
/// Mutating methods that return `bool` return true if the cache changed. The caller must then write the checkpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EpochCache {
    /// Clones share this list, which keeps cloning cheap. The cache is cloned each time that batches are checked for
    /// damage. And the list can be long, because a compacted log never drops an epoch.
    starts: Arc<Vec<(LeaderEpoch, Offset)>>,
}

/// An unreadable `leader-epoch-checkpoint`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CheckpointError {
    /// The version is not 0.
    #[error("unsupported checkpoint version {0}; only version 0 is supported")]
    Version(i64),
    /// A malformed line.
    #[error("malformed line in the checkpoint: {0:?}")]
    Line(String),
    /// The count on the second line does not match the number of entries.
    #[error("the checkpoint has {found} entries, expected {expected}")]
    Count {
        /// The number of entries that the file declares.
        expected: i64,
        /// The actual number.
        found: usize,
    },
}

impl EpochCache {
    /// Adds `epoch`, which starts at `start`. Removes entries that contradict it: those with an equal or higher epoch
    /// or start offset. Does nothing if an argument is negative, or if `epoch` is already the latest epoch and begins
    /// at or before `start`.
    pub fn assign(&mut self, epoch: LeaderEpoch, start: Offset) -> bool {
        if epoch.0 < 0 || start.0 < 0 {
            return false;
        }
        if self.latest().is_some_and(|(latest, from)| epoch == latest && start >= from) {
            return false;
        }
        let starts = Arc::make_mut(&mut self.starts);
        starts.truncate(starts.partition_point(|(known, from)| *known < epoch && *from < start));
        starts.push((epoch, start));
        debug_assert!(
            self.latest_epoch() == Some(epoch)
                && self.starts.iter().rev().nth(1).is_none_or(|(_, before)| *before < start),
            "leader epochs and their start offsets should rise together"
        );
        true
    }

    /// Returns the latest epoch and its start offset.
    pub fn latest(&self) -> Option<(LeaderEpoch, Offset)> {
        self.starts.last().copied()
    }

    /// Returns the latest epoch, or `None` if the cache is empty.
    pub fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.latest().map(|(epoch, _)| epoch)
    }

    /// Returns the oldest epoch that still has offsets in the log, and its start offset.
    pub fn earliest(&self) -> Option<(LeaderEpoch, Offset)> {
        self.starts.first().copied()
    }

    /// Returns the largest epoch below `epoch`.
    pub fn previous_epoch(&self, epoch: LeaderEpoch) -> Option<LeaderEpoch> {
        self.epoch_before(self.starts.partition_point(|(known, _)| *known < epoch))
    }

    /// Returns the largest known epoch at or below `epoch`, and its exclusive end offset
    /// (`LeaderEpochFileCache.endOffsetFor`). The latest epoch ends at `log_end`. If all known epochs are higher,
    /// returns `epoch` itself and the start offset of the earliest one.
    ///
    /// Returns `(NONE, NONE)` if `epoch` is above the latest epoch, or the cache is empty.
    pub fn end_offset_for(&self, epoch: LeaderEpoch, log_end: Offset) -> (LeaderEpoch, Offset) {
        if epoch == LeaderEpoch::NONE {
            return (LeaderEpoch::NONE, Offset::NONE);
        }
        if self.latest_epoch() == Some(epoch) {
            return (epoch, log_end);
        }
        let after = self.starts.partition_point(|(known, _)| *known <= epoch);
        match self.starts.get(after) {
            None => (LeaderEpoch::NONE, Offset::NONE),
            Some((_, end)) => (self.epoch_before(after).unwrap_or(epoch), *end),
        }
    }

    /// Assigns `epoch` to the records at `offsets`, and overrides the entries that contradict this. A later epoch that
    /// began before the end of `offsets` is moved to begin there.
    pub fn correct(&mut self, epoch: LeaderEpoch, offsets: std::ops::Range<Offset>) {
        let known = std::mem::take(&mut self.starts);
        for (earlier, start) in known.iter().filter(|(earlier, start)| *earlier <= epoch && *start <= offsets.start) {
            self.assign(*earlier, *start);
        }
        self.assign(epoch, offsets.start);
        for (later, start) in known.iter().filter(|(later, _)| *later > epoch) {
            self.assign(*later, offsets.end.max(*start));
        }
    }

    /// Returns the epoch of the record at `offset`, or `None` if no known epoch starts at or before `offset`.
    pub fn epoch_for_offset(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.epoch_before(self.starts.partition_point(|(_, start)| *start <= offset))
    }

    /// Returns the epoch of the entry before the one at `index`.
    fn epoch_before(&self, index: usize) -> Option<LeaderEpoch> {
        let (epoch, _) = self.starts.get(index.checked_sub(1)?)?;
        Some(*epoch)
    }

    /// Removes epochs that lie entirely below `start`, the new log start offset. The epoch that contains this offset is
    /// trimmed to begin there.
    pub fn truncate_from_start(&mut self, start: Offset) -> bool {
        let begun = self.starts.partition_point(|(_, from)| *from <= start);
        let Some(spanning) = self.epoch_before(begun) else { return false };
        if self.earliest() == Some((spanning, start)) {
            return false;
        }
        Arc::make_mut(&mut self.starts).splice(..begun, [(spanning, start)]);
        debug_assert!(
            self.earliest().is_none_or(|(_, first)| first >= start),
            "no leader epoch should start below the log start offset"
        );
        true
    }

    /// Removes epochs that start at or above the new log end offset.
    pub fn truncate_from_end(&mut self, end: Offset) -> bool {
        let kept = self.starts.partition_point(|(_, start)| *start < end);
        if end.0 < 0 || kept == self.starts.len() {
            return false;
        }
        Arc::make_mut(&mut self.starts).truncate(kept);
        true
    }

    /// Removes all entries.
    pub fn clear(&mut self) {
        self.starts = Arc::default();
    }

    /// Returns true if there are no entries.
    pub fn is_empty(&self) -> bool {
        self.starts.is_empty()
    }

    /// Returns all epochs with their start offsets, oldest first.
    pub fn entries(&self) -> impl Iterator<Item = (LeaderEpoch, Offset)> + '_ {
        self.starts.iter().copied()
    }

    /// Encodes the content of `leader-epoch-checkpoint` (`LeaderEpochCheckpointFile`, version 0).
    pub fn to_checkpoint(&self) -> String {
        let mut text = format!("0\n{}\n", self.starts.len());
        for (epoch, start) in self.entries() {
            // Ignore the result: writing to a String cannot fail.
            let _ = writeln!(text, "{epoch} {start}");
        }
        text
    }

    /// Decodes the content of `leader-epoch-checkpoint`. An empty file has no entries.
    pub fn from_checkpoint(text: &str) -> Result<Self, CheckpointError> {
        let line_error = |line: &str| CheckpointError::Line(line.to_owned());
        let number = |line: &str| line.parse::<i64>().map_err(|_| line_error(line));
        let mut lines = text.lines();
        let mut cache = Self::default();
        let Some(version) = lines.next() else { return Ok(cache) };
        match number(version)? {
            0 => {}
            other => return Err(CheckpointError::Version(other)),
        }
        let Some(count) = lines.next() else { return Ok(cache) };
        let expected = number(count)?;
        let mut found = 0;
        for line in lines {
            let mut words = line.split_ascii_whitespace();
            let (Some(epoch), Some(start), None) = (words.next(), words.next(), words.next()) else {
                return Err(line_error(line));
            };
            let epoch = epoch.parse::<i32>().map_err(|_| line_error(line))?;
            let start = start.parse::<i64>().map_err(|_| line_error(line))?;
            cache.assign(LeaderEpoch(epoch), Offset(start));
            found += 1;
        }
        if expected != found as i64 {
            return Err(CheckpointError::Count { expected, found });
        }
        Ok(cache)
    }
}

#[cfg(test)]
mod tests;
