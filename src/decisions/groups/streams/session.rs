//! Finds the group and the member of a heartbeat, and starts the timers of a loaded group.

use model::{ApiError, ErrorCode, Timestamp};

use super::group::StreamsGroup;
use super::member::Member;
use super::request::StreamsGroupHeartbeat;
use crate::history::STATIC_MEMBER_RETURNED;
use crate::modern::{Draft, GroupMember, STATIC_LEAVE, check_epoch, check_instance_id, require_static, unknown_member};
use crate::records::GroupMetadataKey;
use crate::{Group, GroupId, Groups, Record, State};

impl Groups {
    /// Returns a draft of a streams group. A join creates the group if it is missing. A join also replaces an empty
    /// classic group and keeps its offsets, which is how an application switches to the streams protocol.
    pub(super) fn open_streams_draft(
        &self,
        state: &State,
        id: &str,
        joins: bool,
    ) -> Result<Draft<StreamsGroup>, ApiError> {
        match state.group(id) {
            None if joins => Ok(Draft::of(id, None)),
            None => Err(ApiError::new(ErrorCode::GroupIdNotFound, format!("Streams group {id} not found."))),
            Some(classic @ Group::Classic(_)) if joins && self.is_empty(id, classic) => {
                let mut draft = Draft::of(id, None);
                let key = GroupMetadataKey { group: id.to_owned(), ..Default::default() };
                draft.write(Record::GroupMetadata(key, None));
                Ok(draft)
            }
            Some(_) => Ok(Draft::of(id, Some(state.find(id)?))),
        }
    }

    /// Starts the member timers that are not running. Called after the group is loaded, and after a rejected append.
    pub(crate) fn load_streams_group(&mut self, now: Timestamp, id: &GroupId, group: &StreamsGroup) {
        let session_timeout_ms = self.streams_settings(id).session_timeout_ms;
        self.load_members(now, id, group, session_timeout_ms);
        if self.streams.get(id).is_none() && !group.is_empty() {
            // The endpoint epoch is the version number of the group's list of endpoints, and is not stored. Members
            // still have the number from the previous coordinator. Counting from 0 again could reuse that number for a
            // different list, and the members would not be sent the new list. So derive the first number from the
            // clock.
            self.streams.entry(id).endpoint_epoch = (now.0 & 0x3fff_ffff) as i32;
        }
    }

    /// Forgets a group without members. Returns the records that delete it.
    pub(crate) fn delete_streams_group(&mut self, id: &GroupId) -> [Record; 3] {
        self.timers.cancel_all(id);
        self.streams.forget(id);
        StreamsGroup::tombstones(id)
    }

    /// Returns true if handling the heartbeat may involve more than `many` members, topics and tasks.
    pub(crate) fn is_heavy_streams_heartbeat(
        &self,
        state: &State,
        request: &StreamsGroupHeartbeat,
        many: usize,
    ) -> bool {
        let checked = self.streams.get(&request.group).and_then(|it| it.checked.as_ref());
        let Some(checked) = checked.filter(|it| it.changes == self.cluster.changes()) else { return true };
        let tasks = checked.configured.workloads.values().map(|it| it.tasks as usize);
        request.topology.is_some()
            || request.entries() + checked.configured.missing.len() + tasks.take(many + 1).sum::<usize>() > many
            || state
                .find::<StreamsGroup>(&request.group)
                .is_ok_and(|it| it.len() + it.held_tasks() + it.readers.len() > many)
    }
}

impl StreamsGroup {
    /// Returns the existing member that a request names, by its instance id if it has one.
    pub(super) fn named_member(&self, request: &StreamsGroupHeartbeat) -> Result<Member, ApiError> {
        let Some(instance) = &request.instance else {
            let member = self.member(&request.member).ok_or_else(|| unknown_member(&request.group, &request.member))?;
            return Ok(Member::clone(member));
        };
        let member = require_static(self.static_member(instance).cloned(), instance)?;
        check_instance_id(&member, &request.member, instance)?;
        Ok(Member::clone(&member))
    }
}

impl Draft<StreamsGroup> {
    /// Returns the member that sends a heartbeat, which is new if it joins for the first time.
    pub(super) fn sender(&mut self, request: &StreamsGroupHeartbeat) -> Result<Member, ApiError> {
        if request.member_epoch != 0 {
            let member = self.group.named_member(request)?;
            let is_assigned = |task| member.assigned.contains_key(task);
            let owns_only_assigned = || request.owned.as_ref().is_some_and(|owned| owned.iter().all(is_assigned));
            check_epoch::<StreamsGroup>(&member, request.member_epoch, owns_only_assigned)?;
            return Ok(member);
        }
        let instance = request.instance.as_deref().unwrap_or_default();
        match self.group.static_member(instance).cloned() {
            Some(old) if old.epoch == STATIC_LEAVE => Ok(self.replace_static_member(&old, &request.member)),
            Some(old) if *old.id != *request.member => {
                let message = format!(
                    "Static member {} with instance id {instance} cannot join the group because the instance id is \
                     owned by {} member.",
                    request.member, old.id
                );
                Err(ApiError::new(ErrorCode::UnreleasedInstanceId, message))
            }
            // A member joins again under its id after a lost response, or after it was fenced.
            _ => Ok(match self.group.member(&request.member) {
                Some(member) => Member::clone(member),
                None => Member::new(request.member.as_str().into()),
            }),
        }
    }

    /// Gives the tasks of a static member that left temporarily to its new member id.
    fn replace_static_member(&mut self, old: &Member, id: &str) -> Member {
        let new = Member { id: id.into(), epoch: 0, previous_epoch: 0, ..old.clone() };
        let target = self.group.target(&old.id);
        self.delete_member(&old.id);
        self.write_metadata(&new);
        self.write_target(id, &target);
        self.write_assignment(&new);
        self.explain(new.names(), STATIC_MEMBER_RETURNED);
        new
    }
}
