//! Addresses of the controllers, and the security settings of their listener.
//!
//! A node keeps one [`Choice`] of address for each controller. Its metadata fetches, its pings and all its other
//! requests share that choice, so when any of them finds an address to be wrong, they all stop using that address.

mod choice;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use client::ChannelBuilder;
use model::{LeaderEpoch, NodeId};
use parking_lot::Mutex;
use quorum::{Address, Voter};
use sorting::Collect as _;
use telemetry::ChannelMetrics;
use tls::SharedConfig;
use tokio::sync::watch;

use choice::Choice;

/// The maximum number of controllers whose addresses are kept; far above their number in any real cluster.
const MAX_CONTROLLERS: usize = 100;

/// Addresses of the controllers.
pub struct Addresses {
    configured: BTreeMap<NodeId, (String, u16)>,
    bootstrap: Vec<(String, u16)>,
    /// Receivers are woken when a controller answers at another address.
    choices: watch::Sender<BTreeMap<NodeId, Choice>>,
    /// The node ids in the latest VotersRecord.
    recorded_ids: Mutex<Vec<NodeId>>,
    /// The leader named in the latest response to a ping, with its epoch and address.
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
        let choices = configured.iter().map(|(id, address)| (*id, Choice::configured(address.clone()))).collect_map();
        Ok(Self {
            configured,
            bootstrap,
            choices: watch::Sender::new(choices),
            recorded_ids: Mutex::default(),
            announced: watch::Sender::new((NodeId::NONE, LeaderEpoch::NONE, Default::default())),
            listener: config.listeners.controller_names.first().cloned().unwrap_or_default(),
            channel: channels::controller_channel(shared_config)?,
            raft_metrics: Arc::default(),
        })
    }

    /// Returns the address to which the next request for a controller goes.
    pub fn of(&self, controller: NodeId) -> Option<Address> {
        self.choices.borrow().get(&controller)?.address().cloned()
    }

    /// Notes that a controller has answered at the address that [`Addresses::of`] has returned.
    pub(crate) fn on_response(&self, controller: NodeId, address: &Address) {
        self.update(controller, |choice| choice.on_response(address));
    }

    /// Notes that a controller has not answered at an address, so that the next request goes to another address.
    pub(crate) fn on_failure(&self, controller: NodeId, address: &Address) {
        self.update(controller, |choice| choice.on_failure(address));
    }

    /// Notes the address that a redirect has named for a controller.
    pub(super) fn on_redirect(&self, controller: NodeId, address: Address) {
        self.update(controller, |choice| choice.on_redirect(address));
    }

    /// Notes that the leader itself has answered at an address that [`Addresses::candidate`] has returned.
    pub(super) fn on_found(&self, leader: NodeId, address: &Address) {
        self.update(leader, |choice| choice.on_found(address));
    }

    fn update(&self, controller: NodeId, change: impl FnOnce(&mut Choice)) {
        self.choices.send_if_modified(|choices| {
            if choices.len() >= MAX_CONTROLLERS && !choices.contains_key(&controller) {
                return false;
            }
            let choice = choices.entry(controller).or_default();
            let before = choice.working_address().cloned();
            change(choice);
            choice.working_address() != before.as_ref()
        });
    }

    /// Waits until a controller answers at an address other than `address`.
    pub(super) async fn until_answers_elsewhere(&self, controller: NodeId, address: &Address) {
        let answers_elsewhere = |choices: &BTreeMap<NodeId, Choice>| {
            choices.get(&controller).and_then(Choice::working_address).is_some_and(|working| working != address)
        };
        // This fails only when `self` is dropped.
        let _ = self.choices.subscribe().wait_for(answers_elsewhere).await;
    }

    /// Records the leader that some controller follows.
    pub(crate) fn announce_leader(&self, leader: NodeId, epoch: LeaderEpoch, address: (String, u16)) {
        self.announced.send_replace((leader, epoch, address));
    }

    /// Waits until a controller names a leader whose epoch is later than `epoch`.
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
        let ids = voters.iter().map(|voter| voter.id).collect();
        let former_ids = std::mem::replace(&mut *self.recorded_ids.lock(), ids);
        for voter in voters {
            let endpoint = voter.endpoints.iter().find(|endpoint| endpoint.listener == self.listener);
            let address = endpoint.map(|endpoint| (endpoint.host.clone(), endpoint.port));
            if former_ids.is_empty() {
                self.update(voter.id, |choice| choice.on_first_record(address));
            } else {
                self.update(voter.id, |choice| choice.on_record(address));
            }
        }
        for id in former_ids {
            if voters.iter().all(|voter| voter.id != id) {
                self.update(id, |choice| choice.on_record(None));
            }
        }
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

    /// Returns the address to try in an attempt to find the active controller, and the voter that is expected there.
    /// Three attempts in four go to the voters of the latest VotersRecord, and the fourth to a configured controller.
    /// The record is preferred because the configured controllers may have been replaced.
    pub(super) fn candidate(&self, attempt: usize) -> Option<(Option<NodeId>, Address)> {
        let ids = self.recorded_ids.lock().clone();
        let voters = Vec::from_iter(ids.into_iter().filter_map(|id| Some((Some(id), self.of(id)?))));
        let server = |turn: usize| Some((None, self.bootstrap.get(turn.checked_rem(self.bootstrap.len())?)?.clone()));
        if voters.is_empty() {
            server(attempt)
        } else if attempt.is_multiple_of(4) {
            server(attempt / 4)
        } else {
            voters.get((attempt - attempt / 4) % voters.len()).cloned()
        }
    }

    /// Returns the recorded and the configured addresses.
    pub(super) fn all(&self) -> BTreeSet<Address> {
        self.choices.borrow().values().filter_map(Choice::recorded).chain(&self.bootstrap).cloned().collect_set()
    }

    /// Returns the voters listed in `controller.quorum.voters`, with their addresses.
    pub fn voters(&self) -> impl Iterator<Item = (NodeId, (String, u16))> {
        self.configured.iter().map(|(id, address)| (*id, address.clone()))
    }
}
