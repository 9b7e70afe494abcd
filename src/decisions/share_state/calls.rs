//! The coordinator's requests, each with the type of its reply.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use model::{ApiError, LeaderEpoch, Offset, TopicId};

use crate::batches::combine;
use crate::{SharePartitionKey, StateBatch};

machine::calls! {
    /// A request to the coordinator.
    #[derive(Clone, Debug, PartialEq)]
    pub enum Request;

    /// The response to the [`Request`] of the same name.
    #[derive(Clone, Debug, PartialEq)]
    pub enum Response;

    /// InitializeShareGroupState.
    Initialize(Addressed<Initialize>) -> Result<(), ApiError>;
    /// ReadShareGroupState.
    Read(Addressed<Read>) -> Result<PartitionState, ApiError>;
    /// WriteShareGroupState.
    Write(Addressed<StateUpdate>) -> Result<(), ApiError>;
    /// DeleteShareGroupState.
    Delete(Addressed<Delete>) -> Result<(), ApiError>;
    /// ReadShareGroupStateSummary.
    Summarize(Addressed<Summarize>) -> Result<Summary, ApiError>;
    /// Asks what the coordinator stores. The reply is sent once all of that state is committed.
    TakeInventory(TakeInventory) -> Inventory;
}

impl Request {
    pub(crate) fn key(&self) -> Option<&SharePartitionKey> {
        match self {
            Self::Initialize(Addressed { key, .. })
            | Self::Read(Addressed { key, .. })
            | Self::Write(Addressed { key, .. })
            | Self::Delete(Addressed { key, .. })
            | Self::Summarize(Addressed { key, .. }) => Some(key),
            Self::TakeInventory(_) => None,
        }
    }
}

/// An operation on one share partition.
#[derive(Clone, Debug, PartialEq)]
pub struct Addressed<T> {
    /// The share partition.
    pub key: SharePartitionKey,
    /// True if the topic partition is in the broker's metadata.
    pub exists: bool,
    /// The operation.
    pub operation: T,
}

/// Creates the state, or replaces it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Initialize {
    /// The epoch of the share group.
    pub state_epoch: i32,
    /// The first offset to deliver; -1 leaves the choice to `share.auto.offset.reset`.
    pub start_offset: Offset,
}

/// Reads the state as the partition's leader in this epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Read(pub LeaderEpoch);

/// Deletes the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Delete;

/// Reads the state without its batches, and without fencing anyone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Summarize;

/// Asks for the [`Inventory`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TakeInventory;

/// The state from which a leader continues.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartitionState {
    /// The epoch that the leader's writes must carry.
    pub state_epoch: i32,
    /// The first offset that is neither acknowledged nor archived; -1 if nothing has been delivered yet.
    pub start_offset: Offset,
    /// The states of offsets from the start offset on, in order. An offset in no batch is available.
    pub batches: Vec<StateBatch>,
}

/// A leader's changes to the state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateUpdate {
    /// The state epoch that the leader has read.
    pub state_epoch: i32,
    /// The leader's epoch.
    pub leader_epoch: LeaderEpoch,
    /// The start offset. A value below the stored start offset, such as -1, leaves the stored one unchanged.
    pub start_offset: Offset,
    /// The number of offsets from the start offset on that are acknowledged or archived; -1 if unknown (KIP-1226).
    pub delivery_complete_count: i32,
    /// The offsets whose state has changed.
    pub batches: Vec<StateBatch>,
}

impl StateUpdate {
    /// Merges a later update into this one, so that one write has the effect of both. Returns false, and changes
    /// nothing, if the epochs of the two updates differ.
    pub fn absorb(&mut self, later: &Self) -> bool {
        if (self.state_epoch, self.leader_epoch) != (later.state_epoch, later.leader_epoch) {
            return false;
        }
        (self.start_offset, self.delivery_complete_count) =
            later.after(self.start_offset, self.delivery_complete_count);
        self.batches = combine(self.batches.iter().chain(&later.batches).copied(), self.start_offset);
        true
    }

    /// Merges this update with an earlier start offset and count of completed deliveries, and returns the new values. A
    /// count covers only the offsets from its own start offset on. So if the update's start offset differs from
    /// `start_offset`, the higher one wins, together with its count.
    pub(crate) fn after(&self, start_offset: Offset, count: i32) -> (Offset, i32) {
        match self.start_offset.cmp(&start_offset) {
            Ordering::Less => (start_offset, count),
            Ordering::Equal => (start_offset, count.max(self.delivery_complete_count)),
            Ordering::Greater => (self.start_offset, self.delivery_complete_count),
        }
    }
}

/// A share group's progress in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Summary {
    /// The state epoch.
    pub state_epoch: i32,
    /// The epoch of the last leader that has read the state.
    pub leader_epoch: LeaderEpoch,
    /// The start offset; -1 if nothing has been delivered yet.
    pub start_offset: Offset,
    /// The number of offsets from the start offset on that are acknowledged or archived; -1 if unknown.
    pub delivery_complete_count: i32,
}

impl Summary {
    /// The summary of a share partition without state.
    pub const ABSENT: Self =
        Self { state_epoch: 0, leader_epoch: LeaderEpoch(0), start_offset: Offset(-1), delivery_complete_count: -1 };

    /// Returns the offset from which the lag is counted. The lag excludes records that are already acknowledged or
    /// archived, so their number is added to the start offset. Returns `None` if the lag is not known.
    pub fn lag_starts_at(&self) -> Option<Offset> {
        let is_known = self.start_offset != Offset(-1) && self.delivery_complete_count != -1;
        is_known.then(|| Offset(self.start_offset.0.saturating_add(self.delivery_complete_count.into())))
    }
}

/// What one coordinator stores.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inventory {
    /// The topics of its share partitions.
    pub topics: BTreeSet<TopicId>,
    /// The offset of the oldest record that is still needed. All earlier ones can be deleted.
    pub first_needed: Offset,
}
