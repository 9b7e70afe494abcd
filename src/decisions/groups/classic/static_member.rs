//! A static member that rejoins without a member id gets a new id, which replaces its old one (KIP-345).

use model::ErrorCode;

use super::{ClassicGroup, GroupContext, GroupState, Member};
use crate::history::STATIC_MEMBER_RETURNED;
use crate::timers::Timer;
use crate::{JoinGroup, JoinGroupResult, MemberId, ReplyTo, SyncGroupResult};

impl ClassicGroup {
    /// Replaces the member id of a static member. A stable group keeps its assignment, unless the selected protocol
    /// would change (`updateStaticMemberThenRebalanceOrCompleteJoin`).
    pub(super) fn replace_static_member(
        &mut self,
        ctx: &mut GroupContext<'_>,
        to: ReplyTo<JoinGroup>,
        old: &MemberId,
        new: MemberId,
        mut request: JoinGroup,
    ) {
        let before = self.clone();
        let leader = self.leader.as_deref().unwrap_or_default().to_owned();
        self.change_member_id(ctx, old, &new);
        self.renew_session(ctx, &new);
        request.member = new.to_string();
        let waits_for_rebalance =
            self.state != GroupState::Stable || self.protocol != self.protocol_with(&new, &request);
        self.update(ctx, waits_for_rebalance.then_some(to), &request);
        let names = [&new, request.client_id.as_str(), &request.client_host];
        ctx.out.explain(&self.id, names, STATIC_MEMBER_RETURNED.with_given(request.reason.as_deref()));
        match self.state {
            GroupState::Stable if !waits_for_rebalance => {
                let record = self.record(|member| member.assignment.clone());
                if !ctx.fits_in_batch(&record) {
                    let error = ErrorCode::UnknownServerError;
                    let failure = JoinGroupResult {
                        error,
                        member: String::new(),
                        leader,
                        members: vec![],
                        ..self.join_result(&new)
                    };
                    ctx.respond(to, failure);
                    ctx.out.events.pop();
                    *self = before;
                    self.end_session(ctx, &new);
                    self.renew_session(ctx, old);
                    return;
                }
                ctx.out.records.push(record);
                let mut joined = self.join_result(&new);
                if request.supports_skipping_assignment {
                    joined.skip_assignment = self.is_leader(&new);
                } else {
                    // The client does not support `skip_assignment`, so it would compute a new assignment if it saw
                    // itself as the leader. To prevent that, report the leader's member id from before this request. If
                    // this client is the leader, that is its old id, so it does not recognize itself.
                    joined = JoinGroupResult { leader, members: vec![], ..joined };
                }
                ctx.respond(to, joined);
            }
            // Start a rebalance. A `Stable` group gets here only if its selected protocol has to change. In
            // `CompletingRebalance`, the group leader may already be assigning partitions to the old member id, which
            // would leave the new id without any.
            GroupState::Stable | GroupState::CompletingRebalance => self.prepare_rebalance(ctx),
            GroupState::PreparingRebalance | GroupState::Empty => self.complete_if_all_joined(ctx),
        }
    }

    /// Returns the protocol that the group would select if `member` joined with `request`.
    fn protocol_with(&self, member: &MemberId, request: &JoinGroup) -> Option<String> {
        let mut changed = self.clone();
        if let Some(before) = self.members.get(member) {
            changed.count_protocols(before, false);
            let after = Member { protocols: request.protocols.clone(), ..before.clone() };
            changed.count_protocols(&after, true);
            changed.members.insert(member.clone(), after);
        }
        changed.select_protocol()
    }

    /// Changes the id of a static member. JoinGroup and SyncGroup requests that were sent with the old id, and still
    /// wait for a response, fail with FENCED_INSTANCE_ID.
    fn change_member_id(&mut self, ctx: &mut GroupContext<'_>, old: &MemberId, new: &MemberId) {
        let Some((at, _, mut member)) = self.members.shift_remove_full(old) else { return };
        if let Some(token) = self.take_join(&mut member) {
            let fenced =
                JoinGroupResult { protocol_name: None, ..JoinGroupResult::failed(ErrorCode::FencedInstanceId, old) };
            ctx.respond(token, fenced);
        }
        if let Some(token) = member.sync.take() {
            ctx.respond(token, SyncGroupResult::failed(ErrorCode::FencedInstanceId));
        }
        ctx.timers.cancel(&self.id, Timer::Session(old.clone()));
        if self.is_leader(old) {
            self.leader = Some(new.clone());
        }
        if self.pending_sync.remove(old) {
            self.pending_sync.insert(new.clone());
        }
        if let Some(instance) = &member.instance {
            self.static_members.insert(instance.clone(), new.clone());
        }
        member.id = new.clone();
        member.is_new = false;
        self.members.shift_insert(at, new.clone(), member);
    }
}
