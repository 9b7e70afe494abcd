//! Finds groups that are stuck, lose records or keep rebalancing, by observing them at regular intervals.
//!
//! In each round, the broker observes its groups and sends the [`Watch::questions`] to the partition leaders. It then
//! passes the observations and the answers to [`Watch::update`]. A partition whose leader gives no answer raises no
//! warning. `offsets.rs` checks the progress of a group, `rhythm.rs` learns how often it commits, and `rebalances.rs`
//! checks its members. `coverage.rs` finds the partitions that no member reads. `time_lag.rs` estimates how far each
//! group is behind in time, from the histories of `arrivals.rs`.

mod arrivals;
mod coverage;
mod offsets;
mod rebalances;
mod rhythm;
#[cfg(test)]
mod tests;
mod time_lag;
mod usage;

use std::collections::{BTreeMap, BTreeSet};

use model::{Offset, Timestamp, TopicPartition};
use sorting::{Collect as _, Order as _};
use wire::own_fields::{TopicTimeLag, UnreadAnswer};

use crate::{Client, GroupId, ObservedGroup};

/// The state that is kept between rounds for the groups of one broker.
#[derive(Debug, Default)]
pub struct Watch {
    groups: BTreeMap<GroupId, Watched>,
    last_round: Option<Timestamp>,
    time_lags: time_lag::TimeLags,
}

#[derive(Debug, Default)]
struct Watched {
    progress: offsets::Progress,
    coverage: coverage::Coverage,
    rebalances: rebalances::Rebalances,
    usage: usage::Usage,
}

/// A question to a partition's leader about the records that a group has not read yet.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Question {
    /// The partition.
    pub at: TopicPartition,
    /// The first offset that a group may have to read; -1 to ask only where the log starts and ends.
    pub offset: Offset,
    /// True if the leader should search for the next record.
    pub searches: bool,
}

impl Question {
    /// Asks only where the log of a partition starts and ends.
    pub fn for_bounds(at: TopicPartition) -> Self {
        Self { at, offset: Offset::NONE, searches: false }
    }
}

/// The observations and answers of one round.
pub struct Round<'a> {
    /// The groups as they were before the leaders were asked.
    pub groups: &'a [ObservedGroup],
    /// The groups as they were after the leaders answered. They are needed only if a log starts above a question's
    /// offset. Kafka Streams commits an offset and then deletes the records below it. If both happened after the first
    /// observation, that would look like a loss without this second one.
    pub groups_afterwards: &'a [ObservedGroup],
    /// The answers of the leaders.
    pub answers: &'a BTreeMap<Question, UnreadAnswer>,
    /// The current time, by a monotonic clock.
    pub uptime: Timestamp,
    /// The current wall-clock time, for comparison with the timestamps of group events.
    pub now: Timestamp,
    /// `ottla.group.stall.ms`.
    pub stall_ms: i64,
}

/// The result of a round.
#[derive(Debug, Default)]
pub struct Outcome {
    /// At most one finding of each kind for each group. They are sorted by severity, except that those of abandoned
    /// groups come last.
    pub findings: Vec<Finding>,
    /// How far each group is behind in each topic.
    pub time_lags: Vec<TopicTimeLag>,
}

/// The reason why a group needs attention. The most serious reason comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// Records were deleted before the group had read them.
    Lost,
    /// Retention is about to delete records that the group has not read.
    Retention,
    /// The group's members have records to read, but commit no progress. The finding lasts until the next commit, even
    /// if the members leave.
    Stalled,
    /// The members subscribe to a topic, but none of them has a partition of it that has unread records.
    Unowned,
    /// The group keeps rebalancing.
    Rebalancing,
    /// A member has exceeded `max.poll.interval.ms`.
    PollTimeout,
}

/// A group that needs attention.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The group.
    pub group: GroupId,
    /// The reason.
    pub kind: Kind,
    /// The description of the problem. It continues a sentence whose subject is the group, for example "keeps
    /// rebalancing".
    pub message: String,
    /// The worst partition, with its committed offset, or else its first offset.
    pub position: Option<(TopicPartition, Offset)>,
    /// The member, if the finding is about one.
    pub client: Option<Client>,
    /// True if the group is idle, and was not seen in lasting use.
    pub is_abandoned: bool,
}

impl Kind {
    /// Returns the name in metrics and in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Self::Lost => "lost",
            Self::Retention => "retention",
            Self::Stalled => "stalled",
            Self::Unowned => "unowned",
            Self::Rebalancing => "rebalancing",
            Self::PollTimeout => "poll_timeout",
        }
    }

    /// Returns the remedy.
    pub fn advice(self) -> &'static str {
        match self {
            Self::Lost => "write the records again if they are needed; if the group is no longer used, delete it",
            Self::Retention => "raise the topic's retention, and start or speed up the consumers",
            Self::Stalled => {
                "see the consumer's log; if it is meant to commit this rarely, raise ottla.group.stall.ms; if it \
                 cannot process a record, stop the members and skip that record with `ottla group seek`"
            }
            Self::Unowned => {
                "restart its consumers, which may not have noticed that the partition was added; with \
                 auto.offset.reset=latest they skip its records, unless you give it an offset while they are stopped, \
                 with `ottla group seek`"
            }
            Self::Rebalancing => {
                "see `ottla group describe --events`; a slow consumer needs a higher max.poll.interval.ms or fewer records in each poll"
            }
            Self::PollTimeout => "raise its max.poll.interval.ms, or let it take fewer records in each poll",
        }
    }
}

impl Watch {
    /// Returns the questions to send to the partition leaders for these groups.
    pub fn questions(&self, groups: &[ObservedGroup]) -> BTreeSet<Question> {
        let unknown = Watched::default();
        let over_budget = coverage::over_budget(groups);
        let mut questions = BTreeSet::new();
        for group in groups {
            questions.extend(self.groups.get(&group.id).unwrap_or(&unknown).progress.questions(group));
            if !over_budget.contains(&group.id) {
                questions.extend(coverage::questions(group));
            }
        }
        questions
    }

    /// Evaluates a round.
    pub fn update(&mut self, round: &Round<'_>) -> Outcome {
        let elapsed_ms = self.last_round.replace(round.uptime).map_or(0, |last| round.uptime.ms_since(last));
        let afterwards = round.groups_afterwards.iter().map(|group| (&group.id, group)).collect_map();
        let over_budget = coverage::over_budget(round.groups);
        let mut known = std::mem::take(&mut self.groups);
        let mut findings = Vec::new();
        for group in round.groups {
            let mut watched = known.remove(&group.id).unwrap_or_default();
            let of_offsets = watched.progress.update(
                group,
                afterwards.get(&group.id).copied(),
                round,
                elapsed_ms,
                &mut self.time_lags,
            );
            if over_budget.contains(&group.id) {
                watched.coverage = coverage::Coverage::default();
                group.offsets.iter().for_each(|(topic, _)| self.time_lags.mark_incomplete(topic));
            } else {
                findings.extend(watched.coverage.update(group, &watched.progress, round));
                coverage::mark_unknown_lags(group, round, &mut self.time_lags);
            }
            self.time_lags.finish_group(&group.id);
            let has_worked = watched.usage.update(group, round.uptime);
            let is_abandoned = watched.usage.looks_abandoned(round.uptime, round.stall_ms)
                && !watched.progress.is_stalled(round.stall_ms);
            findings.extend(of_offsets.into_iter().map(|finding| Finding { is_abandoned, ..finding }));
            let has_read_all = group.members.is_empty() && !group.offsets.is_empty() && !watched.progress.has_lag();
            if has_worked || has_read_all {
                watched.rebalances.note_finished_job(has_read_all);
            }
            findings.extend(watched.rebalances.update(group, round.now, round.stall_ms));
            self.groups.insert(group.id.clone(), watched);
        }
        findings.order_by(|a, b| (a.is_abandoned, a.kind, &a.group).cmp(&(b.is_abandoned, b.kind, &b.group)));
        Outcome { findings, time_lags: self.time_lags.finish_round() }
    }
}
