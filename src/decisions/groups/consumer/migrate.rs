//! Online migration between classic and consumer groups (`group.consumer.migration.policy`).
//!
//! A classic group is converted to a consumer group when a member joins with the consumer protocol. The existing
//! members keep using the classic protocol. When the last member that uses the consumer protocol leaves, the group is
//! converted back.
//!
//! A conversion can come in any phase of a rebalance. It must not give a partition a second owner, so it hands on what
//! each member may still be reading, and not what the member was going to get (`owners`). It must not leave a partition
//! without an owner either, so the new group starts with a rebalance unless the old one had nothing left to do.

mod owners;

use std::sync::Arc;

use model::{ErrorCode, Timestamp};
use sorting::Collect as _;

use super::ApiError;
use super::embedded::{self, UnreadableAssignment};
use super::group::ConsumerGroup;
use super::member::Member;
use super::partitions::{with_epoch, without_epochs};
use super::records::Draft;
use crate::classic::{ClassicGroup, GroupState};
use crate::history::NO_MEMBER;
use crate::records::{ClassicMemberMetadata, ClassicProtocol, GroupMetadataKey};
use crate::{Decision, GroupId, Groups, MemberId, Record};
use owners::Owners;

impl Groups {
    /// Prepares the conversion of a classic group to a consumer group. Returns a [`Draft`], which holds the new group
    /// and the records to write. The coordinator's in-memory state does not change until the draft is written.
    pub(crate) fn upgrade(&mut self, id: &str) -> Result<Draft, ApiError> {
        let mut draft = Draft::of(id, None);
        let key = GroupMetadataKey { group: id.to_owned(), ..Default::default() };
        draft.records.push(Record::GroupMetadata(key, None));
        let Some(group) = self.classic_group(id).filter(|it| !it.members.is_empty()) else { return Ok(draft) };
        self.check_upgrade(group)?;
        let protocols = group.members.values().flat_map(|member| &member.protocols);
        let metadata_bytes: usize = protocols.map(|protocol| protocol.metadata.len()).sum();
        if metadata_bytes > self.settings.max_batch_bytes {
            return Err(ApiError::code(ErrorCode::UnknownServerError)); // The members' records would not fit in a batch.
        }
        let members = group.members.values().map(|member| self.to_consumer_member(group, member));
        let mut members = members.collect::<Result<Vec<_>, _>>()?;
        let is_assignment_complete = Owners::settle(&mut members, &self.cluster);
        let generation = group.generation;
        // The members already know the generation, so it becomes their epoch and that of the target assignment. A
        // higher group epoch makes the coordinator compute a new target. The joining member may not bump the epoch
        // itself, for example if it replaces a static member (KAFKA-21684).
        let needs_new_target = group.state != GroupState::Stable || !is_assignment_complete;
        let epoch = if needs_new_target { generation.saturating_add(1) } else { generation };
        draft.explain(NO_MEMBER, "became a consumer group: a member uses the consumer protocol");
        members.iter().for_each(|member| draft.write_metadata(member));
        let hash = self.metadata_hash(draft.group.topics().keys());
        draft.write_epoch(epoch, hash);
        members.iter().for_each(|member| draft.write_target(&member.id, &without_epochs(&member.assigned)));
        draft.write_target_epoch(generation, Timestamp(0));
        members.iter().for_each(|member| draft.write_assignment(member));
        Ok(draft)
    }

    fn check_upgrade(&self, group: &ClassicGroup) -> Result<(), ApiError> {
        let why = if !self.settings.consumer.migration.upgrade {
            "online upgrade is disabled"
        } else if !group.is_consumer_type() {
            "the group does not use the consumer embedded protocol"
        } else if group.members.len() as i64 > i64::from(self.settings.consumer.max_size) {
            "the group size exceeds the consumer group maximum size"
        } else {
            return Ok(());
        };
        Err(cannot_upgrade(&group.id, why))
    }

    /// Converts a member of a classic group. The result lists all partitions that the member may be reading: its last
    /// assignment in `assigned`, and those that its last JoinGroup reported as owned in `revoking`. The lists may
    /// overlap, also between members, until [`Owners::settle`] has run.
    fn to_consumer_member(&self, group: &ClassicGroup, member: &crate::classic::Member) -> Result<Member, ApiError> {
        let cannot = |why| cannot_upgrade(&group.id, why);
        let malformed = || cannot("the embedded consumer protocol is malformed");
        let assigned = embedded::assignment(&member.assignment, &self.cluster).map_err(|why| match why {
            UnreadableAssignment::Malformed => malformed(),
            UnreadableAssignment::HasUserData => cannot(
                "an unsupported custom assignor is in use. Please refer to the documentation or switch to a default \
                 assignor before re-attempting the upgrade",
            ),
        })?;
        let protocols = member.protocols.iter().map(|it| ClassicProtocol {
            name: it.name.clone(),
            metadata: it.metadata.clone(),
            ..Default::default()
        });
        let mut protocols: Vec<_> = protocols.collect();
        // A consumer group expects a member's SyncGroup to name the member's first protocol, but the classic group has
        // told the member to use the selected one. So put that one first (KAFKA-21719). During a rebalance, the group
        // may have selected no protocol yet, or one that a new member does not support (KAFKA-21467).
        if let Some(selected) = protocols.iter().position(|it| Some(&it.name) == group.protocol.as_ref()) {
            let selected = protocols.remove(selected);
            protocols.insert(0, selected);
        }
        let first = protocols.first().ok_or_else(malformed)?;
        let subscription = embedded::subscription(&first.metadata, &self.cluster).ok_or_else(malformed)?;
        let classic = ClassicMemberMetadata {
            session_timeout_ms: member.session_timeout_ms,
            supported_protocols: protocols,
            ..Default::default()
        };
        Ok(Member {
            epoch: group.generation,
            previous_epoch: group.generation,
            instance: member.instance.as_deref().map(Arc::from),
            rack: subscription.rack,
            rebalance_timeout_ms: member.rebalance_timeout_ms,
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            topics: Arc::new(subscription.topics.collect_set()),
            assigned: Arc::new(with_epoch(&assigned, group.generation)),
            revoking: with_epoch(&subscription.owned, group.generation),
            classic: Some(classic),
            ..Member::new(member.id.clone())
        })
    }

    /// Returns true if the group can be converted to a classic group once the `leaving` members are gone. At least one
    /// member must remain, all remaining members must be classic, and the configuration must allow it.
    pub(crate) fn may_downgrade(&self, group: &ConsumerGroup, leaving: &[MemberId]) -> bool {
        let remaining = group.len() - leaving.len();
        let is_classic = |id: &&MemberId| group.member(id).is_some_and(|member| member.classic.is_some());
        let classic = group.classic_members() - leaving.iter().filter(is_classic).count();
        classic == remaining && remaining > 0 && self.allows_classic(remaining)
    }

    /// Returns true if the configuration allows a consumer group of this size to become a classic group.
    pub(crate) fn allows_classic(&self, members: usize) -> bool {
        self.settings.consumer.migration.downgrade && members as i64 <= i64::from(self.settings.max_size)
    }

    /// Builds the classic group that a consumer group becomes. Returns `None` if an assignment cannot be encoded or the
    /// group's record would not fit in a batch.
    ///
    /// Each member keeps its current assignment. Its target may hold partitions that another member still reads, and
    /// another upgrade would take that target for what the member owns.
    pub(crate) fn build_downgraded_group(
        &mut self,
        now: Timestamp,
        id: &GroupId,
        generation: i32,
        group: &ConsumerGroup,
        leaving: &[MemberId],
        out: &mut Decision,
    ) -> Option<Box<ClassicGroup>> {
        let members = group.members().filter(|member| !leaving.contains(&member.id)).map(|member| &**member);
        let assignment = |member: &MemberId, metadata: &_| {
            let assigned = without_epochs(&group.member(member)?.assigned);
            embedded::write_assignment(&assigned, metadata, &self.cluster)
        };
        let classic_group = self.build_classic_group(out.wall, id, generation, members, assignment)?;
        self.classic_record_fits(now, &classic_group, out).then_some(classic_group)
    }

    /// Converts a consumer group to a classic group: deletes its records and writes the classic group's record.
    pub(crate) fn downgrade(
        &mut self,
        now: Timestamp,
        mut draft: Draft,
        classic_group: Box<ClassicGroup>,
        rebalance: bool,
        out: &mut Decision,
    ) {
        draft.group.tombstones(&draft.id, &mut draft.records);
        draft.explain(NO_MEMBER, "became a classic group: no member uses the consumer protocol any more");
        out.write(draft);
        self.install_classic_group(now, classic_group, rebalance, out);
    }
}

fn cannot_upgrade(group: &str, why: &str) -> ApiError {
    let message = format!("Cannot upgrade classic group {group} to consumer group because {why}.");
    ApiError::new(ErrorCode::GroupIdNotFound, message)
}
