//! Compares the logs of a partition's replicas, to find the most complete one (KIP-966).
//!
//! The log with the latest leader epoch is not always the best. For example, broker 2 writes a record in epoch 2, and
//! fails before anyone replicates it. Broker 1 becomes the leader in epoch 3. It writes nothing new, but commits
//! records of epoch 1 that broker 2 lacks. Broker 2's log now ends with the later epoch, but only broker 1's log has
//! all committed records.

use crate::{LeaderEpoch, NodeId, Offset};

/// Why a log has no records below its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Origin {
    /// The log starts at offset 0.
    #[default]
    New,
    /// The earlier records were committed, and then deleted by retention or DeleteRecords.
    Trimmed,
    /// A mirror writes this log, and has jumped ahead to the offset at which its source's log starts. The skipped
    /// offsets were never written here, so the start offset does not prove that they were committed.
    Skipped,
}

/// A summary of one replica's log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogSummary {
    /// The log start offset.
    pub start: Offset,
    /// The high watermark that the replica knows, which may be old.
    pub high_watermark: Offset,
    /// The log end offset.
    pub end: Offset,
    /// The last few leader epochs that have records, with their first offsets, oldest first.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
    /// Why the log starts where it does; `None` if the broker's release does not report that.
    pub origin: Option<Origin>,
    /// The offset that the log once reached, if the replica knows that it has lost records at its end. Such a log is
    /// called *short*.
    pub lost_end: Option<Offset>,
    /// Set if the replica is *intact*, which means that it can prove that it has lost no records since it was last in
    /// the ISR. The value is the `min.insync.replicas` that applied at that time.
    pub intact_min_isr: Option<usize>,
    /// True if the broker found this log empty when it started, and the replica was in sync at some time after this log
    /// was created. So the log is not just an empty replacement for a lost one.
    pub was_found_empty: bool,
}

impl LogSummary {
    /// Returns the leader epoch of the last record.
    pub fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.last().map(|(epoch, _)| *epoch)
    }

    /// Returns true if the replica knows that it has lost records at its end.
    pub fn is_short(&self) -> bool {
        self.lost_end.is_some()
    }

    /// Returns true if the log shows no trace of any record, like one on a new disk.
    pub fn is_blank(&self) -> bool {
        self.end == Offset(0) && !self.is_short()
    }

    /// Returns the offset below which the replica knows records to be committed.
    pub fn committed_end(&self) -> Offset {
        // If the source of a mirror has deleted its oldest records, the leader of the mirrored partition jumps ahead to
        // the source's log start offset. Its high watermark jumps too, without waiting for the followers. So that high
        // watermark does not prove that anything was committed.
        let has_only_skipped = self.origin == Some(Origin::Skipped) && self.high_watermark <= self.start;
        if has_only_skipped { Offset(0) } else { self.high_watermark }
    }

    /// Returns the offset from which `other` would have to truncate its log if this replica became the leader.
    pub fn keeps_of(&self, other: &Self) -> Offset {
        // Records below a log's start offset cannot be compared, because their leader epochs were deleted with them.
        // Treat them as equal: they were committed, and committed records are the same on all replicas.
        let deleted_there = other.start.min(self.high_watermark);
        let deleted = deleted_there.max(self.start);
        let common = self.end_of_common_epochs(other).unwrap_or(deleted);
        common.max(deleted).min(other.end)
    }

    /// Returns true if `other` would lose no record if this replica became the leader.
    pub fn covers(&self, other: &Self) -> bool {
        self.keeps_of(other) == other.end
    }

    /// Finds the latest leader epoch of which both logs have records, and returns the lower of its two end offsets. The
    /// logs are equal up to that offset (KIP-101).
    fn end_of_common_epochs(&self, other: &Self) -> Option<Offset> {
        for (epoch, _) in other.epochs.iter().rev() {
            if let Some(ours) = self.end_of_epoch(*epoch) {
                return Some(ours.min(other.end_of_epoch(*epoch)?));
            }
        }
        None
    }

    fn end_of_epoch(&self, epoch: LeaderEpoch) -> Option<Offset> {
        let position = self.epochs.iter().position(|(it, _)| *it == epoch)?;
        Some(self.epochs.get(position + 1).map_or(self.end, |(_, start)| *start))
    }

    /// Returns the replica whose log is the most complete, and a flag. The flag is true if that log has all records of
    /// the other logs. A log does not count if it diverges and is judged not to have the committed records.
    ///
    /// `last_leader` is the partition's last leader, which once had all committed records. If several logs are equal,
    /// the last leader wins, or else the first in the list.
    pub fn most_complete(logs: &[(NodeId, &Self)], last_leader: Option<NodeId>) -> Option<(NodeId, bool)> {
        let mut replicas = Vec::new();
        for &(id, log) in logs {
            replicas.push(Replica { id, log, is_last_leader: Some(id) == last_leader });
        }
        let mut unrefuted = replicas.clone();
        unrefuted.retain(|replica| !replicas.iter().any(|other| other.refutes(replica)));

        // Iterate in reverse, because `max_by_key` returns the last of several equal ranks.
        let best = replicas.iter().rev().max_by_key(|replica| replica.rank(&unrefuted))?;
        let rank = best.rank(&unrefuted);
        debug_assert!(rank.is_unrefuted || unrefuted.is_empty(), "a refuted log should be the last resort: {logs:?}");
        Some((best.id, rank.has_all))
    }
}

#[derive(Clone, Copy)]
struct Replica<'a> {
    id: NodeId,
    log: &'a LogSummary,
    is_last_leader: bool,
}

/// The criteria that make one log a better leader than another, the most important first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_unrefuted: bool,
    /// True if the log has all records of the other logs. Refuted logs do not count. A log is refuted if it diverges
    /// from another log, and that other log shows that the diverging records are not the committed ones.
    has_all: bool,
    /// The epoch of the log's last record. It is `None` for every log that has all records (`has_all`), so that such
    /// logs are not ranked by epoch. Without that rule, a log whose records have all been deleted would rank lower just
    /// because it has no epoch.
    last_epoch: Option<LeaderEpoch>,
    end: Offset,
    start: Offset,
    is_last_leader: bool,
}

impl Replica<'_> {
    fn rank(&self, unrefuted: &[Self]) -> Rank {
        let has_all = !unrefuted.is_empty() && unrefuted.iter().all(|other| self.log.covers(other.log));
        Rank {
            is_unrefuted: unrefuted.iter().any(|other| other.id == self.id),
            has_all,
            last_epoch: if has_all { None } else { self.log.last_epoch() },
            end: self.log.end,
            start: self.log.start,
            is_last_leader: self.is_last_leader,
        }
    }

    /// Returns true if the two logs diverge, and this log shows that the records of `other` after the point of
    /// divergence are not the committed ones.
    fn refutes(&self, other: &Self) -> bool {
        let has_fork = !self.log.covers(other.log) && !other.log.covers(self.log);
        if !has_fork || self.may_be_older_than(other) {
            return false;
        }
        let fork = self.log.keeps_of(other.log);
        let is_other_believed = !other.may_be_older_than(self);
        let is_ours_committed = self.log.high_watermark > fork;
        let is_theirs_committed = other.log.high_watermark > fork && is_other_believed;
        match (is_ours_committed, is_theirs_committed) {
            // Both logs have a high watermark beyond the offset where they seem to diverge. Either an unclean election
            // has discarded the records of one log, or the logs do not really diverge, and their common epochs are just
            // too old to be in the summaries. Prefer the later epoch, and then the longer log.
            (true, true) => (self.log.last_epoch(), self.log.end) > (other.log.last_epoch(), other.log.end),
            // The other branch may be committed too, if the last leader's high watermark is out of date.
            (true, false) if other.is_last_leader && is_other_believed => self.log.end > other.log.end,
            (true, false) => true,
            (false, true) => false,
            (false, false) => self.is_last_leader,
        }
    }

    /// Returns true if this log may have been restored from an old backup: it has lost records at its end, and its last
    /// epoch is older than that of `other`. A backup may have records that the replica later truncated. So neither its
    /// high watermark nor the fact that the replica was the last leader proves that its records are committed.
    fn may_be_older_than(&self, other: &Self) -> bool {
        self.log.is_short() && self.log.last_epoch() < other.log.last_epoch()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(epochs: &[(i32, i64)], high_watermark: i64, end: i64) -> LogSummary {
        let epochs = Vec::from_iter(epochs.iter().map(|(epoch, start)| (LeaderEpoch(*epoch), Offset(*start))));
        let start = epochs.first().map_or(Offset(end), |(_, start)| *start);
        LogSummary { start, high_watermark: Offset(high_watermark), end: Offset(end), epochs, ..LogSummary::default() }
    }

    fn best(logs: &[LogSummary], last_leader: i32) -> (i32, bool) {
        let logs = Vec::from_iter((1..).map(NodeId).zip(logs));
        LogSummary::most_complete(&logs, Some(NodeId(last_leader))).map(|(id, has_all)| (id.0, has_all)).unwrap()
    }

    #[test]
    fn the_longest_log_of_one_history_wins() {
        assert_eq!(best(&[log(&[], 0, 0), log(&[(0, 0)], 2, 5), log(&[(0, 0), (1, 5)], 2, 6)], 1), (3, true));
        assert_eq!(best(&[log(&[(0, 0)], 5, 5), log(&[], 9, 9)], -1), (2, true), "all records were deleted");
        assert_eq!(best(&[log(&[(0, 0)], 9, 9), log(&[], 9, 9)], 1), (2, true), "one has missed that");
    }

    #[test]
    fn the_dropped_branch_of_a_backup_does_not_beat_a_later_one() {
        let restored = LogSummary { lost_end: Some(Offset(9)), ..log(&[(0, 0)], 7, 7) };
        assert_eq!(best(&[restored.clone(), log(&[(0, 0), (1, 5)], 9, 9)], 1), (2, true));
        assert_eq!(best(&[restored, log(&[(0, 0), (1, 5)], 5, 9)], 1), (2, false));
    }

    #[test]
    fn a_later_epoch_does_not_beat_committed_records() {
        let stale = log(&[(1, 0), (2, 5)], 5, 6);
        assert_eq!(best(&[stale.clone(), log(&[(1, 0)], 10, 10)], -1), (2, true));
        assert_eq!(best(&[stale.clone(), log(&[(1, 0)], 5, 10)], 2), (2, true));
        assert_eq!(best(&[stale, log(&[(1, 0)], 5, 10)], -1), (1, false));
    }
}
