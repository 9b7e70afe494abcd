//! Redirects consumers to a replica in their own rack, if `replica.selector.class` is the rack-aware selector (KIP-392,
//! `RackAwareReplicaSelector`).

use std::collections::BTreeMap;
use std::sync::Arc;

use config::NodeConfig;
use metadata::Image;
use model::{NodeId, Offset};
use replication::leader::closest_replica;
use sorting::Collect as _;

use crate::partition::Partition;
use crate::start_error::StartError;

/// Selects a replica in the consumer's rack.
const BY_RACK: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
/// KIP-392's name for the default selector, which always selects the leader.
const LEADER: &str = "org.apache.kafka.common.replica.LeaderSelector";

/// Rejects custom selectors, because this broker cannot load Java classes.
///
/// # Errors
/// `replica.selector.class` names an unsupported class.
pub fn check(config: &NodeConfig) -> Result<(), StartError> {
    match config.replication.selector_class.as_deref() {
        None | Some("" | BY_RACK | LEADER) => Ok(()),
        Some(other) => Err(StartError::Selector(other.to_owned(), BY_RACK)),
    }
}

/// The rack of a consumer that may read from followers, and the listener that it uses.
#[derive(Debug, PartialEq, Eq)]
pub struct ClientRack {
    rack: String,
    listener: Arc<str>,
    /// True if this broker is in that rack too.
    pub is_local: bool,
}

/// Selects replicas for consumers in one rack. It considers only the brokers that the consumer can reach.
pub(crate) struct ReplicaSelector<'a> {
    rack: &'a str,
    racks: BTreeMap<NodeId, Option<String>>,
}

impl ClientRack {
    /// Returns `None` if the consumer must read from the leader. `rack` is the consumer's `client.rack`.
    pub fn new(config: &NodeConfig, rack: &str, listener: &Arc<str>) -> Option<Arc<Self>> {
        let by_rack = config.replication.selector_class.as_deref() == Some(BY_RACK);
        if !by_rack || rack.is_empty() {
            return None;
        }
        let is_local = config.server.rack.as_deref() == Some(rack);
        Some(Arc::new(Self { rack: rack.to_owned(), listener: listener.clone(), is_local }))
    }

    /// Creates the selector for a consumer. A broker is a candidate if it is unfenced and has an endpoint for the
    /// consumer's listener.
    pub(crate) fn selector(&self, image: &Image) -> ReplicaSelector<'_> {
        let reachable = image.brokers.iter().filter(|(_, broker)| {
            !broker.fenced && broker.end_points.iter().any(|endpoint| endpoint.name == *self.listener)
        });
        ReplicaSelector {
            rack: &self.rack,
            racks: reachable.map(|(id, broker)| (*id, broker.rack.clone())).collect_map(),
        }
    }
}

impl ReplicaSelector<'_> {
    /// Returns the preferred read replica for a fetch at offset `from`; `None` if the consumer should stay on this
    /// broker.
    pub fn select(&self, leader: NodeId, partition: &Partition, from: Offset) -> Option<NodeId> {
        let candidates = partition.candidates(from)?.into_iter();
        let reachable = candidates.filter_map(|candidate| Some((candidate, self.racks.get(&candidate.node)?.clone())));
        closest_replica(self.rack, self.racks.get(&leader)?.as_deref(), reachable)
    }
}
