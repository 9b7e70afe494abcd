//! Estimates how long the first unread record of each partition has been waiting for a group.

use std::collections::BTreeMap;

use model::{Offset, TopicPartition};
use wire::own_fields::{PartitionTimeLag, TopicTimeLag, UnreadAnswer};

use super::Round;
use super::arrivals::{Age, Arrivals};
use crate::GroupId;

/// The histories of the partitions that groups read, and the lags of the current round.
#[derive(Debug, Default)]
pub(super) struct TimeLags {
    partitions: BTreeMap<TopicPartition, Partition>,
    lags: Vec<TopicTimeLag>,
}

#[derive(Debug, Default)]
struct Partition {
    arrivals: Arrivals,
    /// True if a group has a committed offset here in the current round.
    is_read: bool,
}

/// How far a group has read a partition.
#[derive(Clone, Copy)]
pub(super) struct Position {
    pub(super) committed: Offset,
    /// There is no record to read from the committed offset up to here.
    pub(super) skipped_to: Offset,
    /// True if the leader has found a record at `skipped_to`. Otherwise there may be a transaction marker.
    pub(super) has_record: bool,
}

impl TimeLags {
    /// Keeps the history of a partition whose leader has not answered.
    pub(super) fn keep(&mut self, at: &TopicPartition) {
        if let Some(partition) = self.partitions.get_mut(at) {
            partition.is_read = true;
        }
    }

    /// Adds the lag of a group in a partition. The calls for one group and topic must follow each other.
    pub(super) fn add(
        &mut self,
        group: &GroupId,
        at: &TopicPartition,
        position: Position,
        answer: &UnreadAnswer,
        round: &Round<'_>,
    ) {
        let partition = self.partitions.entry(at.clone()).or_default();
        partition.is_read = true;
        partition.arrivals.note(round.uptime, answer.end);
        let age_of = |offset: Offset| {
            if offset >= answer.end { Age::default() } else { partition.arrivals.age(offset, round.uptime) }
        };
        let first = position.skipped_to.max(answer.start);
        let mut age = age_of(first);
        if !position.has_record {
            // A consumer of transactions usually stops in front of a marker, which may be hours old when the next
            // record arrives. So count from the offset after it, until the leader has searched.
            age.ms = age_of(first.plus(1)).ms;
        }
        let lag = PartitionTimeLag {
            partition: at.partition,
            committed: position.committed,
            lag_ms: age.ms,
            is_lower_bound: age.is_lower_bound,
            ..PartitionTimeLag::default()
        };
        match self.lags.last_mut() {
            Some(last) if *last.group == **group && *last.topic == *at.topic => last.partitions.push(lag),
            _ => self.lags.push(TopicTimeLag {
                group: group.to_string(),
                topic: at.topic.to_string(),
                partitions: vec![lag],
                ..TopicTimeLag::default()
            }),
        }
    }

    /// Returns the lags of the round, and forgets the partitions that no group reads any more.
    pub(super) fn finish_round(&mut self) -> Vec<TopicTimeLag> {
        self.partitions.retain(|_, partition| std::mem::take(&mut partition.is_read));
        std::mem::take(&mut self.lags)
    }
}
