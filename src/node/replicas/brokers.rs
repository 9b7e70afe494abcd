//! Registered brokers and their epochs, for ISR decisions: a partition leader adds a follower to the ISR only if its
//! broker is active (neither fenced nor in controlled shutdown), its broker epoch is current, and its directory is
//! online.

use std::collections::BTreeMap;
use std::sync::Arc;

use arc_swap::ArcSwap;
use metadata::Image;
use model::{BrokerEpoch, DirectoryId, NodeId};
use replication::leader::BrokerView;
use sorting::Collect as _;

use crate::contacts::Contacts;
use crate::shutdown::Shutdown;

/// Epoch and fencing state of every registered broker, shared by all partitions of this broker.
#[derive(Default)]
pub struct Brokers {
    registered: ArcSwap<BTreeMap<NodeId, Registered>>,
    /// What this broker knows of its contact with the other nodes.
    pub contacts: Arc<Contacts>,
    /// Whether this broker is stopping.
    pub shutdown: Arc<Shutdown>,
}

#[derive(PartialEq, Eq)]
struct Registered {
    epoch: BrokerEpoch,
    active: bool,
    fenced: bool,
    online_dirs: Vec<DirectoryId>,
}

impl Brokers {
    /// Applies a new metadata image. Returns true if a registration changed.
    pub fn update(&self, image: &Image) -> bool {
        let registered = image
            .brokers
            .iter()
            .map(|(id, broker)| {
                let (epoch, fenced, online_dirs) = (broker.broker_epoch, broker.fenced, broker.log_dirs.clone());
                (*id, Registered { epoch, active: image.is_active(*id), fenced, online_dirs })
            })
            .collect_map();
        let changed = **self.registered.load() != registered;
        if changed {
            self.registered.store(registered.into());
        }
        changed
    }
}

impl BrokerView for Brokers {
    fn active(&self, broker: NodeId) -> Option<BrokerEpoch> {
        self.registered.load().get(&broker).filter(|broker| broker.active).map(|broker| broker.epoch)
    }

    fn registered(&self, broker: NodeId) -> Option<BrokerEpoch> {
        self.registered.load().get(&broker).map(|broker| broker.epoch)
    }

    fn is_alive(&self, broker: NodeId) -> bool {
        self.registered.load().get(&broker).is_some_and(|broker| !broker.fenced)
    }

    fn is_offline(&self, broker: NodeId, directory: DirectoryId) -> bool {
        !self
            .registered
            .load()
            .get(&broker)
            .is_some_and(|broker| metadata::is_online_dir(&broker.online_dirs, directory))
    }
}
