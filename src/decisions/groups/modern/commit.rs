//! Finds the member that commits or fetches offsets (`validateOffsetCommit`, `validateOffsetFetch`).

use std::sync::Arc;

use model::ErrorCode;

use super::{GroupMember, Membership};

/// The client that commits offsets.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Committer<'a> {
    /// The member id; empty for a client that is not a member.
    pub member: &'a str,
    /// The `group.instance.id` of a static member.
    pub instance: Option<&'a str>,
    /// The member epoch, or the generation in a classic group; negative for a client that is not a member.
    pub generation: i32,
    /// True if the offsets are part of a transaction.
    pub transactional: bool,
    /// True if the client supports member epochs (OffsetCommit v9 and later).
    pub knows_epochs: bool,
}

impl<M: GroupMember, T> Membership<M, T> {
    /// Returns the member that commits, or `None` for a client that may commit without being a member.
    pub(crate) fn committing_member(&self, committer: &Committer<'_>) -> Result<Option<&Arc<M>>, ErrorCode> {
        let is_anonymous = committer.generation == -1 && committer.member.is_empty() && committer.instance.is_none();
        // Admin clients and consumers with manual assignment may commit to an empty group. A transactional producer
        // that was not given the consumer's member id may commit to any group.
        if (committer.generation < 0 && self.is_empty()) || (committer.transactional && is_anonymous) {
            return Ok(None);
        }
        self.member(committer.member).map(Some).ok_or(ErrorCode::UnknownMemberId)
    }

    /// Returns the member that fetches offsets; `None` for a request with neither a member id nor an epoch, such as an
    /// admin client's.
    pub(crate) fn fetching_member(&self, member: Option<&str>, epoch: i32) -> Result<Option<&Arc<M>>, ErrorCode> {
        if member.is_none() && epoch < 0 {
            return Ok(None);
        }
        self.member(member.unwrap_or_default()).map(Some).ok_or(ErrorCode::UnknownMemberId)
    }
}
