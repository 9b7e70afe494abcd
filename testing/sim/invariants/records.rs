//! Every record that a partition has ever committed. Replicas and consumers are compared with it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use history::{View, Written};
use model::batch::{self, Batch};

use super::segments::{Content, Stored};
use crate::cleanup::Cleanup;

/// A record that a replica has, or a consumer has got.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    pub offset: i64,
    key: Option<Vec<u8>>,
    /// The checksum of the value; `None` in a tombstone.
    value: Option<u32>,
    /// The first header, by which the history knows the record.
    label: Option<Written>,
}

#[derive(Debug)]
struct Entry {
    found: Found,
    producer: i64,
    timestamp: i64,
    fate: Fate,
    /// True if a copy has missed the tombstone or marker after which its source has removed this record.
    is_withdrawn: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    /// Outside of a transaction, or in a committed one.
    Valid,
    Open,
    Aborted,
    /// The marker of the transaction that began at `first`.
    Marker {
        first: i64,
    },
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Reader {
    Replica,
    Consumer { is_committed: bool },
}

/// A tombstone or a marker that a replica lacks, and what it must then lack as well.
#[derive(Debug)]
pub enum Deletion {
    Key { key: Vec<u8>, before: i64 },
    Transaction { producer: i64, offsets: Range<i64> },
}

/// The kind of a violation, and its evidence.
pub type Wrong = (&'static str, String);

pub struct Records {
    pub cleanup: Cleanup,
    entries: BTreeMap<i64, Entry>,
    /// The offset of each key's last valid record.
    latest: BTreeMap<Vec<u8>, i64>,
    /// The first offset of each producer's open transaction.
    open: BTreeMap<i64, i64>,
    /// The withdrawn records that a consumer would take for current ones.
    misleading: BTreeSet<i64>,
    /// True once a mirror has claimed that its copy lacks no delete.
    pub is_vouched_for: bool,
}

impl Found {
    pub fn new(offset: i64, record: &batch::Record<'_>) -> Self {
        let label = record.headers.iter().next().and_then(|header| Written::read(header.value?).ok());
        Self { offset, key: record.key.map(<[u8]>::to_vec), value: record.value.map(batch::crc32c), label }
    }

    pub fn all_in(batch: &Batch<'_>) -> Vec<Self> {
        let payload = batch::payload(batch, usize::MAX).expect("the batch is intact");
        let records = payload.records().map(|record| record.expect("the batch is intact"));
        records.map(|record| Self::new(batch.base_offset().0 + i64::from(record.offset_delta), &record)).collect()
    }
}

impl Deletion {
    /// Returns true if a replica needs the tombstone or marker as long as it has this batch.
    pub fn is_needed_by(&self, batch: &Batch<'_>) -> bool {
        match self {
            Self::Key { key, before } => {
                Found::all_in(batch).iter().any(|found| found.offset < *before && found.key.as_ref() == Some(key))
            }
            Self::Transaction { producer, offsets } => {
                batch.producer_id().0 == *producer && offsets.contains(&batch.base_offset().0)
            }
        }
    }
}

impl Records {
    pub fn new(cleanup: Cleanup) -> Self {
        Self {
            cleanup,
            entries: BTreeMap::new(),
            latest: BTreeMap::new(),
            open: BTreeMap::new(),
            misleading: BTreeSet::new(),
            is_vouched_for: false,
        }
    }

    /// Adds the next committed batch.
    pub fn add(&mut self, stored: &Stored, records: &[Found]) {
        let Stored { producer, timestamp, .. } = *stored;
        let fate = match stored.content {
            Content::Plain => Fate::Valid,
            Content::Control => Fate::Marker { first: stored.first },
            Content::Transactional => {
                self.open.entry(producer).or_insert(stored.first);
                Fate::Open
            }
            Content::Marker { commits, .. } => {
                self.decide(producer, commits);
                Fate::Marker { first: self.open.remove(&producer).unwrap_or(stored.first) }
            }
        };
        for found in records {
            if let Some(key) = found.key.as_ref().filter(|_| fate == Fate::Valid) {
                self.latest.insert(key.clone(), found.offset);
            }
            self.entries
                .insert(found.offset, Entry { found: found.clone(), producer, timestamp, fate, is_withdrawn: false });
        }
    }

    /// Notes the outcome of a producer's open transaction.
    pub fn decide(&mut self, producer: i64, commits: bool) {
        let Some(first) = self.open.get(&producer) else { return };
        for (offset, entry) in self.entries.range_mut(first..).filter(|(_, entry)| entry.producer == producer) {
            entry.fate = if commits { Fate::Valid } else { Fate::Aborted };
            if let Some(key) = entry.found.key.as_ref().filter(|_| commits) {
                let latest = self.latest.entry(key.clone()).or_default();
                *latest = (*offset).max(*latest);
            }
        }
    }

    /// Notes that a copy has missed a tombstone or marker. The values that needed it may go, and those from `start` on
    /// that would mislead a reader must.
    pub fn withdraw(&mut self, deletion: &Deletion, start: i64) {
        let is_affected = |entry: &&Entry| {
            let is_value = entry.found.value.is_some() && !matches!(entry.fate, Fate::Marker { .. });
            let offset = entry.found.offset;
            is_value
                && match deletion {
                    Deletion::Key { key, before } => entry.found.key.as_ref() == Some(key) && offset < *before,
                    Deletion::Transaction { producer, offsets } => {
                        entry.producer == *producer && offsets.contains(&offset)
                    }
                }
        };
        let mut affected = Vec::new();
        for entry in self.entries.values().filter(is_affected) {
            let is_current = entry.fate == Fate::Valid && !self.is_superseded(&entry.found);
            let misleads = is_current || matches!(deletion, Deletion::Transaction { .. });
            affected.push((entry.found.offset, misleads && entry.found.offset >= start));
        }
        for (offset, misleads) in affected {
            self.entries.entry(offset).and_modify(|entry| entry.is_withdrawn = true);
            if misleads {
                self.misleading.insert(offset);
            }
        }
    }

    /// Forgets the open transactions that have no record from `start` on.
    pub fn forget_open_below(&mut self, start: i64) {
        self.open = self.open_within(start..i64::MAX).into_iter().collect();
    }

    pub fn is_open(&self, producer: i64) -> bool {
        self.open.contains_key(&producer)
    }

    /// Returns the producers whose transaction has no committed marker, and has a record within `offsets`, each with
    /// the transaction's first offset.
    pub fn open_within(&self, offsets: Range<i64>) -> Vec<(i64, i64)> {
        let has_record = |producer: i64, first: i64| {
            self.within(offsets.start.max(first)..offsets.end).any(|entry| entry.producer == producer)
        };
        self.open.iter().map(|(id, first)| (*id, *first)).filter(|(id, first)| has_record(*id, *first)).collect()
    }

    fn within(&self, offsets: Range<i64>) -> impl Iterator<Item = &Entry> {
        self.entries.range(offsets.start..offsets.end.max(offsets.start)).map(|(_, entry)| entry)
    }

    fn is_superseded(&self, found: &Found) -> bool {
        let latest = found.key.as_ref().and_then(|key| self.latest.get(key));
        latest.is_some_and(|latest| *latest > found.offset)
    }

    fn may_be_compacted(&self, entry: &Entry) -> bool {
        let Cleanup { compacts, forgets_deletions, .. } = self.cleanup;
        match entry.fate {
            _ if entry.is_withdrawn => true,
            Fate::Valid if entry.found.value.is_none() && forgets_deletions => true,
            Fate::Valid => compacts && self.is_superseded(&entry.found),
            Fate::Open => false,
            Fate::Aborted => compacts,
            Fate::Marker { .. } => forgets_deletions,
        }
    }

    /// Returns the offsets of the records, other than markers, that compaction must keep.
    pub fn lasting(&self, offsets: Range<i64>) -> impl Iterator<Item = i64> {
        let data = self.within(offsets).filter(|entry| !matches!(entry.fate, Fate::Marker { .. }));
        data.filter(|entry| !self.may_be_compacted(entry)).map(|entry| entry.found.offset)
    }

    /// Returns the first offset whose record must still be there when the clocks show `now`.
    pub fn first_unexpired(&self, offsets: Range<i64>, now: i64) -> Option<i64> {
        let oldest = self.cleanup.retention_ms.map_or(i64::MIN, |ms| now - ms);
        let mut entries = self.within(offsets);
        entries.find(|entry| entry.timestamp >= oldest && !self.may_be_compacted(entry)).map(|entry| entry.found.offset)
    }

    /// Checks that `found` is what a reader must find at `offsets`. Returns the tombstones and markers that it lacks.
    pub fn check(&self, reader: Reader, offsets: Range<i64>, found: &[Found]) -> Result<Vec<Deletion>, Wrong> {
        let only_valid = reader == Reader::Consumer { is_committed: true };
        let mut found = found.iter().filter(|found| offsets.contains(&found.offset)).peekable();
        let mut deletions = Vec::new();
        for entry in self.within(offsets.clone()) {
            let is_hidden = match entry.fate {
                Fate::Marker { .. } => reader != Reader::Replica,
                Fate::Aborted => only_valid,
                Fate::Valid | Fate::Open => false,
            };
            match found.next_if(|found| found.offset == entry.found.offset) {
                Some(found) if *found != entry.found => {
                    return Err(("a committed record changes", format!("{found:?} in place of {entry:?}")));
                }
                Some(_) if only_valid && entry.fate != Fate::Valid => {
                    return Err(("read_committed gets an open or aborted record", format!("{entry:?}")));
                }
                Some(found) if self.is_vouched_for && self.misleading.contains(&found.offset) => {
                    return Err(("a copy misses a tombstone or marker", format!("it still has {entry:?}")));
                }
                Some(_) => {}
                None if is_hidden || entry.is_withdrawn => {}
                None if self.may_be_compacted(entry) => deletions.extend(self.deletion(entry)),
                None => return Err(("a committed record is missing", format!("{entry:?}"))),
            }
        }
        match found.next() {
            Some(found) => Err(("a record is found that was not committed there", format!("{found:?}"))),
            None => Ok(deletions),
        }
    }

    fn deletion(&self, Entry { found, producer, fate, .. }: &Entry) -> Option<Deletion> {
        match *fate {
            Fate::Marker { first } => Some(Deletion::Transaction { producer: *producer, offsets: first..found.offset }),
            Fate::Valid if !self.is_superseded(found) => {
                Some(Deletion::Key { key: found.key.clone()?, before: found.offset })
            }
            _ => None,
        }
    }

    /// Returns what a consumer would have read of the producers with an id, had nothing been deleted.
    pub fn view(&self, partition: i32, is_committed: bool) -> View {
        let visible = self.entries.values().filter(|it| it.producer >= 0 && (it.fate == Fate::Valid || !is_committed));
        let records = visible.filter_map(|entry| Some((entry.found.offset, entry.found.label?))).collect();
        View { records, ..View::new("the log", partition, is_committed) }
    }
}

#[cfg(test)]
mod tests;
