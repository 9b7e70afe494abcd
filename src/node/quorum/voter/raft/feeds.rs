//! The leader sends its committed entries to the controllers that are not voters, so that they can become voters at any
//! time. The task that sends to one such controller is called a *feed*.
//!
//! Such a controller is an observer, but it runs openraft and gets the same messages as a voter. Its acknowledgements
//! do not count towards a commit. It is not one of openraft's learners, because learners are part of the membership,
//! and no VotersRecord would show them.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use host::clock;
use host::task::{self, JoinError, JoinSet};
use openraft::LogIdOptionExt;
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::AppendEntriesRequest;

use super::store::MAX_READ;
use super::{AppendResponse, Message, Network, Probes, Raft, Vote, epoch_of, raft_id, vote};
use crate::files::entry::{Entry, LogId, term};
use crate::files::voter_set::ReplicaKey;

/// The replication to observers.
#[derive(Clone)]
pub(crate) struct Feeds {
    pub(crate) raft: Raft,
    pub(crate) network: Network,
    pub(crate) probes: Arc<Probes>,
}

impl Feeds {
    /// Feeds each observer while this voter leads. Returns only if a feed panics.
    pub(crate) async fn run(&self) -> JoinError {
        let roster = &self.network.peers.roster;
        let mut introductions = roster.watch_introductions();
        let (mut feeds, mut fed) = (JoinSet::new(), BTreeSet::new());
        loop {
            tokio::select! {
                biased;
                Some(ended) = feeds.join_next() => match ended {
                    Ok(observer) => drop(fed.remove(&observer)),
                    Err(error) => return error,
                },
                _ = introductions.changed() => {}
            }
            let Some((vote, _)) = self.leadership() else { continue };
            for observer in roster.observers().into_iter().filter(|observer| fed.insert(*observer)) {
                let this = self.clone();
                feeds.spawn(async move {
                    if let Err(error) = this.feed(vote, observer).await {
                        tracing::debug!(observer = observer.id.0, %error, "sending the metadata log failed");
                    }
                    task::sleep(this.heartbeat_interval()).await;
                    observer
                });
            }
        }
    }

    /// Returns this leader's vote (its term and node id) and its last applied entry. Returns `None` if this voter does
    /// not lead, or if no records of its epoch are committed yet.
    ///
    /// Nothing may be sent to observers before such records are committed. A leader that is the only voter delays
    /// writing entries without records, so it could otherwise send an entry that is not on its own disk.
    fn leadership(&self) -> Option<(Vote, LogId)> {
        let metrics = self.raft.metrics();
        let (vote, applied) = {
            let metrics = metrics.borrow_watched();
            (metrics.vote, metrics.last_applied?)
        };
        let leads = vote.committed && vote.leader_id.voted_for == Some(raft_id(self.network.peers.me));
        let has_records = self.network.journal.position_of(applied)?.epoch == epoch_of(vote.leader_id.term);
        (leads && has_records).then_some((vote, applied))
    }

    fn heartbeat_interval(&self) -> Duration {
        Duration::from_millis(self.network.peers.election.heartbeat_ms())
    }

    /// Sends the log until the observer is gone, becomes a voter or rejects a request, or this leadership ends.
    async fn feed(&self, vote: Vote, observer: ReplicaKey) -> io::Result<()> {
        let peers = &self.network.peers;
        let Message::ProbeResponse { last: mut matched, .. } = peers.inquire(observer, &Message::Probe).await? else {
            return Err(io::ErrorKind::InvalidData.into());
        };
        peers.limit_matched(observer, matched);
        let mut metrics = self.raft.data_metrics();
        while let Some((_, committed)) = self.leadership().filter(|(current, _)| *current == vote)
            && peers.roster.observers().contains(&observer)
        {
            let sent_at = clock::monotonic();
            let sent = match self.entries_after(matched, committed) {
                Some(entries) => self.send_entries((vote, committed), observer, matched, entries).await?,
                None => self.send_snapshot(vote, observer).await?,
            };
            match sent {
                Ok(last) => matched = last,
                Err(newer) => return self.step_down(observer, newer).await,
            }
            peers.note_response(observer, sent_at, matched, Some(committed));
            if matched >= Some(committed) {
                let has_more = metrics.wait_until(|metrics| metrics.last_applied > Some(committed));
                let _ = task::timeout(self.heartbeat_interval(), has_more).await;
            }
        }
        Ok(())
    }

    /// Returns the committed entries that follow `last`, the observer's last entry. Returns `None` if the journal does
    /// not continue from that entry, so that the observer needs a snapshot.
    fn entries_after(&self, last: Option<LogId>, committed: LogId) -> Option<Vec<Entry>> {
        let (journal, next) = (&self.network.journal, last.next_index());
        let entries = if next <= committed.index { journal.read(next..=committed.index, MAX_READ) } else { Vec::new() };
        // Check after reading, because the journal may be purged in between.
        let continues = last.map_or(journal.base().0.is_none(), |last| journal.position_of(last).is_some());
        continues.then_some(entries)
    }

    /// Sends entries to an observer. Returns the observer's new last entry, or its vote if that is newer than `vote`.
    async fn send_entries(
        &self,
        (vote, committed): (Vote, LogId),
        observer: ReplicaKey,
        prev_log_id: Option<LogId>,
        entries: Vec<Entry>,
    ) -> io::Result<Result<Option<LogId>, Vote>> {
        let last = entries.last().map(|entry| entry.log_id).or(prev_log_id);
        let request = AppendEntriesRequest { vote, prev_log_id, entries, leader_commit: Some(committed) };
        match self.network.peers.send_entries(observer, vote, &Message::Append(request)).await? {
            Message::AppendResponse(AppendResponse::Success) => Ok(Ok(last)),
            Message::AppendResponse(AppendResponse::HigherVote(newer)) => Ok(Err(newer)),
            _ => Err(io::Error::other("the observer's log has changed")),
        }
    }

    /// Sends a snapshot to an observer. Returns the snapshot's last entry, or the observer's vote if that is newer than
    /// `vote`.
    async fn send_snapshot(&self, vote: Vote, observer: ReplicaKey) -> io::Result<Result<Option<LogId>, Vote>> {
        let snapshot = self.network.state_machine.lock().to_snapshot();
        let last = snapshot.mark.id;
        if last.is_some_and(|last| term(&last) > vote.leader_id.term) {
            return Err(io::Error::other("another voter leads"));
        }
        let theirs = self.network.send_snapshot(observer, vote, snapshot).await.map_err(io::Error::from)?;
        Ok(if theirs > vote { Err(theirs) } else { Ok(last) })
    }

    /// Gives up the leadership, because the observer has a higher term and so rejects this leader's entries. The next
    /// election produces a term that the observer accepts. An observer can get ahead like this if it raised its term as
    /// a candidate, and was then removed from the voters.
    async fn step_down(&self, observer: ReplicaKey, newer: Vote) -> io::Result<()> {
        if self.probes.compare_with(observer).await?.1.diverges {
            return Err(io::Error::other("the observer's term is that of another cluster"));
        }
        let undecided = vote::undecided(newer.leader_id.term);
        let response = vote::request(&self.raft, &self.network.peers.election, undecided, self.network.journal.last());
        response.await.map(drop).map_err(io::Error::other)
    }
}
