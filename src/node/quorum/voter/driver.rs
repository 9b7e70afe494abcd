//! The event loop of a voter: processes submitted events, does the housekeeping, and activates or deactivates the
//! controller when the Raft leader changes.
//!
//! A *follower* becomes the *leader* when openraft elects it, and the *active controller* once the first records of its
//! epoch are committed. It stops being active (*resigns*) when the term or the leader changes, or when a proposal
//! fails. If it is still the leader, it then becomes active again, starting from the committed state. An active
//! controller that cannot reach a majority keeps its state, but rejects events. (openraft's *term* is the same number
//! as Kafka's leader *epoch*.)

mod changes;

use std::sync::Arc;
use std::time::Duration;

use controller::Controller;
use host::clock::{self, Instant};
use host::sync::Mutex;
use host::task;
use model::NodeId;
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver as _;
use sorting::Order as _;
use telemetry::Histogram;
use tokio::sync::{mpsc, oneshot, watch};

use super::activation;
use super::active_controller::{ActiveController, Submission};
use super::change::ChangeRequest;
use super::failure::VoterFailure;
use super::handle::SubmitError;
use super::raft::{self, Heartbeats, Peers, PendingWrite, Raft, RestartRequest, Store};
use crate::files::disk;
use crate::files::entry;
use crate::files::position::synthetic_position;
use crate::files::voter_set::ReplicaKey;
use crate::lasting_wait::LastingWait;
use crate::settings::QuorumConfig;
use crate::state::cleaner::{self, HOUSEKEEPING_MS};
use crate::state::metadata_state_machine::MetadataStateMachine;
use crate::status::Status;

/// Maximum number of events that the controller processes in one batch.
const MAX_GROUP: usize = 256;
/// Maximum number and total bytes of applied entries in the journal (openraft's log). They are retained so that a
/// slightly lagging voter can catch up without a snapshot.
pub(super) const JOURNAL_LIMITS: (usize, usize) = (2_000, 8 * 1024 * 1024);

/// The event loop's state. [`Driver::run`] processes events until the voter stops or restarts.
pub(crate) struct Driver {
    pub(crate) config: QuorumConfig,
    pub(crate) raft: Raft,
    pub(crate) store: Store,
    pub(crate) state_machine: Arc<Mutex<MetadataStateMachine>>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) heartbeats: Arc<Heartbeats>,
    pub(crate) changes: mpsc::Receiver<ChangeRequest>,
    /// A requested change of the voters, which waits until the proposals in flight are committed. No new events are
    /// processed until this change has been proposed or rejected.
    pub(crate) change: Option<ChangeRequest>,
    pub(crate) status: Arc<watch::Sender<Status>>,
    pub(crate) commit_times: Arc<Mutex<Histogram>>,
    /// Creates a new controller each time this node becomes active.
    pub(crate) controller: Box<dyn FnMut() -> Controller + Send>,
    /// True while this node is the leader of the current term.
    pub(crate) leads: bool,
    pub(crate) active_controller: Option<ActiveController>,
    /// The pending write of the activation records (the first records of a new leader), and the term of that write.
    pub(crate) activation: Option<(u64, PendingWrite)>,
    /// The job that writes snapshots and applies retention, while it runs.
    pub(crate) housekeeping: Option<task::JoinHandle<Result<(), VoterFailure>>>,
    /// The wait for a leader.
    pub(crate) leaderless: LastingWait,
}

/// Outcome of [`Driver::run`].
pub(crate) enum DriverExit {
    /// The voter was stopped.
    Stopped,
    /// The voter must restart, to replace its log with the leader's.
    Restart(RestartRequest),
}

/// The tick interval of a node that is the only voter. A snapshot or a cleanup that is due waits at most this long.
const ALONE_TICK_MS: u64 = 500;

type Metrics = openraft::RaftMetrics<raft::Types>;

impl Driver {
    /// Runs until the voter is stopped or has to restart. An error is fatal: the voter cannot continue.
    pub(crate) async fn run(
        &mut self,
        (submissions, stopped, restarts): (
            &mut mpsc::Receiver<Submission>,
            &mut oneshot::Receiver<()>,
            &mut mpsc::Receiver<RestartRequest>,
        ),
    ) -> Result<DriverExit, VoterFailure> {
        let mut metrics = self.raft.metrics();
        let heartbeat_ms = self.peers.election.heartbeat_ms();
        let mut next_tick = task::next_round(heartbeat_ms);
        let mut next_housekeeping = clock::monotonic().plus_ms(HOUSEKEEPING_MS);
        let (mut running, mut term) = (true, 0);
        loop {
            let raft_state = metrics.borrow_and_update().clone();
            debug_assert!(raft_state.current_term >= term, "the term should only rise");
            term = raft_state.current_term;
            self.on_metrics(&raft_state).await?;
            self.change_voters().await?;
            debug_assert!(
                self.active_controller
                    .as_ref()
                    .is_none_or(|active| self.leads && active.epoch() == raft::epoch_of(term)),
                "only the leader of the current epoch should have an active controller"
            );
            debug_assert!(
                !self.status.borrow().active || self.active_controller.is_some(),
                "a node should report itself as active only while it has an active controller"
            );
            // Take events only while the controller has capacity. The exception is a leader without a majority: its
            // proposals cannot be committed, so no capacity becomes free. It takes the events anyway, to reject them.
            let takes_events = !self.status.borrow().majority
                || self.change.is_none() && self.active_controller.as_ref().is_none_or(ActiveController::has_capacity);
            // A leader that is the only voter can lose neither its leadership nor its majority, so it can tick less
            // often.
            let is_alone = self.leads && self.peers.roster.is_only_voter();
            let wake_at = if is_alone { task::next_round(ALONE_TICK_MS) } else { next_tick };
            let mut events = Vec::new();
            tokio::select! {
                biased;
                _ = &mut *stopped, if running => {
                    running = false;
                    submissions.close();
                }
                Some(next) = restarts.recv(), if running => {
                    self.resign();
                    return Ok(DriverExit::Restart(next));
                }
                done = finished(&mut self.housekeeping) => done?,
                committed = next_commit(&mut self.active_controller) => if !committed { self.resign() },
                changed = metrics.changed() => if changed.is_err() { return Err(VoterFailure::RaftStopped) },
                Some(change) = self.changes.recv(), if running && self.change.is_none() => self.change = Some(change),
                count = submissions.recv_many(&mut events, MAX_GROUP), if takes_events => {
                    if count == 0 { break }
                    self.decide(events).await?;
                }
                () = task::sleep_until(wake_at) => {}
            }
            self.check_quorum();
            // Check the clock after every wakeup, so that periodic work stays on schedule however many events arrive.
            let now = clock::monotonic();
            if now >= next_tick {
                next_tick = task::next_round(heartbeat_ms);
                self.purge_journal(&raft_state).await?;
            }
            if self.begin_housekeeping(now, now >= next_housekeeping) {
                next_housekeeping = now.plus_ms(HOUSEKEEPING_MS);
            }
        }
        self.finish().await.map(|()| DriverExit::Stopped)
    }

    /// Updates this node's role after a change in openraft's state.
    async fn on_metrics(&mut self, raft_state: &Metrics) -> Result<(), VoterFailure> {
        raft_state.running_state.clone()?;
        let leads = raft_state.state == ServerState::Leader && raft_state.current_leader == Some(raft_state.id);
        let epoch = raft::epoch_of(raft_state.current_term);
        if self.active_controller.as_ref().is_some_and(|active_controller| !leads || active_controller.epoch() != epoch)
        {
            self.resign();
        }
        if leads && (!self.leads || self.status.borrow().epoch != epoch) {
            self.peers.begin_term();
        }
        self.leads = leads;
        // If the leader's entries do not arrive, report that there is no leader, even if the leader can be reached.
        // This node's metadata is frozen then. Without a known leader, this node's broker stops its heartbeats and is
        // fenced, so it is not given partitions that it would never hear of.
        let leader = raft_state.current_leader.map(raft::node_id).filter(|_| leads || self.peers.is_supplied());
        // Do not count a synthetic entry (the placeholder for an inherited log) as applied. Its id is above all real
        // entries of its term, so this node would seem caught up, although it has published only its latest snapshot.
        let last_applied = raft_state.last_applied.filter(|id| synthetic_position(*id).is_none());
        let is_caught_up = self.peers.is_caught_up(last_applied);
        self.update_status(|status| {
            status.epoch = epoch;
            status.leader = leader.filter(|_| status.majority || !leads);
            status.caught_up |= is_caught_up;
        });
        if leader.is_some() {
            self.leaderless.end();
        } else if self.peers.roster.is_voter() && self.leaderless.should_report("no leader") {
            let (voters, needed) = (self.peers.roster.voters().keys.len(), self.peers.majority());
            tracing::warn!(
                voters,
                needed,
                "waiting for a leader: none is elected, or its requests do not reach this controller"
            );
        }
        // Become active only once an entry of this term is applied, which implies that all entries of earlier terms are
        // applied too.
        if leads
            && self.active_controller.is_none()
            && raft_state.last_applied.is_some_and(|id| entry::term(&id) == raft_state.current_term)
        {
            self.become_active(epoch, raft_state.current_term).await?;
        }
        Ok(())
    }

    /// Takes the next step towards making this node the active controller. The first call in a term proposes the
    /// activation records. A later call starts the controller, once those records are committed and published.
    async fn become_active(&mut self, epoch: model::LeaderEpoch, term: u64) -> Result<(), VoterFailure> {
        let position = { self.state_machine.lock().mark().position };
        if position.epoch == epoch && position.end != self.status.borrow().end {
            // Wait until the image with the activation records is published: anyone who sees this node as active must
            // also see those records.
            return Ok(());
        }
        if position.epoch != epoch {
            if self.activation.as_ref().is_some_and(|(started_term, _)| *started_term == term) {
                return Ok(());
            }
            let activation = {
                let state_machine = self.state_machine.lock();
                let voted_for_us = self.peers.granted(term);
                let own = &self.peers.roster.own;
                activation::first_batches(&self.config, &state_machine, own, voted_for_us, epoch, clock::now())
            };
            self.activation = Some((term, raft::propose(&self.raft, activation?).await?));
            return Ok(());
        }
        self.activation = None;
        let (image, end) = {
            let state_machine = self.state_machine.lock();
            (state_machine.image().clone(), state_machine.mark().position.end)
        };
        let commit_times = self.commit_times.clone();
        self.active_controller = Some(ActiveController::begin(epoch, (self.controller)(), image, end, commit_times));
        tracing::info!(node = self.config.node_id.0, epoch = epoch.0, "this node is the active controller");
        self.update_status(|status| (status.active, status.caught_up) = (status.majority, true));
        Ok(())
    }

    fn resign(&mut self) {
        if let Some(mut active_controller) = self.active_controller.take() {
            tracing::info!(
                node = self.config.node_id.0,
                epoch = active_controller.epoch().0,
                "this node is no longer the active controller"
            );
            let leader = self.leader();
            active_controller.fail_pending(&SubmitError::NotController { leader });
        }
        self.update_status(|status| status.active = false);
    }

    async fn decide(&mut self, events: Vec<Submission>) -> Result<(), VoterFailure> {
        let rejection = if !self.status.borrow().majority {
            Some(SubmitError::NoMajority)
        } else if self.active_controller.is_none() {
            Some(SubmitError::NotController { leader: self.leader() })
        } else {
            None
        };
        let (None, Some(mut active_controller)) = (&rejection, self.active_controller.take_if(|_| rejection.is_none()))
        else {
            for submission in events {
                let error = rejection.clone().unwrap_or(SubmitError::NotController { leader: None });
                let _ = submission.reply.send(Err(error));
            }
            return Ok(());
        };
        // Process the events on a blocking thread, because one event may change ten thousand partitions.
        let decided = task::blocking(move || {
            let proposals = active_controller.decide(events, clock::now());
            (active_controller, proposals)
        });
        let (mut active_controller, proposals) = decided.await?;
        for proposal in proposals {
            let (base, end) = (proposal.base, proposal.end);
            debug_assert_eq!(proposal.epoch, active_controller.epoch(), "a leader should write in its own epoch");
            let write = raft::propose(&self.raft, proposal).await?;
            active_controller.proposed(base..end, write);
        }
        self.active_controller = Some(active_controller);
        Ok(())
    }

    /// Updates [`Status::majority`]; Kafka calls this "check quorum". A leader that does not hear from a majority of
    /// the voters may have been replaced.
    fn check_quorum(&mut self) {
        if !self.leads {
            self.update_status(|status| status.majority = true);
            return;
        }
        let has_majority = self.peers.majority_within(clock::monotonic(), self.peers.majority_ms());
        let is_active = self.active_controller.is_some();
        if !has_majority && let Some(active_controller) = &mut self.active_controller {
            active_controller.fail_pending(&SubmitError::NoMajority);
        }
        self.update_status(|status| {
            if status.majority != has_majority {
                tracing::warn!(has_majority, "contact with a majority of the voters was lost or regained");
            }
            status.majority = has_majority;
            // Report this node as the active controller only while it passes the quorum check.
            status.active = has_majority && is_active;
            if !has_majority {
                status.leader = None;
            }
        });
    }

    /// Purges the oldest applied entries once the journal exceeds [`JOURNAL_LIMITS`].
    async fn purge_journal(&mut self, raft_state: &Metrics) -> Result<(), VoterFailure> {
        let journal = self.store.journal();
        let Some(upto) = journal.purgeable(JOURNAL_LIMITS.0, JOURNAL_LIMITS.1) else { return Ok(()) };
        let applied = raft_state.last_applied.map_or(0, |id| id.index);
        let upto = upto.min(applied);
        if journal.base().0.is_some_and(|base| base.index >= upto) {
            return Ok(());
        }
        let trigger = self.raft.trigger();
        let done = if raft_state.snapshot.is_some_and(|id| id.index >= upto) {
            // Amortize the purges: wait until the journal exceeds its limits by 25%.
            if journal.purgeable(JOURNAL_LIMITS.0 * 5 / 4, JOURNAL_LIMITS.1 * 5 / 4).is_none() {
                return Ok(());
            }
            trigger.purge_log(upto).await
        } else {
            trigger.snapshot().await
        };
        Ok(done?)
    }

    /// Starts a job that writes a snapshot if one is due, and removes old files. Returns false without starting it if
    /// neither a snapshot nor a cleanup is due, or if the previous job is still running.
    fn begin_housekeeping(&mut self, now: Instant, is_cleanup_due: bool) -> bool {
        if self.housekeeping.is_some() {
            return false;
        }
        let snapshot = cleaner::snapshot_if_due(&self.state_machine, now);
        if snapshot.is_none() && !is_cleanup_due {
            return false;
        }
        let (state_machine, store) = (self.state_machine.clone(), self.store.clone());
        let work = disk::blocking(move || {
            if let Some(snapshot) = snapshot {
                cleaner::write_if_room(&state_machine, &snapshot)?;
            }
            store.write_leader()?;
            Ok(cleaner::flush_and_clean(&state_machine)?)
        });
        self.housekeeping = Some(task::spawn(async move { work.await? }));
        true
    }

    /// Waits until the housekeeping job has ended.
    pub(crate) async fn finish_housekeeping(&mut self) -> Result<(), VoterFailure> {
        if self.housekeeping.is_some() { finished(&mut self.housekeeping).await } else { Ok(()) }
    }

    /// Shuts down gracefully: transfers the leadership, and waits until the metadata log has all committed records.
    async fn finish(&mut self) -> Result<(), VoterFailure> {
        let deadline = clock::monotonic().plus_ms(2_000);
        while self.active_controller.as_ref().is_some_and(ActiveController::has_in_flight)
            && self.status.borrow().majority
        {
            let Ok(committed) = task::timeout_at(deadline, next_commit(&mut self.active_controller)).await else {
                break;
            };
            if !committed {
                self.resign();
            }
        }
        if self.leads && self.status.borrow().majority {
            self.transfer_leadership().await;
        }
        if let Some(mut active_controller) = self.active_controller.take() {
            active_controller.fail_pending(&SubmitError::ShutDown);
        }
        self.update_status(|status| status.active = false);
        self.wait_until_applied().await;
        let _ = self.raft.shutdown().await;
        self.finish_housekeeping().await?;
        let (state_machine, store) = (self.state_machine.clone(), self.store.clone());
        let closed = task::blocking(move || {
            store.write_leader()?;
            Ok(cleaner::close(&state_machine)?)
        });
        closed.await?
    }

    /// Asks the follower with the most complete log to become the leader, and waits until another voter leads.
    async fn transfer_leadership(&mut self) {
        let last_replicated = |node: ReplicaKey| self.peers.follower(node).and_then(|contact| contact.matched);
        // Among followers with equal logs, prefer the one that responded last: the others may be dead.
        let mut candidates: Vec<ReplicaKey> = self.peers.others().collect();
        candidates.order_by_cached_key(|node| self.peers.follower(*node).map(|state| (state.matched, state.at)));
        let Some(mut successor) = candidates.pop() else { return };
        let term = self.raft.server_metrics().borrow_watched().vote.leader_id.term;
        let caught_up = async {
            while last_replicated(successor) < self.store.journal().last() {
                task::sleep(Duration::from_millis(5)).await;
            }
        };
        let _ = task::timeout(Duration::from_millis(self.peers.election.request_timeout_ms), caught_up).await;
        // Stop sending heartbeats: the other voters do not vote for a new leader while they still hear from this one.
        self.heartbeats.resign();
        // If the successor does not respond, try the other followers that have the whole log.
        candidates.retain(|node| last_replicated(*node) >= self.store.journal().last());
        let request = raft::Message::EndQuorumEpoch { term };
        while let Err(error) = self.peers.request(successor, &request, self.peers.timeout_ms(successor)).await {
            let Some(next) = candidates.pop() else {
                let successor = successor.id.0;
                tracing::warn!(%error, successor, "the leadership transfer failed; an election follows");
                return;
            };
            successor = next;
        }
        let mut metrics = self.raft.server_metrics();
        let me = raft::raft_id(self.config.node_id);
        let new_leader = metrics.wait_until(|raft_state| raft_state.current_leader.is_some_and(|leader| leader != me));
        let timeout_ms = self.peers.election.lease_ms() + self.peers.votes_ms() * 2;
        let _ = task::timeout(Duration::from_millis(timeout_ms), new_leader).await;
    }

    /// Waits until the last journal entry is applied, so that the metadata log is complete. Gives up after
    /// [`Peers::leader_timeout_ms`].
    async fn wait_until_applied(&mut self) {
        let last = self.store.journal().last();
        let mut metrics = self.raft.metrics();
        let applied =
            metrics.wait_until(|raft_state| raft_state.last_applied >= last || raft_state.running_state.is_err());
        let _ = task::timeout(Duration::from_millis(self.peers.leader_timeout_ms()), applied).await;
    }

    /// Returns the leader, unless it is unknown or is this node.
    fn leader(&self) -> Option<NodeId> {
        self.status.borrow().leader.filter(|leader| *leader != self.config.node_id)
    }

    fn update_status(&self, change: impl FnOnce(&mut Status)) {
        self.status.send_if_modified(|status| {
            let before = status.clone();
            change(status);
            *status != before
        });
    }
}

async fn next_commit(active_controller: &mut Option<ActiveController>) -> bool {
    match active_controller {
        Some(active_controller) => active_controller.next_commit().await,
        None => std::future::pending().await,
    }
}

/// Waits for the job to finish and clears it. Never returns if there is no job.
async fn finished(job: &mut Option<task::JoinHandle<Result<(), VoterFailure>>>) -> Result<(), VoterFailure> {
    let Some(running) = job else { return std::future::pending().await };
    let done = running.await;
    *job = None;
    done?
}
