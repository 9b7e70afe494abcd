//! ConsumerGroupHeartbeat (KIP-848): a member joins the group, reports its subscription and the partitions it owns, and
//! receives its assignment.

use std::sync::Arc;

use model::{ErrorCode, Timestamp};
use sorting::Collect as _;

use super::ApiError;
use super::group::ConsumerGroup;
use super::member::Member;
use super::partitions::{Partitions, without_epochs};
use super::records::Draft;
use crate::modern::{self, LEAVE, ModernGroup, STATIC_LEAVE, check_instance_id, require_static, unknown_member};
use crate::{ConsumerGroupHeartbeat, Decision, Groups, State};

/// The member's epoch and assignment (`ConsumerGroupHeartbeatResponse`).
#[derive(Clone, Debug, PartialEq)]
pub struct ConsumerGroupHeartbeatResult {
    /// The member id.
    pub member: String,
    /// The member epoch, which the next heartbeat has to contain.
    pub epoch: i32,
    /// The time until the next heartbeat, in milliseconds; 0 for a member that leaves.
    pub heartbeat_interval_ms: i32,
    /// The member's assignment. `None` tells the member to keep its current one.
    pub assignment: Option<Partitions>,
}

impl Groups {
    pub(crate) fn consumer_heartbeat(
        &mut self,
        state: &State,
        now: Timestamp,
        request: ConsumerGroupHeartbeat,
        out: &mut Decision,
    ) -> Result<ConsumerGroupHeartbeatResult, ApiError> {
        match request.member_epoch {
            LEAVE | STATIC_LEAVE => self.consumer_leave(state, now, &request, out),
            _ => self.join_or_heartbeat(state, now, request, out),
        }
    }

    fn join_or_heartbeat(
        &mut self,
        state: &State,
        now: Timestamp,
        mut request: ConsumerGroupHeartbeat,
        out: &mut Decision,
    ) -> Result<ConsumerGroupHeartbeatResult, ApiError> {
        let joins = request.member_epoch == 0;
        let mut draft = self.open_draft(state, &request.group, joins)?;
        let before = draft.group.clone();
        self.check_group_size(&before, &request.member, request.instance.as_deref())?;
        if request.member.is_empty() {
            request.member = request.random_id.to_string();
        }
        let member = match &request.instance {
            Some(instance) => static_member(&mut draft, &request, instance)?,
            None => dynamic_member(&before, &request)?,
        };

        // 1. Update the member, the group's subscription and the group epoch.
        let mut updated = member.clone();
        update_member(&mut updated, &request);
        if updated != member {
            draft.write_metadata(&updated);
        }
        Self::explain_subscription(&before, (&member, &updated), None, &mut draft);
        let names_changed = updated.topics != member.topics;
        let regex = self.update_regex(out.wall, &before, (&member, &updated), &mut draft)?;
        let default_assignor = self.default_assignor().name();
        let assignor_changed = updated.assignor != member.assignor
            && before.preferred_assignor().unwrap_or(default_assignor)
                != draft.group.preferred_assignor().unwrap_or(default_assignor);
        // Bump the group epoch if the subscription or the group's assignor has changed (KAFKA-20434). A new regular
        // expression counts as a change only once we know which topics it matches.
        self.refresh_group_epoch(&mut draft, names_changed || regex.resolved || assignor_changed);
        // 2. Compute the target assignment, if there is none for this epoch.
        self.update_target(out.wall, &mut draft);
        // 3. Reconcile the member's assignment with its target assignment.
        let subscription_changed = names_changed || regex.changed;
        let updated = self.reconcile_member(now, &mut draft, updated, subscription_changed, request.owned.as_ref())?;
        self.start_session(now, &draft.id, &updated);

        let is_full_request = request.rebalance_timeout_ms != -1
            && (request.topics.is_some() || request.regex.is_some())
            && request.owned.is_some();
        let send_assignment = joins || is_full_request || updated.assigned != member.assigned;
        let refresh = regex.refresh.then(|| self.regex_refresh(&draft, request.visible_topics.clone()));
        let interval_override = self.group_config(&draft.id).and_then(|it| it.consumer_heartbeat_interval_ms);
        let result = ConsumerGroupHeartbeatResult {
            member: updated.id.to_string(),
            epoch: updated.epoch,
            heartbeat_interval_ms: interval_override.unwrap_or(self.settings.consumer.heartbeat_interval_ms),
            assignment: send_assignment.then(|| without_epochs(&updated.assigned)),
        };
        let (id, after) = (draft.id.clone(), draft.group.clone());
        self.close_draft(draft, out)?;
        self.finish_upgrade(now, &id, &after, out);
        self.start_regex_refresh(refresh, out);
        Ok(result)
    }

    /// Returns GROUP_MAX_SIZE_REACHED if the group has no room for the member.
    pub(crate) fn check_group_size(
        &self,
        group: &ConsumerGroup,
        member: &str,
        instance: Option<&str>,
    ) -> Result<(), ApiError> {
        group.check_size(ConsumerGroup::KIND, self.settings.consumer.max_size, member, instance)
    }

    /// Bumps the group epoch if the subscription or the metadata of the subscribed topics has changed.
    pub(crate) fn refresh_group_epoch(&mut self, draft: &mut Draft, subscription_changed: bool) {
        if !subscription_changed && !self.topic_checks.must_check(&draft.id, &self.cluster) {
            return;
        }
        self.bump_group_epoch(draft, subscription_changed);
        if draft.group.has_partition_metadata {
            draft.delete_partition_metadata();
        }
    }
}

/// Returns the member that a request without an instance id identifies. Creates the member if it is joining.
fn dynamic_member(group: &ConsumerGroup, request: &ConsumerGroupHeartbeat) -> Result<Member, ApiError> {
    match group.member(&request.member) {
        Some(member) => {
            check_epoch(member, request.member_epoch, request.owned.as_ref())?;
            Ok(Member::clone(member))
        }
        None if request.member_epoch == 0 => Ok(Member::new(request.member.as_str().into())),
        None => Err(unknown_member(&request.group, &request.member)),
    }
}

/// Returns the static member that a request identifies. A join with a new member id replaces the old member if the old
/// member has left or uses the classic protocol. Otherwise, such a join fails with UNRELEASED_INSTANCE_ID.
fn static_member(draft: &mut Draft, request: &ConsumerGroupHeartbeat, instance: &str) -> Result<Member, ApiError> {
    let member = draft.group.static_member(instance).cloned();
    if request.member_epoch != 0 {
        let member = require_static(member, instance)?;
        check_instance_id(&member, &request.member, instance)?;
        check_epoch(&member, request.member_epoch, request.owned.as_ref())?;
        return Ok(Member::clone(&member));
    }
    let Some(old) = member else {
        let member = draft.group.member(&request.member).map(|member| Member::clone(member));
        return Ok(member.unwrap_or_else(|| Member::new(request.member.as_str().into())));
    };
    // Keep the existing member if it rejoins with the same member id. This happens after a lost join response, or after
    // the member was fenced (KAFKA-20985).
    if old.classic.is_none() && old.epoch != STATIC_LEAVE && *old.id == *request.member {
        return Ok(Member::clone(&old));
    }
    if old.classic.is_none() && old.epoch != STATIC_LEAVE {
        let message = format!(
            "Static member {} with instance id {instance} cannot join the group because the instance id is owned by {} member.",
            request.member, old.id
        );
        return Err(ApiError::new(ErrorCode::UnreleasedInstanceId, message));
    }
    Ok(replace_static_member(draft, &old, &request.member))
}

/// Replaces a static member: the new member id takes over its assignment.
pub(crate) fn replace_static_member(draft: &mut Draft, old: &Member, id: &str) -> Member {
    let new = Member { id: id.into(), epoch: 0, previous_epoch: 0, ..old.clone() };
    let target = draft.group.target(&old.id);
    draft.delete_member(&old.id);
    draft.write_metadata(&new);
    draft.write_target(id, &target);
    draft.write_assignment(&new);
    new
}

/// Updates the member from its request. Fields that the request omits are unchanged.
fn update_member(member: &mut Member, request: &ConsumerGroupHeartbeat) {
    if let Some(instance) = &request.instance {
        member.instance = Some(instance.as_str().into());
    }
    if let Some(rack) = &request.rack {
        member.rack = Some(rack.clone());
    }
    if request.rebalance_timeout_ms != -1 {
        member.rebalance_timeout_ms = request.rebalance_timeout_ms;
    }
    if let Some(assignor) = &request.assignor {
        member.assignor = Some(assignor.clone());
    }
    if let Some(topics) = &request.topics {
        let topics = topics.iter().cloned().collect_set();
        if topics != *member.topics {
            member.topics = Arc::new(topics);
        }
    }
    if let Some(regex) = &request.regex {
        member.regex = Some(regex.as_str().into()).filter(|regex: &Arc<str>| !regex.is_empty());
    }
    member.client_id.clone_from(&request.client_id);
    member.client_host.clone_from(&request.client_host);
    member.classic = None;
}

fn check_epoch(member: &Member, received: i32, owned: Option<&Partitions>) -> Result<(), ApiError> {
    let owns_only_assigned = || owned.is_some_and(|owned| owns_only_assigned(owned, member));
    modern::check_epoch::<ConsumerGroup>(member, received, owns_only_assigned)
}

fn owns_only_assigned(owned: &Partitions, member: &Member) -> bool {
    owned.iter().all(|(topic, partitions)| {
        let assigned = member.assigned.get(topic);
        assigned.is_some_and(|assigned| partitions.iter().all(|partition| assigned.contains_key(partition)))
    })
}
