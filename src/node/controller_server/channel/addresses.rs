//! Addresses of the controllers, configured or learned from responses, and the security settings of their listener.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use client::ChannelBuilder;
use model::{LeaderEpoch, NodeId};
use parking_lot::Mutex;
use quorum::Voter;
use sorting::Collect as _;
use telemetry::ChannelMetrics;
use tls::SharedConfig;
use tokio::sync::watch;

/// The maximum number of learned addresses; far above the number of controllers in any real cluster.
const MAX_LEARNED: usize = 100;

/// Addresses of the controllers.
pub struct Addresses {
    configured: BTreeMap<NodeId, (String, u16)>,
    bootstrap: Vec<(String, u16)>,
    learned: Mutex<BTreeMap<NodeId, (String, u16)>>,
    /// The controllers that are tried at their learned address, because the configured one has failed.
    moved: Mutex<BTreeSet<NodeId>>,
    /// The addresses in the latest VotersRecord.
    recorded: Mutex<Vec<(String, u16)>>,
    /// The node ids in that record.
    recorded_ids: Mutex<Vec<NodeId>>,
    /// The leader that a controller has named last in response to a ping, with its address.
    announced: watch::Sender<(NodeId, LeaderEpoch, (String, u16))>,
    /// The first of `controller.listener.names`.
    listener: String,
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
        let configured = voters.collect_map();
        let bootstrap = configured.values().cloned().chain(servers).collect();
        Ok(Self {
            configured,
            bootstrap,
            learned: Mutex::default(),
            moved: Mutex::default(),
            recorded: Mutex::default(),
            recorded_ids: Mutex::default(),
            announced: watch::Sender::new((NodeId::NONE, LeaderEpoch::NONE, Default::default())),
            listener: config.listeners.controller_names.first().cloned().unwrap_or_default(),
            channel: channels::controller_channel(shared_config)?,
            raft_metrics: Arc::default(),
        })
    }

    /// Returns a controller's address.
    pub fn of(&self, controller: NodeId) -> Option<(String, u16)> {
        let configured = self.configured.get(&controller).cloned();
        let learned = self.learned.lock().get(&controller).cloned();
        if self.moved.lock().contains(&controller) { learned.or(configured) } else { configured.or(learned) }
    }

    /// Turns from a controller's configured address to the learned one, or back. `controller.quorum.voters` may still
    /// list a voter that a dynamic quorum has replaced.
    pub fn try_other_address(&self, controller: NodeId) {
        let mut moved = self.moved.lock();
        if !moved.remove(&controller) && self.configured.contains_key(&controller) {
            moved.insert(controller);
        }
    }

    /// Records the leader that some controller follows.
    pub(crate) fn announce_leader(&self, leader: NodeId, epoch: LeaderEpoch, address: (String, u16)) {
        self.announced.send_replace((leader, epoch, address));
    }

    /// Waits until a controller names the leader of an epoch after this one.
    pub(super) async fn until_leader_after(&self, epoch: LeaderEpoch) -> (NodeId, LeaderEpoch, (String, u16)) {
        let mut announced = self.announced.subscribe();
        loop {
            // This fails only when `self` is dropped.
            let _ = announced.changed().await;
            let (leader, later, address) = announced.borrow_and_update().clone();
            if later > epoch {
                return (leader, later, address);
            }
        }
    }

    /// Records the voters of the latest VotersRecord.
    pub fn set_voters(&self, voters: &[Voter]) {
        let endpoints = voters.iter().flat_map(|voter| &voter.endpoints).filter(|it| it.listener == self.listener);
        *self.recorded.lock() = endpoints.map(|it| (it.host.clone(), it.port)).collect();
        *self.recorded_ids.lock() = voters.iter().map(|voter| voter.id).collect();
    }

    /// Returns the recorded voters, or else the configured ones.
    pub(crate) fn voter_ids(&self) -> Vec<NodeId> {
        let recorded = self.recorded_ids.lock().clone();
        if recorded.is_empty() { self.configured.keys().copied().collect() } else { recorded }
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

    /// Returns the configured addresses of controllers.
    pub fn bootstrap(&self) -> &[(String, u16)] {
        &self.bootstrap
    }

    /// Returns the address for an attempt to find the active controller. The recorded voters get three attempts in
    /// four, because the configured controllers may have been replaced.
    pub fn candidate(&self, attempt: usize) -> Option<(String, u16)> {
        let pick = |all: &[(String, u16)], turn: usize| all.get(turn.checked_rem(all.len())?).cloned();
        let recorded = self.recorded.lock();
        match attempt % 4 {
            _ if recorded.is_empty() => pick(&self.bootstrap, attempt),
            0 => pick(&self.bootstrap, attempt / 4),
            _ => pick(&recorded, attempt - attempt / 4),
        }
    }

    /// Returns the recorded and the configured addresses.
    pub(super) fn all(&self) -> BTreeSet<(String, u16)> {
        self.recorded.lock().iter().chain(&self.bootstrap).cloned().collect_set()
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
