//! Probes the other voters, and decides which leaders this voter follows.
//!
//! Apache Kafka's followers fetch. Each fetch proves that the leader can be reached, and lets the leader check the
//! follower's log. In openraft the leader pushes entries, which does neither. A voter therefore makes both checks
//! itself:
//!
//! - It sends a *probe*, a small request, to each other voter twice a second. Healthy followers are probed less often.
//!   If another voter's requests arrive while the probes to it fail, the link works in only one direction. This voter
//!   then neither follows nor elects that voter, because brokers could not reach such a leader either.
//! - Before it processes a leader's first request, it asks the leader to compare their logs ([`super::history`]). If
//!   the logs diverge, this voter neither follows nor elects that leader. If the leader also has a majority without
//!   this voter, this voter stops, with its log unchanged. The leader does not stop or step down just because one voter
//!   refuses it, so a voter that returns with a different log cannot stop a working quorum.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use host::clock;
use host::sync::Mutex;
use host::task::{self, JoinError, JoinSet};
use model::{LeaderEpoch, NodeId, Offset};
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::{AppendEntriesRequest, AppendError};
use tokio::sync::{Mutex as AsyncMutex, watch};

use super::contact::Peer;
use super::history::{Account, History, Verdict};
use super::{Message, MessageError, Peers, Vote, raft_id, serve};
use crate::error::REBUILD;
use crate::files::batches;
use crate::files::control::Control;
use crate::files::entry::{LogId, Proposal};
use crate::files::position::{OffsetAndEpoch, synthetic_position};
use crate::files::voter_set::ReplicaKey;
use crate::lasting_wait::LastingWait;

/// Time between two probes of a voter.
const INTERVAL_MS: u64 = 500;
/// While all is well, a follower is probed only once in this many intervals.
const FOLLOWER_INTERVALS: u32 = 4;
/// Number of probes between two attempts to restart the replication to a follower that makes no progress.
const NUDGE_EVERY: u32 = 4;

/// What a leader's request would do to the journal.
#[derive(Clone, Copy)]
pub(crate) enum Change {
    /// Nothing, or nothing yet.
    None,
    /// Entries follow the given one.
    After(Option<LogId>),
    /// A snapshot replaces the entries.
    Replace,
}

/// A leader whose log was compared with this voter's.
#[derive(Clone, Copy)]
struct Admitted {
    vote: Vote,
    at: clock::Instant,
    /// The last entry that the leader has sent since the comparison.
    sent: Option<LogId>,
}

/// The error for two voters whose logs contradict each other. It says where the committed records end on this voter and
/// on the other one.
#[derive(Clone, Debug, thiserror::Error)]
#[error(
    "the metadata log diverges from that of voter {voter} (committed up to offset {} in epoch {} here, and up to \
     offset {} in epoch {} there): voters whose disks were replaced or restored have elected a leader that lacks \
     records",
    here.end, here.epoch, there.end, there.epoch
)]
struct Divergence {
    voter: NodeId,
    here: OffsetAndEpoch,
    there: OffsetAndEpoch,
}

/// This voter's log diverges from that of a leader that has a majority without it.
#[derive(Clone, Debug, thiserror::Error)]
#[error(
    "{divergence}. Keep {}: it may be the most complete copy. That leader can hand out producer ids and epochs a second \
     time, so {REBUILD}",
    dir.display()
)]
pub(crate) struct Outvoted {
    divergence: Divergence,
    dir: PathBuf,
}

/// Probes the other voters, and decides which leaders' requests may be processed.
pub(crate) struct Probes {
    peers: Arc<Peers>,
    pub(super) history: History,
    admitted: Mutex<BTreeMap<ReplicaKey, Admitted>>,
    /// One lock for each leader, held while its log is compared with the local one, so that its concurrent requests
    /// share one comparison. The value is the time at which the latest comparison failed.
    admitting: Mutex<BTreeMap<ReplicaKey, Arc<AsyncMutex<Option<clock::Instant>>>>>,
    /// Held while a leader's vote is checked and stored.
    accepting: AsyncMutex<()>,
    /// The reason why this voter must stop.
    diverged: watch::Sender<Option<Outvoted>>,
}

impl Probes {
    pub(crate) fn new(peers: Arc<Peers>, history: History) -> Self {
        let (admitted, admitting, accepting) = Default::default();
        Self { peers, history, admitted, admitting, accepting, diverged: watch::Sender::new(None) }
    }

    /// Probes the other voters, whichever they are at the time. Returns only if a task panics.
    pub(crate) async fn run(self: &Arc<Self>) -> JoinError {
        let mut voters = self.peers.roster.watch_voters();
        loop {
            let mut tasks = JoinSet::new();
            for node in self.peers.others() {
                let this = self.clone();
                tasks.spawn(async move { this.watch(node).await });
            }
            tokio::select! {
                biased;
                Some(Err(error)) = tasks.join_next() => return error,
                _ = voters.changed() => {}
            }
        }
    }

    /// Probes a voter, and logs lasting obstacles. Runs until the future is dropped.
    async fn watch(&self, node: ReplicaKey) {
        let (mut wait, mut behind) = (LastingWait::default(), None);
        loop {
            let next = task::next_round(INTERVAL_MS);
            if let Ok(Some(last)) = self.probe(node).await {
                behind = self.nudge(node, last, behind).await;
                let leads =
                    self.history.raft.server_metrics().borrow_watched().current_leader == Some(raft_id(node.id));
                if (leads || self.peers.contact(node, |contact| contact.diverges))
                    && let Err(error) = self.compare_with(node).await
                {
                    tracing::debug!(voter = node.id.0, %error, "comparing metadata logs failed");
                }
            }
            match self.obstacle(node) {
                Some(reason) if wait.should_report(&reason) => {
                    let address = self.peers.roster.address(node).map(|(host, port)| format!("{host}:{port}"));
                    let directory = (!node.directory.is_zero()).then(|| node.directory.to_string());
                    tracing::warn!(
                        voter = node.id.0,
                        directory,
                        address,
                        reason,
                        "this controller cannot work with another voter"
                    );
                }
                None if wait.end() => tracing::info!(voter = node.id.0, "this controller works with the voter again"),
                _ => {}
            }
            task::sleep_until(next).await;
            for _ in 1..FOLLOWER_INTERVALS {
                if behind.is_some() || !self.is_working_follower(node) {
                    break;
                }
                task::sleep_until(task::next_round(INTERVAL_MS)).await;
            }
        }
    }

    /// Returns true if `node` seems to be a healthy follower: another voter is the leader, heartbeats are getting
    /// through, and no problem with `node` is known.
    fn is_working_follower(&self, node: ReplicaKey) -> bool {
        let last_message = if serve::is_leader(&self.history.raft) {
            self.peers.follower(node).map(|follower| follower.at)
        } else if self.peers.leader() != Some(node) {
            self.peers.last_leader_message()
        } else {
            None
        };
        let has_heartbeats = last_message.is_some_and(|at| at.elapsed_ms() < self.peers.election.lease_ms());
        has_heartbeats && !self.peers.is_gone(node.id) && self.obstacle(node).is_none()
    }

    /// Describes what keeps this voter from working with `node`, if anything.
    pub(crate) fn obstacle(&self, node: ReplicaKey) -> Option<String> {
        let is_new = self.history.journal.last().is_none() && !self.peers.hears_leader();
        self.peers.contact(node, |contact| contact.obstacle(is_new))
    }

    /// Waits until this voter must stop because its log diverges from that of a working quorum, and returns the reason.
    pub(crate) async fn diverged(&self) -> Outvoted {
        let mut diverged = self.diverged.subscribe();
        let reason = diverged.wait_for(Option::is_some).await.map(|reason| reason.clone());
        match reason {
            Ok(Some(reason)) => reason,
            _ => std::future::pending().await,
        }
    }

    /// Responds to a probe. `is_voter` says whether the sender is a voter of this quorum.
    pub(crate) fn on_probe(&self, is_voter: bool) -> Result<Message, MessageError> {
        if self.history.raft.metrics().borrow_watched().running_state.is_err() {
            return Err(MessageError::Unavailable);
        }
        let journal = &self.history.journal;
        Ok(Message::ProbeResponse { is_voter, has_records: journal.end().end > Offset(0), last: journal.last() })
    }

    /// Responds to a voter that asks to compare logs.
    pub(crate) async fn on_compare(&self, from: ReplicaKey, theirs: &Account) -> Result<Message, MessageError> {
        // The response says whether this node has a majority without the sender. If so, and the logs diverge, the
        // sender stops. So claim a majority only if the sender is a voter of this node's quorum. Otherwise this node
        // may belong to a second cluster, and must not stop a voter of the real one.
        let outvotes = self.peers.others().any(|voter| voter == from) && self.peers.has_majority_without(from);
        Ok(Message::CompareResponse(self.history.compare(theirs, outvotes).await?))
    }

    /// Decides whether a request of the leader `from` may be processed. The leader's log must first have been compared
    /// with the local log.
    ///
    /// One comparison for each term is not enough. A leader whose disk was restored can win the same term again, and
    /// then sends different entries. So the logs are compared again whenever a request does not continue from the last
    /// entry that this leader has sent.
    pub(crate) async fn admit(&self, from: ReplicaKey, vote: Vote, change: Change) -> Result<(), MessageError> {
        let is_admitted = || {
            let admitted = self.admitted.lock().get(&from).copied().filter(|admitted| admitted.vote == vote);
            admitted.is_some_and(|Admitted { at, sent, .. }| match (change, sent) {
                (Change::None, _) => true,
                (Change::After(previous), Some(_)) => previous == sent,
                (Change::Replace, Some(_)) => false,
                (_, None) => at.elapsed_ms() < self.peers.election.lease_ms(),
            })
        };
        if is_admitted() {
            return Ok(());
        }
        let arrived_at = clock::monotonic();
        let admitting = self.admitting.lock().entry(from).or_default().clone();
        let mut failed_at = admitting.lock().await;
        if is_admitted() {
            return Ok(());
        }
        // If the comparison of the logs failed while this request was waiting for the lock, fail without another
        // attempt. This voter starts no election while a leader's request is pending. If each waiting request ran into
        // its own timeout, one after another, the election would be delayed for all that time.
        if failed_at.is_some_and(|at| at > arrived_at) {
            return Err(MessageError::Refused);
        }
        self.compare_and_accept(from, vote).await.inspect_err(|_| *failed_at = Some(clock::monotonic()))
    }

    async fn compare_and_accept(&self, from: ReplicaKey, vote: Vote) -> Result<(), MessageError> {
        let compared = self.require_same_history(from, vote).await?;
        self.accept(vote).await?;
        // The previous leader may have changed the journal during the comparison, so check again. Now that the new
        // leader's vote is accepted, the previous leader can make no more changes.
        let account = self.history.account().await?;
        if (account.committed, &account.tail) != (compared.committed, &compared.tail) {
            self.require_same_history(from, vote).await?;
        }
        self.admitted.lock().insert(from, Admitted { vote, at: clock::monotonic(), sent: None });
        Ok(())
    }

    /// Records that an admitted leader's entries up to `last` are in the journal.
    pub(crate) fn note_appended(&self, from: ReplicaKey, last: LogId) {
        self.admitted.lock().entry(from).and_modify(|admitted| admitted.sent = Some(last));
    }

    /// Accepts a leader by persisting its `vote` (term and node id), without appending any entries. If this voter
    /// already knows a newer vote, rejects the leader and returns that vote.
    pub(crate) async fn accept(&self, vote: Vote) -> Result<Option<Vote>, MessageError> {
        let _accepting = self.accepting.lock().await;
        let (known, _) = self.history.state().await?;
        // openraft assumes that a term has one leader, and would just reject the second one again and again.
        if known.committed && known.leader_id.term == vote.leader_id.term && known != vote {
            return Err(MessageError::SecondLeader);
        }
        let empty = AppendEntriesRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
        match self.history.raft.append_entries(empty).await.map_err(|_| MessageError::Unavailable)? {
            Err(AppendError::HigherVote(newer)) => Ok(Some(newer)),
            _ => Ok(None),
        }
    }

    /// Fails unless a leader can be reached, and its log agrees with this voter's. Returns what was compared.
    async fn require_same_history(&self, node: ReplicaKey, vote: Vote) -> Result<Account, MessageError> {
        let refuse_if = |is_refused: bool| if is_refused { Err(MessageError::Refused) } else { Ok(()) };
        refuse_if(self.peers.refuses(node))?;
        if !self.peers.contact(node, |contact| contact.compares_logs()) {
            self.probe(node).await?;
            if !self.peers.contact(node, |contact| contact.compares_logs()) {
                return self.history.account().await;
            }
        }
        let (compared, verdict) = self.compare_with(node).await.map_err(|_| MessageError::Refused)?;
        // Also refuse if the sender no longer leads in the term of its request. It may have restarted since it sent the
        // request, and then the log that was just compared may not be the log that the request came from.
        refuse_if(verdict.diverges || verdict.led_term != vote.leader_id.term)?;
        Ok(compared)
    }

    /// Probes a voter. Returns its last entry if it compares logs.
    async fn probe(&self, node: ReplicaKey) -> Result<Option<Option<LogId>>, MessageError> {
        let address = self.peers.roster.address(node);
        let response = self.peers.inquire(node, &Message::Probe).await;
        if let (Err(_), Some(address)) = (&response, &address) {
            self.peers.roster.try_next_address(node, address);
        }
        let patience_ms = self.peers.election.leader_timeout_ms(u64::MAX) / 2;
        self.peers.contact(node, |contact| match response {
            Ok(Message::ProbeResponse { is_voter, has_records, last }) => {
                contact.on_probe(if is_voter { Peer::Voter } else { Peer::Stranger }, has_records);
                contact.reported_last = Some(last);
                Ok(is_voter.then_some(last))
            }
            Ok(_) => {
                contact.on_failed_probe(io::Error::from(io::ErrorKind::InvalidData).into(), patience_ms);
                Err(MessageError::Refused)
            }
            Err(error) => {
                contact.on_failed_probe(error.into(), patience_ms);
                Err(MessageError::Refused)
            }
        })
    }

    /// Compares logs with a voter, and records the result. Returns what was compared, and the result.
    pub(super) async fn compare_with(&self, node: ReplicaKey) -> io::Result<(Account, Verdict)> {
        let own = self.history.account().await.map_err(io::Error::other)?;
        let Message::CompareResponse(verdict) = self.peers.inquire(node, &Message::Compare(own.clone())).await? else {
            return Err(io::ErrorKind::InvalidData.into());
        };
        let diverges = self.history.diverges(&verdict, self.peers.roster.is_only_voter()).await;
        let diverges = diverges.map_err(io::Error::other)?;
        let was_known = self.peers.contact(node, |contact| std::mem::replace(&mut contact.diverges, diverges));
        if !diverges {
            return Ok((own, verdict));
        }
        let [here, there] =
            [own.committed, verdict.committed].map(|point| point.map(|point| point.position).unwrap_or_default());
        let divergence = Divergence { voter: node.id, here, there };
        // Stop this node only if the other leader is a voter of this quorum. A node that was formatted with
        // `--standalone` by mistake is also a leader with a majority (itself), and must not stop a real voter.
        if verdict.is_established && self.peers.others().any(|voter| voter == node) {
            let dir = self.history.state_machine.lock().dir().to_owned();
            self.diverged.send_replace(Some(Outvoted { divergence, dir }));
        } else if !was_known {
            tracing::error!(reason = divergence.to_string(), "this controller refuses to follow another voter");
        }
        Ok((own, Verdict { diverges, ..verdict }))
    }

    /// Restarts the replication to a follower that stays behind. If a follower has lost entries, openraft does not
    /// notice until the follower rejects a new entry. To cause that rejection, the leader writes a dummy entry, which
    /// adds nothing to the metadata log.
    ///
    /// `behind` is the result of the previous call: the follower's last entry, and the number of probes for which that
    /// entry has not changed.
    async fn nudge(&self, node: ReplicaKey, last: Option<LogId>, behind: Option<Behind>) -> Option<Behind> {
        // A follower with a restarted journal has none of the leader's entries, however high its id is.
        let last = last.filter(|id| synthetic_position(*id).is_none());
        if !serve::is_leader(&self.history.raft) || last >= self.history.journal.last() {
            return None;
        }
        let probes = behind.filter(|(before, _)| *before == last).map_or(0, |(_, probes)| probes.wrapping_add(1));
        if probes % NUDGE_EVERY == 1 {
            self.peers.limit_matched(node, last);
            // No term is 0, so this batch never matches the log.
            let batch = batches::control_batch(Offset(0), LeaderEpoch(0), clock::now(), &[Control::SnapshotFooter]);
            let _ = self.history.raft.client_write_ff(Proposal::new(batch.ok()?).ok()?, None).await;
        }
        Some((last, probes))
    }
}

type Behind = (Option<LogId>, u32);
