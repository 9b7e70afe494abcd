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

use model::{LeaderEpoch, NodeId};
use sorting::Collect as _;

pub(crate) use election_timer::ElectionTimer;
pub(crate) use feeds::Feeds;
pub(crate) use heartbeat::Heartbeats;
pub(crate) use history::History;
pub(crate) use introductions::Introduction;
pub use message::MessageError;
pub(crate) use message::{Envelope, Message};
pub(crate) use network::Network;
pub(crate) use peers::Peers;
pub(crate) use probes::{Outvoted, Probes};
pub(crate) use serve::{RestartRequest, Server};
pub(crate) use state_machine::StateMachineAdapter;
pub(crate) use store::Store;

use crate::files::entry::{Members, Proposal};
use crate::files::position::ApplyResult;
use crate::files::voter_set::{Membership, Node};
use crate::settings::ElectionConfig;

openraft::declare_raft_types!(
    /// openraft's types for this quorum. An entry carries records; `ApplyResult` says whether they were appended.
    pub(crate) Types:
        D = Proposal,
        R = ApplyResult,
        NodeId = u64,
        Node = Node,
        Entry = crate::files::entry::Entry,
        SnapshotData = crate::state::metadata_state_machine::MetadataSnapshot,
        Responder = openraft::impls::OneshotResponder<Types>,
        AsyncRuntime = runtime::Runtime,
);

pub(crate) type Raft = openraft::Raft<Types>;
/// The failure that has stopped openraft.
pub(crate) type Fatal = openraft::error::Fatal<u64>;
/// openraft's election state: a term and the candidate voted for in it. `committed` means that the candidate has won.
pub(crate) type Vote = openraft::Vote<u64>;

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
    Members::new(None, Membership::new(if voters.is_empty() { vec![] } else { vec![ids] }, ()))
}

/// Returns openraft's configuration. openraft's own elections and heartbeats are disabled in favor of [`ElectionTimer`]
/// and [`Heartbeats`], and openraft never purges the journal (the Raft log) by itself. openraft's message timeouts have
/// no effect; see [`runtime::Runtime`].
pub(crate) fn settings(election: &ElectionConfig) -> Result<openraft::Config, Box<openraft::ConfigError>> {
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
    settings.validate().map_err(Box::new)
}
