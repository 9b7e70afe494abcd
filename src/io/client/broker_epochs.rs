//! Ties a connection to one registration of a broker.
//!
//! A node id can pass to a new process while the old process still runs, or hangs. The connections to the old process
//! stay open, and it still confirms the node id when asked. Only the broker epoch in the metadata shows that these
//! connections lead to the wrong process.

use std::collections::BTreeMap;
use std::io;

use model::{BrokerEpoch, NodeId};
use tokio::sync::watch;

/// The epochs of the registered brokers. All clones share them.
#[derive(Clone, Debug, Default)]
pub struct BrokerEpochs(watch::Sender<BTreeMap<NodeId, BrokerEpoch>>);

/// The registration that a broker had at some time. It ends when the broker's epoch changes.
#[derive(Debug)]
pub struct Registration {
    node: NodeId,
    /// `None` if the broker was not registered.
    epoch: Option<BrokerEpoch>,
    epochs: BrokerEpochs,
}

impl BrokerEpochs {
    /// Replaces the epochs of all brokers.
    pub fn set(&self, epochs: BTreeMap<NodeId, BrokerEpoch>) {
        if *self.0.borrow() != epochs {
            self.0.send_replace(epochs);
        }
    }

    /// Returns the current registration of a broker.
    pub fn registration_of(&self, node: NodeId) -> Registration {
        let epoch = self.0.borrow().get(&node).copied();
        Registration { node, epoch, epochs: self.clone() }
    }
}

impl Registration {
    /// Returns true if the broker's epoch has changed.
    pub fn has_ended(&self) -> bool {
        self.epochs.0.borrow().get(&self.node) != self.epoch.as_ref()
    }

    /// Waits until the broker's epoch changes, and returns the error with which the pending requests should fail.
    pub async fn ended(&self) -> io::Error {
        let mut epochs = self.epochs.0.subscribe();
        // The wait cannot fail, because `self` holds a sender.
        let _ = epochs.wait_for(|epochs| epochs.get(&self.node) != self.epoch.as_ref()).await;
        io::Error::new(io::ErrorKind::ConnectionAborted, format!("the registration of broker {} has ended", self.node))
    }
}
