//! The parts of a broker that serve share groups (KIP-932), apart from their members, which the group coordinators
//! manage.

mod coordinators;
pub mod delivery;
mod persister;
pub mod state_apis;

use std::sync::{Arc, Weak};

use client::Pool;
use kafka_protocol::messages::ProduceRequest;
use metadata::{Delta, Image};
use replicas::{MetadataCache, ReplicaManager};

pub use self::coordinators::{ShareCoordinators, ShareShard, has_partition};
use self::delivery::Delivery;
pub use self::persister::{OwnStateHandler, Persister};
use crate::peers::{Connector, OwnHandler};

/// The share partitions and share coordinators of this broker, and its client for the share coordinators of all
/// brokers.
pub struct Share {
    pub persister: Arc<Persister>,
    pub delivery: Arc<Delivery>,
    pub coordinators: ShareCoordinators,
    /// Connections to the leaders of partitions, whose end offsets give the lag of a group.
    pub leaders: Arc<Pool>,
}

impl Share {
    /// Creates the parts; no task is started.
    pub fn new<H: OwnStateHandler + OwnHandler<ProduceRequest>>(
        connector: &Connector,
        replicas: Arc<ReplicaManager>,
        own: &Weak<H>,
    ) -> Self {
        let persister = Arc::new(Persister::new(connector, own));
        Self {
            delivery: Delivery::new(replicas.clone(), persister.clone(), connector, Weak::<H>::clone(own)),
            persister,
            coordinators: ShareCoordinators::new(replicas),
            leaders: Arc::new(connector.pool("share-lag")),
        }
    }

    /// Applies new metadata; `delta` has the changes, or is `None` to apply everything.
    pub fn on_metadata(&self, replicas: &ReplicaManager, image: &Image, delta: Option<&Delta>) {
        self.coordinators.on_metadata(replicas, image, delta);
        self.delivery.on_metadata(image);
    }
}

/// Returns true if share groups are enabled in the cluster.
pub fn is_enabled(metadata: &MetadataCache) -> bool {
    metadata.with_image(|image| image.feature("share.version") >= 1)
}
