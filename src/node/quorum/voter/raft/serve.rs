//! Processes the requests of other voters.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use host::sync::Mutex;
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::{AppendEntriesRequest, AppendError, VoteRequest, VoteResponse};
use tokio::sync::{Mutex as AsyncMutex, mpsc, oneshot};

use super::empty_voter::EmptyVoter;
use super::peers::LeaderMessageGuard;
use super::probes::Change;
use super::state_machine::snapshot_of;
use super::transfer::{PartOutcome, Reassembly};
use super::{
    AppendResponse, ElectionTimer, Envelope, Message, MessageError, Peers, Probes, Raft, Types, Vote, ranking, split,
    unelectable, vote,
};
use crate::files::disk;
use crate::files::entry::{LogId, Members, term};
use crate::files::journal::Journal;
use crate::files::mark::RaftMark;
use crate::files::position::synthetic_position;
use crate::files::voter_set::{self, ReplicaKey};
use crate::state::foreign_log;
use crate::state::metadata_state_machine::{self, MetadataSnapshot, MetadataStateMachine};
use crate::state::snapshot_download::SnapshotDownload;

/// How far a message's term may be ahead of this voter's. Even at one election per second, a voter would have to be
/// offline for over eleven days to fall this far behind.
const MAX_MISSED_ELECTIONS: u64 = 1_000_000;

/// Handler of the other voters' requests.
pub(crate) struct Server {
    raft: Raft,
    peers: Arc<Peers>,
    journal: Arc<Journal>,
    state_machine: Arc<Mutex<MetadataStateMachine>>,
    election_timer: Arc<ElectionTimer>,
    empty_voter: EmptyVoter,
    probes: Arc<Probes>,
    incoming: AsyncMutex<Option<Incoming>>,
    reassembly: Reassembly,
    /// The channel on which to request a restart of this voter.
    restarts: mpsc::Sender<RestartRequest>,
}

/// A request to restart this voter so that it adopts the leader's log. That log has already been downloaded.
pub(crate) struct RestartRequest {
    /// The leader's term and node id, which openraft calls a vote.
    pub(crate) vote: Vote,
    pub(crate) mark: RaftMark,
    /// Completed after the restart.
    pub(crate) done: oneshot::Sender<()>,
}

/// A snapshot that is being received.
struct Incoming {
    vote: Vote,
    download: SnapshotDownload,
}

impl Server {
    pub(crate) fn new(
        raft: Raft,
        peers: Arc<Peers>,
        journal: Arc<Journal>,
        state_machine: Arc<Mutex<MetadataStateMachine>>,
        (election_timer, probes): (Arc<ElectionTimer>, Arc<Probes>),
        restarts: mpsc::Sender<RestartRequest>,
    ) -> Self {
        let (incoming, reassembly) = (AsyncMutex::new(None), Reassembly::default());
        let empty_voter = EmptyVoter::new(peers.clone(), journal.clone());
        Self {
            raft,
            peers,
            journal,
            state_machine,
            election_timer,
            empty_voter,
            probes,
            incoming,
            reassembly,
            restarts,
        }
    }

    /// Processes a request, and returns the response. On an error, the connection must be closed.
    pub(crate) async fn serve(&self, bytes: &[u8]) -> Result<Bytes, MessageError> {
        let (envelope, mut message) = Message::decode(bytes)?;
        ranking::restore_term(&mut message);
        let sender = self.check_sender(&envelope);
        // Respond to probes and introductions from any sender, because the response tells a misconfigured sender what
        // is wrong.
        if matches!(message, Message::Probe) {
            if sender == Err(MessageError::NotAVoter) {
                split::on_probe_of_stranger(&self.peers, envelope.from);
            }
            return Ok(self.peers.encode(envelope.from, &self.probes.on_probe(sender.is_ok())?));
        }
        if let Message::Introduce(theirs) = message {
            if envelope.cluster == self.peers.cluster {
                unelectable::on_introduction(&self.peers, &self.raft, theirs.voter.key());
                self.peers.on_introduction(theirs);
            }
            return Ok(self.peers.encode(envelope.from, &Message::IntroduceResponse(self.peers.introduction())));
        }
        let from = sender?;
        self.check_term(&message)?;
        if message.term().is_some() {
            self.peers.contact(from, |contact| contact.on_request(host::clock::monotonic()));
        }
        let response = match message {
            Message::Compare(account) => self.probes.on_compare(from, &account).await?,
            Message::Legitimacy => {
                Message::LegitimacyResponse(split::legitimacy(&self.peers, &self.probes.history, from.id).await?)
            }
            Message::PreVote { last, .. } => Message::PreVoteResponse {
                granted: self.may_be_voter(from, last)
                    && !self.empty_voter.withholds_vote(from, last)
                    && self.election_timer.grant_pre_vote(&self.raft, from, last),
            },
            Message::Vote(request) if !self.may_be_voter(from, request.last_log_id) => {
                return Err(MessageError::NotAVoter);
            }
            Message::Vote(_) if self.peers.refuses(from) => return Err(MessageError::Refused),
            Message::Vote(request) if self.empty_voter.withholds_vote(from, request.last_log_id) => {
                let vote = self.raft.server_metrics().borrow_watched().vote;
                Message::VoteResponse(VoteResponse { vote, vote_granted: false, last_log_id: None })
            }
            Message::Vote(request) => self.vote(request).await?,
            Message::Append(request) => self.append(from, request).await?,
            Message::Part { vote, transfer, at, total, bytes } => {
                let _guard = self.admit(from, vote, Change::None).await?;
                self.peers.note_starved(false);
                let known = self.raft.server_metrics().borrow_watched().vote;
                if known > vote {
                    Message::PartResponse { vote: known, received: 0 }
                } else {
                    match self.reassembly.add((envelope.from, transfer), (at, total), &bytes).await {
                        PartOutcome::Received(received) => Message::PartResponse { vote, received },
                        PartOutcome::Repeated(response) => return Ok(response),
                        PartOutcome::Complete(whole, pending) => {
                            let response = self.serve_reassembled((from, &envelope), &whole).await?;
                            pending.respond(response.clone());
                            return Ok(response);
                        }
                    }
                }
            }
            Message::Snapshot { vote, mark, at, bytes, done } => {
                let _guard = self.admit(from, vote, if done { Change::Replace } else { Change::None }).await?;
                self.peers.note_starved(false);
                self.receive_snapshot((vote, mark), at, bytes, done).await?
            }
            Message::EndQuorumEpoch { term } => {
                self.election_timer.on_end_quorum_epoch(&self.raft, envelope.from, term);
                Message::EndQuorumEpochResponse
            }
            _ => return Err(crate::files::codec::Malformed.into()),
        };
        Ok(self.peers.encode(envelope.from, &response))
    }

    /// Processes an AppendEntries that came in parts.
    async fn serve_reassembled(
        &self,
        (from, sender): (ReplicaKey, &Envelope),
        bytes: &[u8],
    ) -> Result<Bytes, MessageError> {
        let (envelope, message) = Message::decode(bytes)?;
        self.check_term(&message)?;
        match message {
            Message::Append(request) if envelope == *sender => {
                Ok(self.peers.encode(sender.from, &self.append(from, request).await?))
            }
            _ => Err(crate::files::codec::Malformed.into()),
        }
    }

    /// Rejects implausibly high terms: one forged vote with the maximum term would make further elections impossible.
    fn check_term(&self, message: &Message) -> Result<(), MessageError> {
        let known = self.raft.server_metrics().borrow_watched().vote.leader_id.term;
        match message.term() {
            Some(term) if term > known.saturating_add(MAX_MISSED_ELECTIONS) => {
                Err(MessageError::TermTooHigh { term, known })
            }
            _ => Ok(()),
        }
    }

    /// Checks that the message is for this node and from an accepted sender. Returns the sender's key; if the sender is
    /// a voter, this is its key in the voter set.
    fn check_sender(&self, envelope: &Envelope) -> Result<ReplicaKey, MessageError> {
        if envelope.cluster != self.peers.cluster {
            return Err(MessageError::OtherCluster);
        }
        if envelope.to != self.peers.me {
            return Err(MessageError::OtherNode);
        }
        let (sender, roster) = (ReplicaKey { id: envelope.from, directory: envelope.directory }, &self.peers.roster);
        if roster.accepts(sender) {
            Ok(roster.voters().find(sender).unwrap_or(sender))
        } else {
            Err(MessageError::NotAVoter)
        }
    }

    /// Returns true if the candidate is a voter, or if it has entries that this voter lacks. Those entries may have
    /// added the candidate to the voters.
    fn may_be_voter(&self, candidate: ReplicaKey, last: Option<LogId>) -> bool {
        self.peers.roster.voters().keys.contains(&candidate) || ranking::compare(last, &self.journal).is_gt()
    }

    /// Passes a vote request on to openraft, which compares logs only by the ids of their last entries.
    async fn vote(&self, mut request: VoteRequest<Types>) -> Result<Message, MessageError> {
        let is_synthetic = request.last_log_id.and_then(synthetic_position).is_some();
        // Let no entries arrive between the comparison and the vote.
        let _exclusive = if is_synthetic { Some(self.peers.log_access.write().await) } else { None };
        if is_synthetic && ranking::compare(request.last_log_id, &self.journal).is_lt() {
            // The candidate's log is behind. Present it as empty, so that openraft refuses the vote.
            request.last_log_id = None;
        }
        let response = vote::request(&self.raft, &self.peers.election, request.vote, request.last_log_id).await;
        response.map(Message::VoteResponse).map_err(|_| MessageError::Unavailable)
    }

    /// Returns true if the local log is unconfirmed and conflicts with the leader's log, as seen in `request`.
    /// "Unconfirmed" means that Apache Kafka wrote the log and its tail may be uncommitted (see [`foreign_log`]).
    fn diverges(&self, request: &AppendEntriesRequest<Types>) -> bool {
        let Some(base) = self.journal.base().0 else { return false };
        let conflicts_with_base = |id: LogId| id.index <= base.index && id != base;
        let sent = request.entries.iter().map(|entry| entry.log_id).chain(request.prev_log_id);
        sent.into_iter().any(conflicts_with_base) && self.state_machine.lock().is_unconfirmed()
    }

    async fn append(
        &self,
        from: ReplicaKey,
        mut request: AppendEntriesRequest<Types>,
    ) -> Result<Message, MessageError> {
        let (vote, last) = (request.vote, request.entries.last().map(|entry| entry.log_id));
        let is_heartbeat = last.is_none() && request.prev_log_id.is_none();
        let change = if last.is_some() { Change::After(request.prev_log_id) } else { Change::None };
        let guard = match self.admit(from, vote, change).await {
            // Make the sender step down, so that a new term gets a single leader.
            Err(MessageError::SecondLeader) => {
                let next = vote::undecided(vote.leader_id.term + 1);
                return Ok(Message::AppendResponse(AppendResponse::HigherVote(next)));
            }
            admitted => admitted?,
        };
        // Discard a snapshot that an earlier leader did not finish sending.
        if let Ok(mut incoming) = self.incoming.try_lock() {
            drop(incoming.take_if(|one| one.vote < request.vote));
        }
        if self.diverges(&request) {
            return Ok(match self.probes.accept(vote).await? {
                Some(newer) => Message::AppendResponse(AppendResponse::HigherVote(newer)),
                None => Message::DivergingLog,
            });
        }
        let committed = request.leader_commit;
        if let Some(id) = committed.filter(|id| guard.is_some() && term(id) == vote.leader_id.term) {
            self.peers.note_commit(id);
        }
        if guard.is_some() {
            self.peers.note_starved(last.is_none() && committed > self.journal.last());
        }
        if is_heartbeat {
            // After a restart, openraft commits nothing until a request shows how far the logs match.
            request.prev_log_id = committed.filter(|id| self.journal.position_of(*id).is_some());
        }
        let _shared = self.peers.log_access.read().await;
        let response = match self.raft.append_entries(request).await.map_err(|_| MessageError::Unavailable)? {
            Ok(_) => AppendResponse::Success,
            Err(AppendError::Conflict { .. }) => AppendResponse::Conflict,
            Err(AppendError::HigherVote(newer)) => AppendResponse::HigherVote(newer),
        };
        if let (AppendResponse::Success, Some(last)) = (&response, last) {
            self.probes.note_appended(from, last);
        }
        Ok(Message::AppendResponse(response))
    }

    /// Fails if this voter refuses to process a request of the leader `from`. The returned guard keeps this voter from
    /// starting an election while it processes the request. There is no guard if the leader's term is stale.
    async fn admit(
        &self,
        from: ReplicaKey,
        vote: Vote,
        change: Change,
    ) -> Result<Option<LeaderMessageGuard<'_>>, MessageError> {
        if self.peers.refuses(from) {
            return Err(MessageError::Refused);
        }
        let guard = self.note_leader_message(from, &vote);
        self.probes.admit(from, vote, change).await?;
        Ok(guard)
    }

    /// Records that a message from the leader has arrived, unless the message's term is stale.
    fn note_leader_message(&self, from: ReplicaKey, vote: &Vote) -> Option<LeaderMessageGuard<'_>> {
        let known = self.raft.server_metrics().borrow_watched().vote.leader_id.term;
        (vote.committed && vote.leader_id.term >= known)
            .then(|| self.peers.on_leader_message(from, vote.leader_id.term))
    }

    async fn receive_snapshot(
        &self,
        (vote, mark): (Vote, RaftMark),
        at: u64,
        bytes: Bytes,
        done: bool,
    ) -> Result<Message, MessageError> {
        let known = self.raft.server_metrics().borrow_watched().vote;
        if known > vote {
            return Ok(Message::SnapshotResponse { vote: known, received: 0 });
        }
        let mut incoming = self.incoming.lock().await;
        // If this voter or the leader has an inherited log whose tail may be uncommitted (see `foreign_log`), the
        // snapshot stands for the leader's whole log. This voter then adopts that log and restarts openraft. If it
        // already has that log, it just reports the snapshot as fully received.
        let adopt = !mark.is_confirmed() || self.state_machine.lock().is_unconfirmed();
        if adopt && (mark.id == self.journal.base().0 || self.journal.has_entries_since(vote.leader_id.term)) {
            return Ok(Message::SnapshotResponse { vote, received: u64::MAX });
        }
        // If the snapshot is already installed, report it as fully received. The leader resends the last chunk when the
        // response was late or lost.
        if !adopt && at > 0 && self.state_machine.lock().mark().id >= mark.id {
            return Ok(Message::SnapshotResponse { vote, received: u64::MAX });
        }
        if adopt && mark.position.end.0 == 0 {
            return self.adopt_log(vote, mark, None).await;
        }
        if mark.position.end.0 == 0 {
            let empty = MetadataSnapshot {
                mark,
                image: Default::default(),
                kraft_state: Default::default(),
                last_contained: model::Timestamp(0),
            };
            return self.install(vote, empty).await;
        }
        let fresh = at == 0 || !incoming.as_ref().is_some_and(|one| *one.download.mark() == mark && one.vote == vote);
        if fresh {
            // A first chunk, or a chunk of an unknown snapshot, starts a new download.
            let dir = self.state_machine.lock().dir().to_owned();
            let download = SnapshotDownload::begin(&dir, mark.clone()).map_err(|error| self.receive_failed(&error))?;
            *incoming = Some(Incoming { vote, download });
        }
        let Some(current) = incoming.as_mut() else { return Err(MessageError::Unavailable) };
        if at != current.download.received() {
            return Ok(Message::SnapshotResponse { vote, received: current.download.received() });
        }
        current.download.append(bytes).await.map_err(|error| self.receive_failed(&error))?;
        if !done {
            return Ok(Message::SnapshotResponse { vote, received: current.download.received() });
        }
        let Some(Incoming { download, .. }) = incoming.take() else { return Err(MessageError::Unavailable) };
        if adopt {
            return self.adopt_log(vote, mark, Some(download)).await;
        }
        let state_machine = self.state_machine.clone();
        // Persist the snapshot's mark (its Raft log id and position) first, then give the downloaded file its final
        // name.
        let finished =
            disk::blocking(move || download.finish(&state_machine, metadata_state_machine::note_incoming)).await;
        let finished = finished.map_err(io::Error::other).and_then(|result| result);
        let snapshot = finished.map_err(|error| self.receive_failed(&error))?;
        self.install(vote, snapshot).await
    }

    /// Restarts this voter with the leader's fully received log in place of its own.
    async fn adopt_log(
        &self,
        vote: Vote,
        mark: RaftMark,
        download: Option<SnapshotDownload>,
    ) -> Result<Message, MessageError> {
        if let Some(newer) = self.probes.accept(vote).await? {
            return Ok(Message::SnapshotResponse { vote: newer, received: 0 });
        }
        if let Some(download) = download {
            let path = foreign_log::replacement_path(self.state_machine.lock().dir(), mark.position.id());
            let saved = disk::blocking(move || download.save_as(&path)).await;
            saved.map_err(io::Error::other).and_then(|result| result).map_err(|error| self.receive_failed(&error))?;
        }
        let (done, restarted) = oneshot::channel();
        self.restarts.send(RestartRequest { vote, mark, done }).await.map_err(|_| MessageError::Unavailable)?;
        restarted.await.map_err(|_| MessageError::Unavailable)?;
        Ok(Message::SnapshotResponse { vote, received: u64::MAX })
    }

    async fn install(&self, vote: Vote, mut snapshot: MetadataSnapshot) -> Result<Message, MessageError> {
        // The sender may have been deposed, and have applied its successor's entries, before it took the snapshot.
        // openraft would panic at a snapshot that is newer than its sender's term.
        if snapshot.mark.id.is_some_and(|last| term(&last) > vote.leader_id.term) {
            return Err(MessageError::Unavailable);
        }
        if let Some(voters) = snapshot.kraft_state.dynamic_voters() {
            snapshot.mark.members = Members::new(None, voter_set::membership(voters));
        } else if snapshot.mark.position.end.0 == 0 {
            // No record has replaced the voters that this directory was formatted or configured with.
            snapshot.mark.members = self.state_machine.lock().mark().members.clone();
        }
        let _shared = self.peers.log_access.read().await;
        // The journal may end before the snapshot does, and yet have entries of a later term than the snapshot.
        // openraft assumes that this never happens. Such entries are uncommitted, so they can be removed before the
        // snapshot is installed. To make openraft truncate them, pass it a request that conflicts with the first one.
        if let Some(last) = snapshot.mark.id
            && let Some(later) =
                self.journal.points_after(None).iter().find(|it| it.id > last && it.id.index <= last.index)
        {
            let prev_log_id = Some(crate::files::entry::log_id(term(&last), later.id.index));
            let conflict = AppendEntriesRequest { vote, prev_log_id, entries: Vec::new(), leader_commit: None };
            let _rejection = self.raft.append_entries(conflict).await.map_err(|_| MessageError::Unavailable)?;
        }
        let response = self
            .raft
            .install_full_snapshot(vote, snapshot_of(snapshot))
            .await
            .map_err(|_| MessageError::Unavailable)?;
        Ok(Message::SnapshotResponse { vote: response.vote, received: u64::MAX })
    }

    fn receive_failed(&self, error: &io::Error) -> MessageError {
        tracing::warn!(%error, "receiving a metadata snapshot failed");
        MessageError::Unavailable
    }
}

/// Returns true if this voter is the leader.
pub(crate) fn is_leader(raft: &Raft) -> bool {
    raft.server_metrics().borrow_watched().state == ServerState::Leader
}
