//! Finds groups that are stuck, lose records or keep rebalancing, by observing them at regular intervals.
//!
//! In each round, the broker observes its groups and sends the [`Watch::questions`] to the partition leaders. It then
//! passes the observations and the answers to [`Watch::update`]. A partition whose leader gives no answer raises no
//! warning. `offsets.rs` checks the progress of a group, `rhythm.rs` learns how often it commits, and `rebalances.rs`
//! checks its members. `time_lag.rs` estimates how far each group is behind in time, from the histories of `arrivals.rs`.

mod arrivals;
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
    rebalances: rebalances::Rebalances,
    usage: usage::Usage,
}

/// A question to a partition's leader about the records that a group has not read yet.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Question {
    /// The partition.
    pub at: TopicPartition,
    /// The first offset that a group may have to read.
    pub offset: Offset,
    /// True if the leader should search for the next record.
    pub searches: bool,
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
    /// The worst partition, with its committed offset.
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
        let mut questions = BTreeSet::new();
        for group in groups {
            questions.extend(self.groups.get(&group.id).unwrap_or(&unknown).progress.questions(group));
        }
        questions
    }

    /// Evaluates a round.
    pub fn update(&mut self, round: &Round<'_>) -> Outcome {
        let elapsed_ms = self.last_round.replace(round.uptime).map_or(0, |last| round.uptime.ms_since(last));
        let afterwards = round.groups_afterwards.iter().map(|group| (&group.id, group)).collect_map();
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
