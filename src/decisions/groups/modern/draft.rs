//! The pending changes of one group.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{ApiError, ErrorCode, Timestamp};

use super::{GroupMember, ModernGroup};
use crate::history::{Entry, NO_MEMBER, Reason, event};
use crate::{Decision, GroupId, Groups, MemberId, Record};

/// A working copy of a group, together with the records that change it. Each record is applied to the copy immediately,
/// so that later changes see its effect.
#[derive(Debug)]
pub(crate) struct Draft<G> {
    /// The group id.
    pub id: GroupId,
    /// The group with all changes.
    pub group: G,
    /// The records of the changes.
    pub records: Vec<Record>,
    /// True if the metadata hash was computed from the current topics.
    pub topics_checked: bool,
    /// The events to add to the group's rebalance history, which explains why the group rebalanced.
    pub events: Vec<Entry>,
}

impl<G: ModernGroup> Draft<G> {
    /// Creates a draft of an existing or a new group.
    pub(crate) fn of(id: &str, group: Option<&G>) -> Self {
        let group = group.cloned().unwrap_or_default();
        Self { id: id.into(), group, records: vec![], topics_checked: false, events: vec![] }
    }

    /// Queues an event for the group's history. The event is recorded only if this draft is later written with
    /// `Decision::write`. `member` holds the member's id, its `client.id` and its address.
    pub(crate) fn explain(&mut self, member: [&str; 3], reason: impl Into<Reason>) {
        self.events.push(event(member, reason));
    }

    /// Writes a record of the group.
    pub(crate) fn write(&mut self, record: Record) {
        self.group.replay(&record);
        self.records.push(record);
    }

    /// Writes a member's target assignment.
    pub(crate) fn write_target(&mut self, member: &str, target: &G::Assignment) {
        self.write(G::target_record(&self.id, member, target));
    }

    /// Writes the epoch of the target assignment.
    pub(crate) fn write_target_epoch(&mut self, epoch: i32, at: Timestamp) {
        self.write(G::target_epoch_record(&self.id, epoch, at));
    }

    /// Writes the target assignment for the group epoch (`TargetAssignmentBuilder`). A member gets a record only if its
    /// target is new or has changed. A member that is missing from `targets` gets an empty target.
    pub(crate) fn write_targets(&mut self, wall: Timestamp, mut targets: BTreeMap<MemberId, Arc<G::Assignment>>) {
        let members: Vec<_> = self.group.members().map(|member| member.id().clone()).collect();
        for member in members {
            let new = targets.remove(&member).unwrap_or_default();
            let old = self.group.target(&member);
            if !self.group.has_target(&member) || !(Arc::ptr_eq(&old, &new) || old == new) {
                self.write_target(&member, &new);
            }
        }
        let (epoch, members) = (self.group.epoch, self.group.len());
        self.explain(NO_MEMBER, format!("epoch {epoch} began with a new target assignment (members: {members})"));
        self.write_target_epoch(epoch, wall);
    }
}

impl Decision {
    /// Adds the records and events of a draft.
    pub(crate) fn write<G>(&mut self, draft: Draft<G>) {
        let Draft { id, records, events, .. } = draft;
        self.records.extend(records);
        self.events.extend(events.into_iter().map(|event| (id.clone(), event)));
    }
}

impl Groups {
    /// Returns UNKNOWN_SERVER_ERROR if the draft's records are too large for the offsets topic.
    pub(crate) fn check_draft_fits<G>(&self, draft: &Draft<G>) -> Result<(), ApiError> {
        const PER_RECORD: usize = 32;
        let bytes = |record: &Record| record.encoded_len().ok().map(|bytes| PER_RECORD + bytes);
        let total = draft.records.iter().map(bytes).sum::<Option<usize>>();
        if total.is_none_or(|total| total > self.settings.max_batch_bytes) {
            return Err(ApiError::code(ErrorCode::UnknownServerError));
        }
        Ok(())
    }

    /// Writes the draft's records if they fit in a batch of the offsets topic.
    pub(crate) fn close_draft<G>(&mut self, draft: Draft<G>, out: &mut Decision) -> Result<(), ApiError> {
        self.check_draft_fits(&draft)?;
        self.write_draft(draft, out);
        Ok(())
    }

    /// Writes the draft's records.
    pub(crate) fn write_draft<G>(&mut self, draft: Draft<G>, out: &mut Decision) {
        if draft.topics_checked {
            self.topic_checks.mark_checked(&draft.id, &self.cluster);
        }
        out.write(draft);
    }
}
