//! Works out whether the reported logs of a leaderless partition must contain all committed records.
//!
//! Each committed record was once on the last leader, and on at least `min.insync.replicas` replicas. So some reported
//! log must contain the record if the last leader has lost nothing, or if fewer than `min.insync.replicas` replicas may
//! have lost the record. To count those replicas, this module uses four terms:
//!
//! - An *intact* replica can prove that it has lost nothing, because its machine and its log directory are unchanged.
//!   It has even the records that it had not synced to disk.
//! - A *short* replica knows that it has lost records at the end of its log.
//! - A *blank* replica has no trace of any record. It may be on a new disk, unless its broker reports that it found the
//!   log empty at startup, and that the replica was in sync at some time after that log was created.
//! - A *witness* still has all records that it had synced to disk. A replica is a witness if it is intact, or if it is
//!   neither blank nor short. Once all replicas have reported, short replicas count as witnesses too, because waiting
//!   cannot bring their records back.

use metadata::Partition;
use model::{LeaderEpoch, LogSummary, NodeId, Offset, Origin};

use super::memory::{Deposition, Memory, last_led};

pub(super) struct Evidence<'a> {
    pub(super) partition: &'a Partition,
    min_isr: usize,
    /// The logs of the replicas that run.
    pub(super) logs: Vec<(NodeId, &'a LogSummary)>,
    /// The partition's last leader, if it is known. The metadata forgets a last leader that returns with a new disk.
    last_leader: Option<NodeId>,
    /// Set if the leader has just been deposed, because a follower had committed records that the leader lacked. That
    /// leader has lost records, although its own report does not say so.
    deposition: Option<&'a Deposition>,
    absentees: &'a [NodeId],
    last_commit: Option<LeaderEpoch>,
}

impl<'a> Evidence<'a> {
    pub(super) fn new(
        partition: &'a Partition,
        min_isr: usize,
        logs: Vec<(NodeId, &'a LogSummary)>,
        memory: &'a Memory,
    ) -> Self {
        // Cap the minimum at the number of replicas that the partition had before any ongoing reassignment. If that
        // number is below `min.insync.replicas`, the leader may have committed records without waiting for the replicas
        // that are being added.
        let settled = partition.replicas.len().saturating_sub(partition.adding_replicas.len());
        // A deposed leader lacked committed records, so the records of its epoch prove nothing.
        let deposed_in = memory.deposition.as_ref().map(|it| it.leaderless_epoch);
        Self {
            partition,
            min_isr: min_isr.min(settled.max(1)),
            logs,
            last_leader: partition.last_known_elr.first().copied(),
            deposition: memory.deposition.as_ref().filter(|it| it.leaderless_epoch == partition.leader_epoch),
            absentees: &memory.absentees,
            last_commit: memory.last_commit.filter(|epoch| deposed_in <= Some(*epoch)),
        }
    }

    /// Returns true if a deposed leader and the follower that has objected to it have both reported.
    pub(super) fn has_heard_both_sides(&self) -> bool {
        let has_reported = |id: &NodeId| self.log_of(*id).is_some();
        self.deposition.is_some_and(|it| has_reported(&it.leader) && it.objectors.last().is_some_and(has_reported))
    }

    /// Returns true if each reported log is blank, or knows that it has lost records.
    pub(super) fn are_all_lacking(&self) -> bool {
        self.logs.iter().all(|(_, log)| log.is_blank() || log.is_short())
    }

    pub(super) fn log_of(&self, replica: NodeId) -> Option<&LogSummary> {
        self.logs.iter().find(|(id, _)| *id == replica).map(|(_, log)| *log)
    }

    /// Returns the replica with the most complete log, and a flag. The flag is false if another reported log has a
    /// record that this log lacks, and that may be committed.
    pub(super) fn most_complete(&self) -> Option<(NodeId, bool)> {
        let (best, covers_all) = LogSummary::most_complete(&self.logs, self.last_leader)?;
        if covers_all {
            return Some((best, true));
        }
        match self.witness_of_last_leader() {
            Some(witness) if LogSummary::most_complete(&self.logs, Some(witness)) == Some((witness, true)) => {
                Some((witness, true))
            }
            _ => Some((best, false)),
        }
    }

    /// If the last leader's log is unavailable or has no trace of any record, returns a replica whose log can stand in
    /// for it. When two logs diverge, the one that agrees with this stand-in is right.
    ///
    /// A log can stand in if it ends with a record of the last leader's epoch, because it is then a prefix of that
    /// leader's log. The leader had all committed records, so records that diverge from this prefix were never
    /// committed. A log that ends in an earlier epoch can stand in too, if nothing could be committed after that epoch.
    fn witness_of_last_leader(&self) -> Option<NodeId> {
        let last_leaders_log = self.last_leader.and_then(|id| self.log_of(id));
        if last_leaders_log.is_some_and(|log| !log.is_blank()) {
            return None;
        }
        let last_led = last_led(self.partition);
        let epochs = self.last_commit.unwrap_or(last_led)..=last_led;
        let witnesses = self.logs.iter().filter(|(_, log)| log.last_epoch().is_some_and(|it| epochs.contains(&it)));
        witnesses.max_by_key(|(_, log)| (log.last_epoch(), log.end, log.start)).map(|(id, _)| *id)
    }

    pub(super) fn has_heard_all(&self) -> bool {
        debug_assert!(self.logs.iter().all(|(id, _)| self.partition.replicas.contains(id)), "only replicas count");
        self.logs.len() == self.partition.replicas.len()
    }

    pub(super) fn are_all_blank(&self) -> bool {
        self.logs.iter().all(|(_, log)| log.is_blank())
    }

    /// Returns true if every committed record is in the log of an *intact* replica, one that can prove that it has lost
    /// nothing. That holds if the last leader is intact. It also holds if fewer than `min.insync.replicas` replicas are
    /// not intact, because every commit then included an intact replica. In that case, one intact replica must also be
    /// known to have the records that were committed under an earlier minimum or replica list.
    pub(super) fn has_enough_intact(&self) -> bool {
        if let Some(id) = self.last_leader
            && let Some(log) = self.log_of(id)
            && self.is_intact(id, log)
            && !self.lacks_known_commit(log)
        {
            return true;
        }
        let has_earlier_commits =
            self.logs.iter().any(|(id, log)| self.is_intact(*id, log) && !self.absentees.contains(id));
        if !has_earlier_commits {
            return false;
        }
        let intact = self.logs.iter().filter(|(id, log)| self.is_intact(*id, log)).count();
        self.partition.replicas.len() - intact < self.min_isr
    }

    /// Returns true if each committed record that has reached a disk is in some reported log.
    pub(super) fn has_enough_witnesses(&self) -> bool {
        let is_nothing_left = self.has_heard_all() && self.logs.iter().all(|(_, log)| log.end == Offset(0));
        if is_nothing_left || self.is_last_leader_a_witness() {
            return true;
        }
        let mut unaccounted = self.partition.replicas.len();
        for (id, log) in &self.logs {
            // A replica that a reassignment is adding may be blank without having lost a disk.
            let is_new = self.has_heard_all() && self.partition.adding_replicas.contains(id);
            if is_new || self.is_witness(*id, log) {
                unaccounted -= 1;
            }
        }
        unaccounted < self.min_isr
    }

    /// Returns true if `best` has the last leader's whole log. Any records that other logs have beyond that are not
    /// committed.
    pub(super) fn covers_last_leader(&self, best: &LogSummary) -> bool {
        let Some(id) = self.last_leader else { return false };
        let Some(last) = self.log_of(id) else { return false };
        let may_be_new = last.is_blank() && !self.is_intact(id, last);
        !may_be_new && !last.is_short() && !self.lacks_known_commit(last) && best.covers(last)
    }

    /// Returns true if some replica has lost records that `best` lacks too, and a replica that is down may still have
    /// them.
    pub(super) fn may_find_lost_end(&self, best: &LogSummary) -> bool {
        !self.has_heard_all() && self.logs.iter().any(|(_, log)| log.lost_end > Some(best.end))
    }

    /// Returns the log start offset that `best` must advance to, so that it serves no record that another replica has
    /// deleted. Returns `None` if its start is high enough.
    pub(super) fn required_start(&self, best: &LogSummary) -> Option<Offset> {
        // A broker whose release reports no origin cannot be told to advance its start offset either.
        best.origin?;
        let mut start = best.start;
        for (_, log) in &self.logs {
            if log.origin == Some(Origin::Trimmed) && !log.is_short() {
                // Stop where the logs diverge. Beyond that offset, `best` has different records than those that were
                // deleted.
                start = start.max(log.start.min(best.keeps_of(log)));
            }
        }
        (start > best.start).then_some(start)
    }

    fn has_lost_records(&self, id: NodeId, log: &LogSummary) -> bool {
        log.is_short() || self.deposition.is_some_and(|it| it.leader == id)
    }

    fn is_intact(&self, id: NodeId, log: &LogSummary) -> bool {
        // The replica must have been in sync under a `min.insync.replicas` at least as high as the current one. Under a
        // lower minimum, a smaller ISR could have committed records without this replica.
        log.intact_min_isr >= Some(self.min_isr) && !self.has_lost_records(id, log)
    }

    fn is_witness(&self, id: NodeId, log: &LogSummary) -> bool {
        if self.has_lost_records(id, log) {
            return self.has_heard_all();
        }
        !log.is_blank() || self.is_intact(id, log)
    }

    fn is_last_leader_a_witness(&self) -> bool {
        let Some(id) = self.last_leader else { return false };
        let Some(log) = self.log_of(id) else { return false };
        if self.is_witness(id, log) {
            return self.has_heard_all() || !self.lacks_known_commit(log);
        }
        if log.was_found_empty && (self.are_all_blank() || self.has_heard_all()) {
            return true;
        }
        // The last leader's log has no trace of any record. Either the partition never had records, or the log was
        // deleted before its first checkpoint, which looks the same. To conclude that there never were records, require
        // a second such log, and no log that shows otherwise.
        let blank = self.logs.iter().filter(|(_, other)| other.is_blank()).count();
        let any_has_lost_records = self.logs.iter().any(|(_, other)| other.is_short());
        if blank < 2 || any_has_lost_records || self.lacks_known_commit(log) {
            return false;
        }
        self.has_heard_all() || self.are_all_blank()
    }

    fn lacks_known_commit(&self, log: &LogSummary) -> bool {
        self.logs.iter().any(|(_, other)| other.committed_end() > log.end)
    }
}
