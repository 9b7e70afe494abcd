//! Addresses of the controllers, configured or learned from responses, and the security settings of their listener.

use std::collections::BTreeMap;
use std::sync::Arc;

use client::ChannelBuilder;
use model::NodeId;
use parking_lot::Mutex;
use telemetry::ChannelMetrics;
use tls::SharedConfig;

/// The maximum number of learned addresses; far above the number of controllers in any real cluster.
const MAX_LEARNED: usize = 100;

/// Addresses of the controllers.
pub struct Addresses {
    configured: BTreeMap<NodeId, (String, u16)>,
    bootstrap: Vec<(String, u16)>,
    learned: Mutex<BTreeMap<NodeId, (String, u16)>>,
    channel: ChannelBuilder,
    raft_metrics: Arc<ChannelMetrics>,
}

impl Addresses {
    /// Reads `controller.quorum.voters` and `controller.quorum.bootstrap.servers`.
    ///
    /// # Errors
    /// The security configuration of the controllers' listener is invalid.
    pub fn new(shared_config: &SharedConfig) -> Result<Self, channels::SettingsError> {
        let config = &*shared_config.load_full();
        let voters = config.voters.iter();
        let voters = voters.map(|voter| (NodeId(voter.id), (voter.address.host.clone(), voter.address.port)));
        let servers = config.bootstrap_servers.iter().map(|server| (server.host.clone(), server.port));
        let configured: BTreeMap<_, _> = voters.collect();
        let bootstrap = configured.values().cloned().chain(servers).collect();
        Ok(Self {
            configured,
            bootstrap,
            learned: Mutex::default(),
            channel: channels::controller_channel(shared_config)?,
            raft_metrics: Arc::default(),
        })
    }

    /// Returns a controller's address.
    pub fn of(&self, controller: NodeId) -> Option<(String, u16)> {
        let configured = self.configured.get(&controller).cloned();
        configured.or_else(|| self.learned.lock().get(&controller).cloned())
    }

    /// Returns the builder of connections to the controllers' listener.
    pub fn channel(&self) -> &ChannelBuilder {
        &self.channel
    }

    /// Returns the connection builder for raft traffic: elections and metadata log replication (`KafkaNetworkChannel`).
    pub fn raft_channel(&self) -> ChannelBuilder {
        ChannelBuilder { metrics: Some(self.raft_metrics.clone()), ..self.channel.clone() }
    }

    /// Returns the traffic metrics of the connections of [`Addresses::raft_channel`].
    pub fn raft_metrics(&self) -> &Arc<ChannelMetrics> {
        &self.raft_metrics
    }

    /// Returns the addresses to contact when looking for the active controller.
    pub fn bootstrap(&self) -> &[(String, u16)] {
        &self.bootstrap
    }

    /// Returns the voters listed in `controller.quorum.voters`, with their addresses.
    pub fn voters(&self) -> impl Iterator<Item = (NodeId, (String, u16))> {
        self.configured.iter().map(|(id, address)| (*id, address.clone()))
    }

    /// Records a controller's address, as advertised in a response.
    pub fn learn(&self, controller: NodeId, address: (String, u16)) {
        let mut learned = self.learned.lock();
        if learned.len() < MAX_LEARNED || learned.contains_key(&controller) {
            learned.insert(controller, address);
        }
    }
}
