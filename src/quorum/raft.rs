//! The adapter between openraft and the quorum: openraft's types, storage, network and timers. Nothing outside of this
//! crate sees openraft.

mod contact;
mod election_timer;
mod entry;
mod heartbeat;
mod history;
mod instant;
mod journal;
mod link_stats;
mod mark;
mod message;
mod network;
mod peers;
mod probes;
mod runtime;
mod serve;
mod state_machine;
mod store;
#[cfg(test)]
mod tests;
mod transfer;

use model::{LeaderEpoch, NodeId, Offset};
use openraft::{EmptyNode, Membership, StoredMembership};

pub(crate) use election_timer::ElectionTimer;
pub(crate) use entry::Proposal;
pub(crate) use heartbeat::Heartbeats;
pub(crate) use history::History;
pub(crate) use journal::Journal;
pub(crate) use mark::{Mark, Marks, ReplacedLog, ReplacementStage};
pub use message::MessageError;
pub(crate) use message::{Envelope, Message};
pub(crate) use network::Network;
pub(crate) use peers::Peers;
pub(crate) use probes::Probes;
pub(crate) use serve::{RestartRequest, Server};
pub(crate) use state_machine::StateMachineAdapter;
pub(crate) use store::Store;

use crate::settings::ElectionConfig;
use crate::snapshot::SnapshotId;

openraft::declare_raft_types!(
    /// openraft's types for this quorum. An entry carries records; `ApplyResult` says whether they were appended.
    pub(crate) Types:
        D = Proposal,
        R = ApplyResult,
        NodeId = u64,
        Node = EmptyNode,
        Entry = openraft::Entry<Types>,
        SnapshotData = crate::metadata_state_machine::MetadataSnapshot,
        Responder = openraft::impls::OneshotResponder<Types>,
        AsyncRuntime = runtime::Runtime,
);

pub(crate) type Raft = openraft::Raft<Types>;
pub(crate) type Entry = openraft::Entry<Types>;
pub(crate) type LogId = openraft::LogId<u64>;
/// openraft's election state: a term and the candidate voted for in it. `committed` means that the candidate has won.
pub(crate) type Vote = openraft::Vote<u64>;
pub(crate) type Members = StoredMembership<u64, EmptyNode>;

/// Result of applying an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ApplyResult {
    /// Nothing was appended. Either the entry has no records, or its records have the wrong base offset or epoch; see
    /// [`OffsetAndEpoch::after`].
    Skipped,
    /// The entry's records were appended; the log now ends at this offset.
    Appended(Offset),
}

/// The end of a log: the offset after its last record, and that record's epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct OffsetAndEpoch {
    pub(crate) end: Offset,
    pub(crate) epoch: LeaderEpoch,
}

impl OffsetAndEpoch {
    /// Returns the id of a snapshot that ends here. Snapshot ids are ordered by epoch, then by end offset.
    pub(crate) fn id(self) -> SnapshotId {
        SnapshotId { epoch: self.epoch, end: self.end }
    }

    /// Computes the effect of applying `entry` to a log that ends at `self`. Returns the new log end and the result.
    /// The entry's records are appended if and only if they start at the log end and their epoch equals the entry's
    /// term.
    pub(crate) fn after(self, entry: &Entry) -> (Self, ApplyResult) {
        match &entry.payload {
            openraft::EntryPayload::Normal(proposal)
                if proposal.base == self.end && u64::from(proposal.epoch.0.unsigned_abs()) == term(&entry.log_id) =>
            {
                (Self { end: proposal.end, epoch: proposal.epoch }, ApplyResult::Appended(proposal.end))
            }
            _ => (self, ApplyResult::Skipped),
        }
    }
}

/// Returns the term in which an entry was written, which is the leader epoch of its batches.
pub(crate) fn term(id: &LogId) -> u64 {
    id.leader_id.term
}

pub(crate) fn log_id(term: u64, index: u64) -> LogId {
    LogId::new(openraft::CommittedLeaderId::new(term, 0), index)
}

/// Returns the id of the synthetic entry that represents a metadata log written by Apache Kafka. Equal logs have equal
/// ids. Ids are ordered like logs in an election: by last epoch, then by end offset. See [`crate::foreign_log`].
pub(crate) fn synthetic_log_id(position: OffsetAndEpoch) -> Option<LogId> {
    const OFFSET_BITS: u32 = 40;
    let epoch = u64::from(position.epoch.0.unsigned_abs());
    let end = position.end.0.unsigned_abs();
    (end > 0).then(|| log_id(epoch, (epoch << OFFSET_BITS) | end.min((1 << OFFSET_BITS) - 1)))
}

pub(crate) fn epoch_of(term: u64) -> LeaderEpoch {
    LeaderEpoch(i32::try_from(term).unwrap_or(i32::MAX))
}

pub(crate) fn raft_id(node: NodeId) -> u64 {
    u64::from(node.0.unsigned_abs())
}

pub(crate) fn node_id(id: u64) -> NodeId {
    NodeId(i32::try_from(id).unwrap_or(i32::MAX))
}

/// Returns openraft's initial membership, which applies until an entry changes it.
pub(crate) fn members(voters: &[NodeId]) -> Members {
    let ids = voters.iter().map(|node| raft_id(*node)).collect();
    Members::new(None, Membership::new(if voters.is_empty() { vec![] } else { vec![ids] }, ()))
}

/// Returns openraft's configuration. openraft's own elections and heartbeats are disabled in favor of [`ElectionTimer`]
/// and [`Heartbeats`], and openraft never purges the journal (the Raft log) by itself. openraft's message timeouts have
/// no effect; see [`runtime::Runtime`].
pub(crate) fn settings(election: &ElectionConfig) -> Result<openraft::Config, String> {
    let heartbeat_interval = election.heartbeat_ms();
    let lease = election.lease_ms().max(heartbeat_interval + 2);
    let settings = openraft::Config {
        cluster_name: "metadata".to_owned(),
        heartbeat_interval,
        enable_heartbeat: false,
        election_timeout_min: lease - 1,
        // openraft uses this value as the leader lease: a voter grants no vote for this long after a leader's message.
        election_timeout_max: lease,
        enable_elect: false,
        max_payload_entries: 500,
        replication_lag_threshold: u64::MAX,
        snapshot_policy: openraft::SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        ..openraft::Config::default()
    };
    settings.validate().map_err(|e| e.to_string())
}
