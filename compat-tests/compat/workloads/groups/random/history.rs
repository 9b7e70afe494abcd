//! History of a group as observed by all its members, with the invariants that it must satisfy.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use anyhow::{Result, ensure};

use super::super::offset_monitor::Committed;

/// History of one group.
#[derive(Debug, Default)]
pub struct GroupHistory {
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    /// Owners by generation and partition.
    owners: BTreeMap<(i32, i32), String>,
    /// The highest acknowledged offset of each partition.
    acknowledged: Committed,
    /// Names of the members with an assignment.
    active_members: BTreeSet<String>,
}

impl GroupHistory {
    /// Records the partitions assigned to a member.
    ///
    /// # Errors
    /// A partition has another owner in the same generation.
    pub fn record_owner(&self, member: &str, generation: i32, partitions: &[i32]) -> Result<()> {
        let mut inner = self.lock();
        for partition in partitions {
            let owner = inner.owners.entry((generation, *partition)).or_insert_with(|| member.to_owned());
            ensure!(owner == member, "{owner} and {member} both own partition {partition} in generation {generation}");
        }
        Ok(())
    }

    /// Records an acknowledged commit.
    pub fn record_commit(&self, partition: i32, offset: i64) {
        let mut inner = self.lock();
        let last = inner.acknowledged.entry(partition).or_default();
        *last = (*last).max(offset);
    }

    /// Returns the highest acknowledged offset of each partition.
    pub fn committed(&self) -> Committed {
        self.lock().acknowledged.clone()
    }

    /// Returns the number of generations in which at least one partition had an owner.
    pub fn generations(&self) -> usize {
        self.lock().owners.keys().map(|(generation, _)| generation).collect::<BTreeSet<_>>().len()
    }

    pub fn set_active(&self, name: &str, is_active: bool) {
        let mut inner = self.lock();
        if is_active {
            inner.active_members.insert(name.to_owned());
        } else {
            inner.active_members.remove(name);
        }
    }

    /// Returns the number of members that believe they have an assignment.
    pub fn active_members(&self) -> usize {
        self.lock().active_members.len()
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
