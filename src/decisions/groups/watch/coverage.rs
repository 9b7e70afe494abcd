//! Checks whether a group covers all partitions of the topics that it subscribes to.
//!
//! In a classic group, a client computes the assignment from its own metadata. Most clients notice an added partition
//! after five minutes, and kafka-go with its default settings never does. Producers write there at once. The group
//! has no committed offset in such a partition, so a look at its offsets alone would say that it has caught up.

use std::collections::{BTreeMap, BTreeSet};

use model::{Offset, Timestamp, TopicPartition};
use sorting::Order as _;

use super::offsets::{Progress, Worst, committed_in};
use super::time_lag::TimeLags;
use super::{Finding, Kind, Question, Round};
use crate::{GroupId, ObservedGroup, Subscription};

/// A partition is reported once it has had no owner for this multiple of `ottla.group.stall.ms`. By default that is six
/// minutes, which is longer than the five minutes after which most clients renew their metadata.
const PATIENCE: i64 = 2;
/// The most pairs of a group and a subscribed partition without a committed offset that one round checks. A limit is
/// needed because one short subscription can stand for all partitions of the cluster.
const MAX_UNCOMMITTED: usize = 200_000;

/// What is remembered of a group's assignment.
#[derive(Debug, Default)]
pub(super) struct Coverage {
    /// The partitions that no member has, each with the time at which that was first seen.
    unowned_since: BTreeMap<TopicPartition, Timestamp>,
}

/// Returns the groups whose subscriptions are not checked. The largest are left out, so that they cannot crowd out many
/// small ones.
pub(super) fn over_budget(groups: &[ObservedGroup]) -> BTreeSet<&GroupId> {
    let mut costs = Vec::new();
    for group in groups {
        let Some(subscription) = &group.subscription else { continue };
        let subscribed: usize = subscription.topics().map(|(_, topic)| topic.racks.len()).sum();
        let committed: usize = group.offsets.iter().map(|(_, partitions)| partitions.size()).sum();
        if subscribed > committed {
            costs.push((subscribed - committed, &group.id));
        }
    }
    costs.order();
    let mut total = 0;
    let mut left_out = BTreeSet::new();
    for (cost, id) in costs {
        total += cost;
        if total > MAX_UNCOMMITTED {
            left_out.insert(id);
        }
    }
    left_out
}

/// Returns a question for each subscribed partition in which the group has no committed offset.
pub(super) fn questions(group: &ObservedGroup) -> impl Iterator<Item = Question> {
    let subscribed = group.subscription.as_deref().into_iter().flat_map(Subscription::partitions);
    subscribed.filter(move |at| committed_in(group, at).is_none()).map(Question::for_bounds)
}

/// Marks the group's lag in time as incomplete in each topic with a partition whose lag is unknown. Without a committed
/// offset, nobody knows where the group will begin to read.
pub(super) fn mark_unknown_lags(group: &ObservedGroup, round: &Round<'_>, time_lags: &mut TimeLags) {
    for question in questions(group) {
        let is_empty = round.answers.get(&question).is_some_and(|answer| answer.start >= answer.end_of_records());
        if !is_empty {
            time_lags.mark_incomplete(&question.at.topic);
        }
    }
}

impl Coverage {
    /// Returns a finding if a partition has unread records, and has had no owner for too long.
    pub(super) fn update(&mut self, group: &ObservedGroup, progress: &Progress, round: &Round<'_>) -> Option<Finding> {
        let Some(subscription) = &group.subscription else {
            self.unowned_since.clear();
            return None;
        };
        // Keep the times while the owners are unknown. Otherwise each rebalance would begin the count again.
        let unowned = subscription.unowned()?;
        let before = std::mem::take(&mut self.unowned_since);
        let mut worst = Worst::default();
        for at in unowned {
            let since = before.get(&at).copied().unwrap_or(round.uptime);
            self.unowned_since.insert(at.clone(), since);
            let unowned_ms = round.uptime.ms_since(since);
            if unowned_ms < round.stall_ms.saturating_mul(PATIENCE) {
                continue;
            }
            let Some(offset) = first_unread(group, &at, progress, round) else { continue };
            let time = model::rough_duration(unowned_ms);
            let finding = Finding {
                group: group.id.clone(),
                kind: Kind::Unowned,
                message: format!("does not read the records of {at}: no member has had that partition for {time}"),
                position: Some((at, offset)),
                client: None,
                is_abandoned: false,
            };
            worst.add(unowned_ms, finding);
        }
        worst.into_finding()
    }
}

/// Returns the committed offset, or else the partition's first offset; `None` unless records are known to follow it.
fn first_unread(group: &ObservedGroup, at: &TopicPartition, progress: &Progress, round: &Round<'_>) -> Option<Offset> {
    if let Some(committed) = committed_in(group, at) {
        return if progress.has_record(at) { Some(committed) } else { None };
    }
    let answer = round.answers.get(&Question::for_bounds(at.clone()))?;
    if answer.start < answer.end_of_records() { Some(answer.start) } else { None }
}
