//! The remote reads that are running, and the outcomes that wait for their fetches.

use std::collections::{BTreeMap, BTreeSet};
use std::task::Poll;
use std::time::Duration;

use host::clock::{Instant, monotonic};
use model::{ErrorCode, LeaderEpoch, Offset};
use replication::follower::TopicIdPartition;
use tokio::sync::oneshot;

use super::RemoteRecords;

/// How long records wait for their fetch even if memory is scarce. Without this time, reads could displace each other's
/// records before any of them is sent.
const PICKUP_TIME: Duration = Duration::from_secs(5);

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
    /// The finished reads, by the time until which a fetch may need them.
    finished: BTreeSet<(Instant, Key)>,
}

struct Read {
    /// Its time in `finished`, and its outcome.
    outcome: Option<(Instant, Result<RemoteRecords, ErrorCode>)>,
    _removed: oneshot::Sender<()>,
}

impl Outcomes {
    /// Returns the number of reads that are running or wait for memory.
    pub fn unfinished(&self) -> usize {
        self.reads.len() - self.finished.len()
    }

    /// Returns the state of an existing read that can serve `key`; `None` if there is none. Records that this returns
    /// count as unneeded from now on, unless the reader `may_read_again`.
    pub fn take(&mut self, key: Key, may_read_again: bool) -> Option<Poll<Result<RemoteRecords, ErrorCode>>> {
        let (found, outcome) = self.last_at_or_before(key)?;
        match outcome {
            None if found == key => Some(Poll::Pending),
            Some(Err(error)) if found == key => Some(Poll::Ready(Err(*error))),
            Some(Ok(records)) if found == key || key.from < records.next_offset => {
                let records = records.clone();
                self.keep_for(found, if may_read_again { PICKUP_TIME } else { Duration::ZERO });
                Some(Poll::Ready(Ok(records)))
            }
            _ => None,
        }
    }

    fn keep_for(&mut self, key: Key, time: Duration) {
        let Some((needed_until, _)) = self.reads.get_mut(&key).and_then(|read| read.outcome.as_mut()) else { return };
        self.finished.remove(&(*needed_until, key));
        *needed_until = monotonic().plus(time);
        self.finished.insert((*needed_until, key));
    }

    /// Frees memory: drops the outcomes that a fetch has taken, or has had the time to take. A fetch that wants them
    /// after all reads them again, most likely from the cache of remote segments.
    pub fn drop_unneeded(&mut self) {
        let now = monotonic();
        while let Some(&(needed_until, key)) = self.finished.first()
            && needed_until <= now
        {
            self.expire(key);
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
        let Some(read) = self.reads.get_mut(&key) else { return };
        let needed_until = monotonic().plus(PICKUP_TIME);
        read.outcome = Some((needed_until, outcome));
        self.finished.insert((needed_until, key));
    }

    /// Drops the outcome of a read, if it has finished.
    pub fn expire(&mut self, key: Key) {
        if let Some((needed_until, _)) = self.reads.get_mut(&key).and_then(|read| read.outcome.take()) {
            self.finished.remove(&(needed_until, key));
            self.reads.remove(&key);
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use bytes::Bytes;
    use model::{PartitionIndex, TopicId};

    use super::*;

    pub fn key(from: i64) -> Key {
        let partition = (TopicId::ZERO, PartitionIndex(0));
        Key { partition, leader_epoch: LeaderEpoch(0), truncations: 0, with_aborted: false, from: Offset(from) }
    }

    /// Adds a finished read of ten offsets.
    pub fn finish(outcomes: &mut Outcomes, from: i64, bytes: Bytes) {
        drop(outcomes.begin(key(from)));
        assert!(matches!(outcomes.take(key(from), false), Some(Poll::Pending)));
        outcomes.finish(key(from), Ok(RemoteRecords { bytes, next_offset: Offset(from + 10), aborted: [].into() }));
    }

    #[tokio::test(start_paused = true)]
    async fn records_are_kept_until_their_reader_has_passed_them() {
        let mut outcomes = Outcomes::default();
        finish(&mut outcomes, 0, Bytes::new());
        assert!(matches!(outcomes.take(key(9), false), Some(Poll::Ready(Ok(_)))));
        assert!(outcomes.take(Key { truncations: 1, ..key(0) }, false).is_none());
        assert!(outcomes.take(Key { with_aborted: true, ..key(0) }, false).is_none());
        assert!(outcomes.take(key(10), false).is_none());
        outcomes.expire_passed(key(9));
        assert!(outcomes.take(key(0), false).is_some());
        outcomes.expire_passed(key(10));
        assert!(outcomes.take(key(0), false).is_none());
        assert_eq!((outcomes.finished.len(), outcomes.unfinished()), (0, 0));
    }

    #[tokio::test(start_paused = true)]
    async fn a_search_keeps_the_records_that_it_may_read_again() {
        let mut outcomes = Outcomes::default();
        for from in [0, 100, 200] {
            finish(&mut outcomes, from, Bytes::new());
        }
        host::task::sleep(PICKUP_TIME).await;
        assert!(outcomes.take(key(0), true).is_some() && outcomes.take(key(100), false).is_some());
        outcomes.drop_unneeded();
        assert_eq!([0, 100, 200].map(|from| outcomes.take(key(from), false).is_some()), [true, false, false]);
    }
}
