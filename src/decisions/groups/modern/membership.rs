//! The members, the epochs and the target assignment of a group.

use std::sync::Arc;

use model::{ApiError, ErrorCode, Timestamp};

use super::GroupMember;
use crate::{Map, MemberId};

/// The part of a group's durable state that consumer, share and streams groups all have. `M` is a member, and `T` its
/// part of the target assignment. Cloning is cheap, because the maps are copy-on-write.
#[derive(Clone, Debug, PartialEq)]
pub struct Membership<M, T> {
    /// The group epoch, which is bumped by changes of members, subscriptions and topics.
    pub epoch: i32,
    /// The hash of the subscribed topics' metadata (KIP-1101), as of the last bump of the group epoch.
    pub metadata_hash: i64,
    /// The epoch of the target assignment; -1 if the target was deleted.
    pub assignment_epoch: i32,
    /// The time at which the target assignment was computed; 0 if it never was.
    pub assigned_at: Timestamp,
    members: Map<MemberId, Arc<M>>,
    target: Map<MemberId, Arc<T>>,
    /// Member ids by instance id.
    static_members: Map<Arc<str>, MemberId>,
}

/// The state of a group (`ConsumerGroupState`), derived from its epochs and members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupState {
    /// The group has no members.
    Empty,
    /// The group epoch is higher than the epoch of the target assignment.
    Assigning,
    /// Some member has not reached its target assignment.
    Reconciling,
    /// All members have reached their target assignment.
    Stable,
}

impl GroupState {
    /// The name that clients see.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Assigning => "Assigning",
            Self::Reconciling => "Reconciling",
            Self::Stable => "Stable",
        }
    }
}

/// A new group. Its epochs start at 1. A member takes on the epoch of the target assignment, and member epoch 0 means
/// "rejoin". If the epochs started at 0, the first member could be given epoch 0 while it waits for its assignment.
impl<M, T> Default for Membership<M, T> {
    fn default() -> Self {
        Self {
            epoch: 1,
            metadata_hash: 0,
            assignment_epoch: 1,
            assigned_at: Timestamp(0),
            members: Map::default(),
            target: Map::default(),
            static_members: Map::default(),
        }
    }
}

impl<M: GroupMember, T> Membership<M, T> {
    /// Returns true if the group has no members.
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// The number of members.
    pub fn len(&self) -> usize {
        self.members.size()
    }

    /// The members, in the order of their ids.
    pub fn members(&self) -> impl Iterator<Item = &Arc<M>> {
        self.members.values()
    }

    /// The member with this id.
    pub fn member(&self, id: &str) -> Option<&Arc<M>> {
        self.members.get(id)
    }

    /// The member with this instance id.
    pub fn static_member(&self, instance: &str) -> Option<&Arc<M>> {
        self.members.get(self.static_members.get(instance)?)
    }

    /// The target assignment of a member.
    pub fn target(&self, member: &str) -> Arc<T>
    where
        T: Default,
    {
        self.target.get(member).cloned().unwrap_or_default()
    }

    /// Returns true if there is a record of the member's target assignment.
    pub fn has_target(&self, member: &str) -> bool {
        self.target.contains_key(member)
    }

    /// Returns the state of the group.
    pub fn state(&self) -> GroupState {
        if self.members.is_empty() {
            GroupState::Empty
        } else if self.epoch > self.assignment_epoch {
            GroupState::Assigning
        } else if self.members.values().any(|member| !member.is_reconciled_to(self.assignment_epoch)) {
            GroupState::Reconciling
        } else {
            GroupState::Stable
        }
    }

    /// Returns true if the group epoch has no target assignment yet and the assignment interval has passed. The
    /// assignor runs at most once per interval (KIP-1263), so a burst of joins does not run it for every member.
    ///
    /// The interval is measured by the wall clock. A timestamp from another coordinator's clock may be in the future.
    /// The interval then counts as elapsed.
    pub(crate) fn is_target_due(&self, wall: Timestamp, interval_ms: i32) -> bool {
        let is_recent = (0..i64::from(interval_ms)).contains(&wall.ms_since(self.assigned_at));
        self.assignment_epoch < self.epoch && (self.assigned_at.0 == 0 || !is_recent)
    }

    /// Returns GROUP_MAX_SIZE_REACHED if the group, of type `kind`, has no room for the member. A returning static
    /// member always fits: it takes the place of the existing member with the same instance id.
    pub(crate) fn check_size(
        &self,
        kind: &str,
        max_size: i32,
        member: &str,
        instance: Option<&str>,
    ) -> Result<(), ApiError> {
        let is_returning = instance.is_some_and(|instance| self.static_member(instance).is_some());
        if self.len() as i64 >= i64::from(max_size) && self.member(member).is_none() && !is_returning {
            let message = format!("The {kind} group has reached its maximum capacity of {max_size} members.");
            return Err(ApiError::new(ErrorCode::GroupMaxSizeReached, message));
        }
        Ok(())
    }

    /// Adds a member, or replaces the one with the same id.
    pub(crate) fn put_member(&mut self, member: Arc<M>) {
        self.forget_instance(member.id());
        if let Some(instance) = member.instance() {
            self.static_members.insert_mut(instance.clone(), member.id().clone());
        }
        self.members.insert_mut(member.id().clone(), member);
    }

    /// Removes and returns a member. Its target assignment stays, because a separate record deletes that.
    pub(crate) fn remove_member(&mut self, id: &str) -> Option<Arc<M>> {
        let old = self.members.get(id).cloned()?;
        self.forget_instance(id);
        self.members.remove_mut(id);
        Some(old)
    }

    /// Sets or deletes a member's target assignment.
    pub(crate) fn set_target(&mut self, member: &str, target: Option<T>) {
        match target {
            Some(target) => self.target.insert_mut(member.into(), Arc::new(target)),
            None => drop(self.target.remove_mut(member)),
        }
    }

    /// Sets or deletes the epoch of the target assignment and the time at which it was computed.
    pub(crate) fn set_target_epoch(&mut self, epoch: Option<(i32, Timestamp)>) {
        (self.assignment_epoch, self.assigned_at) = epoch.unwrap_or((-1, Timestamp(0)));
    }

    /// Releases a member's instance id, unless another member has taken it over.
    fn forget_instance(&mut self, id: &str) {
        let Some(instance) = self.members.get(id).and_then(|member| member.instance()) else { return };
        if self.static_members.get(instance).is_some_and(|owner| **owner == *id) {
            self.static_members.remove_mut(instance);
        }
    }
}
