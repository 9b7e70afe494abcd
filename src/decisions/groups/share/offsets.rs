//! Administrative requests for an empty share group: AlterShareGroupOffsets, DeleteShareGroupOffsets and DeleteGroups.
//! The response to each is sent only after the share coordinators have changed the state.

use std::collections::{BTreeMap, BTreeSet};

use model::{ApiError, ErrorCode, Offset, PartitionIndex, Timestamp, TopicId, TopicName};
use sorting::Collect as _;

use super::heartbeat::open_or_create;
use super::partitions::StatePartitions;
use super::state_changes::{StateChange, StateOperation, Waiter};
use super::{Draft, ShareGroup, records};
use crate::history::NO_MEMBER;
use crate::{Decision, DeleteGroup, GroupId, Groups, ReplyTo, State};

/// The partitions that have failed, each with its error.
pub type PartitionErrors = BTreeMap<(TopicId, PartitionIndex), ApiError>;

/// AlterShareGroupOffsets: delivery starts afresh at the given offsets. Creates the group if it does not exist.
#[derive(Clone, Debug, PartialEq)]
pub struct AlterShareGroupOffsets {
    /// The group.
    pub group: String,
    /// The new start offsets.
    pub offsets: BTreeMap<(TopicId, PartitionIndex), Offset>,
}

/// DeleteShareGroupOffsets: the group forgets which records of these topics were delivered to it.
#[derive(Clone, Debug, PartialEq)]
pub struct DeleteShareGroupOffsets {
    /// The group.
    pub group: String,
    /// The topics.
    pub topics: BTreeSet<TopicName>,
}

/// The result of DeleteShareGroupOffsets for one topic.
#[derive(Clone, Debug, PartialEq)]
pub struct TopicResult {
    /// The topic name.
    pub name: TopicName,
    /// The topic id; zero if there was nothing to delete.
    pub id: TopicId,
    /// The error, if any.
    pub error: Option<ApiError>,
}

impl Groups {
    pub(crate) fn alter_share_offsets(
        &mut self,
        state: &State,
        now: Timestamp,
        to: ReplyTo<AlterShareGroupOffsets>,
        request: AlterShareGroupOffsets,
        out: &mut Decision,
    ) {
        let (mut starts, mut rejected) = (Vec::new(), PartitionErrors::new());
        for ((topic, index), offset) in request.offsets {
            match self.partition_count(topic).is_some_and(|count| (0..count).contains(&index.0)) {
                true => starts.push((topic, index, offset)),
                false => drop(rejected.insert((topic, index), with_message(ErrorCode::UnknownTopicOrPartition))),
            }
        }
        let written = open_or_create(state, &request.group).and_then(|mut draft| {
            self.check_at_rest(&draft)?;
            if starts.is_empty() {
                return Ok(None);
            }
            // Bump the epoch, which fences the partition leaders that still have the old state.
            let epoch = (draft.group.epoch.saturating_add(1), draft.group.metadata_hash);
            draft.write(records::epoch(&draft.id, Some(epoch)));
            draft.explain(NO_MEMBER, "its offsets were altered");
            let change = self.begin_initializing(&mut draft, starts);
            self.close_draft(draft, out).map(|()| Some(change))
        });
        match written {
            Ok(Some(change)) => self.start_state_change(now, change, Waiter::AlterOffsets(to, rejected), out),
            Ok(None) => out.respond(to, Ok(rejected)),
            Err(error) => out.respond(to, Err(error)),
        }
    }

    pub(crate) fn delete_share_offsets(
        &mut self,
        state: &State,
        now: Timestamp,
        to: ReplyTo<DeleteShareGroupOffsets>,
        request: DeleteShareGroupOffsets,
        out: &mut Decision,
    ) {
        let draft = state.find::<ShareGroup>(&request.group).map(|group| Draft::of(&request.group, Some(group)));
        let draft = match draft.and_then(|draft| self.check_at_rest(&draft).map(|()| draft)) {
            Ok(draft) => draft,
            Err(error) => return out.respond(to, Err(error)),
        };
        let with_state: BTreeSet<TopicId> = draft.group.partitions.topics().collect_set();
        let result = |name: TopicName| {
            let unknown = ErrorCode::UnknownTopicOrPartition;
            let error = match self.cluster.topic(&name) {
                Some(topic) if with_state.contains(&topic.id) => {
                    return TopicResult { name, id: topic.id, error: None };
                }
                Some(_) => ApiError::new(unknown, "There is no offset information to delete."),
                None => with_message(unknown),
            };
            TopicResult { name, id: TopicId::ZERO, error: Some(error) }
        };
        let results: Vec<_> = request.topics.into_iter().map(result).collect();
        let topics = results.iter().filter(|result| result.error.is_none()).map(|result| result.id).collect_set();
        match self.begin_deleting(draft, topics, out) {
            Some(change) => self.start_state_change(now, change, Waiter::DeleteOffsets(to, results), out),
            None => out.respond(to, Ok(results)),
        }
    }

    /// Handles DeleteGroups: deletes the state of the group's partitions, and then the group.
    pub(crate) fn delete_share_group_and_state(
        &mut self,
        now: Timestamp,
        to: ReplyTo<DeleteGroup>,
        (id, group): (&GroupId, &ShareGroup),
        out: &mut Decision,
    ) {
        let draft = Draft::of(id, Some(group));
        if let Err(error) = self.check_at_rest(&draft) {
            return out.respond(to, error.code);
        }
        match self.begin_deleting(draft, group.partitions.topics().collect_set(), out) {
            Some(change) => self.start_state_change(now, change, Waiter::DeleteGroup(to), out),
            None => {
                self.delete_share_group(id, out);
                out.respond(to, ErrorCode::None);
            }
        }
    }

    /// Deletes a group that has neither members nor state.
    pub(crate) fn delete_share_group(&mut self, id: &GroupId, out: &mut Decision) {
        out.records.extend(records::tombstones(id));
        out.deleted.push(id.clone());
        self.timers.cancel_all(id);
        self.forget(id);
    }

    /// Marks the topics as being deleted from the share group, and returns the request that asks the share coordinators
    /// to delete their delivery state. Writes nothing and returns `None` if none of the topics exists.
    fn begin_deleting(
        &mut self,
        mut draft: Draft,
        topics: BTreeSet<TopicId>,
        out: &mut Decision,
    ) -> Option<StateChange> {
        let (mut listed, mut partitions) = (StatePartitions::clone(&draft.group.partitions), Vec::new());
        for topic in topics {
            let (Some(name), Some(count)) = (self.cluster.name(topic), self.partition_count(topic)) else { continue };
            listed.begin_deleting(topic, name);
            partitions.extend((0..count).map(|index| (topic, PartitionIndex(index))));
        }
        if partitions.is_empty() {
            return None;
        }
        let group = draft.id.clone();
        draft.write(records::state_partitions(&group, Some(&listed)));
        self.write_draft(draft, out);
        Some(StateChange { group, operation: StateOperation::Delete(partitions) })
    }

    /// Checks that an administrator may change the group's state now. Returns NON_EMPTY_GROUP if the group has members.
    /// Returns COORDINATOR_LOAD_IN_PROGRESS, so that the client retries, if the group already has a request to the
    /// share coordinators in flight.
    fn check_at_rest(&self, draft: &Draft) -> Result<(), ApiError> {
        if !draft.group.is_empty() {
            return Err(with_message(ErrorCode::NonEmptyGroup));
        }
        if self.share_changes.is_pending(&draft.id) {
            let message = "An earlier change to the state of the share group is in progress.";
            return Err(ApiError::new(ErrorCode::CoordinatorLoadInProgress, message));
        }
        Ok(())
    }

    pub(super) fn partition_count(&self, topic: TopicId) -> Option<i32> {
        Some(self.cluster.topic(self.cluster.name(topic)?)?.partitions())
    }
}

fn with_message(error: ErrorCode) -> ApiError {
    ApiError::new(error, error.message())
}
