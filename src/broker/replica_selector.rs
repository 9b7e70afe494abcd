//! Redirects consumers to a replica in their own rack, if `replica.selector.class` is the rack-aware selector (KIP-392,
//! `RackAwareReplicaSelector`).

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::bail;
use config::NodeConfig;
use model::{NodeId, Offset};
use replication::leader::closest_replica;
use wire::Context;

use crate::node::Node;
use crate::partition::Partition;

/// Selects a replica in the consumer's rack.
const BY_RACK: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
/// KIP-392's name for the default selector, which always selects the leader.
const LEADER: &str = "org.apache.kafka.common.replica.LeaderSelector";

/// Rejects custom selectors, because this broker cannot load Java classes.
///
/// # Errors
/// `replica.selector.class` names an unsupported class.
pub fn check(config: &NodeConfig) -> anyhow::Result<()> {
    match config.replication.selector_class.as_deref() {
        None | Some("" | BY_RACK | LEADER) => Ok(()),
        Some(other) => bail!("replica.selector.class: {other} is not supported; use {BY_RACK} or leave it unset"),
    }
}

/// The rack of a consumer that may read from followers, and the listener that it uses.
#[derive(Debug, PartialEq, Eq)]
pub struct ClientRack {
    rack: String,
    listener: Arc<str>,
}

/// Selects replicas for consumers in one rack. It considers only the brokers that the consumer can reach.
pub struct ReplicaSelector<'a> {
    rack: &'a str,
    racks: BTreeMap<NodeId, Option<String>>,
}

impl Node {
    /// Returns the consumer's rack and listener, or `None` if the consumer must read from the leader. `rack` is the
    /// consumer's `client.rack`.
    pub fn client_rack(&self, context: &Context, rack: &str) -> Option<Arc<ClientRack>> {
        let by_rack = self.config().replication.selector_class.as_deref() == Some(BY_RACK);
        let may_select = !rack.is_empty() && context.reads_from_followers();
        (by_rack && may_select)
            .then(|| Arc::new(ClientRack { rack: rack.to_owned(), listener: context.session().listener.clone() }))
    }

    /// Creates the selector for a consumer. A broker is a candidate if it is unfenced and has an endpoint for the
    /// consumer's listener.
    pub fn replica_selector<'a>(&self, client_rack: &'a ClientRack) -> ReplicaSelector<'a> {
        let published = self.published();
        let reachable = published.image.brokers.iter().filter(|(_, broker)| {
            !broker.fenced && broker.end_points.iter().any(|endpoint| endpoint.name == *client_rack.listener)
        });
        ReplicaSelector {
            rack: &client_rack.rack,
            racks: reachable.map(|(id, broker)| (*id, broker.rack.clone())).collect(),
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
