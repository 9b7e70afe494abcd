//! The leader's heartbeats. They use a separate connection from replication, so that large transfers do not delay them.
//! They also keep each voter's commit index up to date.
//!
//! A heartbeat is an empty AppendEntries request. Before each round of heartbeats, the leader asks openraft (the Raft
//! library) for the commit index. That call does not return while the disk hangs. A leader with a hung disk therefore
//! sends no heartbeats, and the other voters elect a leader that can write. The same holds for a leader whose journal
//! works, but that has been unable to apply a committed entry for five seconds.
//!
//! A voter denies pre-votes as long as it receives heartbeats. A leader that has lost its majority may still reach some
//! voters, and its heartbeats would keep them from electing a successor. Such a leader therefore alternates between
//! sending heartbeats and pausing long enough for an election. It never stops for good, because it needs the responses
//! to learn when a majority is reachable again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use host::clock::{self, Instant};
use host::sync::Mutex;
use host::task::{self, JoinSet};
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::AppendEntriesRequest;
use storage::disk::STALL_MS;

use super::{AppendResponse, Message, Peers, Raft, raft_id};
use crate::files::journal::Journal;
use crate::files::voter_set::ReplicaKey;

/// The leader stops sending heartbeats while at least `UNANSWERED * voters` of them are in flight.
const UNANSWERED: usize = 32;

type Beat = AppendEntriesRequest<super::Types>;

/// Sends heartbeats while this voter is the leader.
pub(crate) struct Heartbeats {
    peers: Arc<Peers>,
    journal: Arc<Journal>,
    resigned: AtomicBool,
    /// One lock for each voter, held while an extra heartbeat from `confirm` is in flight to it. Several extra
    /// heartbeats at once would delay the regular ones.
    extra: Mutex<BTreeMap<ReplicaKey, Arc<tokio::sync::Mutex<()>>>>,
}

impl Heartbeats {
    pub(crate) fn new(peers: Arc<Peers>, journal: Arc<Journal>) -> Self {
        Self { peers, journal, resigned: AtomicBool::new(false), extra: Mutex::default() }
    }

    /// Stops the heartbeats, so that the other voters may vote for a new leader.
    pub(crate) fn resign(&self) {
        self.resigned.store(true, Ordering::Relaxed);
    }

    /// Sends heartbeats again, whenever this voter leads.
    pub(crate) fn resume(&self) {
        self.resigned.store(false, Ordering::Relaxed);
    }

    /// Confirms that this voter still leads (Raft's read index). Waits until it has applied all committed entries, and
    /// until a majority has accepted a message that was sent after this call began. Returns `None` if this voter does
    /// not lead. The caller must limit the wait.
    pub(crate) async fn confirm(self: &Arc<Self>, raft: &Raft) -> Option<()> {
        let since = clock::monotonic();
        let (vote, committed) =
            raft.with_raft_state(|state| (*state.vote_ref(), state.local_committed().copied())).await.ok()?;
        if !vote.committed || vote.leader_id.voted_for != Some(raft_id(self.peers.me)) {
            return None;
        }
        raft.metrics().wait_until(|seen| seen.last_applied >= committed).await.ok()?;
        let beat = AppendEntriesRequest { vote, prev_log_id: None, entries: vec![], leader_commit: committed };
        let mut accepted = JoinSet::new();
        for target in self.peers.others() {
            accepted.spawn(self.clone().until_accepted(raft.clone(), target, beat.clone(), since));
        }
        // This voter and half of the other voters, rounded up, are a majority.
        for _ in 0..accepted.len().div_ceil(2) {
            accepted.join_next().await?.ok()?;
        }
        Some(())
    }

    async fn until_accepted(self: Arc<Self>, raft: Raft, target: ReplicaKey, beat: Beat, since: Instant) {
        let has_accepted = || self.peers.follower(target).is_some_and(|follower| follower.at > since);
        let extra = self.extra.lock().entry(target).or_default().clone();
        let turn = Some(extra.lock_owned().await);
        if let Some(turn) = turn.filter(|_| !has_accepted() && !self.resigned.load(Ordering::Relaxed)) {
            let sent = send(self.peers.clone(), self.journal.clone(), raft, target, beat);
            // Send in a separate task, so that the lock is held until the heartbeat is done. The caller drops this
            // future as soon as a majority has responded, which may happen before this voter responds.
            if let Ok((true, _)) = task::spawn(async move { (sent.await, turn) }).await {
                return;
            }
        }
        while !has_accepted() {
            task::sleep_until(clock::monotonic().plus_ms(self.peers.election.heartbeat_ms())).await;
        }
    }

    /// Runs until openraft stops.
    pub(crate) async fn run(&self, raft: &Raft) {
        let me = raft_id(self.peers.me);
        let mut metrics = raft.server_metrics();
        // A quorum of one needs no heartbeats.
        let _ = self.peers.roster.watch_voters().wait_for(|voters| voters.keys.len() > 1).await;
        // While committed entries wait to be applied: the last applied entry, and the time at which the wait began.
        let mut waiting = None;
        loop {
            let leads = metrics.wait_until(|seen| seen.current_leader == Some(me) && seen.vote.committed).await;
            let Ok(vote) = leads.map(|seen| seen.vote) else { return };
            let mut beats: JoinSet<bool> = JoinSet::new();
            let mut next = clock::monotonic();
            let mut had_majority_at = next;
            while raft.server_metrics().borrow_watched().vote == vote {
                let next_round = task::next_round(self.peers.election.heartbeat_ms());
                let Ok(committed) = raft.with_raft_state(|state| state.local_committed().copied()).await else {
                    return;
                };
                while beats.try_join_next().is_some() {}
                let now = clock::monotonic();
                // If this round is late, do not count the delay as time without a majority. This process was paused, so
                // it sent no heartbeats and could get no responses. A leader without a majority suspends its
                // heartbeats, which here would cause a needless election.
                had_majority_at = had_majority_at.plus_ms(now.ms_since(next)).min(now);
                if self.peers.majority_within(now, self.peers.majority_ms()) {
                    had_majority_at = now;
                }
                let period = self.peers.election.longest_election_ms();
                let is_paused = now.ms_since(had_majority_at) % (2 * period) >= period;
                let applied = raft.metrics().borrow_watched().last_applied;
                waiting = waiting.filter(|(at, _)| *at == applied).or((applied < committed).then_some((applied, now)));
                let is_stuck = waiting.is_some_and(|(_, since)| now.ms_since(since) >= STALL_MS.unsigned_abs());
                let is_silent = is_paused || is_stuck || self.resigned.load(Ordering::Relaxed);
                if !is_silent && beats.len() < UNANSWERED * self.peers.roster.voters().keys.len() {
                    let beat =
                        AppendEntriesRequest { vote, prev_log_id: None, entries: vec![], leader_commit: committed };
                    for target in self.peers.others() {
                        let (peers, journal) = (self.peers.clone(), self.journal.clone());
                        beats.spawn(send(peers, journal, raft.clone(), target, beat.clone()));
                    }
                }
                next = next_round.max(clock::monotonic());
                task::sleep_until(next).await;
            }
        }
    }
}

/// Returns true if the voter accepts this leader.
async fn send(peers: Arc<Peers>, journal: Arc<Journal>, raft: Raft, target: ReplicaKey, beat: Beat) -> bool {
    let (sent_at, last) = (clock::monotonic(), journal.last());
    match peers.request(target, &Message::Append(beat), peers.timeout_ms(target)).await {
        // Another election has taken place. openraft does not see this response, because these heartbeats bypass it.
        // Make openraft send a heartbeat of its own, so that it gets the same response and steps down.
        Ok(Message::AppendResponse(AppendResponse::HigherVote(_))) => {
            let _ = raft.trigger().heartbeat().await;
        }
        Ok(Message::AppendResponse(_)) => {
            peers.note_response(target, sent_at, None, last);
            return true;
        }
        Ok(_) => {}
        Err(error) => tracing::debug!(target = target.id.0, %error, "a heartbeat got no response"),
    }
    false
}
