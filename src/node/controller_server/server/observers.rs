//! Observers of the quorum and their fetch progress, for DescribeQuorum (`LeaderState`).

use std::collections::BTreeMap;

use model::{DirectoryId, LeaderEpoch, NodeId, Offset, Timestamp};

/// An observer is listed for this long after its last fetch (`LeaderState.OBSERVER_SESSION_TIMEOUT_MS`).
const SESSION_MS: i64 = 300_000;
/// The maximum number of observers that are tracked; far more than any real cluster has.
const MAX_OBSERVERS: usize = 10_000;

/// Observers that have fetched in the current leader epoch.
#[derive(Default)]
pub struct Observers {
    epoch: LeaderEpoch,
    observers: BTreeMap<(NodeId, DirectoryId), Observer>,
}

/// Progress of one observer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Observer {
    /// Its log end offset.
    pub end: Offset,
    /// Time of its last fetch.
    pub fetched: Timestamp,
    /// The last time that it was caught up with the leader; -1 if never.
    pub caught_up: Timestamp,
}

impl Observers {
    /// Records an observer's fetch at offset `end`. The observer is caught up if `end` has reached `log_end`.
    pub fn record_fetch(
        &mut self,
        epoch: LeaderEpoch,
        key: (NodeId, DirectoryId),
        (end, log_end): (Offset, Offset),
        now: Timestamp,
    ) {
        if self.epoch != epoch {
            self.epoch = epoch;
            self.observers.clear();
        }
        self.observers.retain(|_, observer| now.ms_since(observer.fetched) < SESSION_MS);
        if self.observers.len() >= MAX_OBSERVERS && !self.observers.contains_key(&key) {
            return;
        }
        let observer = self.observers.entry(key).or_insert(Observer { end, fetched: now, caught_up: Timestamp::NONE });
        (observer.end, observer.fetched) = (end, now);
        if end >= log_end {
            observer.caught_up = now;
        }
    }

    /// Lists the observers that have fetched within the last 5 minutes.
    pub fn list(
        &self,
        epoch: LeaderEpoch,
        now: Timestamp,
    ) -> impl Iterator<Item = (&(NodeId, DirectoryId), &Observer)> {
        let is_recent = move |observer: &Observer| now.ms_since(observer.fetched) < SESSION_MS;
        self.observers.iter().filter(move |(_, observer)| self.epoch == epoch && is_recent(observer))
    }
}
