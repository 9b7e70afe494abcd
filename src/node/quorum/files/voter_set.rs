//! The voters of the quorum, and their form as an openraft membership (`VoterSet`, `ReplicaKey`, KIP-853).

use std::collections::BTreeMap;
use std::fmt;

use model::{DirectoryId, NodeId};
use sorting::Collect as _;

use super::control::Voter;
use crate::voter::raft::{node_id, raft_id};

/// What openraft stores about a voter besides its node id: the voter's entry in the VotersRecord, or `None` if the
/// voters are static.
pub(crate) type Node = Option<Voter>;
pub(crate) type Membership = openraft::Membership<u64, Node>;

/// Identifies a copy of the metadata log. A node gets a new key when its disk is replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReplicaKey {
    /// The node.
    pub id: NodeId,
    /// The directory id of its metadata log. Zero stands for any directory, as in a static quorum.
    pub directory: DirectoryId,
}

impl ReplicaKey {
    /// Returns the key of one of openraft's nodes.
    pub(crate) fn of(id: u64, node: &Node) -> Self {
        node.as_ref().map_or(Self { id: node_id(id), directory: DirectoryId::ZERO }, Voter::key)
    }

    /// Returns true if this key matches the replica `other`: the node ids are equal, and this key's directory id is
    /// either zero or equal to that of `other`.
    pub(crate) fn covers(self, other: Self) -> bool {
        self.id == other.id && (self.directory.is_zero() || self.directory == other.directory)
    }
}

impl fmt::Display for ReplicaKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ReplicaKey(id={}, directoryId={})", self.id, self.directory)
    }
}

impl Voter {
    /// Returns the voter's node id and directory id.
    pub fn key(&self) -> ReplicaKey {
        ReplicaKey { id: self.id, directory: self.directory_id }
    }
}

/// The voters, ordered by node id. The set is empty on a new controller that has not received a VotersRecord yet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct VoterSet {
    pub(crate) keys: Vec<ReplicaKey>,
    /// The content of the VotersRecord; empty if voters are static.
    pub(crate) dynamic: Vec<Voter>,
}

impl VoterSet {
    pub(crate) fn of(membership: &Membership) -> Self {
        Self {
            keys: membership.nodes().map(|(id, node)| ReplicaKey::of(*id, node)).collect(),
            dynamic: membership.nodes().filter_map(|(_, node)| node.clone()).collect(),
        }
    }

    pub(crate) fn ids(&self) -> Vec<NodeId> {
        self.keys.iter().map(|key| key.id).collect()
    }

    /// Returns true if the voters come from `controller.quorum.voters`.
    pub(crate) fn is_static(&self) -> bool {
        self.dynamic.is_empty() && !self.keys.is_empty()
    }

    /// Returns the voters for the `quorum-state` file, which lists them only if they are static.
    pub(crate) fn static_ids(&self) -> Option<Vec<NodeId>> {
        self.is_static().then(|| self.ids())
    }

    /// Returns the key of the voter that matches a replica.
    pub(crate) fn find(&self, replica: ReplicaKey) -> Option<ReplicaKey> {
        self.keys.iter().copied().find(|key| key.covers(replica))
    }

    /// Returns a replica's entry in the VotersRecord.
    pub(crate) fn recorded(&self, replica: ReplicaKey) -> Option<&Voter> {
        self.dynamic.iter().find(|voter| voter.key().covers(replica))
    }

    pub(crate) fn is_only(&self, replica: ReplicaKey) -> bool {
        self.keys.len() == 1 && self.find(replica).is_some()
    }
}

/// Converts the voters of a VotersRecord to an openraft membership.
pub(crate) fn membership(voters: &[Voter]) -> Membership {
    let nodes: BTreeMap<u64, Node> = voters.iter().map(|voter| (raft_id(voter.id), Some(voter.clone()))).collect_map();
    nodes.into()
}
