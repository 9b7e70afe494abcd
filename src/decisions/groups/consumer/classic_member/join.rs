//! JoinGroup to a consumer group (`classicGroupJoinToConsumerGroup`).

use std::sync::Arc;

use model::{ErrorCode, Timestamp};
use sorting::Collect as _;

use crate::consumer::ApiError;
use crate::consumer::embedded::{self, Subscription};
use crate::consumer::group::ConsumerGroup;
use crate::consumer::heartbeat::replace_static_member;
use crate::consumer::member::Member;
use crate::consumer::records::Draft;
use crate::modern::{GroupState, check_instance_id, require_static};
use crate::records::{ClassicMemberMetadata, ClassicProtocol};
use crate::{Decision, Groups, JoinGroup, JoinGroupResult, Timer};

impl Groups {
    pub(crate) fn classic_join_to_consumer_group(
        &mut self,
        now: Timestamp,
        group: &ConsumerGroup,
        mut request: JoinGroup,
        out: &mut Decision,
    ) -> JoinGroupResult {
        let is_new = request.member.is_empty();
        if is_new {
            request.member = request.random_id.to_string();
        }
        if let Err(error) = self.check_classic_join(group, &request) {
            return JoinGroupResult::failed(error.code, "");
        }
        if is_new && request.requires_known_member && request.instance.is_none() {
            return JoinGroupResult::failed(ErrorCode::MemberIdRequired, &request.member);
        }
        self.add_classic_member(now, group, &request, is_new, out)
            .unwrap_or_else(|error| JoinGroupResult::failed(error.code, ""))
    }

    fn check_classic_join(&self, group: &ConsumerGroup, request: &JoinGroup) -> Result<(), ApiError> {
        let migration = self.settings.consumer.migration;
        if !migration.upgrade && !migration.downgrade {
            return Err(ApiError::code(ErrorCode::InconsistentGroupProtocol));
        }
        self.check_group_size(group, &request.member, request.instance.as_deref())?;
        // Reject the member unless it offers a protocol that all classic members support.
        let supported_by_all = |name: &str| {
            let mut classic = group.members().filter_map(|member| member.classic.as_ref());
            classic.all(|classic| classic.supported_protocols.iter().any(|protocol| protocol.name == name))
        };
        let supported = request.protocols.iter().any(|protocol| supported_by_all(&protocol.name));
        if request.protocol_type != "consumer" || !supported {
            return Err(ApiError::code(ErrorCode::InconsistentGroupProtocol));
        }
        Ok(())
    }

    fn add_classic_member(
        &mut self,
        now: Timestamp,
        before: &ConsumerGroup,
        request: &JoinGroup,
        is_new: bool,
        out: &mut Decision,
    ) -> Result<JoinGroupResult, ApiError> {
        let mut draft = Draft::of(&request.group, Some(before));
        let existing_static = request.instance.as_deref().and_then(|instance| before.static_member(instance)).cloned();
        let member = match (&request.instance, &existing_static) {
            (Some(_), Some(old)) if is_new => replace_static_member(&mut draft, old, &request.member),
            (Some(instance), old) if !is_new => {
                let member = require_static(old.clone(), instance)?;
                check_instance_id(&member, &request.member, instance)?;
                Member::clone(&member)
            }
            _ => match before.member(&request.member) {
                Some(member) => Member::clone(member),
                None => Member::new(request.member.as_str().into()),
            },
        };
        // A static member may switch from the consumer protocol to the classic protocol when it rejoins. If all other
        // members are classic already, downgrade the group to a classic group.
        let downgrade = existing_static.as_ref().is_some_and(|old| {
            old.classic.is_none() && before.classic_members() + 1 == before.len() && self.allows_classic(before.len())
        });
        // Reject metadata that is too large to store. Check this before decoding it, because decoded metadata takes
        // several times as much memory.
        if request.metadata_bytes() > self.settings.max_batch_bytes {
            return Err(ApiError::code(ErrorCode::UnknownServerError));
        }
        let subscription = request.protocols.first().and_then(|it| embedded::subscription(&it.metadata, &self.cluster));
        let subscription = subscription.ok_or(ApiError::code(ErrorCode::InconsistentGroupProtocol))?;
        let mut updated = member.clone();
        update_member(&mut updated, request, &subscription);
        if updated != member {
            draft.write_metadata(&updated);
        }
        Self::explain_subscription(before, (&member, &updated), request.reason.as_deref(), &mut draft);
        let names_changed = updated.topics != member.topics;
        let regex = self.update_regex(out.wall, before, (&member, &updated), &mut draft)?;
        let changed = names_changed || regex.changed;
        self.refresh_group_epoch(&mut draft, changed);

        if !downgrade {
            self.update_target(out.wall, &mut draft);
        }
        if !downgrade || draft.group.assignment_epoch >= draft.group.epoch {
            updated = self.reconcile_member(now, &mut draft, updated, changed, Some(&subscription.owned))?;
        }
        let joined = JoinGroupResult {
            member: updated.id.to_string(),
            generation: updated.epoch,
            protocol_type: Some("consumer".to_owned()),
            protocol_name: request.protocols.first().map(|protocol| protocol.name.clone()),
            ..JoinGroupResult::default()
        };
        if downgrade {
            let classic_group = self.build_downgraded_group(now, &draft.id, before.epoch, &draft.group, &[], out);
            let classic_group = classic_group.ok_or(ApiError::code(ErrorCode::GroupIdNotFound))?;
            // A stable classic group would never give a member the partitions that the member is still waiting for.
            let rebalance = draft.group.state() != GroupState::Stable;
            self.downgrade(now, draft, classic_group, rebalance, out);
            return Ok(joined);
        }
        // Do not resolve the group's regular expressions to topics here. A later ConsumerGroupHeartbeat does that.
        let id = draft.id.clone();
        self.close_draft(draft, out)?;
        self.timers.cancel(&id, Timer::Rejoin(updated.id.clone()));
        self.start_session(now, &id, &updated);
        let sync_deadline = now.plus_ms(request.rebalance_timeout_ms.into());
        self.timers.set(&id, Timer::Resync(updated.id.clone()), sync_deadline);
        Ok(joined)
    }
}

/// Updates the member from its request. A classic member cannot subscribe to a regular expression.
fn update_member(member: &mut Member, request: &JoinGroup, subscription: &Subscription) {
    if let Some(instance) = &request.instance {
        member.instance = Some(instance.as_str().into());
    }
    if let Some(rack) = &subscription.rack {
        member.rack = Some(rack.clone());
    }
    if request.rebalance_timeout_ms != -1 {
        member.rebalance_timeout_ms = request.rebalance_timeout_ms;
    }
    member.topics = Arc::new(subscription.topics.iter().cloned().collect_set());
    member.regex = None;
    member.client_id.clone_from(&request.client_id);
    member.client_host.clone_from(&request.client_host);
    let protocols = request.protocols.iter().map(|it| ClassicProtocol {
        name: it.name.clone(),
        metadata: it.metadata.clone(),
        ..Default::default()
    });
    member.classic = Some(ClassicMemberMetadata {
        session_timeout_ms: request.session_timeout_ms,
        supported_protocols: protocols.collect(),
        ..Default::default()
    });
}
