//! openraft's network: sends Raft messages to the other voters, and records each voter's progress.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use host::clock;
use host::sync::Mutex;
use host::task::JoinSet;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, VoteRequest, VoteResponse};
use openraft::type_config::TypeConfigExt;
use openraft::{LogIdOptionExt, OptionalSend, StorageError};

use super::state_machine::Snapshot;
use super::transfer::MAX_TRIES;
use super::{AppendResponse, Message, Peers, Types, Vote, ranking};
use crate::files::entry;
use crate::files::journal::{Journal, StoredEntry};
use crate::files::position::OffsetAndEpoch;
use crate::files::voter_set::{Node, ReplicaKey};
use crate::state::metadata_state_machine::{self, MetadataSnapshot, MetadataStateMachine};
use crate::voter::driver::JOURNAL_LIMITS;

/// The slowest rate at which a voter is expected to install a snapshot, in bytes per millisecond. The timeout of the
/// last chunk includes the time to install the whole snapshot at this rate.
const INSTALL_RATE: u64 = 1024;

/// Creates openraft's client for each voter.
#[derive(Clone)]
pub(crate) struct Network {
    pub(super) peers: Arc<Peers>,
    pub(super) journal: Arc<Journal>,
    pub(super) state_machine: Arc<Mutex<MetadataStateMachine>>,
}

/// openraft's client for one other voter.
pub(crate) struct PeerClient {
    network: Network,
    /// The voter, with the directory that it has in the membership for which openraft counts the responses.
    target: ReplicaKey,
    /// The task, if any, that is sending a snapshot to this voter because the voter's log diverges.
    log_transfer: JoinSet<()>,
}

impl Network {
    pub(crate) fn new(
        peers: Arc<Peers>,
        journal: Arc<Journal>,
        state_machine: Arc<Mutex<MetadataStateMachine>>,
    ) -> Self {
        Self { peers, journal, state_machine }
    }

    /// Returns true if the entry at `index` is applied, and the entries from there on exceed twice the journal's limits.
    fn is_overdue_for_purge(&self, index: u64) -> bool {
        let (entries, bytes) = JOURNAL_LIMITS;
        let is_old = self.journal.purgeable(entries * 2, bytes * 2).is_some_and(|upto| index <= upto);
        is_old && index < self.state_machine.lock().mark().id.next_index()
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = PeerClient;

    async fn new_client(&mut self, target: u64, node: &Node) -> PeerClient {
        let target = ReplicaKey::of(target, node);
        PeerClient { network: self.clone(), target, log_transfer: JoinSet::new() }
    }
}

impl PeerClient {
    /// Sends the whole log, in the form of a snapshot of the current metadata. Does nothing if a transfer is already in
    /// progress. Losing the leadership cancels the transfer.
    fn send_whole_log(&mut self, vote: Vote) {
        while self.log_transfer.try_join_next().is_some() {}
        if !self.log_transfer.is_empty() {
            return;
        }
        let (network, voter) = (self.network.clone(), self.target);
        let snapshot = self.network.state_machine.lock().to_snapshot();
        self.log_transfer.spawn(async move {
            let target = voter.id.0;
            match network.send_snapshot(voter, vote, snapshot).await {
                Ok(_) => tracing::info!(target, "sent a metadata snapshot to a voter with a diverging log"),
                Err(SendError::Local(error) | SendError::Remote(error)) => {
                    tracing::warn!(target, %error, "sending a metadata snapshot to a voter failed");
                }
            }
        });
    }
}

impl Network {
    /// Returns a snapshot for a voter that has a metadata log up to `theirs`, but no Raft entries for it, for example
    /// because it has run as a broker. The snapshot replaces that voter's log, so it must contain all committed records
    /// of that log.
    ///
    /// A new leader may not have applied these records yet. It cannot wait until it has, because it may need this very
    /// voter to commit anything. So it takes the records from the unapplied entries of its journal. They are known to
    /// be committed: the voter has them in its metadata log, and an entry's records reach a metadata log only once they
    /// are committed.
    fn snapshot_reaching(&self, theirs: OffsetAndEpoch) -> io::Result<MetadataSnapshot> {
        let mut snapshot = self.state_machine.lock().to_snapshot();
        let mut unapplied = self.journal.entries();
        unapplied.retain(|stored| Some(stored.entry.log_id) > snapshot.mark.id);
        let has_their_last_record = |stored: &StoredEntry| {
            entry::records(&stored.entry).is_some_and(|records| {
                records.epoch == theirs.epoch && records.base < theirs.end && theirs.end <= records.end
            })
        };
        if let Some(last) = unapplied.iter().position(has_their_last_record) {
            for stored in &unapplied[..=last] {
                snapshot.apply(&stored.entry).map_err(io::Error::other)?;
            }
        }
        Ok(snapshot)
    }

    /// Sends a snapshot chunk by chunk. Each response says where the next chunk must start. Returns the receiver's
    /// vote (its term and leader), which is higher than `vote` if the receiver knows of a newer leader.
    pub(super) async fn send_snapshot(
        &self,
        target: ReplicaKey,
        vote: Vote,
        snapshot: MetadataSnapshot,
    ) -> Result<Vote, SendError> {
        let snapshot = match self.peers.end_of_restarted_journal(target).await.map_err(SendError::Remote)? {
            Some(theirs) if theirs.id() > snapshot.id() => self.snapshot_reaching(theirs).map_err(SendError::Local)?,
            _ => snapshot,
        };
        let (state_machine, to_write) = (self.state_machine.clone(), snapshot.clone());
        let file =
            host::task::blocking(move || snapshot_file(&state_machine, &to_write)).await.map_err(io::Error::other);
        let file = Arc::new(file.and_then(|file| file).map_err(SendError::Local)?);
        self.state_machine.lock().snapshots.suspect = Some(snapshot.id());
        let peers = &self.peers;
        let (mut at, mut failures) = (0, 0);
        loop {
            let (source, max_bytes) = (file.clone(), peers.link(target).message_bytes());
            let chunk = host::task::blocking(move || chunk(source.as_ref().as_ref(), at, max_bytes)).await;
            let (bytes, done) = chunk.map_err(io::Error::other).and_then(|chunk| chunk).map_err(SendError::Local)?;
            let len = bytes.len();
            let message = Message::Snapshot { vote, mark: snapshot.mark.clone(), at, bytes, done };
            let install_ms = if done { (at + len as u64) / INSTALL_RATE } else { 0 };
            let sent_at = clock::monotonic();
            match peers.request(target, &message, peers.transfer_ms(len) + install_ms).await {
                // Stop sending if the voter knows a newer leader, or has installed the snapshot (`u64::MAX`).
                Ok(Message::SnapshotResponse { vote: theirs, received }) if theirs > vote || received == u64::MAX => {
                    return Ok(theirs);
                }
                Ok(Message::SnapshotResponse { received, .. }) if received < at => failures = MAX_TRIES,
                Ok(Message::SnapshotResponse { received, .. }) => {
                    failures = if received > at { 0 } else { failures + 1 };
                    peers.update_link(target, |link| link.on_transfer(len, sent_at.elapsed_ms()));
                    at = received;
                }
                Ok(_) => return Err(SendError::Remote(unexpected_response())),
                Err(error) if failures + 1 >= MAX_TRIES || error.kind() == io::ErrorKind::ConnectionRefused => {
                    return Err(SendError::Remote(error));
                }
                Err(_) => {
                    failures += 1;
                    peers.update_link(target, |link| link.on_lost_transfer());
                }
            }
            if failures >= MAX_TRIES {
                return Err(SendError::Remote(io::Error::other("the snapshot transfer to the other voter stalled")));
            }
        }
    }
}

/// Failure to send a snapshot, either local or remote.
pub(super) enum SendError {
    Local(io::Error),
    Remote(io::Error),
}

impl From<SendError> for io::Error {
    fn from((SendError::Local(error) | SendError::Remote(error)): SendError) -> Self {
        error
    }
}

/// Writes a snapshot to a file if necessary, and opens the file. Returns `None` for the snapshot of an empty log.
fn snapshot_file(
    state_machine: &Mutex<MetadataStateMachine>,
    snapshot: &MetadataSnapshot,
) -> io::Result<Option<host::fs::File>> {
    if snapshot.id().end.0 == 0 {
        return Ok(None);
    }
    let occasion = metadata_state_machine::Occasion::Needed;
    let path = metadata_state_machine::write_snapshot(state_machine, snapshot, occasion, clock::now())?;
    host::fs::File::open_read(path).map(Some)
}

/// Reads at most `max_bytes` from `at` on. Returns the bytes, and true if they are the last chunk.
fn chunk(file: Option<&host::fs::File>, at: u64, max_bytes: usize) -> io::Result<(Bytes, bool)> {
    let Some(file) = file else { return Ok((Bytes::new(), true)) };
    let rest = file.len()?.checked_sub(at).ok_or(io::ErrorKind::InvalidInput)?;
    let len = usize::try_from(rest).unwrap_or(max_bytes).min(max_bytes);
    let mut bytes = vec![0; len];
    file.read_exact_at(&mut bytes, at)?;
    Ok((bytes.into(), len as u64 == rest))
}

fn rpc_error(error: &io::Error) -> RPCError<Types> {
    match error.kind() {
        io::ErrorKind::TimedOut => RPCError::Network(NetworkError::new(error)),
        _ => RPCError::Unreachable(Unreachable::new(error)),
    }
}

fn unexpected_response() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the response does not match the request")
}

impl RaftNetworkV2<Types> for PeerClient {
    type SnapshotData = MetadataSnapshot;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        // openraft purges nothing while it streams the oldest entries to a voter, so the journal would grow for as long
        // as a slow voter lags. After a failed request, openraft purges these entries and sends a snapshot instead.
        if rpc.entries.first().is_some_and(|first| self.network.is_overdue_for_purge(first.log_id.index)) {
            return Err(rpc_error(&io::Error::other("the voter lags too far")));
        }
        let (vote, sent_at) = (rpc.vote, clock::monotonic());
        let previous = rpc.prev_log_id;
        let last_sent = rpc.last_log_id();
        // Read the log end before sending: the voter counts as caught up if it acknowledges this position.
        let log_end = self.network.journal.last();
        let (peers, target, is_empty) = (&self.network.peers, self.target, rpc.entries.is_empty());
        let message = Message::Append(rpc);
        let response = match is_empty {
            true => peers.request(target, &message, peers.timeout_ms(target)).await,
            false => peers.send_entries(target, vote, &message).await,
        };
        match (response.map_err(|error| rpc_error(&error))?, previous) {
            (Message::AppendResponse(AppendResponse::Success), _) => {
                peers.note_response(target, sent_at, last_sent, log_end);
                Ok(Ok(last_sent))
            }
            (Message::AppendResponse(AppendResponse::Conflict), Some(log_id)) => {
                peers.note_response(target, sent_at, None, log_end);
                Ok(Err(AppendError::Conflict { log_id, hint: None }))
            }
            (Message::AppendResponse(AppendResponse::HigherVote(newer)), _) => Ok(Err(AppendError::HigherVote(newer))),
            (Message::DivergingLog, _) => {
                peers.note_response(target, sent_at, None, log_end);
                self.send_whole_log(vote);
                Err(rpc_error(&io::Error::other("the voter's log diverges; sending it a snapshot")))
            }
            _ => Err(rpc_error(&unexpected_response())),
        }
    }

    async fn vote(
        &mut self,
        mut rpc: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let (requested, peers) = (rpc.vote, &self.network.peers);
        rpc.last_log_id = ranking::last_entry_for(self.target, rpc.last_log_id, &self.network.journal, peers).await;
        let response = peers.request(self.target, &Message::Vote(rpc), peers.vote_ms(self.target)).await;
        match response.map_err(|error| rpc_error(&error))? {
            Message::VoteResponse(response) => {
                if response.vote_granted && response.vote == requested {
                    peers.note_grant(requested.leader_id.term, self.target.id);
                }
                Ok(response)
            }
            _ => Err(RPCError::Unreachable(Unreachable::new(&unexpected_response()))),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let (matched, sent_at) = (snapshot.meta.last_log_id, clock::monotonic());
        tokio::select! {
            biased;
            closed = cancel => Err(closed.into()),
            sent = self.network.send_snapshot(self.target, vote, snapshot.snapshot) => match sent {
                Ok(theirs) => {
                    if theirs <= vote {
                        self.network.peers.note_response(
                            self.target,
                            sent_at,
                            matched,
                            self.network.journal.last(),
                        );
                    }
                    Ok(SnapshotResponse::new(theirs))
                }
                Err(SendError::Remote(error)) => Err(Unreachable::new(&error).into()),
                // An unreadable snapshot file is not fatal, because the scrubber replaces the file. Let openraft retry.
                Err(SendError::Local(error)) if host::fs::is_unreadable(&error) => Err(Unreachable::new(&error).into()),
                Err(SendError::Local(error)) => Err(StorageError::read_snapshot(None, Types::err_from_error(&error)).into()),
            },
        }
    }

    fn backoff(&self) -> Option<Backoff> {
        let pause = Duration::from_millis(self.network.peers.election.heartbeat_ms());
        Some(Backoff::new(std::iter::repeat(pause)))
    }
}
