//! Judges the committed offsets of a group: no progress, records near their deletion, and records that are gone.
//!
//! Lag alone says nothing, because most clients never commit past a transaction's marker or its aborted records. So the
//! leader searches for a real record behind each offset that stands still.

use std::collections::BTreeMap;

use model::{Offset, Timestamp, TopicPartition};
use wire::own_fields::UnreadAnswer;

use super::{Finding, Kind, Question, Round, duration};
use crate::ObservedGroup;

/// Unread records are reported once they have used up this percentage of their retention.
const NEAR_DELETION: i8 = 80;
/// A loss is reported for this long after the group has moved on.
const LOSS_TOLD_MS: i64 = 60 * 60 * 1_000;

/// What is remembered of a group's offsets.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The partitions with lag.
    lagging: BTreeMap<TopicPartition, Lagging>,
    /// The latest loss, and when its offset was last seen.
    loss: Option<Box<(Finding, Timestamp)>>,
    /// The `max.poll.interval.ms` of the latest members.
    poll_interval_ms: Option<i32>,
}

#[derive(Clone, Copy, Debug)]
struct Lagging {
    committed: Offset,
    /// From the committed offset up to here, there is nothing to read.
    skipped_to: Offset,
    /// True if there is a record at `skipped_to`.
    has_record: bool,
    /// The last stable offset in the latest round.
    end: Offset,
    /// For how long the group has had members and that record. Once they hang, it runs on without them.
    stalled_ms: i64,
}

/// The partitions of a group with one kind of finding.
#[derive(Default)]
struct Worst {
    count: usize,
    first: Option<(i64, Finding)>,
}

impl Progress {
    pub(super) fn questions(&self, group: &ObservedGroup) -> impl Iterator<Item = Question> {
        committed(group).map(|(at, offset)| self.question(at, offset))
    }

    pub(super) fn is_stalled(&self, stall_ms: i64) -> bool {
        self.lagging.values().any(|it| it.stalled_ms >= stall_ms)
    }

    pub(super) fn has_lag(&self) -> bool {
        self.lagging.values().any(|it| it.skipped_to < it.end)
    }

    fn question(&self, at: TopicPartition, committed: Offset) -> Question {
        match self.lagging.get(&at) {
            Some(known) if known.committed == committed => {
                Question { at, offset: known.skipped_to, searches: !known.has_record }
            }
            _ => Question { at, offset: committed, searches: false },
        }
    }

    pub(super) fn update(
        &mut self,
        group: &ObservedGroup,
        afterwards: Option<&ObservedGroup>,
        round: &Round<'_>,
        elapsed_ms: i64,
    ) -> Vec<Finding> {
        self.poll_interval_ms = group.rebalance_timeout_ms.or(self.poll_interval_ms);
        // librdkafka leaves its group when the application hangs. It takes a few rounds to see a stall begin.
        let hung_ms =
            self.poll_interval_ms.map_or(i64::MAX, |ms| i64::from(ms) - 3 * elapsed_ms).clamp(1, round.stall_ms);
        let mut lagging = BTreeMap::new();
        let mut worst = BTreeMap::<Kind, Worst>::new();
        for (at, offset) in committed(group) {
            let before = self.lagging.get(&at).copied();
            let Some(answer) = round.answers.get(&self.question(at.clone(), offset)) else {
                lagging.extend(before.map(|before| (at, before)));
                continue;
            };
            if offset >= answer.end {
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
            let lag = answer.end.0 - state.skipped_to.0;
            if state.skipped_to < answer.start {
                let lost = answer.start.0 - state.skipped_to.0;
                // Kafka Streams deletes records once their transaction is committed, which is before its marker arrives.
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
                // A group that moves is behind only if it has not reached what was there a round ago.
                let is_behind = before.is_some_and(|it| it.committed != offset && offset.plus(1) < it.end);
                let used = answer.retention_used;
                if used >= NEAR_DELETION && (state.has_record || is_behind) {
                    let message = format!(
                        "is about to lose records: offset {offset} of {at} has used up {used} % of its retention, with a lag of {lag}"
                    );
                    found(Kind::Retention, used.into(), message);
                }
                if state.stalled_ms >= round.stall_ms {
                    let time = duration(state.stalled_ms);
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

    /// Returns the current loss, or else a recent one: a consumer skips deleted records without an error.
    fn remember(&mut self, current: Option<Finding>, uptime: Timestamp) -> Option<Finding> {
        if let Some(current) = current {
            self.loss = Some(Box::new((current, uptime)));
        }
        self.loss.take_if(|loss| uptime.ms_since(loss.1) > LOSS_TOLD_MS);
        self.loss.as_ref().map(|loss| loss.0.clone())
    }
}

impl Lagging {
    /// Returns the state after a round. `waited_ms` is the time for which the group has had members since the last one.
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
            // A single deleted offset that was never looked at may have been a marker.
            state.skipped_to = answer.start;
        } else {
            state.skipped_to = answer.skipped_to.min(answer.end).max(committed);
            state.has_record = answer.has_record;
        }
        state
    }
}

impl Worst {
    fn add(&mut self, weight: i64, finding: Finding) {
        self.count += 1;
        if self.first.as_ref().is_none_or(|(highest, _)| weight > *highest) {
            self.first = Some((weight, finding));
        }
    }

    fn into_finding(self) -> Option<Finding> {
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

fn committed_in(group: &ObservedGroup, at: &TopicPartition) -> Option<Offset> {
    let index = group.offsets.binary_search_by(|(topic, _)| topic.cmp(&at.topic)).ok()?;
    Some(group.offsets[index].1.get(&at.partition)?.offset)
}
