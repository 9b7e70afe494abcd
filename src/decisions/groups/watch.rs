//! Finds the groups that need attention, from observations at regular intervals.
//!
//! In each round the broker observes its groups, asks the leaders the [`Watch::questions`], and passes both to
//! [`Watch::update`]. A partition whose leader gives no answer raises no warning. `offsets.rs` judges the progress of a
//! group, `rebalances.rs` its members.

mod offsets;
mod rebalances;
#[cfg(test)]
mod tests;
mod usage;

use std::collections::{BTreeMap, BTreeSet};

use model::{Offset, Timestamp, TopicPartition};
use sorting::{Collect as _, Order as _};
use wire::own_fields::UnreadAnswer;

use crate::{Client, GroupId, ObservedGroup};

/// What is remembered of the groups of one broker.
#[derive(Debug, Default)]
pub struct Watch {
    groups: BTreeMap<GroupId, Watched>,
    last_round: Option<Timestamp>,
}

#[derive(Debug, Default)]
struct Watched {
    progress: offsets::Progress,
    rebalances: rebalances::Rebalances,
    usage: usage::Usage,
}

/// What a leader is asked.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Question {
    /// The partition.
    pub at: TopicPartition,
    /// The first offset that a group may have to read.
    pub offset: Offset,
    /// True if the leader should search for the next record.
    pub searches: bool,
}

/// What one round has learned.
pub struct Round<'a> {
    /// The groups, before the leaders were asked.
    pub groups: &'a [ObservedGroup],
    /// The groups after the leaders have answered. Needed only if a log starts above a question's offset: Kafka Streams
    /// commits and then trims, which in between would look like a loss.
    pub groups_afterwards: &'a [ObservedGroup],
    /// The answers of the leaders.
    pub answers: &'a BTreeMap<Question, UnreadAnswer>,
    /// A monotonic clock.
    pub uptime: Timestamp,
    /// The wall clock, which the events of groups have.
    pub now: Timestamp,
    /// `ottla.group.stall.ms`.
    pub stall_ms: i64,
}

/// Why a group needs attention, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// Records were deleted before it had read them.
    Lost,
    /// Retention is about to delete records that it has not read.
    Retention,
    /// Its members have records to read, but commit no progress. That lasts until the next commit, even if they leave.
    Stalled,
    /// It keeps rebalancing.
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
    /// The rest of a sentence that begins with the group.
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
            Self::Stalled => "see the consumer's log; to skip a record, stop the members and use `ottla group seek`",
            Self::Rebalancing => {
                "see `ottla group describe --events`; a slow consumer needs a higher max.poll.interval.ms or fewer records in each poll"
            }
            Self::PollTimeout => "raise its max.poll.interval.ms, or let it take fewer records in each poll",
        }
    }
}

impl Watch {
    /// Returns what the leaders must tell about these groups.
    pub fn questions(&self, groups: &[ObservedGroup]) -> BTreeSet<Question> {
        let unknown = Watched::default();
        let mut questions = BTreeSet::new();
        for group in groups {
            questions.extend(self.groups.get(&group.id).unwrap_or(&unknown).progress.questions(group));
        }
        questions
    }

    /// Takes a round, and returns at most one finding of each kind for a group, the worst kinds first.
    pub fn update(&mut self, round: &Round<'_>) -> Vec<Finding> {
        let elapsed_ms = self.last_round.replace(round.uptime).map_or(0, |last| round.uptime.ms_since(last));
        let afterwards = round.groups_afterwards.iter().map(|group| (&group.id, group)).collect_map();
        let mut known = std::mem::take(&mut self.groups);
        let mut findings = Vec::new();
        for group in round.groups {
            let mut watched = known.remove(&group.id).unwrap_or_default();
            let of_offsets = watched.progress.update(group, afterwards.get(&group.id).copied(), round, elapsed_ms);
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
        findings
    }
}

/// Formats a duration for a message.
fn duration(ms: i64) -> String {
    match ms / 1_000 {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7_200 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3_600),
    }
}
