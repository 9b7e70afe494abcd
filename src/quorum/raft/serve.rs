//! Processes the requests of other voters.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use model::{DirectoryId, NodeId};
use openraft::ServerState;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, mpsc, oneshot};

use super::peers::LeaderMessageGuard;
use super::transfer::{PartOutcome, Reassembly};
use super::{ElectionTimer, Envelope, Journal, LogId, Mark, Message, MessageError, Peers, Raft, Types, Vote, node_id};
use crate::control::Voter;
use crate::foreign_log;
use crate::metadata_state_machine::{self, MetadataSnapshot, MetadataStateMachine};
use crate::snapshot_download::SnapshotDownload;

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
    /// The dynamic voters with their directory ids; empty if voters are static.
    dynamic_voters: Vec<Voter>,
    incoming: AsyncMutex<Option<Incoming>>,
    reassembly: Reassembly,
    /// The channel on which to request a restart of this voter.
    restarts: mpsc::Sender<RestartRequest>,
}

/// A request to restart this voter so that it adopts the leader's log. That log has already been downloaded.
pub(crate) struct RestartRequest {
    /// The leader's term and node id, which openraft calls a vote.
    pub(crate) vote: Vote,
    pub(crate) mark: Mark,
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
        (election_timer, dynamic_voters): (Arc<ElectionTimer>, Vec<Voter>),
        restarts: mpsc::Sender<RestartRequest>,
    ) -> Self {
        let (incoming, reassembly) = (AsyncMutex::new(None), Reassembly::default());
        Self { raft, peers, journal, state_machine, election_timer, dynamic_voters, incoming, reassembly, restarts }
    }

    /// Processes a request, and returns the response. On an error, the connection must be closed.
    pub(crate) async fn serve(&self, bytes: &[u8]) -> Result<Bytes, MessageError> {
        let (envelope, message) = Message::decode(bytes)?;
        self.check_sender(&envelope)?;
        self.check_term(&message)?;
        let response = match message {
            Message::PreVote { term, last } => Message::PreVoteResponse {
                granted: self.election_timer.grant_pre_vote(&self.raft, envelope.from, term, last),
            },
            Message::Vote(request) => {
                Message::VoteResponse(self.raft.vote(request).await.map_err(|_| MessageError::Unavailable)?)
            }
            Message::Append(request) => self.append(request).await?,
            Message::Part { vote, transfer, at, total, bytes } => {
                let _guard = self.note_leader_message(&vote);
                let known = self.raft.server_metrics().borrow().vote;
                if known > vote {
                    Message::PartResponse { vote: known, received: 0 }
                } else {
                    match self.reassembly.add((envelope.from, transfer), (at, total), &bytes).await {
                        PartOutcome::Received(received) => Message::PartResponse { vote, received },
                        PartOutcome::Repeated(response) => return Ok(response),
                        PartOutcome::Complete(whole, pending) => {
                            let response = self.serve_reassembled(&envelope, &whole).await?;
                            pending.respond(response.clone());
                            return Ok(response);
                        }
                    }
                }
            }
            Message::Snapshot { vote, mark, at, bytes, done } => {
                let _guard = self.note_leader_message(&vote);
                self.receive_snapshot((vote, mark), at, bytes, done).await?
            }
            Message::EndQuorumEpoch { term } => {
                self.election_timer.on_end_quorum_epoch(&self.raft, envelope.from, term);
                Message::EndQuorumEpochResponse
            }
            _ => return Err(crate::codec::Malformed.into()),
        };
        Ok(self.peers.encode(envelope.from, &response))
    }

    /// Processes an AppendEntries that came in parts.
    async fn serve_reassembled(&self, sender: &Envelope, bytes: &[u8]) -> Result<Bytes, MessageError> {
        let (envelope, message) = Message::decode(bytes)?;
        self.check_term(&message)?;
        match message {
            Message::Append(request) if envelope == *sender => {
                Ok(self.peers.encode(sender.from, &self.append(request).await?))
            }
            _ => Err(crate::codec::Malformed.into()),
        }
    }

    /// Rejects implausibly high terms: one forged vote with the maximum term would make further elections impossible.
    fn check_term(&self, message: &Message) -> Result<(), MessageError> {
        let known = self.raft.server_metrics().borrow().vote.leader_id.term;
        match message.term() {
            Some(term) if term > known.saturating_add(MAX_MISSED_ELECTIONS) => {
                Err(MessageError::TermTooHigh { term, known })
            }
            _ => Ok(()),
        }
    }

    fn check_sender(&self, envelope: &Envelope) -> Result<(), MessageError> {
        if envelope.cluster != self.peers.cluster {
            return Err(MessageError::OtherCluster);
        }
        if envelope.to != self.peers.me {
            return Err(MessageError::OtherNode);
        }
        let sender: NodeId = envelope.from;
        // Reject a voter whose directory id has changed: its disk was wiped or replaced, so its stored vote is lost
        // (KIP-853).
        let directory_matches =
            |voter: &Voter| voter.directory_id == envelope.directory || voter.directory_id == DirectoryId::ZERO;
        let is_voter = match self.dynamic_voters.iter().find(|voter| voter.id == sender) {
            Some(voter) => directory_matches(voter),
            None => self.dynamic_voters.is_empty() && self.peers.voters.contains(&sender),
        };
        if is_voter { Ok(()) } else { Err(MessageError::NotAVoter) }
    }

    /// Returns true if the local log is unconfirmed and conflicts with the leader's log, as seen in `request`.
    /// "Unconfirmed" means that Apache Kafka wrote the log and its tail may be uncommitted (see [`foreign_log`]).
    fn diverges(&self, request: &AppendEntriesRequest<Types>) -> bool {
        let Some(base) = self.journal.base().0 else { return false };
        let conflicts_with_base = |id: LogId| id.index <= base.index && id != base;
        let sent = request.entries.iter().map(|entry| entry.log_id).chain(request.prev_log_id);
        sent.into_iter().any(conflicts_with_base) && self.state_machine.lock().is_unconfirmed()
    }

    /// Accepts a leader by persisting its `vote` (term and node id), without appending any entries. If this voter
    /// already knows a newer vote, rejects the leader and returns that vote.
    async fn accept_leader(&self, vote: Vote) -> Result<Option<Vote>, MessageError> {
        let empty = AppendEntriesRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
        match self.raft.append_entries(empty).await.map_err(|_| MessageError::Unavailable)? {
            AppendEntriesResponse::HigherVote(newer) => Ok(Some(newer)),
            _ => Ok(None),
        }
    }

    async fn append(&self, request: AppendEntriesRequest<Types>) -> Result<Message, MessageError> {
        let _guard = self.note_leader_message(&request.vote);
        // Discard a snapshot that an earlier leader did not finish sending.
        if let Ok(mut incoming) = self.incoming.try_lock() {
            drop(incoming.take_if(|one| one.vote < request.vote));
        }
        if self.diverges(&request) {
            return Ok(match self.accept_leader(request.vote).await? {
                Some(newer) => Message::AppendResponse(AppendEntriesResponse::HigherVote(newer)),
                None => Message::DivergingLog,
            });
        }
        Ok(Message::AppendResponse(self.raft.append_entries(request).await.map_err(|_| MessageError::Unavailable)?))
    }

    /// Records that a message from the leader has arrived, unless the message's term is stale.
    fn note_leader_message(&self, vote: &Vote) -> Option<LeaderMessageGuard<'_>> {
        let known = self.raft.server_metrics().borrow().vote.leader_id.term;
        let leader = vote.leader_id.voted_for.filter(|_| vote.committed && vote.leader_id.term >= known)?;
        Some(self.peers.on_leader_message(node_id(leader), vote.leader_id.term))
    }

    async fn receive_snapshot(
        &self,
        (vote, mark): (Vote, Mark),
        at: u64,
        bytes: Bytes,
        done: bool,
    ) -> Result<Message, MessageError> {
        let known = self.raft.server_metrics().borrow().vote;
        if known > vote {
            return Ok(Message::SnapshotResponse { vote: known, received: 0 });
        }
        let mut incoming = self.incoming.lock().await;
        // If this voter's log or the leader's is unconfirmed (see `foreign_log`), the snapshot stands for the leader's
        // whole log. This voter then adopts that log and restarts. If it already has that log, it just reports the
        // snapshot as fully received.
        let adopt = !mark.is_confirmed() || self.state_machine.lock().is_unconfirmed();
        if adopt && (mark.id == self.journal.base().0 || self.journal.has_entries_since(&vote)) {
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
            host::task::blocking(move || download.finish(&state_machine, metadata_state_machine::note_incoming)).await;
        let finished = finished.map_err(io::Error::other).and_then(|result| result);
        let snapshot = finished.map_err(|error| self.receive_failed(&error))?;
        self.install(vote, snapshot).await
    }

    /// Restarts this voter with the leader's fully received log in place of its own.
    async fn adopt_log(
        &self,
        vote: Vote,
        mark: Mark,
        download: Option<SnapshotDownload>,
    ) -> Result<Message, MessageError> {
        if let Some(newer) = self.accept_leader(vote).await? {
            return Ok(Message::SnapshotResponse { vote: newer, received: 0 });
        }
        if let Some(download) = download {
            let path = foreign_log::replacement_path(self.state_machine.lock().dir(), mark.position.id());
            let saved = host::task::blocking(move || download.save_as(&path)).await;
            saved.map_err(io::Error::other).and_then(|result| result).map_err(|error| self.receive_failed(&error))?;
        }
        let (done, restarted) = oneshot::channel();
        self.restarts.send(RestartRequest { vote, mark, done }).await.map_err(|_| MessageError::Unavailable)?;
        restarted.await.map_err(|_| MessageError::Unavailable)?;
        Ok(Message::SnapshotResponse { vote, received: u64::MAX })
    }

    async fn install(&self, vote: Vote, snapshot: MetadataSnapshot) -> Result<Message, MessageError> {
        let meta = openraft::SnapshotMeta {
            last_log_id: snapshot.mark.id,
            last_membership: snapshot.mark.members.clone(),
            snapshot_id: snapshot.id().file_name(),
        };
        let snapshot = openraft::Snapshot { meta, snapshot: Box::new(snapshot) };
        let response = self.raft.install_full_snapshot(vote, snapshot).await.map_err(|_| MessageError::Unavailable)?;
        Ok(Message::SnapshotResponse { vote: response.vote, received: u64::MAX })
    }

    fn receive_failed(&self, error: &io::Error) -> MessageError {
        tracing::warn!(%error, "receiving a metadata snapshot failed");
        MessageError::Unavailable
    }
}

/// Returns true if this voter is the leader.
pub(crate) fn is_leader(raft: &Raft) -> bool {
    raft.server_metrics().borrow().state == ServerState::Leader
}
