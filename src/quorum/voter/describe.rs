//! The quorum's state for DescribeQuorum: the log end offset and fetch times of each voter (KIP-595, KIP-836).

use model::{DirectoryId, LeaderEpoch, NodeId, Offset, Timestamp};

use super::handle::Quorum;
use super::raft::node_id;
use crate::files::control::Voter;

/// The state of the quorum, as its leader sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Description {
    /// The leader, which is this node.
    pub leader: NodeId,
    /// Its epoch.
    pub epoch: LeaderEpoch,
    /// The high watermark of the metadata log.
    pub high_watermark: Offset,
    /// All voters, ordered by node id.
    pub voters: Vec<VoterState>,
}

/// The replication state of a voter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoterState {
    /// The voter.
    pub id: NodeId,
    /// The directory id of its metadata log; zero if voters are static.
    pub directory_id: DirectoryId,
    /// The voter's log end offset, including uncommitted records; -1 if unknown.
    pub log_end: Offset,
    /// The last time it responded to the leader; -1 if it has not responded in this epoch. This stands in for Kafka's
    /// last fetch time, because Ottla's voters do not fetch. For the leader itself, the current time.
    pub last_fetch: Timestamp,
    /// The last time the voter had the leader's whole log; -1 if it has not caught up in this epoch. For the leader,
    /// the current time.
    pub last_caught_up: Timestamp,
}

impl Quorum {
    /// Returns the state of the quorum; `None` if this node is not the leader, or has no contact with a majority.
    pub fn describe(&self) -> Option<Description> {
        let status = self.status();
        if status.leader != Some(self.node()) {
            return None;
        }
        let parts = &self.parts;
        let running = parts.running();
        let journal = running.store.journal();
        let now = host::clock::now();
        let voters = parts.voters.ids.iter().map(|id| {
            let dynamic = parts.voters.dynamic.iter().find(|voter| voter.id == *id);
            let directory_id = dynamic.map_or(DirectoryId::ZERO, |voter| voter.directory_id);
            if *id == self.node() {
                let log_end = journal.end().end;
                return VoterState { id: *id, directory_id, log_end, last_fetch: now, last_caught_up: now };
            }
            let contact = parts.peers.follower(*id);
            let matched = contact.and_then(|contact| contact.matched);
            VoterState {
                id: *id,
                directory_id,
                log_end: matched.and_then(|last| journal.position_of(last)).map_or(Offset(-1), |position| position.end),
                last_fetch: contact.map_or(Timestamp::NONE, |contact| contact.fetched),
                last_caught_up: contact.and_then(|contact| contact.caught_up).unwrap_or(Timestamp::NONE),
            }
        });
        let voters = voters.collect();
        Some(Description { leader: self.node(), epoch: status.epoch, high_watermark: status.end, voters })
    }

    /// Returns the candidate that this node voted for in the current epoch, or the leader that it follows.
    pub fn vote(&self) -> Option<NodeId> {
        let vote = self.parts.running().raft.server_metrics().borrow().vote;
        vote.leader_id.voted_for.map(node_id)
    }

    /// Returns all voters, ordered by node id.
    pub fn voters(&self) -> &[NodeId] {
        &self.parts.voters.ids
    }

    /// Returns the dynamic voters with their directories and endpoints (KIP-853); empty if voters are static.
    pub fn dynamic_voters(&self) -> &[Voter] {
        &self.parts.voters.dynamic
    }
}
