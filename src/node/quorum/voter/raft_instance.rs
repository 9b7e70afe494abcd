//! The parts of a voter that are rebuilt when it restarts: openraft, its storage, timers and message handler.
//!
//! A voter restarts within the process when its log is replaced by the leader's; see [`crate::state::foreign_log`].

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use host::sync::Mutex;
use host::{clock, task};
use openraft::async_runtime::WatchReceiver as _;
use tokio::sync::mpsc;

use super::raft::{
    self, ElectionTimer, Feeds, Heartbeats, History, Network, Peers, Probes, Raft, RestartRequest, Server,
    StateMachineAdapter, Store, Vote,
};
use super::start;
use crate::error::StartError;
use crate::files::format::METADATA_DIR;
use crate::files::journal::Journal;
use crate::files::mark::RaftMark;
use crate::files::voter_set::VoterSet;
use crate::settings::QuorumConfig;
use crate::state::foreign_log;
use crate::state::metadata_state_machine::MetadataStateMachine;
use crate::state::publisher::ImagePublisher;

/// The parts of a voter that survive a restart.
#[derive(Clone)]
pub(crate) struct Shared {
    pub(crate) config: QuorumConfig,
    pub(crate) state_machine: Arc<Mutex<MetadataStateMachine>>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) publisher: Arc<ImagePublisher>,
    pub(crate) restarts: mpsc::Sender<RestartRequest>,
}

/// A running openraft instance with its storage, timers and message handler.
pub(crate) struct RaftInstance {
    pub(crate) raft: Raft,
    pub(crate) store: Store,
    pub(crate) election_timer: Arc<ElectionTimer>,
    pub(crate) heartbeats: Arc<Heartbeats>,
    pub(crate) probes: Arc<Probes>,
    pub(crate) feeds: Feeds,
    pub(crate) server: Server,
    /// True once a restart replaces this instance. It can then no longer change the shared state machine.
    retired: Arc<AtomicBool>,
}

impl RaftInstance {
    /// Starts openraft with the shared state machine and `journal`, the Raft log. The journal must already be
    /// consistent with the metadata log; [`start::start`] ensures that.
    pub(crate) async fn start(shared: &Shared, journal: Journal) -> Result<Self, StartError> {
        let Shared { config, state_machine, peers, publisher, restarts } = shared;
        let dir = config.dir.join(METADATA_DIR);
        let applied_voters = VoterSet::of(state_machine.lock().mark().members.membership());
        let store = Store::new(&dir, config.node_id, journal, state_machine.clone(), applied_voters.static_ids())?;
        let network = Network::new(peers.clone(), store.journal().clone(), state_machine.clone());
        let retired: Arc<AtomicBool> = Arc::default();
        let state_machine_adapter = StateMachineAdapter::new(state_machine.clone(), publisher.clone(), retired.clone());
        let settings = Arc::new(raft::settings());
        let raft =
            Raft::new(raft::raft_id(config.node_id), settings, network.clone(), store.clone(), state_machine_adapter)
                .await;
        let raft = raft.map_err(|e| StartError::Raft(e.to_string()))?;
        let voters = raft.with_raft_state(|state| VoterSet::of(state.membership_state.effective().membership())).await;
        let voters = voters.map_err(|e| StartError::Raft(e.to_string()))?;
        if voters.is_only(peers.roster.own.key()) {
            store.journal().set_only_voter();
        }
        store.set_static_voters(voters.static_ids());
        peers.set_voters(voters);
        let election_timer = Arc::new(ElectionTimer::new(peers.clone(), store.journal().clone()));
        let heartbeats = Arc::new(Heartbeats::new(peers.clone(), store.journal().clone()));
        let history =
            History { raft: raft.clone(), journal: store.journal().clone(), state_machine: state_machine.clone() };
        let probes = Arc::new(Probes::new(peers.clone(), history));
        let feeds = Feeds { raft: raft.clone(), network, probes: probes.clone() };
        let server = Server::new(
            raft.clone(),
            peers.clone(),
            store.journal().clone(),
            state_machine.clone(),
            (election_timer.clone(), probes.clone()),
            restarts.clone(),
        );
        Ok(Self { raft, store, election_timer, heartbeats, probes, feeds, server, retired })
    }

    /// Passes each change of openraft's membership on to `peers` and the store. Runs until openraft stops.
    pub(crate) async fn follow_voters(&self, peers: &Peers) {
        let mut metrics = self.raft.server_metrics();
        loop {
            let voters = VoterSet::of(metrics.borrow_and_update().membership_config.membership());
            if voters != *peers.roster.voters() {
                let is_voter = voters.find(peers.roster.own.key()).is_some();
                let ids: Vec<i32> = voters.keys.iter().map(|key| key.id.0).collect();
                tracing::info!(voters = ?ids, is_voter, "the voters changed");
                let static_ids = voters.static_ids();
                peers.set_voters(voters);
                self.store.set_static_voters(static_ids);
            }
            if metrics.changed().await.is_err() {
                return;
            }
        }
    }

    /// Stops openraft, and starts it again with the leader's log, which has already been downloaded. Keeps the local
    /// log if it already matches the leader's.
    pub(crate) async fn restart(&self, shared: &Shared, vote: Vote, mark: RaftMark) -> Result<Self, StartError> {
        let _ = self.raft.shutdown().await;
        let (config, state_machine) = (shared.config.clone(), shared.state_machine.clone());
        let publisher = shared.publisher.clone();
        let (retired, journal) = (self.retired.clone(), self.store.journal().clone());
        let journal = task::blocking(move || {
            let mut state_machine = state_machine.lock();
            retired.store(true, Ordering::Release);
            // Replace the local log only if the journal has no entries of the leader's term. A journal with such
            // entries already matches the leader's log.
            if !journal.has_entries_since(vote.leader_id.term) {
                state_machine.flush()?;
                tracing::info!(log = mark.position.id().file_name(), "restarting with the leader's log");
                foreign_log::begin_replacement(state_machine.dir(), mark, state_machine.end_on_disk())?;
            }
            state_machine.log().close()?;
            let started = start::start(&config, clock::now())?;
            state_machine.replace_with(started.state_machine);
            let applied = (!state_machine.is_unconfirmed()).then(|| state_machine.applied());
            drop(state_machine);
            if let Some(applied) = applied {
                publisher.publish(applied);
            }
            Ok::<_, StartError>(started.journal)
        });
        Self::start(shared, journal.await.map_err(std::io::Error::other)??).await
    }
}
