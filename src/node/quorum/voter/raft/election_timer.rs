//! The election timer: decides when this voter starts an election. openraft then runs the election.
//!
//! A voter asks for pre-votes before it starts a term (KIP-996), so that a voter that rejoins after a network partition
//! does not depose the leader.
//!
//! A voter goes through these states:
//!
//! 1. *Following*: it receives the leader's messages. This state ends when the leader has been silent for too long.
//! 2. *Backoff*: it waits for its turn, so that the voters do not all become candidates at once.
//! 3. *Pre-vote*: it continues if a majority grants the pre-vote, and otherwise backs off again.
//! 4. *Candidate*: it becomes the leader if it wins the election, and otherwise backs off again.
//!
//! A voter that receives EndQuorumEpoch from the leader skips the backoff and the pre-vote. It waits only for the
//! leader lease to expire. The lease is a short period after each message from the leader. During the lease, voters
//! reject vote requests.

use std::sync::Arc;

use host::clock::{self, Instant};
use host::sync::Mutex;
use host::task::{self, JoinSet};
use model::NodeId;
use openraft::async_runtime::WatchReceiver as _;
use tokio::sync::Notify;

use super::{Fatal, Message, Peers, Raft, node_id, raft_id, ranking, serve};
use crate::files::entry::LogId;
use crate::files::journal::Journal;
use crate::files::voter_set::{ReplicaKey, VoterSet};

/// Starts an election when the leader is silent.
pub(crate) struct ElectionTimer {
    peers: Arc<Peers>,
    journal: Arc<Journal>,
    /// When to start an election, if a resigning leader has asked this voter to succeed it.
    stand_at: Mutex<Option<Instant>>,
    /// This voter postpones its own election after it grants a pre-vote. Holds the end of that delay, and the candidate
    /// that asked for the pre-vote.
    yields_to: Mutex<Option<(Instant, NodeId)>>,
    wake: Notify,
}

impl ElectionTimer {
    pub(crate) fn new(peers: Arc<Peers>, journal: Arc<Journal>) -> Self {
        Self { peers, journal, stand_at: Mutex::new(None), yields_to: Mutex::new(None), wake: Notify::new() }
    }

    /// Starts elections while there is no leader. Runs until the future is dropped.
    pub(crate) async fn run(&self, raft: &Raft) {
        let election = &self.peers.election;
        // Wait only briefly before the first pre-vote. This is safe: if there is a leader, the other voters deny the
        // pre-vote.
        let mut next = clock::monotonic().plus_ms(host::random::below(self.peers.spread_ms() / 2 + 1));
        let mut votes_until = clock::monotonic();
        let mut was_late = false;
        loop {
            // Poll the timer first, so that frequent wakeups do not postpone an election.
            let timer_fired = tokio::select! {
                biased;
                () = task::sleep_until(next) => true,
                () = self.wake.notified() => false,
            };
            let now = clock::monotonic();
            // A late timer means that the process was paused or overloaded, so heartbeats may be waiting unread.
            // Postpone the election once, so that those heartbeats can be read first.
            was_late = timer_fired && !was_late && now.ms_since(next) > election.heartbeat_ms();
            if was_late {
                next = now.plus_ms(election.heartbeat_ms() * 2);
                continue;
            }
            let stand_at = *self.stand_at.lock();
            if let Some(at) = stand_at
                && at > now
            {
                next = at;
                continue;
            }
            let leader = raft.server_metrics().borrow_watched().current_leader.map(node_id);
            let timeout_ms = self.leader_timeout_ms(leader);
            let yields_until = self.yields_to.lock().map(|(until, _)| until).filter(|until| *until > now);
            let leader_deadline =
                self.peers.last_leader_message().map(|heard| heard.plus_ms(timeout_ms)).filter(|end| *end > now);
            if serve::is_leader(raft) || !self.peers.roster.is_voter() {
                *self.stand_at.lock() = None;
                next = task::next_round(election.leader_timeout_ms(0));
            } else if let (Some(end), None) = (leader_deadline, stand_at) {
                next = end.plus_ms(self.backoff_ms(leader));
            } else if let (Some(until), None) = (yields_until, stand_at) {
                next = until.plus_ms(self.backoff_ms(leader));
            } else if let (false, None) = (timer_fired, stand_at) {
                // `suspect()` woke this task before the timer fired. Back off before the pre-vote, because the other
                // voters notice a dead leader at the same moment. If this voter has just started an election, also wait
                // for its votes.
                next = next.min(now.plus_ms(self.backoff_ms(leader)).max(votes_until));
            } else {
                let starts_election = stand_at.is_some() || self.pre_vote(raft).await && !self.must_yield();
                *self.stand_at.lock() = None;
                if starts_election {
                    tracing::info!(node = self.peers.me.0, "starting an election for the active controller");
                    if self.elect(raft).await.is_err() {
                        return;
                    }
                }
                let pause = if starts_election { self.peers.votes_ms() } else { election.heartbeat_ms() };
                votes_until = clock::monotonic().plus_ms(pause);
                next = votes_until.plus_ms(self.backoff_ms(leader));
            }
        }
    }

    /// Starts an election, but only if the voter set lists this controller with its current directory id. openraft
    /// checks only the node id, so it would let a node with a replaced disk vote in place of its former self.
    async fn elect(&self, raft: &Raft) -> Result<(), Fatal> {
        let _exclusive = self.peers.log_access.write().await;
        let voters =
            raft.with_raft_state(|state| VoterSet::of(state.membership_state.effective().membership())).await?;
        if voters.find(self.peers.roster.own.key()).is_some() { raft.trigger().elect(false).await } else { Ok(()) }
    }

    /// Records that another voter's process seems to have ended. If it was the leader, an election starts as soon as
    /// the leader lease ends. May be called repeatedly.
    pub(crate) fn suspect(&self, node: NodeId) {
        if self.peers.note_gone(node) {
            self.wake.notify_one();
        }
    }

    /// Returns how long the leader may be silent before an election starts.
    fn leader_timeout_ms(&self, leader: Option<NodeId>) -> u64 {
        match leader {
            Some(leader) if self.peers.is_gone(leader) => self.peers.election.lease_ms() + 10,
            _ => self.peers.leader_timeout_ms(),
        }
    }

    /// Returns the backoff before an election. To avoid split votes, voters take turns in node id order, starting with
    /// the one after the last leader. Jitter separates voters that disagree on who the last leader was.
    fn backoff_ms(&self, leader: Option<NodeId>) -> u64 {
        let voters = self.peers.roster.voters().ids();
        let spread = self.peers.spread_ms();
        let place = |node: NodeId| voters.iter().position(|voter| *voter == node).unwrap_or(0);
        let first_place = leader.map_or(0, |leader| place(leader) + 1);
        let turn = (place(self.peers.me) + voters.len() - first_place % voters.len().max(1)) % voters.len().max(1);
        let slot = spread / voters.len().max(1) as u64;
        slot * turn as u64 + host::random::below(slot / 2 + 1)
    }

    /// Returns true if this voter grants the pre-vote. It does so only if it has no leader, and the candidate's log is
    /// at least as up to date as this voter's log.
    ///
    /// The candidate's term is not checked. A candidate whose term is behind must get as far as the real election to
    /// learn the current term, because the response to a pre-vote carries no term.
    pub(crate) fn grant_pre_vote(&self, raft: &Raft, candidate: ReplicaKey, last: Option<LogId>) -> bool {
        let now = clock::monotonic();
        let leader = raft.server_metrics().borrow_watched().current_leader.map(node_id);
        let timeout = match leader {
            Some(leader) if self.peers.is_gone(leader) => self.peers.election.lease_ms(),
            _ => self.peers.leader_timeout_ms() * 3 / 4,
        };
        let has_leader = self.peers.last_leader_message().is_some_and(|heard| now.ms_since(heard) < timeout);
        let leads = serve::is_leader(raft) && self.peers.majority_within(now, self.peers.leader_timeout_ms());
        let has_all_records = ranking::compare(last, &self.journal).is_ge();
        let is_eligible = has_all_records && (last.is_some() || self.peers.may_found_cluster());
        let grants = !has_leader && !leads && is_eligible && !self.peers.refuses(candidate);
        if grants {
            // Defer to this candidate to avoid a split vote, but only briefly, since it may fail.
            *self.yields_to.lock() = Some((now.plus_ms(self.peers.spread_ms() / 2), candidate.id));
        }
        grants
    }

    /// Returns true if another candidate asked for a pre-vote at the same time and has a lower id. This voter then does
    /// not become a candidate, to avoid a split vote.
    fn must_yield(&self) -> bool {
        let now = clock::monotonic();
        self.yields_to.lock().is_some_and(|(until, candidate)| until > now && candidate < self.peers.me)
    }

    /// Handles EndQuorumEpoch: the leader is resigning, and asks this voter to be its successor. The election starts
    /// when the leader lease expires, since the other voters grant no vote before then.
    pub(crate) fn on_end_quorum_epoch(&self, raft: &Raft, from: NodeId, term: u64) {
        let metrics = raft.server_metrics().borrow_watched().clone();
        if metrics.current_leader == Some(raft_id(from)) && metrics.vote.leader_id.term == term {
            let lease = self.peers.election.lease_ms();
            *self.stand_at.lock() = Some(clock::monotonic().plus_ms(lease + 10));
            self.wake.notify_one();
        }
    }

    async fn pre_vote(&self, raft: &Raft) -> bool {
        let term = raft.server_metrics().borrow_watched().vote.leader_id.term + 1;
        let last = self.journal.last();
        if last.is_none() && !self.peers.may_found_cluster() {
            return false;
        }
        let mut requests = JoinSet::new();
        for node in self.peers.others() {
            let (peers, journal) = (self.peers.clone(), self.journal.clone());
            requests.spawn(async move {
                let last = ranking::last_entry_for(node, last, &journal, &peers).await;
                let request = Message::PreVote { term, last };
                let timeout = peers.vote_ms(node);
                matches!(peers.request(node, &request, timeout).await, Ok(Message::PreVoteResponse { granted: true }))
            });
        }
        let mut granted = 1;
        while granted < self.peers.majority()
            && let Some(granted_by_peer) = requests.join_next().await
        {
            granted += usize::from(granted_by_peer.unwrap_or(false));
        }
        granted >= self.peers.majority()
    }
}
