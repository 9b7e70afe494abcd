//! Opens and writes drafts (pending changes) of a consumer group, and manages the timeouts of the group's members.

use std::sync::Arc;

use model::{ErrorCode, Timestamp};

use super::group::ConsumerGroup;
use super::member::{Member, MemberState};
use super::partitions::Partitions;
use super::reconcile::{MustRejoin, ReconcileInput, reconcile};
use super::records::Draft;
use super::{ApiError, invariants, target};
use crate::{ClusterView, Decision, Group, GroupConfig, GroupId, Groups, Record, State, Timer};

impl Groups {
    /// Returns a draft of a consumer group. If a member is joining (`joins`), a missing group is created and an empty
    /// classic group is replaced. A non-empty classic group is upgraded on a join if its members and the configuration
    /// allow it.
    pub(crate) fn open_draft(&mut self, state: &State, id: &str, joins: bool) -> Result<Draft, ApiError> {
        let not_found = |message| Err(ApiError::new(ErrorCode::GroupIdNotFound, message));
        match state.group(id) {
            Some(Group::Consumer(group)) => Ok(Draft::of(id, Some(group))),
            None if joins => Ok(Draft::of(id, None)),
            None => not_found(format!("Consumer group {id} not found.")),
            Some(Group::Classic(_)) if joins => self.upgrade(id),
            Some(Group::Classic(_)) => not_found(format!("Group {id} is not a consumer group.")),
        }
    }

    /// Writes the draft's records. Fails with UNKNOWN_SERVER_ERROR if they are too large for the offsets topic.
    pub(crate) fn close_draft(&mut self, now: Timestamp, draft: Draft, out: &mut Decision) -> Result<(), ApiError> {
        const PER_RECORD: usize = 32;
        let bytes = |record: &Record| record.encoded_len().ok().map(|bytes| PER_RECORD + bytes);
        let total = draft.records.iter().map(bytes).sum::<Option<usize>>();
        if total.is_none_or(|total| total > self.settings.max_batch_bytes) {
            return Err(ApiError::code(ErrorCode::UnknownServerError));
        }
        self.write_draft(now, draft, out);
        Ok(())
    }

    /// Writes the draft's records. If the draft converts a classic group, also drops that group's in-memory state and
    /// restarts its members' sessions.
    pub(crate) fn write_draft(&mut self, now: Timestamp, draft: Draft, out: &mut Decision) {
        for member in self.close_classic_group(&draft.id, out) {
            if let Some(member) = draft.group.member(&member).cloned() {
                self.start_session(now, &draft.id, &member);
            }
        }
        if draft.topics_checked {
            self.consumer.mark_topics_checked(&draft.id, &self.cluster);
        }
        out.write(draft);
    }

    /// The group's configuration overrides, if any.
    pub(crate) fn group_config(&self, id: &str) -> Option<&GroupConfig> {
        self.cluster.configs.get(id)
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
            let timer = Timer::Revocation(next.id.clone());
            if next.state == MemberState::UnrevokedPartitions {
                self.timers.set(&draft.id, timer, now.plus_ms(next.rebalance_timeout_ms.into()));
            } else {
                self.timers.cancel(&draft.id, timer);
            }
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

    /// Starts the member timers that are not running yet. Called after the group is loaded. Also called after a
    /// rejected append, because the rollback may restore members that were removed.
    pub(crate) fn load_consumer_group(&mut self, now: Timestamp, id: &GroupId, group: &ConsumerGroup) {
        let session_deadline = now.plus_ms(self.session_timeout_ms(id).into());
        for member in group.members() {
            self.timers.set_if_absent(id, Timer::Session(member.id.clone()), session_deadline);
            if member.state == MemberState::UnrevokedPartitions {
                let at = now.plus_ms(member.rebalance_timeout_ms.into());
                self.timers.set_if_absent(id, Timer::Revocation(member.id.clone()), at);
            }
        }
    }

    /// Cancels all timers of a member.
    pub(crate) fn cancel_member_timers(&mut self, id: &GroupId, member: &Arc<str>) {
        for timer in [Timer::Session, Timer::Revocation, Timer::Rejoin, Timer::Resync] {
            self.timers.cancel(id, timer(member.clone()));
        }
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
