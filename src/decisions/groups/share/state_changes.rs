//! The requests of a group coordinator to the share coordinators, which initialize and delete the state of partitions.
//!
//! A group has at most one such request in flight. Otherwise a deletion could be reordered with an initialization, and
//! remove state that the group relies on.
//!
//! A request starts only after the group has committed a record that lists the partitions as initializing or deleting.
//! If the request fails or the coordinator moves, the partitions stay listed. An unfinished initialization is then
//! repeated by the next heartbeat, and an unfinished deletion by the client.

use std::collections::BTreeMap;

use model::{ApiError, ErrorCode, Offset, PartitionIndex, Timestamp, TopicId};
use sorting::Collect as _;

use super::offsets::{AlterShareGroupOffsets, DeleteShareGroupOffsets, PartitionErrors, TopicResult};
use super::partitions::StatePartitions;
use super::{ShareGroup, records};
use crate::{Decision, DeleteGroup, Effect, Event, GroupId, Groups, ReplyTo, State, Timer};

/// How long a client's response may wait for the share coordinators, in milliseconds. This is below the clients'
/// default `request.timeout.ms`, so that a client gets an error before it gives up.
const REPLY_TIMEOUT_MS: i64 = 25_000;

/// A partition with the offset at which its delivery starts; -1 leaves the choice to `share.auto.offset.reset`.
pub(super) type Start = (TopicId, PartitionIndex, Offset);

/// A request to the share coordinators.
#[derive(Clone, Debug, PartialEq)]
pub struct StateChange {
    /// The group.
    pub group: GroupId,
    /// What to do with the state of its partitions.
    pub operation: StateOperation,
}

/// What a [`StateChange`] does.
#[derive(Clone, Debug, PartialEq)]
pub enum StateOperation {
    /// InitializeShareGroupState.
    Initialize {
        /// The group epoch.
        state_epoch: i32,
        /// The partitions, each with its start offset.
        partitions: Vec<(TopicId, PartitionIndex, Offset)>,
    },
    /// DeleteShareGroupState.
    Delete(Vec<(TopicId, PartitionIndex)>),
}

/// The result of a [`StateChange`].
#[derive(Clone, Debug, PartialEq)]
pub struct StateChanged {
    pub(crate) change: StateChange,
    errors: PartitionErrors,
}

impl StateChange {
    /// Returns the event that reports the result to the coordinator that made the request.
    pub fn done(self, errors: PartitionErrors) -> Event {
        Event::ShareStateChanged(StateChanged { change: self, errors })
    }
}

/// The client that waits for a [`StateChange`], with the part of its reply that is known already.
#[derive(Debug)]
pub(super) enum Waiter {
    Nobody,
    AlterOffsets(ReplyTo<AlterShareGroupOffsets>, PartitionErrors),
    DeleteOffsets(ReplyTo<DeleteShareGroupOffsets>, Vec<TopicResult>),
    DeleteGroup(ReplyTo<DeleteGroup>),
}

impl Waiter {
    fn fail(self, error: ErrorCode, out: &mut Decision) {
        match self {
            Self::Nobody => {}
            Self::AlterOffsets(to, _) => out.respond(to, Err(ApiError::code(error))),
            Self::DeleteOffsets(to, _) => out.respond(to, Err(ApiError::code(error))),
            Self::DeleteGroup(to) => out.respond(to, error),
        }
    }
}

/// The requests to the share coordinators that are in flight. They are kept only in memory.
#[derive(Debug, Default)]
pub(crate) struct PendingChanges {
    by_group: BTreeMap<GroupId, (StateOperation, Waiter)>,
    /// The group whose request the last event has started. The request is dropped if that event's records are rejected.
    pub(crate) just_started: Option<GroupId>,
}

impl PendingChanges {
    pub(super) fn is_pending(&self, group: &str) -> bool {
        self.by_group.contains_key(group)
    }
}

impl Groups {
    /// Starts a request to the share coordinators. It is sent once the records in `out` are committed.
    pub(super) fn start_state_change(
        &mut self,
        now: Timestamp,
        change: StateChange,
        waiter: Waiter,
        out: &mut Decision,
    ) {
        if !matches!(waiter, Waiter::Nobody) {
            self.timers.set(&change.group, Timer::ShareState, now.plus_ms(REPLY_TIMEOUT_MS));
        }
        let earlier = self.share_changes.by_group.insert(change.group.clone(), (change.operation.clone(), waiter));
        debug_assert!(earlier.is_none(), "a group should have one request to the share coordinators at a time");
        self.share_changes.just_started = Some(change.group.clone());
        out.effects.push(Effect::ChangeShareState(change));
    }

    /// Drops the request of the last event, whose records were rejected.
    pub(crate) fn revert_state_change(&mut self, out: &mut Decision) {
        let Some(group) = self.share_changes.just_started.take() else { return };
        self.timers.cancel(&group, Timer::ShareState);
        if let Some((_, waiter)) = self.share_changes.by_group.remove(&group) {
            waiter.fail(ErrorCode::CoordinatorNotAvailable, out);
        }
    }

    /// Sends an error to a client that has waited too long for the share coordinators. Our request to the share
    /// coordinators may still succeed, so that request stays pending.
    pub(crate) fn on_state_change_deadline(&mut self, group: &str, out: &mut Decision) {
        if let Some((_, waiter)) = self.share_changes.by_group.get_mut(group) {
            std::mem::replace(waiter, Waiter::Nobody).fail(ErrorCode::CoordinatorNotAvailable, out);
        }
    }

    /// Records the result of a request, and responds to the client that waits for it.
    pub(crate) fn on_state_changed(&mut self, state: &State, changed: StateChanged, out: &mut Decision) {
        let StateChanged { change: StateChange { group: id, operation }, errors } = changed;
        // Ignore a result that matches no pending request. It belongs to a request from before the partition was
        // reloaded.
        if self.share_changes.by_group.get(&id).is_none_or(|(pending, _)| *pending != operation) {
            return;
        }
        let waiter = self.share_changes.by_group.remove(&id).map_or(Waiter::Nobody, |(_, waiter)| waiter);
        self.timers.cancel(&id, Timer::ShareState);
        self.forget(&id); // The next heartbeat looks for partitions to assign or to initialize.
        let Ok(group) = state.find::<ShareGroup>(&id) else { return waiter.fail(ErrorCode::GroupIdNotFound, out) };
        let mut listed = StatePartitions::clone(&group.partitions);
        let error_of = |topic: TopicId| {
            let of_topic = (topic, PartitionIndex(i32::MIN))..=(topic, PartitionIndex(i32::MAX));
            errors.range(of_topic).next().map(|(_, error)| error.code)
        };
        match &operation {
            StateOperation::Initialize { partitions, .. } => {
                // Decide which partitions count as initialized. A partition with an explicit start offset succeeds or
                // fails on its own. A topic that is new to the group has the start offset -1, and starts where
                // `share.auto.offset.reset` says. Such a topic counts only if all its partitions have succeeded.
                // Otherwise the retry would take the failed partitions for ones that were added to a known topic, and
                // would start them at offset 0.
                let is_done = |(topic, index, start): &&Start| match start.0 {
                    -1 => error_of(*topic).is_none(),
                    _ => !errors.contains_key(&(*topic, *index)),
                };
                partitions
                    .iter()
                    .filter(is_done)
                    .for_each(|(topic, index, _)| listed.finish_initializing(*topic, *index));
            }
            StateOperation::Delete(partitions) => {
                for (topic, _) in partitions.iter().filter(|(topic, _)| error_of(*topic).is_none()) {
                    listed.deleting.remove(topic);
                }
            }
        }
        match waiter {
            Waiter::Nobody => {}
            Waiter::AlterOffsets(to, rejected) => out.respond(to, Ok(rejected.into_iter().chain(errors).collect_map())),
            Waiter::DeleteOffsets(to, mut results) => {
                for result in results.iter_mut().filter(|result| result.error.is_none()) {
                    result.error = error_of(result.id).map(|error| ApiError::new(error, error.message()));
                }
                out.respond(to, Ok(results));
            }
            Waiter::DeleteGroup(to) => match errors.values().next() {
                Some(error) => out.respond(to, error.code),
                None if !group.is_empty() => out.respond(to, ErrorCode::NonEmptyGroup),
                None => {
                    self.delete_share_group(&id, out);
                    return out.respond(to, ErrorCode::None);
                }
            },
        }
        if listed != *group.partitions {
            out.records.push(records::state_partitions(&id, Some(&listed)));
        }
    }
}
