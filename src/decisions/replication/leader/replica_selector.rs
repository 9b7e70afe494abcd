//! Selects the replica that a consumer reads from (KIP-392, `RackAwareReplicaSelector`).

use model::{NodeId, Offset, Timestamp};

use super::Leader;

/// A replica that can serve a consumer (`ReplicaView`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The broker.
    pub node: NodeId,
    /// The log end offset.
    pub end: Offset,
    /// Milliseconds since the replica was last caught up with the leader.
    pub lag_ms: i64,
}

impl Leader {
    /// Returns the in-sync followers whose logs contain the offset `from`.
    pub fn candidates(&self, from: Offset, now: Timestamp) -> impl Iterator<Item = Candidate> + '_ {
        let in_sync = self.followers.iter().filter(|(id, _)| self.isr.contains(id));
        let with_offset = in_sync.filter(move |(_, progress)| progress.end() >= from && progress.start() <= from);
        with_offset.map(move |(id, progress)| Candidate {
            node: *id,
            end: progress.end(),
            lag_ms: now.ms_since(progress.caught_up_at()),
        })
    }
}

/// Returns the most caught-up replica in the consumer's rack. Returns `None` if that rack contains the leader or has no
/// candidate.
pub fn closest_replica(
    rack: &str,
    leader_rack: Option<&str>,
    candidates: impl Iterator<Item = (Candidate, Option<String>)>,
) -> Option<NodeId> {
    if rack.is_empty() || leader_rack == Some(rack) {
        return None;
    }
    let in_rack = candidates.filter(|(_, its_rack)| its_rack.as_deref() == Some(rack)).map(|(candidate, _)| candidate);
    in_rack.max_by_key(|it| (it.end, std::cmp::Reverse(it.lag_ms), it.node)).map(|it| it.node)
}
