//! The quorum's state for DescribeQuorum: the log end offset and fetch times of each voter (KIP-595, KIP-836).

use host::task::compiled_once;
use model::{DirectoryId, LeaderEpoch, NodeId, Offset, Timestamp};
use openraft::async_runtime::WatchReceiver as _;

use super::handle::Quorum;
use super::raft::{node_id, unelectable};
use super::transport::Address;
use crate::files::control::Voter;
use crate::files::voter_set::ReplicaKey;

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
    /// The controllers that get the log, but are not voters.
    pub observers: Vec<VoterState>,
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
        let parts = &self.parts;
        // The status is outdated after a pause of the process.
        let has_majority = parts.peers.majority_within(host::clock::monotonic(), parts.peers.majority_ms());
        if status.leader != Some(self.node()) || !has_majority {
            return None;
        }
        let running = parts.running();
        let journal = running.store.journal();
        let now = host::clock::now();
        let state = |key: ReplicaKey| {
            let ReplicaKey { id, directory: directory_id } = key;
            if id == self.node() {
                let log_end = journal.end().end;
                return VoterState { id, directory_id, log_end, last_fetch: now, last_caught_up: now };
            }
            let contact = parts.peers.follower(key);
            let matched = contact.and_then(|contact| contact.matched);
            VoterState {
                id,
                directory_id,
                log_end: matched.and_then(|last| journal.position_of(last)).map_or(Offset(-1), |position| position.end),
                last_fetch: contact.map_or(Timestamp::NONE, |contact| contact.fetched),
                last_caught_up: contact.and_then(|contact| contact.caught_up).unwrap_or(Timestamp::NONE),
            }
        };
        let voters = parts.peers.roster.voters().keys.iter().copied().map(state).collect();
        let observers = parts.peers.roster.observers().into_iter().map(state).collect();
        Some(Description { leader: self.node(), epoch: status.epoch, high_watermark: status.end, voters, observers })
    }

    /// As [`Self::describe`], but the high watermark is guaranteed to cover all records that any leader had committed
    /// before the call. `describe` cannot guarantee that: a leader that is cut off takes seconds to notice that it was
    /// replaced, and a new leader may not have applied its log yet.
    #[compiled_once]
    pub async fn describe_confirmed(&self) -> Option<Description> {
        let (epoch, peers, running) = (self.describe()?.epoch, &self.parts.peers, self.parts.running());
        let confirmed = async {
            self.watch_status().wait_for(|status| status.active || status.epoch != epoch).await.ok()?;
            if peers.majority() == 1 { Some(()) } else { running.heartbeats.confirm(&running.raft).await }
        };
        host::task::timeout_at(host::clock::monotonic().plus_ms(peers.majority_ms()), confirmed).await.ok()??;
        self.describe().filter(|description| description.epoch == epoch)
    }

    /// Returns the candidate that this node voted for in the current epoch, or the leader that it follows.
    pub fn vote(&self) -> Option<NodeId> {
        let vote = self.parts.running().raft.server_metrics().borrow_watched().vote;
        vote.leader_id.voted_for.map(node_id)
    }

    /// Returns false if this controller only observes the quorum.
    pub fn is_voter(&self) -> bool {
        self.parts.peers.roster.is_voter()
    }

    /// Returns all voters, ordered by node id.
    pub fn voters(&self) -> Vec<NodeId> {
        self.parts.peers.roster.voters().ids()
    }

    /// Returns the node ids of the voters.
    pub fn voter_ids(&self) -> Vec<NodeId> {
        self.parts.peers.roster.voters().ids()
    }

    /// Returns the voters of a static quorum that run without `controller.quorum.voters`. Only the leader knows them.
    pub fn unelectable_voters(&self) -> Vec<NodeId> {
        unelectable::voters(&self.parts.peers)
    }

    /// Returns the dynamic voters with their directories and endpoints (KIP-853); empty if voters are static.
    pub fn dynamic_voters(&self) -> Vec<Voter> {
        self.parts.peers.roster.voters().dynamic.clone()
    }

    /// Returns the address at which this controller reaches the controller of another node.
    pub fn address_of(&self, node: NodeId) -> Option<Address> {
        let peers = &self.parts.peers;
        let mut known = peers.leader().into_iter().chain(peers.others()).chain(peers.roster.observers());
        peers.roster.address(known.find(|key| key.id == node)?)
    }
}
