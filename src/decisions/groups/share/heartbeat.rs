//! ShareGroupHeartbeat: a member joins the group, reports its subscription and receives its assignment, or leaves.

use std::sync::Arc;

use model::{ApiError, ErrorCode, Offset, PartitionIndex, Timestamp, TopicName};
use sorting::Collect as _;

use super::partitions::{StatePartitions, contains};
use super::state_changes::{Start, StateChange, StateOperation, Waiter};
use super::{Draft, Member, ShareGroup, assignor, records};
use crate::consumer::partitions::Partitions;
use crate::history::{JOINED, LEFT, NO_MEMBER, Reason, SESSION_EXPIRED, event, with_topics};
use crate::modern::{GroupMember, LEAVE, ModernGroup, check_epoch, unknown_member};
use crate::{ClusterView, Decision, GroupId, Groups, State, Timer};

/// ShareGroupHeartbeat. Validate the request with [`ShareGroupHeartbeat::check`] first.
#[derive(Clone, Debug, PartialEq)]
pub struct ShareGroupHeartbeat {
    /// The group.
    pub group: String,
    /// The member id, which the client generates.
    pub member: String,
    /// The member epoch; 0 to join, -1 to leave.
    pub member_epoch: i32,
    /// The member's rack; `None` if unchanged.
    pub rack: Option<String>,
    /// The subscribed topics; `None` if unchanged.
    pub topics: Option<Vec<TopicName>>,
    /// The `client.id`.
    pub client_id: String,
    /// The client's address as Java prints it: `/127.0.0.1`.
    pub client_host: String,
}

/// The member's epoch and assignment (`ShareGroupHeartbeatResponse`).
#[derive(Clone, Debug, Default, PartialEq)]
pub struct HeartbeatResult {
    /// The member id.
    pub member: String,
    /// The member epoch, which the next heartbeat has to contain.
    pub epoch: i32,
    /// The time until the next heartbeat, in milliseconds; 0 for a member that leaves.
    pub heartbeat_interval_ms: i32,
    /// The member's assignment. `None` tells the member to keep its current one.
    pub assignment: Option<Partitions>,
    /// True if the heartbeat has bumped the group epoch. Always false for a member that leaves.
    pub began_rebalance: bool,
}

impl ShareGroupHeartbeat {
    /// Runs the checks that need no group state (`throwIfShareGroupHeartbeatRequestIsInvalid`).
    ///
    /// # Errors
    /// INVALID_REQUEST.
    pub fn check(&self) -> Result<(), ApiError> {
        let message = if self.member.trim().is_empty() {
            "MemberId can't be empty."
        } else if self.group.trim().is_empty() {
            "GroupId can't be empty."
        } else if self.rack.as_ref().is_some_and(|rack| rack.trim().is_empty()) {
            "RackId can't be empty."
        } else if self.member_epoch == 0 && self.topics.as_ref().is_none_or(Vec::is_empty) {
            "SubscribedTopicNames must be set in first request."
        } else if self.member_epoch < LEAVE {
            "MemberEpoch is invalid."
        } else {
            return Ok(());
        };
        Err(ApiError::new(ErrorCode::InvalidRequest, message))
    }
}

impl Groups {
    pub(crate) fn share_heartbeat(
        &mut self,
        state: &State,
        now: Timestamp,
        request: ShareGroupHeartbeat,
        out: &mut Decision,
    ) -> Result<HeartbeatResult, ApiError> {
        let (id, joins) = (&request.group, request.member_epoch == 0);
        if request.member_epoch == LEAVE {
            let group = state.find::<ShareGroup>(id)?;
            let member = group.member(&request.member).ok_or_else(|| unknown_member(id, &request.member))?;
            self.remove_share_member(Draft::of(id, Some(group)), member, LEFT, out);
            return Ok(HeartbeatResult { member: request.member, epoch: LEAVE, ..Default::default() });
        }
        if !joins && state.group(id).is_none() {
            return Err(ApiError::new(ErrorCode::GroupIdNotFound, format!("Share group {id} not found.")));
        }
        let mut draft = open_or_create(state, id)?;
        draft.group.check_size(ShareGroup::KIND, self.settings.share.max_size, &request.member, None)?;
        let old = match draft.group.member(&request.member) {
            Some(member) => member.clone(),
            None if joins => Arc::new(Member::new(&request.member)),
            None => return Err(unknown_member(id, &request.member)),
        };
        check_epoch::<ShareGroup>(&old, request.member_epoch, || true)?;

        let (sends_assignment, old_epoch) = (request.topics.is_some(), draft.group.epoch);
        let mut member = update_member(&mut draft, &old, request);
        let subscription_changed = member.topics != old.topics;
        let mut initialization = None;
        if subscription_changed || self.topic_checks.must_check(&draft.id, &self.cluster) {
            initialization = self.refresh_share_group(&mut draft, subscription_changed);
        }
        let config = self.group_config(&draft.id);
        let heartbeat_interval_ms = config.and_then(|it| it.share_heartbeat_interval_ms);
        let interval =
            config.and_then(|it| it.share_assignment_interval_ms).or(self.cluster.share_assignment_interval_ms);
        if draft.group.is_target_due(out.wall, interval.unwrap_or(self.settings.share.assignment_interval_ms)) {
            let targets = assignor::assign(&draft.group, &self.cluster);
            draft.write_targets(out.wall, targets);
        }
        if draft.topics_checked || !member.is_reconciled_to(draft.group.assignment_epoch) {
            reconcile(&mut draft, &mut member, &self.cluster);
        }

        let (id, began_rebalance) = (draft.id.clone(), draft.group.epoch != old_epoch);
        self.close_draft(draft, out)?;
        self.timers.set(&id, Timer::Session(member.id.clone()), now.plus_ms(self.share_session_timeout_ms(&id).into()));
        if let Some(change) = initialization {
            self.start_state_change(now, change, Waiter::Nobody, out);
        }
        Ok(HeartbeatResult {
            member: member.id.to_string(),
            epoch: member.epoch,
            began_rebalance,
            heartbeat_interval_ms: heartbeat_interval_ms.unwrap_or(self.settings.share.heartbeat_interval_ms),
            assignment: (sends_assignment || member.assigned != old.assigned)
                .then(|| Partitions::clone(&member.assigned)),
        })
    }

    /// Bumps the group epoch if the target assignment is out of date. If some subscribed partitions are not known to be
    /// initialized, returns the request that asks the share coordinators to initialize their state. No request is
    /// returned while the group already has one in flight.
    fn refresh_share_group(&mut self, draft: &mut Draft, subscription_changed: bool) -> Option<StateChange> {
        let group = draft.group.clone();
        let is_idle = !self.share_changes.is_pending(&draft.id);
        let missing = if is_idle { uninitialized(&group, &self.cluster) } else { vec![] };
        // Bump the group epoch if the request to initialize a partition is being repeated. The request carries the
        // group epoch as its state epoch. The earlier request, perhaps from an earlier coordinator, may still arrive
        // when the partition is already in use. It is then refused for its lower epoch, and cannot reset the partition.
        let is_retry = missing.iter().any(|(topic, index, _)| contains(&group.partitions.initializing, *topic, *index));
        let has_unassigned = group.assignment_epoch >= group.epoch && has_unassigned(&group, &self.cluster);
        if is_retry {
            draft.explain(NO_MEMBER, "the share coordinators are asked again to initialize partitions");
        } else if has_unassigned {
            draft.explain(NO_MEMBER, "the share coordinators have initialized partitions");
        }
        let hash = self.metadata_hash(group.topics.keys());
        if let Some(epoch) = draft.next_epoch(hash, subscription_changed || has_unassigned || is_retry) {
            draft.write(records::epoch(&draft.id, Some((epoch, hash))));
        }
        (!missing.is_empty()).then(|| self.begin_initializing(draft, missing))
    }

    /// Lists the partitions as initializing, and returns the request to initialize them in the group's epoch.
    pub(super) fn begin_initializing(&self, draft: &mut Draft, partitions: Vec<Start>) -> StateChange {
        let mut listed = StatePartitions::clone(&draft.group.partitions);
        for (topic, index, _) in &partitions {
            if let (Some(name), Some(count)) = (self.cluster.name(*topic), self.partition_count(*topic)) {
                listed.begin_initializing(*topic, name, count, *index);
            }
        }
        draft.write(records::state_partitions(&draft.id, Some(&listed)));
        let operation = StateOperation::Initialize { state_epoch: draft.group.epoch, partitions };
        StateChange { group: draft.id.clone(), operation }
    }

    /// Removes a member whose session has expired.
    pub(crate) fn on_share_session_deadline(&mut self, id: &str, group: &ShareGroup, member: &str, out: &mut Decision) {
        if let Some(member) = group.member(member) {
            self.remove_share_member(Draft::of(id, Some(group)), member, SESSION_EXPIRED, out);
        }
    }

    fn remove_share_member(&mut self, mut draft: Draft, member: &Member, reason: Reason, out: &mut Decision) {
        let id = draft.id.clone();
        draft.explain(member.names(), reason);
        draft.write(records::assignment(&id, &member.id, None));
        draft.write(records::target(&id, &member.id, None));
        draft.write(records::metadata(&id, &member.id, None));
        let (epoch, hash) = (draft.group.epoch.saturating_add(1), self.metadata_hash(draft.group.topics.keys()));
        draft.write(records::epoch(&id, Some((epoch, hash))));
        if draft.group.is_empty() {
            // An empty group has nothing to assign, so its target assignment is complete. Store 0 as the time of this
            // assignment. The assignment interval then counts as elapsed, so the next member to join gets its
            // assignment at once.
            draft.write_target_epoch(epoch, Timestamp(0));
        }
        self.cancel_member_timers(&id, &member.id);
        self.write_draft(draft, out);
    }

    /// Starts the session timers that are not running yet.
    pub(crate) fn load_share_group(&mut self, now: Timestamp, id: &GroupId, group: &ShareGroup) {
        self.load_members(now, id, group, self.share_session_timeout_ms(id));
    }

    fn share_session_timeout_ms(&self, id: &str) -> i32 {
        let config = self.group_config(id).and_then(|it| it.share_session_timeout_ms);
        config.unwrap_or(self.settings.share.session_timeout_ms)
    }
}

/// Returns a draft of the share group with this id, or of a new group. Fails if a group of another kind has the id,
/// because no group is ever converted to a share group.
pub(super) fn open_or_create(state: &State, id: &str) -> Result<Draft, ApiError> {
    let group = state.group(id).map(|_| state.find::<ShareGroup>(id)).transpose()?;
    Ok(Draft::of(id, group))
}

/// Returns the member as its request describes it, and writes its metadata if that has changed.
fn update_member(draft: &mut Draft, old: &Member, request: ShareGroupHeartbeat) -> Member {
    let member = Member {
        rack: request.rack.or_else(|| old.rack.clone()),
        client_id: request.client_id,
        client_host: request.client_host,
        topics: request.topics.map_or_else(|| old.topics.clone(), |topics| Arc::new(topics.collect_set())),
        ..old.clone()
    };
    if member.topics != old.topics {
        let reason = if draft.group.member(&member.id).is_none() { JOINED } else { "changed its subscription".into() };
        draft.events.push(with_topics(event(member.names(), reason), &*member.topics));
    }
    if member != *old {
        draft.write(records::metadata(&draft.id, &member.id, Some(&member)));
    }
    member
}

/// Gives the member its target assignment, without the topics that it does not subscribe to any more
/// (`ShareGroupAssignmentBuilder`).
fn reconcile(draft: &mut Draft, member: &mut Member, cluster: &ClusterView) {
    let mut assigned = Partitions::clone(&draft.group.target(&member.id));
    assigned.retain(|topic, _| cluster.name(*topic).is_some_and(|name| member.topics.contains(name)));
    if member.epoch != draft.group.assignment_epoch {
        member.previous_epoch = std::mem::replace(&mut member.epoch, draft.group.assignment_epoch);
    } else if assigned == *member.assigned {
        return;
    }
    member.assigned = Arc::new(assigned);
    draft.write(records::assignment(&draft.id, &member.id, Some(member)));
}

/// Returns true if a topic's initialized partitions differ from its partitions in the target assignment.
fn has_unassigned(group: &ShareGroup, cluster: &ClusterView) -> bool {
    let mut assigned = Partitions::new();
    for member in group.members() {
        for (topic, partitions) in group.target(&member.id).iter() {
            assigned.entry(*topic).or_default().extend(partitions);
        }
    }
    assignor::assignable(group, cluster).iter().any(|(topic, partitions)| assigned.get(topic) != Some(partitions))
}

/// Returns the subscribed partitions whose state is not known to be initialized, each with its start offset.
///
/// A topic that is new to the group starts where `share.auto.offset.reset` says. A partition that was added to a known
/// topic starts at 0, so that the records written to it before its first fetch are not skipped.
fn uninitialized(group: &ShareGroup, cluster: &ClusterView) -> Vec<Start> {
    let StatePartitions { initializing, initialized, .. } = &*group.partitions;
    let mut missing = Vec::new();
    for topic in group.topics.keys().filter_map(|name| cluster.topic(name)) {
        for index in (0..topic.partitions()).map(PartitionIndex).filter(|it| !contains(initialized, topic.id, *it)) {
            let was_added = initialized.contains_key(&topic.id)
                || initializing.contains_key(&topic.id) && !contains(initializing, topic.id, index);
            missing.push((topic.id, index, Offset(if was_added { 0 } else { -1 })));
        }
    }
    missing
}
