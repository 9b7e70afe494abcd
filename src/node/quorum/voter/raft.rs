//! The adapter between openraft and the quorum: openraft's types, storage, network and timers. Nothing outside of this
//! crate sees openraft.

mod contact;
mod election_timer;
mod empty_voter;
mod feeds;
mod founder;
mod heartbeat;
mod history;
mod instant;
pub(crate) mod introductions;
mod link_stats;
mod message;
mod network;
mod peers;
mod probes;
mod ranking;
mod roster;
mod runtime;
mod serve;
pub(crate) mod split;
mod state_machine;
mod store;
#[cfg(test)]
mod tests;
mod transfer;
pub(crate) mod unelectable;
mod vote;

use model::{LeaderEpoch, NodeId};
use openraft::impls::OneshotResponder;
use openraft::raft::ClientWriteResult;
use sorting::Collect as _;
use tokio::sync::oneshot;

pub(crate) use election_timer::ElectionTimer;
pub(crate) use feeds::Feeds;
pub(crate) use heartbeat::Heartbeats;
pub(crate) use history::History;
pub(crate) use introductions::Introduction;
pub use message::MessageError;
pub(crate) use message::{AppendResponse, Envelope, Message};
pub(crate) use network::Network;
pub(crate) use peers::Peers;
pub(crate) use probes::{Outvoted, Probes};
pub(crate) use serve::{RestartRequest, Server};
pub(crate) use state_machine::StateMachineAdapter;
pub(crate) use store::Store;
pub(crate) use vote::{LeaderId, Vote};

use crate::files::entry::{Members, Proposal};
use crate::files::position::ApplyResult;
use crate::files::voter_set::{Membership, Node};

openraft::declare_raft_types!(
    /// openraft's types for this quorum. An entry carries records; `ApplyResult` says whether they were appended.
    pub(crate) Types:
        D = Proposal,
        R = ApplyResult,
        NodeId = u64,
        Node = Node,
        LeaderId = LeaderId,
        Entry = crate::files::entry::Entry,
        Responder<T> = OneshotResponder<Types, T>,
        AsyncRuntime = runtime::Runtime,
);

pub(crate) type Raft = openraft::Raft<Types, StateMachineAdapter>;
/// The failure that has stopped openraft.
pub(crate) type Fatal = openraft::errors::Fatal<Types>;
/// The future result of a proposal that was given to openraft.
pub(crate) type PendingWrite = oneshot::Receiver<ClientWriteResult<Types>>;

/// Gives a proposal to openraft, without waiting for its commit.
pub(crate) async fn propose(raft: &Raft, proposal: Proposal) -> Result<PendingWrite, Fatal> {
    let (responder, write) = OneshotResponder::new_pair();
    raft.client_write_ff(proposal, Some(responder)).await?;
    Ok(write)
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

/// Returns the membership of a static quorum, which applies until an entry has a VotersRecord.
pub(crate) fn members(voters: &[NodeId]) -> Members {
    let ids = voters.iter().map(|node| raft_id(*node)).collect_set();
    Members::new(None, Membership::new_with_defaults(if voters.is_empty() { vec![] } else { vec![ids] }, []))
}

/// Returns openraft's configuration. openraft's own elections and heartbeats are disabled in favor of [`ElectionTimer`]
/// and [`Heartbeats`], and openraft never purges the journal (the Raft log) by itself. [`Peers`] chooses the timeout
/// of each message; openraft's own timeouts end no request.
pub(crate) fn settings() -> openraft::Config {
    openraft::Config {
        cluster_name: "metadata".to_owned(),
        enable_heartbeat: false,
        enable_elect: false,
        // openraft uses this value as its leader lease, which must never end; see the `vote` module.
        election_timeout_max: u64::MAX,
        // A leader never removes itself from the voters.
        removed_leader_step_down: openraft::StepDownPolicy::Never,
        // A voter may come back with an empty or a restored disk.
        allow_log_reversion: Some(true),
        // Send an entry as soon as it is on the leader's disk, instead of first writing the next one too.
        broadcast_submitted_on_append: Some(true),
        max_payload_entries: 500,
        snapshot_policy: openraft::SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        ..openraft::Config::default()
    }
}
