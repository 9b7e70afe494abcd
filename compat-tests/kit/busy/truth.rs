//! The bounds within which a command's answer must lie.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use super::contents::{CLICKS, Group, LEDGER, MOVING_GROUP, PRICES, TOPICS};
use super::load::BATCH;

/// What the cluster has acknowledged to the writers.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    /// The offset after the last acknowledged record of each partition.
    pub(super) ends: BTreeMap<(&'static str, i32), i64>,
    /// The number of transfers whose markers are in the ledger.
    pub(super) settled_transfers: i64,
    /// The last acknowledged commit of [`MOVING_GROUP`].
    pub(super) commit: i64,
}

/// The progress before and after a command. The upper bounds allow for one write that is not acknowledged yet.
#[derive(Debug)]
pub struct Truth {
    pub before: Progress,
    pub after: Progress,
}

impl Progress {
    fn end(&self, topic: &str, partition: i32) -> i64 {
        let written = self.ends.iter().find(|(key, _)| **key == (topic, partition));
        match written {
            Some((_, end)) => *end,
            None => TOPICS.iter().find(|it| it.name == topic).map_or(0, |it| it.first_end),
        }
    }
}

impl Truth {
    /// Returns the possible end offsets of a partition.
    pub fn end(&self, topic: &str, partition: i32) -> RangeInclusive<i64> {
        let unacknowledged = match topic {
            // These are the marker of the last record, and the next record.
            LEDGER => 2,
            PRICES | CLICKS => BATCH,
            _ => 0,
        };
        self.before.end(topic, partition)..=self.after.end(topic, partition) + unacknowledged
    }

    /// Returns the possible numbers of transfers that have ended.
    pub fn ended_transfers(&self) -> RangeInclusive<i64> {
        // A transfer counts as settled only once the next one has a record.
        self.before.settled_transfers..=self.after.settled_transfers + 1
    }

    /// Returns the possible committed offsets, or `None` if the group has no commit for the partition.
    pub fn commit(&self, group: &Group, topic: &str, partition: i32) -> Option<RangeInclusive<i64>> {
        let (_, offsets) = group.commits.iter().find(|(name, _)| *name == topic)?;
        let first = *offsets.get(usize::try_from(partition).ok()?)?;
        if group.name == MOVING_GROUP {
            return Some(first.max(self.before.commit)..=*self.end(topic, partition).end());
        }
        Some(first..=first)
    }

    /// Returns the possible lags, or `None` if the group has no commit for the partition.
    pub fn lag(&self, group: &Group, topic: &str, partition: i32) -> Option<RangeInclusive<i64>> {
        let commit = self.commit(group, topic, partition)?;
        let end = self.end(topic, partition);
        Some((end.start() - commit.end()).max(0)..=end.end() - commit.start())
    }

    /// Returns the possible sums of a group's lags, or `None` if it has no commit for one of the partitions.
    pub fn total_lag(&self, group: &Group, partitions: &[(&str, i32)]) -> Option<RangeInclusive<i64>> {
        let mut total = 0..=0;
        for (topic, partition) in partitions {
            let lag = self.lag(group, topic, *partition)?;
            total = total.start() + lag.start()..=total.end() + lag.end();
        }
        Some(total)
    }
}

impl Group {
    /// Returns all partitions of the topics that the group reads.
    pub fn partitions(&self) -> Vec<(&'static str, i32)> {
        let topics = TOPICS.iter().filter(|topic| self.commits.iter().any(|(name, _)| *name == topic.name));
        topics.flat_map(|topic| (0..topic.partitions).map(|partition| (topic.name, partition))).collect()
    }
}
