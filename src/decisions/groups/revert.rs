//! Reverts in-memory changes to members and timers when an append to the offsets topic is rejected. In the same
//! situation, Kafka's `CoordinatorRuntime` reverts to a snapshot, and retries a timer's operation after 500 ms.

use std::collections::BTreeSet;

use machine::EventContext;
use sorting::Collect as _;

use crate::classic::GroupState;
use crate::consumer::ConsumerGroup;
use crate::modern::ModernGroup;
use crate::share::ShareGroup;
use crate::streams::StreamsGroup;
use crate::{Decision, Effect, Group, Groups, Record, State};

/// The delay before a timer fires again after a rejected write, in milliseconds
/// (`CoordinatorRuntime.CoordinatorTimerImpl`).
const RETRY_MS: i64 = 500;

impl Groups {
    /// For each group whose records were rejected, resets the soft (in-memory) state to match the log again. Requests
    /// that were waiting for a response may fail as a result. Returns their error responses.
    pub(crate) fn revert_rejected(&mut self, state: &State, at: EventContext, rejected: &[Record]) -> Vec<Effect> {
        let mut out = Decision::new(at.wall);
        self.history.revert();
        self.revert_state_change(&mut out);
        let groups: BTreeSet<&str> = rejected.iter().filter_map(group_of).collect_set();
        for group in groups {
            self.revert_group(state, at, group, &mut out);
        }
        if let Some((group, timer)) = self.fired_timer.take() {
            self.timers.set(&group, timer, at.now.plus_ms(RETRY_MS));
        }
        debug_assert!(out.records.is_empty(), "reverting must write no records: {:?}", out.records);
        self.history.add(at.wall, out.events, out.deleted);
        out.effects
    }

    fn revert_group(&mut self, state: &State, at: EventContext, group: &str, out: &mut Decision) {
        let saved = state.groups.get_key_value(group);
        // If the rejected record held the group leader's assignment, start another rebalance. The group cannot go back
        // to the last generation that is stored in the log, because the members already know the new generation.
        let generation = self
            .classic_group(group)
            .filter(|classic| classic.state == GroupState::Stable)
            .map(|classic| classic.generation);
        if let (Some(generation), Some((_, Group::Classic(saved)))) = (generation, saved)
            && generation > saved.generation
        {
            self.on_assignment_rejected(at.now, group, out);
            return;
        }
        if let Some(id) = self.classic_groups.get_key_value(group).map(|(id, _)| id.clone()) {
            self.close_classic_group(&id, out);
            self.timers.cancel_all(&id);
        }
        self.forget(group);
        if !matches!(saved, Some((_, Group::Streams(_)))) {
            self.streams.forget(group);
        }
        match saved {
            None => {}
            Some((id, Group::Classic(saved))) => self.load_classic_group(at.now, id, saved, out),
            // Start the member timers that are not running. Timers that are already running keep their deadlines.
            Some((id, Group::Share(group))) => self.load_share_group(at.now, id, group),
            Some((id, Group::Consumer(group))) => self.load_consumer_group(at.now, id, group),
            Some((id, Group::Streams(group))) => self.load_streams_group(at.now, id, group),
        }
    }
}

/// Returns the id of the group that a record describes. Returns `None` for offset records, because offsets have no
/// separate in-memory state to revert.
fn group_of(record: &Record) -> Option<&str> {
    match record {
        Record::GroupMetadata(key, _) => Some(&key.group),
        record => ConsumerGroup::group_id(record)
            .or_else(|| ShareGroup::group_id(record))
            .or_else(|| StreamsGroup::group_id(record))
            .map(|(group, _)| group),
    }
}
