//! The journal: the entries that voters replicate (Raft's log), kept on disk until their records are durable in the
//! metadata log.

mod files;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeBounds;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use host::sync::{Mutex, RwLock};
use model::Timestamp;
use model::batch::Batches;
use openraft::entry::RaftEntry;

use super::entry::{self, Entry, LogId};
use super::position::{ApplyResult, OffsetAndEpoch, synthetic_position};
use files::Files;
pub(crate) use files::{inspect, set_aside};

/// A file is rolled at this size in bytes, so that old files can be deleted.
const ROLL: u64 = 1024 * 1024;

/// An entry, and the position at which the metadata log ends once the entry is applied.
#[derive(Clone, Debug)]
pub(crate) struct StoredEntry {
    pub(crate) entry: Entry,
    pub(crate) after: OffsetAndEpoch,
    pub(crate) result: ApplyResult,
}

/// An entry, and the state of the metadata log after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Point {
    pub(crate) id: LogId,
    pub(crate) position: OffsetAndEpoch,
    /// The timestamp of the metadata log's last batch at this point; zero or negative if unknown. It tells apart
    /// different batches that have the same offsets and epoch. A timestamp is used because both the log and its
    /// snapshots store it.
    pub(crate) timestamp: Timestamp,
}

/// What a journal has at an index.
pub(crate) enum Place {
    /// The index is before the base, whose id and position are given.
    Purged(LogId, OffsetAndEpoch),
    /// An entry, or the base. The timestamp is unknown if no entry up to this one has records.
    At(Point),
    /// The journal ends earlier.
    AfterEnd,
}

/// The Raft entries after the base, which is the last purged entry. Reads come from memory.
pub(crate) struct Journal {
    files: Mutex<Files>,
    /// True if this node is the only voter. In that case, entries without records are buffered and written later.
    only_voter: AtomicBool,
    memory: RwLock<Memory>,
}

/// The entries in memory. They are few, because applied entries are purged.
#[derive(Default)]
struct Memory {
    /// The last purged entry, and the end of the metadata log after it.
    base: (Option<LogId>, OffsetAndEpoch),
    entries: BTreeMap<u64, StoredEntry>,
    bytes: usize,
}

impl Journal {
    /// Opens the journal of a directory, and truncates a torn write at its end. Ignores entries up to and including
    /// `base`. Fails with `InvalidData` if the journal is damaged anywhere else.
    pub(crate) fn open(dir: &Path, base: (Option<LogId>, OffsetAndEpoch)) -> io::Result<Self> {
        Self::open_rolling(dir, base, ROLL)
    }

    fn open_rolling(dir: &Path, base: (Option<LogId>, OffsetAndEpoch), roll: u64) -> io::Result<Self> {
        let (mut files, mut found) = Files::open(dir, roll)?;
        let mut memory = Memory { base, ..Memory::default() };
        let first = base.0.map_or(0, |id| id.index + 1);
        for (expected, (index, entry)) in (first..).zip(found.split_off(&first)) {
            // Stop at a gap in the indexes: the entries after it were written before a snapshot was installed.
            if index != expected {
                break;
            }
            // A node can crash after it has stored a leader's snapshot, which is then the base, and before it has
            // removed the entries that conflict with it. An entry of an earlier term cannot follow the base in any log.
            if base.0.is_some_and(|base| entry::term(&entry.log_id) < entry::term(&base)) {
                files.truncate(index)?;
                break;
            }
            memory.insert(entry);
        }
        Ok(Self { files: Mutex::new(files), only_voter: AtomicBool::new(false), memory: RwLock::new(memory) })
    }

    /// Tells the journal that this node is the only voter. From then on, a blank entry (one without records or
    /// voters) is not written at once, but with the next entry that is not blank. This ends when a voter is added.
    pub(crate) fn set_only_voter(&self) {
        self.only_voter.store(true, Ordering::Relaxed);
    }

    /// Deletes the journal of a directory.
    pub(crate) fn remove(dir: &Path) -> io::Result<()> {
        files::remove(dir)
    }

    /// Returns true if a directory has a journal.
    pub(crate) fn exists(dir: &Path) -> io::Result<bool> {
        Ok(!files::names(dir)?.is_empty())
    }

    /// Deletes all entries, and restarts the journal after `base`.
    pub(crate) fn restart(&self, base: (Option<LogId>, OffsetAndEpoch)) -> io::Result<()> {
        self.files.lock().clear()?;
        *self.memory.write() = Memory { base, ..Memory::default() };
        Ok(())
    }

    /// Appends entries. They are on disk when this returns, unless this node is the only voter and none of them has
    /// records.
    pub(crate) fn append(&self, entries: Vec<Entry>) -> io::Result<()> {
        debug_assert!(
            entries.is_sorted_by(|one, next| entry::follows(&one.log_id, &next.log_id)),
            "entries should have no gaps, and their terms should only rise"
        );
        let mut files = self.files.lock();
        if entries.iter().filter_map(Entry::get_membership).any(|voters| voters.voter_ids().count() > 1) {
            self.only_voter.store(false, Ordering::Relaxed);
        }
        let all_blank = entries.iter().all(|entry| matches!(entry.payload, openraft::EntryPayload::Blank));
        if all_blank && self.only_voter.load(Ordering::Relaxed) {
            files.append_deferred(&entries);
        } else {
            files.append(&entries)?;
        }
        drop(files);
        let mut memory = self.memory.write();
        entries.into_iter().for_each(|entry| memory.insert(entry));
        Ok(())
    }

    /// Truncates the journal: removes the entries from `since` on.
    pub(crate) fn truncate(&self, since: u64) -> io::Result<()> {
        self.files.lock().truncate(since)?;
        let mut memory = self.memory.write();
        let truncated = memory.entries.split_off(&since);
        memory.bytes -= truncated.values().map(|stored| entry::size(&stored.entry)).sum::<usize>();
        Ok(())
    }

    /// Purges entries up to and including `base` from memory, and deletes files that hold only such entries. The caller
    /// must already have made their records durable.
    pub(crate) fn purge_upto(&self, base: (LogId, OffsetAndEpoch)) -> io::Result<()> {
        let mut memory = self.memory.write();
        if memory.base.0 >= Some(base.0) {
            return Ok(());
        }
        memory.base = (Some(base.0), base.1);
        let kept = memory.entries.split_off(&(base.0.index + 1));
        memory.entries = kept;
        memory.bytes = memory.entries.values().map(|stored| entry::size(&stored.entry)).sum();
        drop(memory);
        self.files.lock().purge_upto(base.0.index)
    }

    /// Returns the last purged entry, and the end of the metadata log after it.
    pub(crate) fn base(&self) -> (Option<LogId>, OffsetAndEpoch) {
        self.memory.read().base
    }

    /// Returns the id of the last entry, even if that entry has been purged.
    pub(crate) fn last(&self) -> Option<LogId> {
        let memory = self.memory.read();
        memory.entries.last_key_value().map_or(memory.base.0, |(_, stored)| Some(stored.entry.log_id))
    }

    /// Returns true if the last entry, purged or not, is from the leader's term or a later one. An entry from the
    /// leader's term proves that the journal matches the leader's log up to that entry (Raft's log matching property).
    pub(crate) fn has_entries_since(&self, leader_term: u64) -> bool {
        // Ignore a synthetic entry (a placeholder for a log that this node had before it became a voter), because no
        // leader has sent it. On a node that used to be an observer, that entry can even have the current term.
        let last = self.last().filter(|last| synthetic_position(*last).is_none());
        last.is_some_and(|last| entry::term(&last) >= leader_term)
    }

    /// Returns the end of the metadata log once all entries are applied.
    pub(crate) fn end(&self) -> OffsetAndEpoch {
        self.memory.read().end()
    }

    /// Returns the entries in `range`, up to `limit` bytes in total. The first entry is returned whatever its size.
    pub(crate) fn read(&self, range: impl RangeBounds<u64>, limit: usize) -> Vec<Entry> {
        let memory = self.memory.read();
        let mut size = 0;
        let within = memory.entries.range(range).map(|(_, stored)| &stored.entry).take_while(|entry| {
            let first = size == 0;
            size += entry::size(entry);
            first || size <= limit
        });
        within.cloned().collect()
    }

    /// Returns all entries.
    pub(crate) fn entries(&self) -> Vec<StoredEntry> {
        self.memory.read().entries.values().cloned().collect()
    }

    /// Returns the end of the metadata log after an entry; `None` if the entry is unknown.
    pub(crate) fn position_of(&self, id: LogId) -> Option<OffsetAndEpoch> {
        let memory = self.memory.read();
        match memory.entries.get(&id.index) {
            Some(stored) => (stored.entry.log_id == id).then_some(stored.after),
            None => (memory.base.0 == Some(id)).then_some(memory.base.1),
        }
    }

    /// Returns what the journal has at an index.
    pub(crate) fn place_of(&self, index: u64) -> Place {
        let memory = self.memory.read();
        match (memory.entries.get(&index), memory.base) {
            (Some(stored), _) => Place::At(memory.point(stored)),
            (None, (Some(id), position)) if index < id.index => Place::Purged(id, position),
            (None, (Some(id), position)) if index == id.index => {
                Place::At(Point { id, position, timestamp: Timestamp::NONE })
            }
            _ => Place::AfterEnd,
        }
    }

    /// Returns the points of all entries after `id`.
    pub(crate) fn points_after(&self, id: Option<LogId>) -> Vec<Point> {
        let memory = self.memory.read();
        memory.entries.range(id.map_or(0, |id| id.index + 1)..).map(|(_, stored)| memory.point(stored)).collect()
    }

    /// Returns the index up to which entries must be purged to shrink the journal to at most `count` entries and
    /// `bytes` bytes; `None` if it is already within both limits.
    pub(crate) fn purgeable(&self, count: usize, bytes: usize) -> Option<u64> {
        let memory = self.memory.read();
        if memory.entries.len() <= count && memory.bytes <= bytes {
            return None;
        }
        let (mut count_left, mut bytes_left) = (count, bytes);
        for (index, stored) in memory.entries.iter().rev() {
            let size = entry::size(&stored.entry);
            if count_left == 0 || bytes_left < size {
                return Some(*index);
            }
            (count_left, bytes_left) = (count_left - 1, bytes_left - size);
        }
        None
    }
}

impl Memory {
    fn end(&self) -> OffsetAndEpoch {
        self.entries.last_key_value().map_or(self.base.1, |(_, stored)| stored.after)
    }

    fn point(&self, stored: &StoredEntry) -> Point {
        let id = stored.entry.log_id;
        let timestamp =
            self.entries.range(..=id.index).rev().find_map(|(_, it)| match (&it.entry.payload, it.result) {
                (openraft::EntryPayload::Normal(proposal), ApplyResult::Appended(_)) => {
                    Batches::new(&proposal.bytes).flatten().last().map(|batch| batch.max_timestamp())
                }
                _ => None,
            });
        Point { id, position: stored.after, timestamp: timestamp.unwrap_or(Timestamp::NONE) }
    }

    fn insert(&mut self, entry: Entry) {
        let (after, result) = self.end().after(&entry);
        self.bytes += entry::size(&entry);
        self.entries.insert(entry.log_id.index, StoredEntry { entry, after, result });
    }
}
