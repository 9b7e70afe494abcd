//! Opens drafts (pending changes) of a consumer group, and manages the timeouts of the group's members.

use model::{ErrorCode, Timestamp};

use super::group::ConsumerGroup;
use super::member::Member;
use super::partitions::Partitions;
use super::reconcile::{MustRejoin, ReconcileInput, reconcile};
use super::records::Draft;
use super::{ApiError, invariants, target};
use crate::modern::{GroupMember, wrong_kind};
use crate::{ClusterView, Decision, Group, GroupId, Groups, State, Timer};

impl Groups {
    /// Returns a draft of a consumer group. If a member is joining (`joins`), a missing group is created and an empty
    /// classic group is replaced. A non-empty classic group is upgraded on a join if its members and the configuration
    /// allow it.
    pub(crate) fn open_draft(&mut self, state: &State, id: &str, joins: bool) -> Result<Draft, ApiError> {
        match state.group(id) {
            Some(Group::Consumer(group)) => Ok(Draft::of(id, Some(group))),
            None if joins => Ok(Draft::of(id, None)),
            None => Err(ApiError::new(ErrorCode::GroupIdNotFound, format!("Consumer group {id} not found."))),
            Some(Group::Classic(_)) if joins => self.upgrade(id),
            Some(Group::Classic(_) | Group::Share(_) | Group::Streams(_)) => Err(wrong_kind::<ConsumerGroup>(id)),
        }
    }

    /// Finishes the upgrade of a classic group to the consumer group `group`: drops the classic group's in-memory
    /// state, and restarts its members' session timeouts. Does nothing if no classic group with this id is in memory.
    pub(crate) fn finish_upgrade(&mut self, now: Timestamp, id: &GroupId, group: &ConsumerGroup, out: &mut Decision) {
        for member in self.close_classic_group(id, out) {
            if let Some(member) = group.member(&member) {
                self.start_session(now, id, member);
            }
        }
    }

    /// Moves the member one step towards its target assignment, and starts or cancels the timer for revoking
    /// partitions (`maybeReconcile`).
    pub(crate) fn reconcile_member(
        &mut self,
        now: Timestamp,
        draft: &mut Draft,
        member: Member,
        subscription_changed: bool,
        owned: Option<&Partitions>,
    ) -> Result<Member, ApiError> {
        if !subscription_changed && member.is_reconciled_to(draft.group.assignment_epoch) {
            return Ok(member);
        }
        let next = next_step(&self.cluster, &draft.group, &member, subscription_changed, owned).map_err(|MustRejoin| {
            let message =
                "The consumer group member is in a unknown state. The member must abandon all its partitions and rejoin.";
            ApiError::new(ErrorCode::FencedMemberEpoch, message)
        })?;
        if next == member {
            return Ok(member);
        }
        invariants::assert_step(&draft.group, &member, &next);
        draft.write_assignment(&next);
        if next.classic.is_none() {
            self.set_revocation_timer(now, &draft.id, &next);
        } else if next.epoch != member.epoch {
            // This function never starts a revocation timer for a classic member, but `load_consumer_group` may have
            // started one. Cancel that timer, because it applied to the member's old epoch.
            self.timers.cancel(&draft.id, Timer::Revocation(next.id.clone()));
        }
        Ok(next)
    }

    /// Starts or renews a member's session timeout.
    pub(crate) fn start_session(&mut self, now: Timestamp, id: &GroupId, member: &Member) {
        let ms = match &member.classic {
            Some(classic) => classic.session_timeout_ms,
            None => self.session_timeout_ms(id),
        };
        self.timers.set(id, Timer::Session(member.id.clone()), now.plus_ms(ms.into()));
    }

    /// Returns the session timeout of a consumer group: its `consumer.session.timeout.ms` if set, otherwise the
    /// broker's `group.consumer.session.timeout.ms` (`consumerGroupSessionTimeoutMs`).
    fn session_timeout_ms(&self, id: &str) -> i32 {
        let config = self.group_config(id).and_then(|it| it.consumer_session_timeout_ms);
        config.unwrap_or(self.settings.consumer.session_timeout_ms)
    }

    /// Starts the member timers that are not running yet.
    pub(crate) fn load_consumer_group(&mut self, now: Timestamp, id: &GroupId, group: &ConsumerGroup) {
        // A classic member has its own session timeout (KAFKA-21303).
        for member in group.members() {
            if let Some(classic) = &member.classic {
                let deadline = now.plus_ms(classic.session_timeout_ms.into());
                self.timers.set_if_absent(id, Timer::Session(member.id.clone()), deadline);
            }
        }
        self.load_members(now, id, group, self.session_timeout_ms(id));
    }
}

fn next_step(
    cluster: &ClusterView,
    group: &ConsumerGroup,
    member: &Member,
    subscription_changed: bool,
    owned: Option<&Partitions>,
) -> Result<Member, MustRejoin> {
    let resolved_regex = member.regex.as_ref().and_then(|regex| group.resolved_regex(regex));
    let target = group.target(&member.id);
    let input = ReconcileInput {
        epoch: group.assignment_epoch,
        target: &target,
        subscription_changed,
        subscribes: target::subscription(group, member).next().is_some(),
        subscribes_to: &|topic| {
            cluster.name(topic).is_some_and(|name| {
                member.topics.contains(name) || resolved_regex.is_some_and(|it| it.topics.contains(name))
            })
        },
        is_owned: &|topic, partition| group.is_owned(topic, partition),
        owned,
    };
    reconcile(member, &input)
}
