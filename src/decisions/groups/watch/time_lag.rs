//! Estimates how long the first unread record of each partition has been waiting for a group.
//!
//! A record waits from the time at which the high watermark passes it, even if an open transaction holds it back.

use std::collections::{BTreeMap, BTreeSet};

use model::{Offset, TopicName, TopicPartition};
use wire::own_fields::{PartitionTimeLag, TopicTimeLag, UnreadAnswer};

use super::Round;
use super::arrivals::{Age, Arrivals};
use crate::GroupId;

/// An estimate counts as exact if it is at most this much too low. That is the usual time between two rounds.
const TOLERANCE_MS: i64 = 10_000;

/// The histories of the partitions that groups read, and the lags of the current round.
#[derive(Debug, Default)]
pub(super) struct TimeLags {
    partitions: BTreeMap<TopicPartition, Partition>,
    lags: Vec<TopicTimeLag>,
    /// The topics in which the current group has a partition whose lag is unknown.
    incomplete: BTreeSet<TopicName>,
}

#[derive(Debug, Default)]
struct Partition {
    arrivals: Arrivals,
    /// True if a group has a committed offset here in the current round.
    is_read: bool,
    /// The records below this offset may have arrived earlier than `arrivals` says. A leader that runs Ottla 0.7.0
    /// reports only the last stable offset, and so hides the records behind an open transaction.
    exact_from: Offset,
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
    /// Notes that the lag of the current group is unknown in some partition of a topic.
    pub(super) fn mark_incomplete(&mut self, topic: &TopicName) {
        self.incomplete.insert(topic.clone());
    }

    /// Adds a partition whose leader has not answered. Its history is kept.
    pub(super) fn add_unanswered(&mut self, at: &TopicPartition) {
        self.mark_incomplete(&at.topic);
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
        let end = answer.end_of_records();
        partition.arrivals.note(round.uptime, end);
        partition.exact_from = match answer.high_watermark {
            Offset::NONE => Offset(i64::MAX),
            _ => partition.exact_from.min(end),
        };
        let age_of = |offset: Offset| {
            if offset >= end { Age::default() } else { partition.arrivals.age(offset, round.uptime) }
        };
        let first = position.skipped_to.max(answer.start);
        let mut age = age_of(first);
        age.is_lower_bound |= first < partition.exact_from;
        // An open transaction begins at the last stable offset, so that offset is never a marker.
        if !position.has_record && first != answer.end {
            // A consumer of transactions usually stops in front of a marker, which may be hours old when the next
            // record arrives. So count from the offset after it, until the leader has searched.
            let next_ms = age_of(first.plus(1)).ms;
            // The leader does not search beyond the last stable offset, so there the doubt lasts.
            age.is_lower_bound |= first > answer.end && age.ms - next_ms > TOLERANCE_MS;
            age.ms = next_ms;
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

    /// Ends the calls for a group.
    pub(super) fn finish_group(&mut self, group: &GroupId) {
        let incomplete = std::mem::take(&mut self.incomplete);
        for lag in self.lags.iter_mut().rev().take_while(|lag| *lag.group == **group) {
            lag.lacks_partitions = incomplete.contains(lag.topic.as_str());
        }
    }

    /// Returns the lags of the round, and forgets the partitions that no group reads any more.
    pub(super) fn finish_round(&mut self) -> Vec<TopicTimeLag> {
        self.partitions.retain(|_, partition| std::mem::take(&mut partition.is_read));
        std::mem::take(&mut self.lags)
    }
}
