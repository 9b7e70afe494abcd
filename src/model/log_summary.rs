//! Compares the logs of a partition's replicas, to find the most complete one (KIP-966).
//!
//! The latest leader epoch does not decide: a leader commits records of earlier epochs without writing one of its own,
//! while a replica that was down may have uncommitted records of an epoch in between.

use crate::{LeaderEpoch, NodeId, Offset};

/// What one replica has.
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
    /// True if the replica knows that it has lost committed records at its end.
    pub was_cut: bool,
    /// True if the log is empty because its records were set aside. So its disk is not a new one.
    pub was_emptied: bool,
}

impl LogSummary {
    /// Returns the leader epoch of the last record.
    pub fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.last().map(|(epoch, _)| *epoch)
    }

    /// Returns the offset from which `other` would lose its records if this replica led.
    pub fn keeps_of(&self, other: &Self) -> Offset {
        let end_of = |log: &Self, at: usize| log.epochs.get(at + 1).map_or(log.end, |(_, start)| *start);
        let common = other.epochs.iter().enumerate().rev().find_map(|(theirs, (epoch, _))| {
            let ours = self.epochs.iter().position(|(it, _)| it == epoch)?;
            Some(end_of(self, ours).min(end_of(other, theirs)))
        });
        let deleted = other.start.min(self.high_watermark).max(self.start);
        common.unwrap_or(deleted).max(deleted).min(other.end)
    }

    fn covers(&self, other: &Self) -> bool {
        self.keeps_of(other) == other.end
    }

    /// Returns the most complete of `logs`, and true if it has every record of the others that may be committed. The
    /// `last_leader` has had all committed records. Of equal logs, it wins, and then the first.
    pub fn most_complete(logs: &[(NodeId, &Self)], last_leader: Option<NodeId>) -> Option<(NodeId, bool)> {
        let is_last_leader = |id: NodeId| Some(id) == last_leader;
        let is_refuted = |(id, log): (NodeId, &Self)| {
            let mut diverging = logs.iter().filter(|(_, other)| !other.covers(log) && !log.covers(other));
            diverging.any(|(other_id, other)| {
                let fork = other.keeps_of(log);
                match (log.high_watermark > fork, other.high_watermark > fork) {
                    // An unclean election has given one of them up, or their common epochs are too old to be listed.
                    (true, true) => (other.last_epoch(), other.end) > (log.last_epoch(), log.end),
                    (false, false) => is_last_leader(*other_id),
                    (_, is_other_committed) => is_other_committed && (!is_last_leader(id) || other.end > log.end),
                }
            })
        };
        let left = Vec::from_iter(logs.iter().copied().filter(|it| !is_refuted(*it)));
        let has_all = |log: &Self| !left.is_empty() && left.iter().all(|(_, other)| log.covers(other));
        let best = logs.iter().rev().max_by_key(|(id, log)| {
            // A log whose records are all deleted has no epoch, and must not lose to one that would bring them back.
            let epoch = log.last_epoch().filter(|_| !has_all(log));
            (!is_refuted((*id, log)), has_all(log), epoch, log.end, log.start, is_last_leader(*id))
        });
        best.map(|(id, log)| (*id, has_all(log)))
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
    fn a_later_epoch_does_not_beat_committed_records() {
        let stale = log(&[(1, 0), (2, 5)], 5, 6);
        assert_eq!(best(&[stale.clone(), log(&[(1, 0)], 10, 10)], -1), (2, true));
        assert_eq!(best(&[stale.clone(), log(&[(1, 0)], 5, 10)], 2), (2, true));
        assert_eq!(best(&[stale, log(&[(1, 0)], 5, 10)], -1), (1, false));
    }
}
