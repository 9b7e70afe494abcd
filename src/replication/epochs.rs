//! Leader epochs of a log with their start offsets (KIP-101, `LeaderEpochFileCache`), and their checkpoint file.

use std::collections::BTreeMap;
use std::fmt::Write;

use model::{LeaderEpoch, Offset};

/// The start offset of each leader epoch in a log. Epochs and offsets both increase.
///
/// Mutating methods that return `bool` return true if the cache changed. The caller must then write the checkpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EpochCache {
    starts: BTreeMap<LeaderEpoch, Offset>,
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
        while let Some(last) = self.starts.last_entry() {
            if *last.key() < epoch && *last.get() < start {
                break;
            }
            last.remove();
        }
        self.starts.insert(epoch, start);
        debug_assert!(
            self.latest_epoch() == Some(epoch)
                && self.starts.values().rev().nth(1).is_none_or(|before| *before < start),
            "leader epochs and their start offsets should rise together"
        );
        true
    }

    /// Returns the latest epoch and its start offset.
    pub fn latest(&self) -> Option<(LeaderEpoch, Offset)> {
        self.starts.last_key_value().map(|(e, o)| (*e, *o))
    }

    /// Returns the latest epoch, or `None` if the cache is empty.
    pub fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.latest().map(|(epoch, _)| epoch)
    }

    /// Returns the oldest epoch that still has offsets in the log, and its start offset.
    pub fn earliest(&self) -> Option<(LeaderEpoch, Offset)> {
        self.starts.first_key_value().map(|(e, o)| (*e, *o))
    }

    /// Returns the largest epoch below `epoch`.
    pub fn previous_epoch(&self, epoch: LeaderEpoch) -> Option<LeaderEpoch> {
        self.starts.range(..epoch).next_back().map(|(e, _)| *e)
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
        let after = (std::ops::Bound::Excluded(epoch), std::ops::Bound::Unbounded);
        match self.starts.range(after).next() {
            None => (LeaderEpoch::NONE, Offset::NONE),
            Some((_, end)) => {
                let floor = self.starts.range(..=epoch).next_back().map_or(epoch, |(e, _)| *e);
                (floor, *end)
            }
        }
    }

    /// Makes `epoch` that of `offsets`, against the entries that say otherwise. Later epochs then begin after them.
    pub fn correct(&mut self, epoch: LeaderEpoch, offsets: std::ops::Range<Offset>) {
        let known = std::mem::take(&mut self.starts);
        for (earlier, start) in known.range(..=epoch).filter(|(_, start)| **start <= offsets.start) {
            self.assign(*earlier, *start);
        }
        self.assign(epoch, offsets.start);
        for (later, start) in known.iter().filter(|(later, _)| **later > epoch) {
            self.assign(*later, offsets.end.max(*start));
        }
    }

    /// Returns the epoch of the record at `offset`, or `None` if no known epoch starts at or before `offset`.
    pub fn epoch_for_offset(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.starts.iter().take_while(|(_, start)| **start <= offset).last().map(|(epoch, _)| *epoch)
    }

    /// Removes epochs that lie entirely below `start`, the new log start offset. The epoch that contains this offset is
    /// trimmed to begin there.
    pub fn truncate_from_start(&mut self, start: Offset) -> bool {
        let mut spanning = None;
        let mut changed = false;
        while let Some(first) = self.starts.first_entry().filter(|first| *first.get() <= start) {
            changed |= spanning.is_some() || *first.get() != start;
            spanning = Some(first.remove_entry().0);
        }
        if let Some(epoch) = spanning {
            self.starts.insert(epoch, start);
        }
        debug_assert!(
            self.earliest().is_none_or(|(_, first)| first >= start),
            "no leader epoch should start below the log start offset"
        );
        changed
    }

    /// Removes epochs that start at or above the new log end offset.
    pub fn truncate_from_end(&mut self, end: Offset) -> bool {
        let before = self.starts.len();
        if end.0 >= 0 {
            while let Some(last) = self.starts.last_entry().filter(|last| *last.get() >= end) {
                last.remove();
            }
        }
        self.starts.len() != before
    }

    /// Removes all entries.
    pub fn clear(&mut self) {
        self.starts.clear();
    }

    /// Returns true if there are no entries.
    pub fn is_empty(&self) -> bool {
        self.starts.is_empty()
    }

    /// Returns all epochs with their start offsets, oldest first.
    pub fn entries(&self) -> impl Iterator<Item = (LeaderEpoch, Offset)> + '_ {
        self.starts.iter().map(|(e, o)| (*e, *o))
    }

    /// Encodes the content of `leader-epoch-checkpoint` (`LeaderEpochCheckpointFile`, version 0).
    pub fn to_checkpoint(&self) -> String {
        let mut text = format!("0\n{}\n", self.starts.len());
        for (epoch, start) in &self.starts {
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
