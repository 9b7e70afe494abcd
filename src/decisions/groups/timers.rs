//! Timers of groups, ordered by deadline (`CoordinatorTimer`).

use std::collections::{BTreeMap, BTreeSet};

use model::Timestamp;

use crate::{GroupId, MemberId};

/// Identifies a timer within a group. Equal values refer to the same timer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// The rebalance timeout for the join phase of a classic group.
    Join,
    /// The deadline for members of a classic group to send SyncGroup.
    Sync,
    /// The deadline for the response to a client that waits for the share coordinators.
    ShareState,
    /// The time to lower the offsets whose records were lost.
    Lowering,
    /// The session timeout of a member.
    Session(MemberId),
    /// The deadline for a member of a consumer group to revoke partitions.
    Revocation(MemberId),
    /// The deadline for a classic member of a consumer group to rejoin.
    Rejoin(MemberId),
    /// The deadline for a classic member of a consumer group to send SyncGroup.
    Resync(MemberId),
}

impl Timer {
    /// The timer that sorts first: the lower bound of a range over all timers of a group.
    const FIRST: Self = Self::Join;
}

/// The running timers. Setting a timer, cancelling one and finding the earliest each take O(log n).
#[derive(Debug, Default)]
pub(crate) struct Timers {
    by_group: BTreeMap<(GroupId, Timer), Timestamp>,
    by_time: BTreeSet<(Timestamp, GroupId, Timer)>,
}

impl Timers {
    /// Sets a timer, or resets it if it is running.
    pub(crate) fn set(&mut self, group: &GroupId, timer: Timer, at: Timestamp) {
        let key = (group.clone(), timer);
        if let Some(old) = self.by_group.get_mut(&key) {
            let before = std::mem::replace(old, at);
            let (group, timer) = key;
            let mut entry = (before, group, timer);
            self.by_time.remove(&entry);
            entry.0 = at;
            self.by_time.insert(entry);
        } else {
            self.by_time.insert((at, key.0.clone(), key.1.clone()));
            self.by_group.insert(key, at);
        }
    }

    /// Sets a timer unless it is running.
    pub(crate) fn set_if_absent(&mut self, group: &GroupId, timer: Timer, at: Timestamp) {
        if let std::collections::btree_map::Entry::Vacant(entry) = self.by_group.entry((group.clone(), timer)) {
            let (group, timer) = entry.key().clone();
            self.by_time.insert((at, group, timer));
            entry.insert(at);
        }
    }

    /// Cancels a timer. Returns true if it was running.
    pub(crate) fn cancel(&mut self, group: &GroupId, timer: Timer) -> bool {
        let key = (group.clone(), timer);
        let Some(at) = self.by_group.remove(&key) else { return false };
        let (group, timer) = key;
        self.by_time.remove(&(at, group, timer))
    }

    /// Cancels all timers of a group.
    pub(crate) fn cancel_all(&mut self, group: &GroupId) {
        let first = (group.clone(), Timer::FIRST);
        let of_group = self.by_group.range(first..).take_while(|((id, _), _)| id == group);
        let timers: Vec<Timer> = of_group.map(|((_, timer), _)| timer.clone()).collect();
        for timer in timers {
            self.cancel(group, timer);
        }
    }

    /// Returns the earliest deadline.
    pub(crate) fn next(&self) -> Option<Timestamp> {
        self.by_time.first().map(|(at, ..)| *at)
    }

    /// Removes and returns the first timer that is due at `now`. The coordinator fires only one timer per tick, so that
    /// only one group is affected if the log rejects the resulting records.
    pub(crate) fn pop_due(&mut self, now: Timestamp) -> Option<(GroupId, Timer)> {
        if self.next()? > now {
            return None;
        }
        let (_, group, timer) = self.by_time.pop_first()?;
        let key = (group, timer);
        self.by_group.remove(&key);
        Some(key)
    }
}
