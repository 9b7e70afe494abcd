//! The common core of consumer, share and streams groups (`ModernGroup`). In all these *modern* groups, the coordinator
//! computes the assignment.
//!
//! A change of members, subscriptions or topics bumps the group epoch. The coordinator computes a target assignment for
//! that epoch, and each member advances to it in its heartbeats.
//!
//! Each kind of group holds a [`Membership`] and implements `ModernGroup`. A group is changed through a `Draft`, a
//! working copy that collects the records of one event.

mod commit;
mod draft;
mod hash;
mod member;
mod membership;
mod session;
mod topics;

use std::ops::Deref;

use model::{ApiError, ErrorCode, Timestamp};

pub(crate) use commit::Committer;
pub(crate) use draft::Draft;
pub use member::{GroupMember, LEAVE, MemberState, STATIC_LEAVE};
pub(crate) use member::{check_epoch, check_instance_id, require_static, unknown_member};
pub use membership::{GroupState, Membership};
pub(crate) use topics::TopicChecks;

use crate::{Group, Record, State};

/// A kind of group whose assignment the coordinator computes.
pub(crate) trait ModernGroup:
    Clone + Default + Deref<Target = Membership<Self::Member, Self::Assignment>>
{
    /// A member.
    type Member: GroupMember;
    /// One member's part of the target assignment.
    type Assignment: Default + PartialEq;

    /// The group type that clients see, such as `consumer`.
    const KIND: &'static str;

    /// Returns the group if it is of this kind.
    fn of(group: &Group) -> Option<&Self>;

    /// Returns the group if it is of this kind.
    fn of_mut(group: &mut Group) -> Option<&mut Self>;

    /// Wraps the group for the [`State`].
    fn into_group(self) -> Group;

    /// Returns the id of a record's group, and what the record does to that group. Returns `None` if the record does
    /// not describe a group of this kind.
    fn group_id(record: &Record) -> Option<(&str, Change)>;

    /// Applies one record of this group.
    fn replay(&mut self, record: &Record);

    /// Returns the record of a member's target assignment.
    fn target_record(group: &str, member: &str, target: &Self::Assignment) -> Record;

    /// Returns the record of the target assignment's epoch and of the time at which it was computed.
    fn target_epoch_record(group: &str, epoch: i32, at: Timestamp) -> Record;
}

/// What a record does to its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// Writes a part of the group, and creates the group if it does not exist.
    Write,
    /// Deletes a part of the group.
    DeletePart,
    /// Deletes the group.
    DeleteGroup,
}

impl Change {
    /// Returns the change made by a record that holds one part of a group, such as a member. Do not use this for the
    /// group's main record, whose tombstone deletes the whole group.
    pub(crate) fn of_part<V>(value: &Option<V>) -> Self {
        if value.is_some() { Self::Write } else { Self::DeletePart }
    }

    /// The change made by the group's main record, which holds the group epoch.
    pub(crate) fn of_main<V>(value: &Option<V>) -> Self {
        if value.is_some() { Self::Write } else { Self::DeleteGroup }
    }
}

/// Returns GROUP_ID_NOT_FOUND for a group of another kind than `G`.
pub(crate) fn wrong_kind<G: ModernGroup>(id: &str) -> ApiError {
    ApiError::new(ErrorCode::GroupIdNotFound, format!("Group {id} is not a {} group.", G::KIND))
}

impl State {
    /// Returns the group of kind `G` with this id.
    ///
    /// # Errors
    /// GROUP_ID_NOT_FOUND if there is no group with this id, or if it is of another kind.
    pub(crate) fn find<G: ModernGroup>(&self, id: &str) -> Result<&G, ApiError> {
        let missing = || ApiError::new(ErrorCode::GroupIdNotFound, format!("Group {id} not found."));
        G::of(self.group(id).ok_or_else(missing)?).ok_or_else(|| wrong_kind::<G>(id))
    }

    /// Applies a record if it describes a group of kind `G`. Any record other than a tombstone creates the group.
    ///
    /// The new group replaces any group of another kind with the same id. That is needed after compaction, which may
    /// leave a group's offset commits before all its other records. Replaying those commits first creates a classic
    /// group that has only offsets.
    pub(crate) fn replay_modern<G: ModernGroup>(&mut self, record: &Record) {
        let Some((id, change)) = G::group_id(record) else { return };
        match (change, self.group(id).and_then(G::of).is_some()) {
            (Change::DeleteGroup | Change::DeletePart, false) => return,
            (Change::DeleteGroup, true) => {
                self.groups.remove_mut(id);
                return;
            }
            (Change::Write, false) => self.groups.insert_mut(id.into(), G::default().into_group()),
            (Change::Write | Change::DeletePart, true) => {}
        }
        if let Some(group) = self.groups.get_mut(id).and_then(G::of_mut) {
            group.replay(record);
        }
    }
}
