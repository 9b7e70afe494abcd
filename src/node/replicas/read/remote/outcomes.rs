//! The remote reads that are running, and the outcomes that wait for their fetches.

use std::collections::BTreeMap;
use std::task::Poll;

use model::{ErrorCode, LeaderEpoch, Offset};
use replication::follower::TopicIdPartition;
use tokio::sync::oneshot;

use super::RemoteRecords;

/// The memory limit for records that were read from remote storage and wait for their fetch. Above it, the oldest
/// records are dropped. Their fetch then reads them again, most likely from the cache of remote segments.
const MAX_BYTES: usize = 64 << 20;

/// Identifies a read. The leader epoch and the number of truncations are part of the key, so that records which were
/// read for an earlier state of the log are never served for a later one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    pub partition: TopicIdPartition,
    pub leader_epoch: LeaderEpoch,
    pub truncations: u64,
    pub with_aborted: bool,
    pub from: Offset,
}

#[derive(Default)]
pub struct Outcomes {
    reads: BTreeMap<Key, Read>,
    /// The finished reads, oldest first.
    finished: BTreeMap<u64, Key>,
    count: u64,
    bytes: usize,
}

struct Read {
    /// Its key in `finished`, and its outcome.
    outcome: Option<(u64, Result<RemoteRecords, ErrorCode>)>,
    _removed: oneshot::Sender<()>,
}

impl Outcomes {
    pub fn running(&self) -> usize {
        self.reads.len() - self.finished.len()
    }

    /// Returns the state of an existing read that can serve `key`; `None` if there is none.
    pub fn find(&self, key: Key) -> Option<Poll<Result<RemoteRecords, ErrorCode>>> {
        let (found, outcome) = self.last_at_or_before(key)?;
        match outcome {
            None if found == key => Some(Poll::Pending),
            Some(Err(error)) if found == key => Some(Poll::Ready(Err(*error))),
            Some(Ok(records)) if found == key || key.from < records.next_offset => {
                Some(Poll::Ready(Ok(records.clone())))
            }
            _ => None,
        }
    }

    /// Drops the records that end where `key` begins, because the reader has already received them.
    pub fn expire_passed(&mut self, key: Key) {
        if let Some((found, Some(Ok(records)))) = self.last_at_or_before(key)
            && records.next_offset == key.from
        {
            self.expire(found);
        }
    }

    /// Returns the last read of the same log that begins at or before `key`, with its outcome if it has finished.
    fn last_at_or_before(&self, key: Key) -> Option<(Key, Option<&Result<RemoteRecords, ErrorCode>>)> {
        let (found, read) = self.reads.range(Key { from: Offset(i64::MIN), ..key }..=key).next_back()?;
        Some((*found, read.outcome.as_ref().map(|(_, outcome)| outcome)))
    }

    /// Adds a running read. The receiver completes when its outcome has been dropped.
    pub fn begin(&mut self, key: Key) -> oneshot::Receiver<()> {
        let (sender, removed) = oneshot::channel();
        self.reads.insert(key, Read { outcome: None, _removed: sender });
        removed
    }

    pub fn finish(&mut self, key: Key, outcome: Result<RemoteRecords, ErrorCode>) {
        let size = size_of_outcome(&outcome);
        while self.bytes + size > MAX_BYTES
            && let Some((_, &oldest)) = self.finished.first_key_value()
        {
            self.expire(oldest);
        }
        let Some(read) = self.reads.get_mut(&key) else { return };
        self.count += 1;
        self.bytes += size;
        read.outcome = Some((self.count, outcome));
        self.finished.insert(self.count, key);
    }

    /// Drops the outcome of a read, if it has finished.
    pub fn expire(&mut self, key: Key) {
        if let Some((number, outcome)) = self.reads.get_mut(&key).and_then(|read| read.outcome.take()) {
            self.bytes -= size_of_outcome(&outcome);
            self.finished.remove(&number);
            self.reads.remove(&key);
        }
    }
}

/// Returns the memory that an outcome takes. It includes a fixed amount for the entry itself, so that the number of
/// small outcomes is bounded too.
fn size_of_outcome(outcome: &Result<RemoteRecords, ErrorCode>) -> usize {
    1024 + outcome.as_ref().map_or(0, |records| records.bytes.len())
}

#[cfg(test)]
mod tests {
    use model::{PartitionIndex, TopicId};

    use super::*;

    fn key(from: i64) -> Key {
        let partition = (TopicId::ZERO, PartitionIndex(0));
        Key { partition, leader_epoch: LeaderEpoch(0), truncations: 0, with_aborted: false, from: Offset(from) }
    }

    fn read(outcomes: &mut Outcomes, from: i64, bytes: usize) {
        drop(outcomes.begin(key(from)));
        assert!(matches!(outcomes.find(key(from)), Some(Poll::Pending)));
        let records =
            RemoteRecords { bytes: vec![0; bytes].into(), next_offset: Offset(from + 10), aborted: [].into() };
        outcomes.finish(key(from), Ok(records));
    }

    #[test]
    fn records_are_kept_until_their_reader_has_passed_them() {
        let mut outcomes = Outcomes::default();
        read(&mut outcomes, 0, 100);
        assert!(matches!(outcomes.find(key(9)), Some(Poll::Ready(Ok(_)))));
        assert!(outcomes.find(Key { truncations: 1, ..key(0) }).is_none());
        assert!(outcomes.find(Key { with_aborted: true, ..key(0) }).is_none());
        assert!(outcomes.find(key(10)).is_none());
        outcomes.expire_passed(key(9));
        assert!(outcomes.find(key(0)).is_some());
        outcomes.expire_passed(key(10));
        assert!(outcomes.find(key(0)).is_none());
        assert_eq!((outcomes.bytes, outcomes.running()), (0, 0));
    }

    #[test]
    fn the_oldest_records_make_room() {
        let mut outcomes = Outcomes::default();
        for from in [200, 0, 100] {
            read(&mut outcomes, from, MAX_BYTES / 3);
        }
        assert_eq!([200, 0, 100].map(|from| outcomes.find(key(from)).is_some()), [false, true, true]);
    }
}
