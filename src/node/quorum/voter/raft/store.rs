//! openraft's log storage. Raft entries are stored in the [`Journal`], and the vote in Kafka's `quorum-state` file.

use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use host::sync::Mutex;
use model::{DirectoryId, NodeId};
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{LogIdOptionExt, OptionalSend, RaftLogReader};

use super::{LeaderId, Types, Vote, epoch_of, node_id, raft_id, vote};
use crate::files::disk;
use crate::files::entry::{Entry, LogId, term};
use crate::files::journal::Journal;
use crate::files::mark::{RaftMark, RaftMarks};
use crate::files::quorum_state::QuorumState;
use crate::state::metadata_state_machine::MetadataStateMachine;

/// Maximum bytes of entries read for one AppendEntries request. The first entry is always included.
pub(super) const MAX_READ: usize = 1024 * 1024;

/// The entries and the vote of this voter. Clones share the state.
#[derive(Clone)]
pub(crate) struct Store {
    dir: PathBuf,
    journal: Arc<Journal>,
    state_machine: Arc<Mutex<MetadataStateMachine>>,
    votes: Arc<Mutex<Votes>>,
}

/// The vote that is stored in `quorum-state`, and the latest vote in memory. The file may lag behind: if this voter has
/// voted for another node and that node wins, the file names it as the leader only later, in [`Store::write_leader`].
///
/// If this voter itself wins, the file says so before the voter writes its first record, and still says so after a
/// restart. That is for Apache Kafka, which may later start on this directory. Kafka would exit if the file showed it
/// as a candidate in an epoch of which its log already has records.
struct Votes {
    own: NodeId,
    static_voters: Option<Vec<NodeId>>,
    written: Option<QuorumState>,
    latest: Option<Vote>,
}

impl Store {
    /// Creates the storage from the files of a directory. `static_voters` is the voter list to write to
    /// `quorum-state`, or `None` for a dynamic quorum.
    pub(crate) fn new(
        dir: &Path,
        own: NodeId,
        journal: Journal,
        state_machine: Arc<Mutex<MetadataStateMachine>>,
        static_voters: Option<Vec<NodeId>>,
    ) -> io::Result<Self> {
        let written = QuorumState::read(dir)?;
        // Start in the last entry's term or a later one, even if `quorum-state` is missing. Otherwise a
        // second leader could be elected for a past term.
        let floor = journal.last().map(|id| vote::undecided(term(&id)));
        let latest = match (written.as_ref().map(vote_of), floor) {
            (Some(vote), Some(floor)) if floor.leader_id.term > vote.leader_id.term => Some(floor),
            (vote, floor) => vote.or(floor.filter(|floor| floor.leader_id.term > 0)),
        };
        let votes = Arc::new(Mutex::new(Votes { own, static_voters, written, latest }));
        Ok(Self { dir: dir.to_owned(), journal: Arc::new(journal), state_machine, votes })
    }

    pub(crate) fn journal(&self) -> &Arc<Journal> {
        &self.journal
    }

    /// Sets the voters for the next write of `quorum-state`; see [`Store::new`].
    pub(crate) fn set_static_voters(&self, static_voters: Option<Vec<NodeId>>) {
        self.votes.lock().static_voters = static_voters;
    }

    /// Writes the leader to `quorum-state`, for operators and for compatibility with Apache Kafka. Correctness does not
    /// depend on this write, because a restarted voter does not assume that the stored leader still leads.
    pub(crate) fn write_leader(&self) -> io::Result<()> {
        let mut votes = self.votes.lock();
        let Some(vote) = votes.latest else { return Ok(()) };
        votes.write(&self.dir, &vote)
    }

    async fn blocking(&self, work: impl FnOnce(&Self) -> io::Result<()> + Send + 'static) -> io::Result<()> {
        let this = self.clone();
        disk::blocking(move || work(&this)).await.map_err(io::Error::other)?
    }

    fn purge_upto(&self, upto: LogId) -> io::Result<()> {
        // Hold the state machine's lock while rewriting the `RaftMarks` file, because receiving a snapshot also updates
        // that file under this lock.
        let state_machine = self.state_machine.lock();
        let marks = RaftMarks::read(&self.dir)?.unwrap_or_default();
        let still_incoming = marks.incoming.clone().filter(|mark| mark.id > Some(upto));
        let incoming = marks.incoming.filter(|mark| mark.id == Some(upto));
        let known_position = self.journal.position_of(upto).or(incoming.as_ref().map(|mark| mark.position));
        let position = known_position.unwrap_or(state_machine.mark().position);
        let members = incoming.map_or_else(|| state_machine.mark().members.clone(), |mark| mark.members);
        // Flush the metadata log first: after the purge it holds the only local copy of these entries' records.
        state_machine.flush().map_err(io::Error::other)?;
        let base = RaftMark { id: Some(upto), position, members };
        RaftMarks { base, incoming: still_incoming, replaces: marks.replaces }.write(&self.dir)?;
        drop(state_machine);
        self.journal.purge_upto((upto, position))
    }
}

impl Votes {
    fn write(&mut self, dir: &Path, vote: &Vote) -> io::Result<()> {
        let node = vote.leader_id.voted_for.map_or(NodeId::NONE, node_id);
        let epoch = epoch_of(vote.leader_id.term);
        // After a restart, the vote in memory no longer says that its candidate has won. So keep a win that the file
        // already records.
        let has_won = vote.committed || self.written.as_ref().is_some_and(|it| (it.epoch, it.leader) == (epoch, node));
        let state = QuorumState {
            leader: if has_won { node } else { NodeId::NONE },
            epoch,
            voted: if has_won { NodeId::NONE } else { node },
            voted_directory: DirectoryId::ZERO,
            static_voters: self.static_voters.clone(),
        };
        if self.written.as_ref() != Some(&state) {
            state.write(dir)?;
            self.written = Some(state);
        }
        Ok(())
    }
}

/// Restores this voter's vote from `quorum-state`. The leader in the file may no longer be the leader, so it is treated
/// only as the candidate that this voter voted for.
fn vote_of(state: &QuorumState) -> Vote {
    let term = u64::try_from(state.epoch.0).unwrap_or(0);
    let candidate = [state.leader, state.voted].into_iter().find(|node| *node != NodeId::NONE).map(raft_id);
    Vote { leader_id: LeaderId { term, voted_for: candidate }, committed: false }
}

impl RaftLogReader<Types> for Store {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<Entry>> {
        Ok(self.journal.read(range, usize::MAX))
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.votes.lock().latest)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        Ok(self.journal.read(start..end, MAX_READ))
    }
}

impl RaftLogStorage<Types> for Store {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        Ok(LogState { last_purged_log_id: self.journal.base().0, last_log_id: self.journal.last() })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let vote = *vote;
        let work = move |this: &Self| {
            let mut votes = this.votes.lock();
            let written_vote = votes.written.as_ref().map(|state| vote_of(state).leader_id);
            debug_assert!(
                votes.latest.is_none_or(|latest| vote >= latest),
                "a voter should neither return to an earlier term nor vote twice in one: {:?}, then {vote}",
                votes.latest
            );
            votes.latest = Some(vote);
            // Skip the write if `quorum-state` already has this term and candidate, and the only news is that
            // another voter has won.
            let has_other_won = vote.committed && vote.leader_id.voted_for != Some(raft_id(votes.own));
            if has_other_won && written_vote == Some(vote.leader_id) { Ok(()) } else { votes.write(&this.dir, &vote) }
        };
        self.blocking(work).await
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        self.blocking(move |this| this.journal.append(entries)).await?;
        callback.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        self.blocking(move |this| this.journal.truncate(last.next_index())).await
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        self.blocking(move |this| this.purge_upto(upto)).await
    }
}
