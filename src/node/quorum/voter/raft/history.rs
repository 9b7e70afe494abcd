//! Compares the logs of two voters.
//!
//! Raft assumes that a voter never forgets a vote or an entry. Voters whose disks were replaced or restored have
//! forgotten both. They can elect a leader that lacks committed entries. They can also elect a second leader for the
//! same term, which writes different records under the same entry ids. openraft compares only entry ids, and notices
//! neither problem. So this module compares [`Point`]s, which also have the end offset, epoch and timestamp of the
//! metadata log after an entry.

use std::sync::Arc;

use host::sync::Mutex;
use model::batch::Batch;
use model::{Offset, Timestamp};
use openraft::async_runtime::WatchReceiver as _;

use super::{MessageError, Raft, Vote};
use crate::files::disk;
use crate::files::entry::{LogId, term};
use crate::files::journal::Journal;
use crate::files::journal::{Place, Point};
use crate::files::position::{OffsetAndEpoch, synthetic_log_id};
use crate::files::snapshot;
use crate::state::metadata_state_machine::MetadataStateMachine;

/// A voter's description of its own log, which it sends to another voter for comparison.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Account {
    /// The voter's current term.
    pub(crate) term: u64,
    /// The last entry that the voter knows to be committed.
    pub(crate) committed: Option<Point>,
    /// The entries after `committed`.
    pub(crate) tail: Vec<Point>,
}

/// The result of comparing another voter's [`Account`] with the local log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Verdict {
    /// True if the logs contradict each other, so that they cannot both come from one history.
    pub(crate) diverges: bool,
    /// The last entry that the comparing voter knows to be committed.
    pub(crate) committed: Option<Point>,
    /// The term that the comparing voter leads; 0 if it is not the leader.
    pub(crate) led_term: u64,
    /// True if the voter that has compared the logs is a working leader: it has committed an entry of its term, and has
    /// a majority without the voter that asked for the comparison.
    pub(crate) is_established: bool,
}

/// What the local log says about a [`Point`] of another voter.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Found {
    /// The log has the point, or has already deleted the part that would show a difference.
    Compatible,
    /// The log ends earlier, or has an entry of another term there.
    Missing,
    /// The log has an entry with the same id and other records.
    Clash,
}

/// This voter's log, for comparisons.
pub(crate) struct History {
    pub(crate) raft: Raft,
    pub(crate) journal: Arc<Journal>,
    pub(crate) state_machine: Arc<Mutex<MetadataStateMachine>>,
}

impl History {
    /// Returns the vote and the last committed entry, from openraft itself: its metrics may lag behind the journal.
    pub(crate) async fn state(&self) -> Result<(Vote, Option<LogId>), MessageError> {
        let state = self.raft.with_raft_state(|state| (*state.vote_ref(), state.local_committed().copied())).await;
        state.map_err(|_| MessageError::Unavailable)
    }

    /// Returns this voter's account of its log. Fails while a snapshot is being installed.
    pub(crate) async fn account(&self) -> Result<Account, MessageError> {
        let (vote, committed) = self.state().await?;
        let committed = self.committed_point(committed).await?;
        let tail = self.journal.points_after(committed.map(|point| point.id));
        Ok(Account { term: vote.leader_id.term, committed, tail })
    }

    /// Compares the local log with another voter's description of its own log. `has_majority` says whether this voter
    /// has a majority without that other voter.
    pub(crate) async fn compare(&self, theirs: &Account, has_majority: bool) -> Result<Verdict, MessageError> {
        let (vote, committed) = self.state().await?;
        let own = self.committed_point(committed).await?;
        let (mut diverges, mut leader_lacks) = (false, false);
        if let Some(point) = theirs.committed {
            let found = self.find(point).await?;
            let is_committed_here = own.is_some_and(|own| own.id.index >= point.id.index);
            diverges = found == Found::Clash || found == Found::Missing && is_committed_here;
            // A leader has every entry that was committed up to its term.
            leader_lacks = found == Found::Missing && vote.leader_id.term >= theirs.term;
        }
        for point in &theirs.tail {
            let found = match self.journal.place_of(point.id.index) {
                Place::Purged(..) => continue,
                Place::At(own) => compare_points(own, *point),
                Place::AfterEnd => Found::Missing,
            };
            diverges |= found == Found::Clash;
            // A leader has every entry of its term.
            leader_lacks |= found == Found::Missing && term(&point.id) == vote.leader_id.term;
        }
        let is_leader = vote.committed && vote.leader_id.voted_for == Some(self.raft.metrics().borrow_watched().id);
        // A leader that was deposed in the meantime may have truncated its journal.
        let is_leader = is_leader && self.state().await?.0 == vote;
        let led_term = if is_leader { vote.leader_id.term } else { 0 };
        let is_established = is_leader && has_majority && own.is_some_and(|own| term(&own.id) == led_term);
        Ok(Verdict { diverges: diverges || is_leader && leader_lacks, committed: own, led_term, is_established })
    }

    /// Returns true if the local log diverges from the log of another controller. `verdict` is the result of that
    /// controller's comparison of the two logs.
    pub(crate) async fn diverges(&self, verdict: &Verdict, is_only_voter: bool) -> Result<bool, MessageError> {
        // Repeat the comparison here. It looks for the other side's last committed entry in the local log, so it is
        // conclusive only on the side whose log is ahead.
        //
        // If this voter is the leader and lacks that entry, the logs would normally count as diverging. But a newer
        // leader may have committed the entry, without this voter knowing that it was deposed. To allow for that,
        // pretend that the other controller's term is later. The only voter of a quorum cannot be deposed, so it gets
        // no such allowance.
        let term = if is_only_voter { 0 } else { u64::MAX };
        let theirs = Account { term, committed: verdict.committed, tail: Vec::new() };
        Ok(verdict.diverges || self.compare(&theirs, false).await?.diverges)
    }

    /// Returns the timestamp of the oldest batch that is still known.
    pub(crate) async fn oldest_timestamp(&self) -> Result<Timestamp, MessageError> {
        let start = self.state_machine.lock().log().start();
        let stored = self.stored(start.max(Offset(1))).await?;
        let stored = if stored.is_some() { stored } else { self.stored(start.plus(1)).await? };
        // Look at the oldest snapshot too. After a long time without changes, the log may have only new records, or
        // none.
        let path = self.state_machine.lock().snapshots.oldest_path();
        let in_snapshot = host::task::blocking(move || crate::files::snapshot::last_contained(&path?).ok()).await;
        let known = [stored.map(|(_, timestamp)| timestamp), in_snapshot.ok().flatten().filter(|it| it.0 > 0)];
        known.into_iter().flatten().min().ok_or(MessageError::Unavailable)
    }

    /// Returns the id, log position and timestamp of the last committed entry. Returns `None` if there is no such
    /// entry, or if the entry is only a placeholder for a log inherited from Apache Kafka, whose tail may be
    /// uncommitted.
    async fn committed_point(&self, committed: Option<LogId>) -> Result<Option<Point>, MessageError> {
        let Some(id) = committed else { return Ok(None) };
        match self.journal.place_of(id.index) {
            Place::At(point) if Some(id) == synthetic_log_id(point.position) => Ok(None),
            Place::At(point) if point.id == id => Ok(Some(self.with_timestamp(point).await?)),
            _ => Err(MessageError::Unavailable),
        }
    }

    /// Looks for a point that another voter knows to be committed.
    async fn find(&self, theirs: Point) -> Result<Found, MessageError> {
        Ok(match self.journal.place_of(theirs.id.index) {
            Place::AfterEnd => Found::Missing,
            Place::At(own) => compare_points(self.with_timestamp(own).await?, theirs),
            Place::Purged(id, base) => {
                let OffsetAndEpoch { end, epoch } = theirs.position;
                let is_before_base = theirs.id < id && end <= base.end && epoch <= base.epoch;
                match self.stored(end).await? {
                    _ if !is_before_base => Found::Missing,
                    Some((position, timestamp)) if differs(Point { position, timestamp, ..theirs }, theirs) => {
                        Found::Missing
                    }
                    _ => Found::Compatible,
                }
            }
        })
    }

    /// Fills in a missing timestamp of `point`, by reading the batch at that position in the metadata log. The
    /// timestamp is missing if the entry that held the batch has been purged from the journal.
    async fn with_timestamp(&self, point: Point) -> Result<Point, MessageError> {
        if point.timestamp.0 > 0 {
            return Ok(point);
        }
        let stored = self.stored(point.position.end).await?.filter(|(position, _)| *position == point.position);
        Ok(stored.map_or(point, |(_, timestamp)| Point { timestamp, ..point }))
    }

    /// Returns the end, epoch and timestamp of the committed batch that has the record before `end`, if still known.
    async fn stored(&self, end: Offset) -> Result<Option<(OffsetAndEpoch, Timestamp)>, MessageError> {
        if end <= Offset(0) {
            return Ok(None);
        }
        let state_machine = self.state_machine.clone();
        let read = disk::blocking(move || read_stored(&state_machine.lock(), end));
        read.await.map_err(|_| MessageError::Unavailable)?.ok_or(MessageError::Unavailable)
    }
}

/// Implements [`History::stored`]. Returns `None` if the disk cannot be read.
fn read_stored(state_machine: &MetadataStateMachine, end: Offset) -> Option<Option<(OffsetAndEpoch, Timestamp)>> {
    let (applied, log) = (state_machine.mark().position, state_machine.log());
    if state_machine.is_unconfirmed() || end > applied.end {
        return Some(None);
    }
    if end == applied.end {
        return Some(Some((applied, state_machine.since_snapshot().1)));
    }
    if end > log.start() {
        let bytes = log.reader().read(end.plus(-1), 1, log.end(), true).ok()?.read_all().ok()?;
        let batch = Batch::first(&bytes).ok()?;
        return Some(Some((
            OffsetAndEpoch { end: batch.next_offset(), epoch: batch.leader_epoch() },
            batch.max_timestamp(),
        )));
    }
    let Some(id) = state_machine.snapshots.earliest(state_machine.log().start()).filter(|id| id.end == end) else {
        return Some(None);
    };
    let timestamp = snapshot::last_contained(&state_machine.dir().join(id.file_name())).ok()?;
    Some(Some((OffsetAndEpoch { end, epoch: id.epoch }, timestamp)))
}

/// Compares two points with the same index.
fn compare_points(own: Point, theirs: Point) -> Found {
    match (own.id == theirs.id, differs(own, theirs)) {
        (false, _) => Found::Missing,
        (true, true) => Found::Clash,
        (true, false) => Found::Compatible,
    }
}

fn differs(one: Point, other: Point) -> bool {
    let has_timestamps = one.timestamp.0 > 0 && other.timestamp.0 > 0;
    one.position != other.position || has_timestamps && one.timestamp != other.timestamp
}
