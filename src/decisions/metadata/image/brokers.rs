//! Broker registrations (`ClusterDelta`).

use std::sync::Arc;

use model::{BrokerEpoch, DirectoryId, NodeId};

use super::Image;
use crate::records::*;

/// Returns true if a log directory is online on a broker whose registration lists `log_dirs`. The placeholders for
/// unassigned and migrating directories count as online.
pub fn is_online_dir(log_dirs: &[DirectoryId], directory: DirectoryId) -> bool {
    match directory {
        DirectoryId::UNASSIGNED_DIR | DirectoryId::MIGRATING_DIR => true,
        DirectoryId::LOST_DIR => false,
        directory => log_dirs.is_empty() || log_dirs.contains(&directory),
    }
}

impl Image {
    /// Returns true if the broker is registered, and neither fenced nor in controlled shutdown. Only active brokers may
    /// lead partitions or join an ISR.
    pub fn is_active(&self, broker: NodeId) -> bool {
        self.brokers.get(&broker).is_some_and(|broker| !broker.fenced && !broker.in_controlled_shutdown)
    }

    /// Returns true if the broker is registered and not fenced.
    pub fn is_unfenced(&self, broker: NodeId) -> bool {
        self.brokers.get(&broker).is_some_and(|broker| !broker.fenced)
    }

    /// Returns true if a log directory is online on a broker (`BrokerRegistration.hasOnlineDir`).
    pub fn has_online_dir(&self, broker: NodeId, directory: DirectoryId) -> bool {
        self.brokers.get(&broker).is_some_and(|broker| is_online_dir(&broker.log_dirs, directory))
    }

    pub(super) fn change_broker(
        &mut self,
        id: NodeId,
        epoch: BrokerEpoch,
        change: impl FnOnce(&mut RegisterBrokerRecord),
    ) {
        if let Some(broker) = self.brokers.get_mut(&id)
            && broker.broker_epoch == epoch
        {
            change(Arc::make_mut(broker));
        }
    }

    pub(super) fn replay_unregister_broker(&mut self, record: &UnregisterBrokerRecord) {
        if self.brokers.get(&record.broker_id).is_some_and(|broker| broker.broker_epoch == record.broker_epoch) {
            self.brokers.remove_mut(&record.broker_id);
        }
    }

    pub(super) fn replay_broker_registration_change(&mut self, record: &BrokerRegistrationChangeRecord) {
        self.change_broker(record.broker_id, record.broker_epoch, |broker| {
            if record.fenced != 0 {
                broker.fenced = record.fenced > 0;
            }
            if record.in_controlled_shutdown > 0 {
                broker.in_controlled_shutdown = true;
            }
            if !record.log_dirs.is_empty() {
                broker.log_dirs = record.log_dirs.clone();
            }
            if record.cordoned_log_dirs.is_some() {
                broker.cordoned_log_dirs = record.cordoned_log_dirs.clone();
            }
        });
    }
}
