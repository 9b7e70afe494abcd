//! The soft (in-memory) state of a classic group: its members, and how they are added and removed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use indexmap::IndexMap;
use model::{ErrorCode, Timestamp, TopicName};

use super::{GroupContext, Member};
use crate::history::Reason;
use crate::records::{GroupMetadataKey, GroupMetadataValue};
use crate::timers::Timer;
use crate::{GroupId, JoinGroup, JoinGroupResult, MemberId, Record, ReplyTo, SyncGroupResult};

/// The state of a classic group (`ClassicGroupState`). Kafka's `Dead` has no variant: a dead group is removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GroupState {
    /// The group has no members.
    Empty,
    /// Members are joining.
    PreparingRebalance,
    /// All members have joined; the group leader has to send the assignment.
    CompletingRebalance,
    /// The group leader has sent the assignment.
    Stable,
}

impl GroupState {
    /// Kafka's name of the state.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::PreparingRebalance => "PreparingRebalance",
            Self::CompletingRebalance => "CompletingRebalance",
            Self::Stable => "Stable",
        }
    }
}

/// A classic group with members or pending members. The `classic` module lists its state transitions.
#[derive(Clone, Debug)]
pub(crate) struct ClassicGroup {
    pub(crate) id: GroupId,
    pub(crate) state: GroupState,
    pub(super) previous_state: GroupState,
    /// When the group entered its state; `None` if it was restored from an old record without this timestamp.
    pub(crate) state_since: Option<Timestamp>,
    pub(crate) protocol_type: Option<String>,
    pub(crate) protocol: Option<String>,
    pub(crate) generation: i32,
    pub(super) leader: Option<MemberId>,
    pub(crate) members: IndexMap<MemberId, Member>,
    /// Member ids by instance id.
    pub(super) static_members: BTreeMap<String, MemberId>,
    /// Pending members: new members that have been given an id but have not yet rejoined with it (KIP-394).
    pub(super) pending_join: BTreeSet<MemberId>,
    /// Members of this generation that have not sent SyncGroup.
    pub(super) pending_sync: BTreeSet<MemberId>,
    /// The number of members whose JoinGroup request is parked, that is, waiting for its response
    /// (`numMembersAwaitingJoinResponse`).
    pub(super) awaiting_join: usize,
    /// The number of members that support each protocol.
    pub(super) supported_protocols: BTreeMap<String, usize>,
    /// The subscribed topics, if the protocol type is `consumer`; `None` if unknown or undecodable.
    pub(crate) subscribed: Option<Arc<BTreeSet<TopicName>>>,
    /// True if a member has joined during the current initial rebalance delay.
    pub(super) new_member_added: bool,
    /// The length of the current initial rebalance delay, and how much more time extensions may add to it, both in
    /// milliseconds. Set only while a previously empty group waits for more members
    /// (`group.initial.rebalance.delay.ms`).
    pub(super) initial_delay: Option<(i32, i32)>,
}

impl ClassicGroup {
    /// Creates an empty group.
    pub(super) fn new(id: GroupId, now: Timestamp) -> Self {
        Self {
            id,
            state: GroupState::Empty,
            previous_state: GroupState::Empty,
            state_since: Some(now),
            protocol_type: None,
            protocol: None,
            generation: 0,
            leader: None,
            members: IndexMap::new(),
            static_members: BTreeMap::new(),
            pending_join: BTreeSet::new(),
            pending_sync: BTreeSet::new(),
            awaiting_join: 0,
            supported_protocols: BTreeMap::new(),
            subscribed: None,
            new_member_added: false,
            initial_delay: None,
        }
    }

    /// Restores a group from its record in `__consumer_offsets`.
    pub(super) fn from_record(id: GroupId, saved: &GroupMetadataValue, now: Timestamp) -> Self {
        let mut group = Self::new(id, now);
        group.state_since = (saved.current_state_timestamp.0 != -1).then_some(saved.current_state_timestamp);
        group.protocol_type = Some(saved.protocol_type.clone()).filter(|it| !it.is_empty());
        group.protocol = saved.protocol.clone();
        group.generation = saved.generation;
        group.leader = saved.leader.as_deref().map(Into::into);
        for record in &saved.members {
            group.insert(Member::from_record(record, saved.protocol.as_deref()));
        }
        if !group.members.is_empty() {
            group.state = GroupState::Stable;
        }
        group.subscribed = group.subscribed_topics();
        group
    }

    /// Returns the record of the current generation. `assignment` supplies each member's assignment.
    pub(super) fn record(&self, assignment: impl Fn(&Member) -> bytes::Bytes) -> Record {
        let protocol = self.protocol.as_deref();
        let value = GroupMetadataValue {
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            generation: self.generation,
            protocol: self.protocol.clone(),
            leader: self.leader.as_ref().map(|leader| leader.to_string()),
            current_state_timestamp: self.state_since.unwrap_or(Timestamp(-1)),
            members: self.members.values().map(|member| member.to_record(protocol, assignment(member))).collect(),
            ..Default::default()
        };
        Record::GroupMetadata(GroupMetadataKey { group: self.id.to_string(), ..Default::default() }, Some(value))
    }

    /// Returns the record of a new group, without its members.
    pub(super) fn empty_record(&self) -> Record {
        let current_state_timestamp = self.state_since.unwrap_or(Timestamp(-1));
        let value = GroupMetadataValue { current_state_timestamp, ..Default::default() };
        Record::GroupMetadata(GroupMetadataKey { group: self.id.to_string(), ..Default::default() }, Some(value))
    }

    /// Returns true if the group is empty and has no pending members, so that its in-memory state can be dropped.
    pub(super) fn is_idle(&self) -> bool {
        self.state == GroupState::Empty && self.pending_join.is_empty()
    }

    pub(super) fn transition_to(&mut self, state: GroupState, now: Timestamp) {
        self.previous_state = self.state;
        self.state = state;
        self.state_since = Some(now);
    }

    pub(super) fn is_leader(&self, member: &str) -> bool {
        self.leader.as_deref() == Some(member)
    }

    /// Returns true if the protocol type is `consumer`. Only then can the members' metadata be decoded.
    pub(crate) fn is_consumer_type(&self) -> bool {
        self.protocol_type.as_deref() == Some("consumer")
    }

    pub(super) fn have_all_joined(&self) -> bool {
        self.members.len() == self.awaiting_join && self.pending_join.is_empty()
    }

    /// The maximum of the members' rebalance timeouts, in milliseconds.
    pub(super) fn rebalance_timeout_ms(&self) -> i32 {
        self.members.values().map(|member| member.rebalance_timeout_ms).max().unwrap_or_default().max(0)
    }

    /// Checks that `member` is in the group. If an instance id is given, it must belong to that member
    /// (`ClassicGroup.validateMember`).
    pub(crate) fn check_member(&self, member: &str, instance: Option<&str>) -> Result<(), ErrorCode> {
        if let Some(instance) = instance {
            match self.static_members.get(instance) {
                None => return Err(ErrorCode::UnknownMemberId),
                Some(known) if &**known != member => return Err(ErrorCode::FencedInstanceId),
                Some(_) => {}
            }
        }
        if self.members.contains_key(member) { Ok(()) } else { Err(ErrorCode::UnknownMemberId) }
    }

    /// Adds a member. The first one becomes the group leader.
    pub(super) fn insert(&mut self, member: Member) {
        if let Some(instance) = &member.instance {
            self.static_members.insert(instance.clone(), member.id.clone());
        }
        self.leader.get_or_insert_with(|| member.id.clone());
        self.count_protocols(&member, true);
        self.awaiting_join += usize::from(member.is_awaiting_join());
        self.pending_join.remove(&member.id);
        self.members.insert(member.id.clone(), member);
    }

    /// Removes a member or a pending member id. If the member has a JoinGroup or SyncGroup request waiting for a
    /// response, that request fails with UNKNOWN_MEMBER_ID. `reason` is added to the group's rebalance history.
    pub(super) fn remove(&mut self, ctx: &mut GroupContext<'_>, id: &str, reason: Reason) {
        if let Some(mut member) = self.members.shift_remove(id) {
            ctx.out.explain(&self.id, member.names(), reason);
            if let Some(token) = self.take_join(&mut member) {
                ctx.respond(token, JoinGroupResult::failed(ErrorCode::UnknownMemberId, ""));
            }
            if let Some(token) = member.sync.take() {
                ctx.respond(token, SyncGroupResult::failed(ErrorCode::UnknownMemberId));
            }
            self.count_protocols(&member, false);
            if let Some(instance) = &member.instance {
                self.static_members.remove(instance);
            }
        }
        if self.is_leader(id) {
            self.leader = self.members.keys().next().cloned();
        }
        self.pending_join.remove(id);
        self.pending_sync.remove(id);
    }

    /// Takes the JoinGroup request that a member is waiting on, and returns the token for responding to that request.
    /// `member` cannot be borrowed from `self.members`: pass a clone, or remove the member from the map first.
    pub(super) fn take_join(&mut self, member: &mut Member) -> Option<ReplyTo<JoinGroup>> {
        let token = member.join.take();
        self.awaiting_join -= usize::from(token.is_some());
        token
    }

    /// Restarts a member's session timeout.
    pub(super) fn renew_session(&self, ctx: &mut GroupContext<'_>, member: &str) {
        if let Some(member) = self.members.get(member) {
            ctx.set_timer(&self.id, Timer::Session(member.id.clone()), member.session_timeout_ms);
        }
    }

    /// Cancels a member's session timeout.
    pub(super) fn end_session(&self, ctx: &mut GroupContext<'_>, member: &MemberId) {
        ctx.timers.cancel(&self.id, Timer::Session(member.clone()));
    }
}
