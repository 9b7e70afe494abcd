//! Decides whether a truncation would remove committed records from a follower, and whether the follower may refuse it.
//!
//! Apache Kafka's followers always truncate when the leader says so. If the leader has lost records without knowing it,
//! the intact replicas then lose those records too.

use std::ops::Range;

use model::{LeaderEpoch, Offset};

use super::LogView;

/// A [`FollowerStep::Truncate`](super::FollowerStep::Truncate), with the response that has caused it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Truncation {
    /// The offset to truncate to.
    pub to: Offset,
    /// The current leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// The end offset of the diverging epoch on the leader, or else its log end offset.
    pub leader_end: Offset,
    /// The leader's high watermark; -1 if it is not known.
    pub leader_high_watermark: Offset,
}

/// The kind of a log, which determines how far its leader epochs can be compared with the leader's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogKind {
    /// An ordinary log. Replicas with the same records have the same leader epochs.
    Plain,
    /// A compacted log. The leader may lack some epochs without having lost records: if it replicated the log after a
    /// compaction, it never saw the epochs whose records were all removed.
    Compacted,
    /// A log that a mirror copies from another cluster. That cluster has the records and decides what the log contains,
    /// so a truncation loses nothing.
    Mirrored,
}

/// The records that a follower would lose in a truncation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cost {
    /// Only uncommitted records, or records that the follower will fetch again.
    Nothing,
    /// The follower would lose the committed records at these offsets, but electing another leader can still save them.
    /// So the follower refuses to truncate, unless the controller decides that it must.
    ///
    /// The range is empty if the follower has already deleted these records. The truncation is still harmful then,
    /// because the leader would bring back offsets that were deleted.
    Avoidable(Range<Offset>),
    /// The committed records at these offsets. The leader has already committed other records in their place.
    Unavoidable(Range<Offset>),
}

impl Truncation {
    /// Returns what `log` would lose.
    pub fn cost(&self, log: &impl LogView, kind: LogKind) -> Cost {
        let committed = log.high_watermark();
        // No leader has had an epoch above the current one. So if this follower's log has such an epoch, the damage is
        // in this log, not in the leader's.
        let has_damaged_epoch = log.latest_epoch() > Some(self.leader_epoch);
        let may_have_all = match kind {
            LogKind::Plain => has_damaged_epoch && self.leader_end >= committed,
            LogKind::Compacted => self.leader_end >= committed,
            LogKind::Mirrored => true,
        };
        if self.to >= committed || may_have_all {
            return Cost::Nothing;
        }
        let offsets = self.to.max(log.start())..committed;
        if self.leader_high_watermark > self.to { Cost::Unavoidable(offsets) } else { Cost::Avoidable(offsets) }
    }
}
