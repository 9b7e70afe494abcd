//! JoinGroup: members join a classic group, or rejoin it in a rebalance.

use std::collections::BTreeSet;

use model::{ErrorCode, Timestamp};

use super::{ClassicGroup, GroupContext, GroupState, Member, NEW_MEMBER_JOIN_TIMEOUT_MS};
use crate::history::{JOINED, Reason, event, with_topics};
use crate::timers::Timer;
use crate::{Decision, Group, GroupId, Groups, JoinGroup, JoinGroupResult, MemberId, ReplyTo, State};

/// The maximum length of a string in a `__consumer_offsets` record, in bytes.
const MAX_STRING_LEN: usize = i16::MAX as usize;

impl Groups {
    pub(crate) fn join_group(
        &mut self,
        state: &State,
        now: Timestamp,
        to: ReplyTo<JoinGroup>,
        mut request: JoinGroup,
        out: &mut Decision,
    ) {
        if let Err(error) = self.check_join(&request) {
            out.respond(to, JoinGroupResult::failed(error, &request.member));
            return;
        }
        let mut names = BTreeSet::new();
        request.protocols.retain(|protocol| names.insert(protocol.name.clone())); // Duplicate names count once.

        let mut creation_records = Vec::new();
        if !self.classic_groups.contains_key(request.group.as_str()) {
            let id: GroupId = request.group.as_str().into();
            match state.group(&id) {
                Some(Group::Classic(saved)) => {
                    self.classic_groups.insert(id.clone(), Box::new(ClassicGroup::from_record(id, saved, out.wall)));
                }
                Some(Group::Share(_)) => {
                    out.respond(to, JoinGroupResult::failed(ErrorCode::InconsistentGroupProtocol, ""));
                    return;
                }
                Some(Group::Consumer(group)) if !group.is_empty() => {
                    let joined = self.classic_join_to_consumer_group(now, group, request, out);
                    out.respond(to, joined);
                    return;
                }
                Some(Group::Streams(group)) if !group.is_empty() => {
                    out.respond(to, JoinGroupResult::failed(ErrorCode::InconsistentGroupProtocol, ""));
                    return;
                }
                None | Some(Group::Consumer(_) | Group::Streams(_)) if !request.member.is_empty() => {
                    out.respond(to, JoinGroupResult::failed(ErrorCode::UnknownMemberId, &request.member));
                    return;
                }
                other @ (None | Some(Group::Consumer(_) | Group::Streams(_))) => {
                    // Create the classic group. If an empty group of another kind has the same id, delete it first.
                    if let Some(Group::Consumer(group)) = other {
                        group.tombstones(&id, &mut creation_records);
                    } else if let Some(Group::Streams(_)) = other {
                        creation_records.extend(self.delete_streams_group(&id));
                    }
                    let group = ClassicGroup::new(id.clone(), out.wall);
                    creation_records.push(group.empty_record());
                    self.classic_groups.insert(id, Box::new(group));
                }
            }
        }
        // The records that create the group are written first, even if its first member is rejected.
        out.records.extend(creation_records);
        let id = request.group.clone();
        self.with_classic(now, &id, out, |group, ctx| group.join(ctx, to, request));
    }

    /// Runs the checks that do not depend on the group's state. The client's `session.timeout.ms` must be between
    /// `group.min.session.timeout.ms` and `group.max.session.timeout.ms`.
    fn check_join(&self, request: &JoinGroup) -> Result<(), ErrorCode> {
        let settings = &self.settings;
        if request.group.is_empty() {
            return Err(ErrorCode::InvalidGroupId);
        }
        if !(settings.min_session_timeout_ms..=settings.max_session_timeout_ms).contains(&request.session_timeout_ms) {
            return Err(ErrorCode::InvalidSessionTimeout);
        }
        let member_id_prefix = request.instance.as_ref().unwrap_or(&request.client_id);
        let texts = [&request.group, &request.member, &request.client_id, &request.client_host, &request.protocol_type];
        let names = request.protocols.iter().map(|protocol| &protocol.name);
        let too_long = texts.into_iter().chain(names).any(|text| text.len() > MAX_STRING_LEN);
        if too_long || member_id_prefix.len() > MAX_STRING_LEN - "-00000000-0000-0000-0000-000000000000".len() {
            return Err(ErrorCode::UnknownServerError); // The string is too long for a record.
        }
        Ok(())
    }
}

impl ClassicGroup {
    fn join(&mut self, ctx: &mut GroupContext<'_>, to: ReplyTo<JoinGroup>, request: JoinGroup) {
        if !self.accepts_member(ctx, &request.member) {
            self.remove(ctx, &request.member, "was removed: the group has reached group.max.size".into());
            ctx.respond(to, JoinGroupResult::failed(ErrorCode::GroupMaxSizeReached, ""));
            // The rebalance may have been waiting only for this member (KAFKA-21362).
            self.complete_if_all_joined(ctx);
        } else if !self.supports(&request.protocol_type, &request.protocols) {
            let failed = JoinGroupResult::failed(ErrorCode::InconsistentGroupProtocol, &request.member);
            ctx.respond(to, failed);
        } else if request.member.is_empty() {
            self.join_new(ctx, to, request);
        } else if self.pending_join.contains(request.member.as_str()) {
            if request.instance.is_some() {
                // Reject the join: the request is from a static member, but only dynamic members can be pending. Kafka
                // has no specific error for this.
                ctx.respond(to, JoinGroupResult::failed(ErrorCode::UnknownServerError, ""));
                return;
            }
            let id = request.member.as_str().into();
            self.add(ctx, to, id, request);
        } else {
            self.rejoin(ctx, to, request);
        }
    }

    /// Returns true if the member may join (`acceptJoiningMember`). During `PreparingRebalance`, only members that have
    /// already rejoined count towards `group.max.size`. So if a group has too many members, those that rejoin last are
    /// rejected.
    fn accepts_member(&self, ctx: &GroupContext<'_>, member: &str) -> bool {
        let max = usize::try_from(ctx.settings.max_size).unwrap_or_default();
        let known = self.members.get(member);
        match self.state {
            GroupState::Empty => true,
            GroupState::PreparingRebalance => known.is_some_and(Member::is_awaiting_join) || self.awaiting_join < max,
            GroupState::CompletingRebalance | GroupState::Stable => known.is_some() || self.members.len() < max,
        }
    }

    /// Handles a join without a member id.
    fn join_new(&mut self, ctx: &mut GroupContext<'_>, to: ReplyTo<JoinGroup>, request: JoinGroup) {
        let member_id_prefix = request.instance.as_ref().unwrap_or(&request.client_id);
        let id: MemberId = format!("{member_id_prefix}-{}", request.random_id.0).into();
        match request.instance.as_ref().and_then(|instance| self.static_members.get(instance).cloned()) {
            Some(old) => self.replace_static_member(ctx, to, &old, id, request),
            None if request.instance.is_none() && request.requires_known_member => {
                ctx.set_timer(&self.id, Timer::Session(id.clone()), request.session_timeout_ms);
                ctx.respond(to, JoinGroupResult::failed(ErrorCode::MemberIdRequired, &id));
                self.pending_join.insert(id);
            }
            None => self.add(ctx, to, id, request),
        }
    }

    /// Adds a member. Its JoinGroup request is parked: it gets no response until the join phase of the rebalance ends.
    fn add(&mut self, ctx: &mut GroupContext<'_>, to: ReplyTo<JoinGroup>, id: MemberId, request: JoinGroup) {
        if self.state == GroupState::PreparingRebalance && self.previous_state == GroupState::Empty {
            self.new_member_added = true;
        }
        if self.members.is_empty() {
            self.protocol_type = Some(request.protocol_type);
        }
        ctx.set_timer(&self.id, Timer::Session(id.clone()), NEW_MEMBER_JOIN_TIMEOUT_MS);
        let topics = self.topics_in(&request.protocols);
        // Record the join in the group's rebalance history. Omit the request's `reason` if it contains the new member
        // id. The Java client sends that reason when it rejoins after MEMBER_ID_REQUIRED (KIP-394), and it does not
        // explain why the client joins the group.
        let reason = request.reason.as_deref().filter(|reason| !reason.contains(&*id));
        let names = [&id, request.client_id.as_str(), &request.client_host];
        let joined = event(names, JOINED.with_given(reason));
        ctx.out.events.push((self.id.clone(), with_topics(joined, topics.iter().flatten())));
        self.insert(Member {
            id,
            instance: request.instance,
            client_id: request.client_id,
            client_host: request.client_host,
            rebalance_timeout_ms: request.rebalance_timeout_ms,
            session_timeout_ms: request.session_timeout_ms,
            protocols: request.protocols,
            assignment: bytes::Bytes::new(),
            join: Some(to),
            sync: None,
            is_new: true,
        });
        self.rebalance_or_complete(ctx);
    }

    /// Handles a join of an existing member (`classicGroupJoinExistingMember`).
    fn rejoin(&mut self, ctx: &mut GroupContext<'_>, to: ReplyTo<JoinGroup>, request: JoinGroup) {
        if let Err(error) = self.check_member(&request.member, request.instance.as_deref()) {
            let failure = JoinGroupResult { protocol_name: None, ..JoinGroupResult::failed(error, &request.member) };
            ctx.respond(to, failure);
            return;
        }
        let unchanged = self.members.get(request.member.as_str()).is_some_and(|it| it.protocols == request.protocols);
        match self.state {
            // Resend the current generation: the member may have missed the previous JoinGroup response.
            GroupState::CompletingRebalance if unchanged => {
                let joined = self.join_result(&request.member);
                ctx.respond(to, joined);
            }
            // If a member other than the group leader rejoins with unchanged protocols, just send it the current
            // generation. In a stable group, a rejoin of the group leader starts a rebalance, because that is how the
            // leader asks for a new assignment, for example when topics have changed.
            GroupState::Stable if unchanged && !self.is_leader(&request.member) => {
                let joined = self.join_result(&request.member);
                ctx.respond(to, joined);
            }
            GroupState::PreparingRebalance | GroupState::CompletingRebalance | GroupState::Stable => {
                self.explain_rejoin(ctx, &request, unchanged);
                self.update(ctx, Some(to), &request);
                self.rebalance_or_complete(ctx);
            }
            GroupState::Empty => {
                ctx.respond(to, JoinGroupResult::failed(ErrorCode::UnknownMemberId, &request.member));
            }
        }
    }

    /// Updates a member that rejoins. If its previous JoinGroup still waits for a response, that request fails with
    /// REBALANCE_IN_PROGRESS.
    pub(super) fn update(&mut self, ctx: &mut GroupContext<'_>, to: Option<ReplyTo<JoinGroup>>, request: &JoinGroup) {
        let Some(mut member) = self.members.get(request.member.as_str()).cloned() else { return };
        self.count_protocols(&member, false);
        if let Some(earlier) = self.take_join(&mut member) {
            ctx.respond(earlier, JoinGroupResult::failed(ErrorCode::RebalanceInProgress, &member.id));
        }
        member.protocols = request.protocols.clone();
        member.rebalance_timeout_ms = request.rebalance_timeout_ms;
        member.session_timeout_ms = request.session_timeout_ms;
        member.join = to;
        self.awaiting_join += usize::from(to.is_some());
        self.count_protocols(&member, true);
        self.members.insert(member.id.clone(), member);
    }

    /// Adds the rejoin of a member to the group's rebalance history, if the rejoin changes the subscription or causes
    /// the rebalance. `unchanged` is true if the member's protocols have not changed.
    fn explain_rejoin(&self, ctx: &mut GroupContext<'_>, request: &JoinGroup, unchanged: bool) {
        let Some(member) = self.members.get(request.member.as_str()) else { return };
        let topics = if unchanged { None } else { self.topics_in(&request.protocols) };
        let topics = topics.filter(|topics| self.topics_in(&member.protocols).as_ref() != Some(topics));
        let reason = match topics {
            Some(_) => "changed its subscription",
            None if self.state == GroupState::PreparingRebalance => return,
            None if unchanged => "rejoined as the group leader, for a new assignment",
            None => "rejoined with changed metadata, such as its owned partitions",
        };
        let rejoined = event(member.names(), Reason::from(reason).with_given(request.reason.as_deref()));
        ctx.out.events.push((self.id.clone(), with_topics(rejoined, topics.iter().flatten())));
    }

    /// Returns the JoinGroup response of the current generation for `member`.
    pub(super) fn join_result(&self, member: &str) -> JoinGroupResult {
        let protocol = self.protocol.as_deref();
        let members = self.members.values().filter(|_| self.is_leader(member));
        JoinGroupResult {
            error: ErrorCode::None,
            member: member.to_owned(),
            generation: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol_name: self.protocol.clone(),
            leader: self.leader.as_deref().unwrap_or_default().to_owned(),
            skip_assignment: false,
            members: members.map(|it| it.to_joined_member(protocol)).collect(),
        }
    }
}
