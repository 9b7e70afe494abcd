//! The public handle of a controller's quorum: submit events, read images, shut down.

use std::sync::Arc;

use bytes::Bytes;
use controller::{Controller, Event, Reply};
use host::sync::{Mutex, RwLock};
use host::task::{self, BoxFuture, compiled_once};
use metadata::Image;
use model::{NodeId, Offset};
use openraft::async_runtime::WatchReceiver as _;
use storage::dirs::DirLock;
use telemetry::Histogram;
use tokio::sync::{mpsc, oneshot, watch};

use super::active_controller::Submission;
use super::driver::{Driver, DriverExit};
use super::failure::VoterFailure;
use super::raft::{self, MessageError, Peers, RestartRequest};
use super::raft_instance::{RaftInstance, Shared};
use super::reconfiguration::Reconfiguration;
use super::start::{self, LoadedVoter};
use super::transport::Transport;
use crate::error::StartError;
use crate::files::voter_set::VoterSet;
use crate::lasting_wait::LastingWait;
use crate::lookahead::Lookahead;
use crate::settings::QuorumConfig;
use crate::state::change_history::ChangeHistory;
use crate::state::metadata_state_machine::AppliedImage;
use crate::state::publisher::{ImagePublisher, OnApplied};
use crate::status::Status;

/// Maximum number of queued events; [`Quorum::submit`] waits while the queue is full.
const QUEUE: usize = 1024;

/// This node's voter in the KRaft quorum.
///
/// [`Quorum::start`] opens the metadata log and joins the quorum. [`Quorum::submit`] processes an event on the active
/// controller, and returns once its records are committed. [`Quorum::watch`] provides the latest metadata image, and
/// [`Quorum::watch_status`] provides the leader and the epoch. The controller listener passes messages from other
/// voters to [`Quorum::serve`]. [`Quorum::shutdown`] stops the voter gracefully; dropping the handle also stops it, but
/// does not wait.
pub struct Quorum {
    node: NodeId,
    submissions: mpsc::Sender<Submission>,
    status: watch::Receiver<Status>,
    commit_times: Arc<Mutex<Histogram>>,
    reconfiguration: Reconfiguration,
    pub(crate) parts: Arc<Parts>,
    /// Closed when the voter's task ends.
    over: watch::Receiver<()>,
    stop: Mutex<Option<oneshot::Sender<()>>>,
    pub(crate) task: Mutex<Option<task::JoinHandle<()>>>,
}

/// The parts of the voter that the handle reads directly, without going through the event loop.
pub(crate) struct Parts {
    shared: Shared,
    running: RwLock<Arc<RaftInstance>>,
}

impl std::ops::Deref for Parts {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.shared
    }
}

impl Parts {
    /// Returns the current openraft instance.
    pub(crate) fn running(&self) -> Arc<RaftInstance> {
        self.running.read().clone()
    }
}

/// Failure of a submitted event.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubmitError {
    /// This node is not the active controller. If the node accepted the event before it lost the leadership, the next
    /// leader may still commit the event's records.
    #[error("this is not the active controller")]
    NotController {
        /// The active controller, if known.
        leader: Option<NodeId>,
    },
    /// The leader has no contact with a majority of the voters. The event may still be committed if contact returns.
    #[error("a majority of the controllers cannot be reached, so nothing can be committed")]
    NoMajority,
    /// A single record, or records that must be written together, exceed the maximum batch size. Nothing was written.
    #[error("the records do not fit into one batch of the metadata log")]
    TooLarge,
    /// The disk failed, or the voter panicked. The event may or may not have been committed. Also returned if the
    /// event's records cannot be encoded; the quorum then keeps running, and [`Status::failure`] is not set.
    #[error("the metadata log failed: {0}")]
    Failed(Arc<str>),
    /// The quorum is shut down.
    #[error("the controller is shutting down")]
    ShutDown,
}

impl Quorum {
    /// Opens the metadata log of a formatted directory, joins the quorum, and returns the current image.
    ///
    /// If this node is the only voter, it is the active controller of a new epoch when this returns. Otherwise the call
    /// does not wait for an election.
    ///
    /// `lock` is the directory's lock if the caller holds it already; otherwise it is acquired here. `controller` is
    /// called to create a new [`Controller`] each time this node becomes the active controller. `on_applied` is called
    /// with each new image, in order, before the submitted events get their replies; it must not block. It is not
    /// called with the image that this function returns.
    pub async fn start(
        config: QuorumConfig,
        lock: Option<DirLock>,
        controller: impl FnMut() -> Controller + Send + 'static,
        transport: Arc<dyn Transport>,
        on_applied: impl FnMut(&AppliedImage) + Send + 'static,
    ) -> Result<(Self, Arc<Image>), StartError> {
        Self::start_boxed(config, lock, Box::new(controller), transport, Box::new(on_applied)).await
    }

    /// Implements [`Quorum::start`]. This function is not generic, so that openraft's generic code is compiled in this
    /// crate instead of in the calling crate.
    fn start_boxed(
        config: QuorumConfig,
        lock: Option<DirLock>,
        controller: Box<dyn FnMut() -> Controller + Send>,
        transport: Arc<dyn Transport>,
        on_applied: OnApplied,
    ) -> BoxFuture<'static, Result<(Self, Arc<Image>), StartError>> {
        Box::pin(async move {
            let loading = task::blocking(move || {
                let lock = match lock {
                    Some(lock) => lock,
                    None => DirLock::acquire(&config.dir)?,
                };
                let loaded = start::start(&config, host::clock::now())?;
                Ok::<_, StartError>((config, lock, loaded))
            });
            let (config, lock, loaded) = loading.await.map_err(std::io::Error::other)??;
            let (quorum, is_only_voter) = Self::run(config, lock, loaded, controller, transport).await?;
            if is_only_voter {
                quorum.elect_self().await?;
            }
            let parts = &quorum.parts;
            let applied = parts.publisher.subscribe(&parts.state_machine, on_applied);
            Ok((quorum, applied.image))
        })
    }

    /// Starts the voter's task. Also returns whether this node is the only voter, which the caller then elects.
    async fn run(
        config: QuorumConfig,
        lock: DirLock,
        loaded: LoadedVoter,
        controller: Box<dyn FnMut() -> Controller + Send>,
        transport: Arc<dyn Transport>,
    ) -> Result<(Self, bool), StartError> {
        let LoadedVoter { state_machine, journal, cluster, own } = loaded;
        let node = config.node_id;
        let applied = state_machine.applied();
        let initial_status = Status {
            leader: None,
            epoch: applied.epoch,
            end: applied.end,
            active: false,
            majority: true,
            caught_up: false,
            failure: None,
        };
        let (status, status_receiver) = watch::channel(initial_status);
        let status = Arc::new(status);
        let publisher = Arc::new(ImagePublisher::new(applied, status.clone()));
        let state_machine = Arc::new(Mutex::new(state_machine));
        let peers = Arc::new(Peers::new(cluster, own, &config, transport));
        let voters = VoterSet::of(state_machine.lock().mark().members.membership());
        if journal.end().end == Offset(0) && voters.is_only(peers.roster.own.key()) {
            raft::split::refuse_second_founding(&peers, &config).await?;
        }
        let (restarts, restart_requests) = mpsc::channel(1);
        let shared = Shared { config, state_machine, peers, publisher, restarts };
        let running = Arc::new(RaftInstance::start(&shared, journal).await?);
        if let Err(error) =
            raft::split::refuse_outgrown_founder(&shared.peers, &shared.state_machine, &shared.config).await
        {
            let _ = running.raft.shutdown().await;
            return Err(error);
        }
        let parts = Parts { shared: shared.clone(), running: RwLock::new(running.clone()) };
        let parts = Arc::new(parts);
        let (submissions, queue) = mpsc::channel(QUEUE);
        let commit_times = Arc::new(Mutex::new(Histogram::default()));
        let (stop, stopped) = oneshot::channel();
        let (changes, change_requests) = mpsc::channel(1);
        let (peers, state_machine) = (shared.peers.clone(), shared.state_machine.clone());
        let is_only_voter = peers.roster.is_only_voter();
        let reconfiguration = Reconfiguration { peers, state_machine, status: status_receiver.clone(), changes };
        let driver = Driver {
            config: shared.config.clone(),
            raft: running.raft.clone(),
            store: running.store.clone(),
            state_machine: shared.state_machine.clone(),
            peers: shared.peers.clone(),
            heartbeats: running.heartbeats.clone(),
            changes: change_requests,
            change: None,
            status: status.clone(),
            commit_times: commit_times.clone(),
            controller,
            leads: false,
            active_controller: None,
            activation: None,
            housekeeping: None,
            leaderless: LastingWait::default(),
        };
        let (alive, over) = watch::channel(());
        let (running_parts, own_changes) = (parts.clone(), reconfiguration.clone());
        let task = task::spawn(async move {
            let channels = (queue, stopped, restart_requests);
            let voter = run_voter(driver, (&running_parts, &own_changes), is_only_voter, channels);
            let ended = task::catch_future_panic(voter).await;
            if let Err(failure) = ended.unwrap_or_else(|panic| Err(VoterFailure::Panic(panic))) {
                let reason = failure.to_string();
                tracing::error!(reason, "the metadata log failed; nothing more can be committed");
                status.send_modify(|status| status.failure = Some(reason.into()));
            }
            let _ = running_parts.running().raft.shutdown().await;
            drop((lock, alive));
        });
        let (stop, task) = (Mutex::new(Some(stop)), Mutex::new(Some(task)));
        let status = status_receiver;
        Ok((Self { node, submissions, status, commit_times, reconfiguration, parts, over, stop, task }, is_only_voter))
    }

    /// Elects this node, the only voter.
    async fn elect_self(&self) -> Result<(), StartError> {
        let failed = |reason: &str| StartError::Raft(reason.to_owned());
        self.parts.running().raft.trigger().elect(false).await.map_err(|e| failed(&e.to_string()))?;
        let mut status = self.status.clone();
        let elected = status.wait_for(|status| status.active || status.failure.is_some()).await;
        match elected.map(|status| status.failure.clone()) {
            Ok(None) => Ok(()),
            Ok(Some(reason)) => Err(failed(&reason)),
            Err(_) => Err(failed(&VoterFailure::RaftStopped.to_string())),
        }
    }

    /// Submits an event. Fails unless this node is the active controller. The reply comes once the event's
    /// records are committed and this node has published an image that contains them.
    ///
    /// A caller that stops waiting does not cancel the event.
    pub async fn submit(&self, event: Event) -> Result<Reply, SubmitError> {
        let (reply, response) = oneshot::channel();
        if self.submissions.send(Submission { event, reply }).await.is_ok()
            && let Ok(reply) = response.await
        {
            return reply;
        }
        Err(self.exit_reason().await)
    }

    /// Returns the handle with which voters are added, removed and updated.
    pub fn reconfiguration(&self) -> &Reconfiguration {
        &self.reconfiguration
    }

    /// Processes a message that another voter sent with [`Transport::call`], and returns the response. If this fails,
    /// the caller must close the connection that the message came on.
    pub async fn serve(&self, message: &[u8]) -> Result<Bytes, MessageError> {
        self.parts.running().server.serve(message).await
    }

    /// Reports that a node's process seems to have ended: its connections broke, and new ones are refused. If that node
    /// is the leader, an election starts without waiting for the full fetch timeout. A false report causes at most one
    /// election, because voters that still hear from the leader refuse to vote.
    pub fn suspect(&self, node: NodeId) {
        if self.parts.peers.others().any(|voter| voter.id == node) {
            self.parts.running().election_timer.suspect(node);
        }
    }

    /// Returns the other voters that this voter cannot work with, each with a description of the obstacle.
    pub fn obstacles(&self) -> Vec<(NodeId, String)> {
        let probes = &self.parts.running().probes;
        self.parts.peers.others().filter_map(|node| Some((node.id, probes.obstacle(node)?))).collect()
    }

    /// Returns the current state of the quorum.
    pub fn status(&self) -> Status {
        self.status.borrow().clone()
    }

    /// Returns a receiver that watches the state of the quorum.
    pub fn watch_status(&self) -> watch::Receiver<Status> {
        self.status.clone()
    }

    /// Returns a receiver that watches the latest image. A slow watcher may miss intermediate images.
    pub fn watch(&self) -> watch::Receiver<AppliedImage> {
        self.parts.publisher.watch()
    }

    /// Returns the metadata for this node's broker.
    pub fn lookahead(&self) -> Lookahead {
        Lookahead::new(self.parts.publisher.clone(), self.status.clone())
    }

    /// Returns the latest changes of leaders, ISRs and brokers.
    pub fn history(&self) -> ChangeHistory {
        self.parts.state_machine.lock().history()
    }

    /// Returns the histogram of commit latencies while this node was the active controller.
    pub fn commit_times(&self) -> &Arc<Mutex<Histogram>> {
        &self.commit_times
    }

    /// Returns this node's id.
    pub fn node(&self) -> NodeId {
        self.node
    }

    /// Waits until the quorum has failed, and returns the reason. Never returns after a clean shutdown.
    pub async fn failed(&self) -> Arc<str> {
        Status::failure_in(self.status.clone()).await
    }

    /// Processes the queued events, transfers the leadership, closes the log, and unlocks the directory.
    #[compiled_once]
    pub async fn shutdown(&self) {
        if let Some(stop) = self.stop.lock().take() {
            let _ = stop.send(());
        }
        let task = self.task.lock().take();
        if let Some(task) = task
            && let Err(error) = task.await
        {
            tracing::error!(%error, "the metadata log was not closed cleanly");
        }
    }

    async fn exit_reason(&self) -> SubmitError {
        // A failure is published only after the submission queue closes, so wait for the voter's task to end before
        // reading the status.
        let mut over = self.over.clone();
        while over.changed().await.is_ok() {}
        match self.status().failure {
            Some(reason) => SubmitError::Failed(reason),
            None => SubmitError::ShutDown,
        }
    }
}

/// Runs the event loop, the election timer, the heartbeats and the probes until the voter stops. Restarts the openraft
/// instance whenever the event loop asks for a restart.
async fn run_voter(
    mut driver: Driver,
    (parts, reconfiguration): (&Parts, &Reconfiguration),
    mut is_elected_by_caller: bool,
    (mut submissions, mut stopped, mut restarts): (
        mpsc::Receiver<Submission>,
        oneshot::Receiver<()>,
        mpsc::Receiver<RestartRequest>,
    ),
) -> Result<(), VoterFailure> {
    loop {
        let running = parts.running();
        // Run the timers as separate tasks, so that disk waits in the event loop do not delay heartbeats or elections.
        let mut timers = task::JoinSet::new();
        let (this, waits) = (running.clone(), std::mem::take(&mut is_elected_by_caller));
        timers.spawn(async move {
            if waits {
                let _ = this.raft.server_metrics().wait_until(|seen| seen.current_leader.is_some()).await;
            }
            this.election_timer.run(&this.raft).await;
        });
        let this = running.clone();
        timers.spawn(async move { this.heartbeats.run(&this.raft).await });
        let (this, peers) = (running.clone(), parts.peers.clone());
        timers.spawn(async move { this.follow_voters(&peers).await });
        let (this, peers, bootstrap) = (running.clone(), parts.peers.clone(), parts.config.bootstrap_servers.clone());
        timers.spawn(async move { raft::introductions::run(&peers, &this.raft, &bootstrap).await });
        let (this, peers) = (running.clone(), parts.peers.clone());
        timers.spawn(async move { raft::unelectable::report(&peers, &this.raft).await });
        let reconfiguration = reconfiguration.clone();
        timers.spawn(async move { reconfiguration.run().await });
        // Poll the timers first, so that a timer's panic stops the node even if the voter restarts at the same time.
        let ended = tokio::select! {
            biased;
            error = failed(&mut timers) => Err(error.into()),
            error = running.probes.run() => Err(error.into()),
            error = running.feeds.run() => Err(error.into()),
            reason = running.probes.diverged() => Err(reason.into()),
            error = raft::split::watch(&parts.peers, &running.probes, &parts.config) => Err(error.into()),
            ended = driver.run((&mut submissions, &mut stopped, &mut restarts)) => ended,
        };
        timers.shutdown().await;
        let housekeeping_result = driver.finish_housekeeping().await;
        let DriverExit::Restart(RestartRequest { vote, mark, done }) = ended? else { return Ok(()) };
        housekeeping_result?;
        let next = running.restart(&parts.shared, vote, mark).await?;
        (driver.raft, driver.store, driver.heartbeats) =
            (next.raft.clone(), next.store.clone(), next.heartbeats.clone());
        *parts.running.write() = Arc::new(next);
        let _ = done.send(());
    }
}

/// Waits until one of the tasks panics, and returns the reason. Never returns if all of them exit normally.
async fn failed(tasks: &mut task::JoinSet<()>) -> task::JoinError {
    while let Some(ended) = tasks.join_next().await {
        if let Err(error) = ended {
            return error;
        }
    }
    std::future::pending().await
}
