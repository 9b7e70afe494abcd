//! What one controller has heard of the brokers' pings.

use std::collections::BTreeMap;

use model::{BrokerEpoch, NodeId};
use parking_lot::Mutex;
use tokio::sync::Notify;
use wire::own_fields::MissedPings;

/// A silence is reported from this length on. It is above the interval of the pings, and below any timeout.
const REPORTED_MS: i64 = 500;

/// The silence of each broker that has pinged this controller. Brokers of Apache Kafka and of earlier releases never do,
/// so nothing is said about them.
#[derive(Default)]
pub(crate) struct Witness {
    brokers: Mutex<BTreeMap<NodeId, MissedPings>>,
    pinged: Notify,
}

impl Witness {
    pub(crate) fn on_ping(&self, broker_id: NodeId, broker_epoch: BrokerEpoch) {
        let heard = MissedPings { broker_id, broker_epoch, silent_ms: 0, ..Default::default() };
        self.brokers.lock().insert(broker_id, heard);
        self.pinged.notify_waiters();
    }

    /// Waits until there is a broker to listen for.
    pub(crate) async fn until_pinged(&self) {
        let has_brokers = || if self.brokers.lock().is_empty() { None } else { Some(()) };
        host::task::wait_for(&self.pinged, has_brokers).await;
    }

    /// Counts time in which this controller has listened, and forgets the brokers that are silent for `limit_ms`.
    pub(crate) fn on_listened(&self, ms: i64, limit_ms: i64) {
        self.brokers.lock().retain(|_, broker| {
            broker.silent_ms += ms;
            broker.silent_ms < limit_ms
        });
    }

    pub(crate) fn missed(&self) -> Vec<MissedPings> {
        self.brokers.lock().values().filter(|broker| broker.silent_ms >= REPORTED_MS).cloned().collect()
    }
}
