//! A consumer's side of a fetch session with one broker (KIP-227, `FetchSessionHandler`).

use std::collections::BTreeMap;

/// The session epoch of a fetch that has no session, and wants none.
const SESSIONLESS: i32 = -1;

/// Where a partition is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wanted {
    pub offset: i64,
    pub leader_epoch: i32,
    pub is_follower: bool,
}

pub struct FetchSession {
    pub id: i32,
    pub epoch: i32,
    /// What the broker has in the session.
    partitions: BTreeMap<i32, Wanted>,
}

impl FetchSession {
    pub fn new(is_used: bool) -> Self {
        Self { id: 0, epoch: if is_used { 0 } else { SESSIONLESS }, partitions: BTreeMap::new() }
    }

    pub fn is_incremental(&self) -> bool {
        self.epoch > 0
    }

    /// Returns the partitions that the next request lists, and those that it removes from the session.
    pub fn changes(&mut self, wanted: &BTreeMap<i32, Wanted>) -> (BTreeMap<i32, Wanted>, Vec<i32>) {
        let known = std::mem::replace(&mut self.partitions, wanted.clone());
        let mut listed = wanted.clone();
        if !self.is_incremental() {
            return (listed, Vec::new());
        }
        listed.retain(|partition, wanted| known.get(partition) != Some(wanted));
        (listed, known.into_keys().filter(|partition| !wanted.contains_key(partition)).collect())
    }

    /// Takes the session id of a response. It is 0 if the broker has no room for a session.
    pub fn answered(&mut self, id: i32) {
        if self.epoch != SESSIONLESS {
            (self.id, self.epoch) = (id, if id == 0 { 0 } else { self.epoch + 1 });
        }
    }

    /// Makes the next request a full one, which closes this session and opens another.
    pub fn failed(&mut self) {
        self.epoch = self.epoch.min(0);
    }
}
