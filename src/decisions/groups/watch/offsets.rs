//! Checks the committed offsets of a group for three problems: no progress, unread records that will soon be deleted,
//! and unread records that are already deleted.
//!
//! Lag alone proves nothing, because most clients never commit past a transaction marker or aborted records. So when a
//! committed offset does not move, the leader searches for a readable record at or after that offset.
//!
//! These checks end at the last stable offset. A consumer with `read_committed` cannot read beyond it, so it is not
//! stalled while it waits for an open transaction.

use std::collections::BTreeMap;

use model::{Offset, Timestamp, TopicPartition};
use wire::own_fields::UnreadAnswer;

use super::rhythm::{Rhythm, Waiting};
use super::time_lag::{Position, TimeLags};
use super::{Finding, Kind, Question, Round};
use crate::ObservedGroup;

/// Unread records are reported once they have used up this percentage of their retention.
const NEAR_DELETION: i8 = 80;
/// A loss is still reported for this long after the group has moved past the deleted offsets.
const LOSS_TOLD_MS: i64 = 60 * 60 * 1_000;

/// What is remembered of a group's offsets.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The partitions with lag.
    lagging: BTreeMap<TopicPartition, Lagging>,
    /// The latest loss, and the last time at which the group was seen at the deleted offset.
    loss: Option<Box<(Finding, Timestamp)>>,
    /// The `max.poll.interval.ms` of the group's most recent members.
    poll_interval_ms: Option<i32>,
    rhythm: Rhythm,
}

#[derive(Clone, Copy, Debug)]
struct Lagging {
    committed: Offset,
    /// The end of the offsets that the leader has searched: from the committed offset up to here, there is no record to
    /// read.
    skipped_to: Offset,
    /// True if there is a record at `skipped_to`.
    has_record: bool,
    /// The last stable offset in the latest round.
    end: Offset,
    /// How long the record at `skipped_to` has been waiting while the group had members. Once the record has waited
    /// for about `max.poll.interval.ms`, or has been reported, this time keeps growing even if the members leave.
    stalled_ms: i64,
}

/// The number of a group's partitions that have one kind of finding, and the worst of those findings.
#[derive(Default)]
pub(super) struct Worst {
    count: usize,
    first: Option<(i64, Finding)>,
}

impl Progress {
    pub(super) fn questions(&self, group: &ObservedGroup) -> impl Iterator<Item = Question> {
        committed(group).map(|(at, offset)| self.question(at, offset))
    }

    pub(super) fn is_stalled(&self, stall_ms: i64) -> bool {
        let limit_ms = self.rhythm.limit_ms(stall_ms);
        self.lagging.values().any(|it| it.stalled_ms >= limit_ms)
    }

    pub(super) fn has_lag(&self) -> bool {
        self.lagging.values().any(|it| it.skipped_to < it.end)
    }

    /// Returns true if the leader has found a record that the group has not read.
    pub(super) fn has_record(&self, at: &TopicPartition) -> bool {
        self.lagging.get(at).is_some_and(|it| it.has_record)
    }

    fn question(&self, at: TopicPartition, committed: Offset) -> Question {
        match self.lagging.get(&at) {
            Some(known) if known.committed == committed => {
                Question { at, offset: known.skipped_to, searches: !known.has_record }
            }
            _ => Question { at, offset: committed, searches: false },
        }
    }

    /// Returns what was waiting in the previous round. `group` has the committed offsets of the current round.
    fn waiting(&self, group: &ObservedGroup) -> Waiting {
        let ended = self.lagging.iter().filter(|(at, it)| committed_in(group, at) > Some(it.committed));
        Waiting {
            has_lag: self.has_lag(),
            longest_ms: self.lagging.values().map(|it| it.stalled_ms).max().unwrap_or_default(),
            pause_ms: ended.map(|(_, it)| it.stalled_ms).max().unwrap_or_default(),
        }
    }

    pub(super) fn update(
        &mut self,
        group: &ObservedGroup,
        afterwards: Option<&ObservedGroup>,
        round: &Round<'_>,
        elapsed_ms: i64,
        time_lags: &mut TimeLags,
    ) -> Vec<Finding> {
        self.poll_interval_ms = group.rebalance_timeout_ms.or(self.poll_interval_ms);
        self.rhythm.update(group, self.waiting(group), round);
        let limit_ms = self.rhythm.limit_ms(round.stall_ms);
        // librdkafka leaves its group when the application hangs for `max.poll.interval.ms`. So once a record has
        // waited that long, the stall keeps counting without members. Subtract three rounds, because the count starts
        // up to three rounds after the record was written.
        let hung_ms = self.poll_interval_ms.map_or(i64::MAX, |ms| i64::from(ms) - 3 * elapsed_ms).clamp(1, limit_ms);
        let mut lagging = BTreeMap::new();
        let mut worst = BTreeMap::<Kind, Worst>::new();
        for (at, offset) in committed(group) {
            let before = self.lagging.get(&at).copied();
            let Some(answer) = round.answers.get(&self.question(at.clone(), offset)) else {
                time_lags.add_unanswered(&at);
                lagging.extend(before.map(|before| (at, before)));
                continue;
            };
            if offset >= answer.end {
                let position = Position { committed: offset, skipped_to: offset, has_record: false };
                time_lags.add(&group.id, &at, position, answer, round);
                continue;
            }
            let mut found = |kind: Kind, weight: i64, message: String| {
                let position = Some((at.clone(), offset));
                let finding =
                    Finding { group: group.id.clone(), kind, message, position, client: None, is_abandoned: false };
                worst.entry(kind).or_default().add(weight, finding);
            };
            let is_awaited = !group.members.is_empty() || before.is_some_and(|it| it.stalled_ms >= hung_ms);
            let state = Lagging::after(before, offset, answer, if is_awaited { elapsed_ms } else { 0 });
            let position = Position { committed: offset, skipped_to: state.skipped_to, has_record: state.has_record };
            time_lags.add(&group.id, &at, position, answer, round);
            let lag = answer.end_of_records().0 - state.skipped_to.0;
            if state.skipped_to < answer.start {
                let lost = answer.start.0 - state.skipped_to.0;
                // Kafka Streams deletes records once their transaction is committed, which is before the marker reaches
                // this coordinator. So report no loss while the group has pending offsets.
                let settled = afterwards.filter(|group| !group.has_pending_offsets);
                if settled.and_then(|group| committed_in(group, &at)) == Some(offset) {
                    let offsets = format!("offsets {} to {} of {at}", state.skipped_to, answer.start.plus(-1));
                    found(
                        Kind::Lost,
                        lost,
                        format!("has lost records: {offsets} were deleted before it committed them"),
                    );
                }
            } else {
                // A group that makes progress is behind only if it has not reached the end offset of the previous
                // round.
                let is_behind = before.is_some_and(|it| it.committed != offset && offset.plus(1) < it.end);
                let used = answer.retention_used;
                if used >= NEAR_DELETION && (state.has_record || is_behind) {
                    let message = format!(
                        "is about to lose records: offset {offset} of {at} has used up {used} % of its retention, with a lag of {lag}"
                    );
                    found(Kind::Retention, used.into(), message);
                }
                if state.stalled_ms >= limit_ms {
                    let time = model::rough_duration(state.stalled_ms);
                    let message = format!("has not moved from offset {offset} of {at} for {time}, with a lag of {lag}");
                    found(Kind::Stalled, state.stalled_ms, message);
                }
            }
            lagging.insert(at, state);
        }
        self.lagging = lagging;
        let loss = worst.remove(&Kind::Lost).and_then(Worst::into_finding);
        let loss = self.remember(loss, round.uptime);
        worst.into_values().filter_map(Worst::into_finding).chain(loss).collect()
    }

    /// Returns the current loss, or else a recent one. A loss must be remembered, because a consumer skips deleted
    /// records without an error and then looks healthy again.
    fn remember(&mut self, current: Option<Finding>, uptime: Timestamp) -> Option<Finding> {
        if let Some(current) = current {
            self.loss = Some(Box::new((current, uptime)));
        }
        self.loss.take_if(|loss| uptime.ms_since(loss.1) > LOSS_TOLD_MS);
        self.loss.as_ref().map(|loss| loss.0.clone())
    }
}

impl Lagging {
    /// Returns the state after a round. `waited_ms` is the time since the last round that counts towards a stall.
    fn after(before: Option<Self>, committed: Offset, answer: &UnreadAnswer, waited_ms: i64) -> Self {
        let new = Self { committed, skipped_to: committed, has_record: false, end: answer.end, stalled_ms: 0 };
        let mut state = match before {
            Some(before) if before.committed == committed && before.skipped_to <= answer.end => before,
            _ => new,
        };
        state.end = answer.end;
        if state.has_record {
            state.stalled_ms += waited_ms;
        } else if committed.plus(1) == answer.start && state.skipped_to == committed {
            // Exactly one offset was deleted, and the leader never searched it. It may have been a transaction marker,
            // so do not count it as lost.
            state.skipped_to = answer.start;
        } else {
            state.skipped_to = answer.skipped_to.min(answer.end).max(committed);
            state.has_record = answer.has_record;
        }
        state
    }
}

impl Worst {
    pub(super) fn add(&mut self, weight: i64, finding: Finding) {
        self.count += 1;
        if self.first.as_ref().is_none_or(|(highest, _)| weight > *highest) {
            self.first = Some((weight, finding));
        }
    }

    pub(super) fn into_finding(self) -> Option<Finding> {
        let (_, mut finding) = self.first?;
        if self.count > 1 {
            finding.message += &format!(" (one of {} such partitions)", self.count);
        }
        Some(finding)
    }
}

pub(super) fn committed(group: &ObservedGroup) -> impl Iterator<Item = (TopicPartition, Offset)> {
    let all = group.offsets.iter().flat_map(|(topic, partitions)| {
        partitions.iter().map(|(index, it)| (TopicPartition { topic: topic.clone(), partition: *index }, it.offset))
    });
    all.filter(|(_, offset)| offset.0 >= 0)
}

pub(super) fn committed_in(group: &ObservedGroup, at: &TopicPartition) -> Option<Offset> {
    let index = group.offsets.binary_search_by(|(topic, _)| topic.cmp(&at.topic)).ok()?;
    let offset = group.offsets[index].1.get(&at.partition)?.offset;
    if offset.0 >= 0 { Some(offset) } else { None }
}
