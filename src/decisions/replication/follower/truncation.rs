//! What a truncation costs a follower, and whether it may object to it.
//!
//! Apache Kafka's followers always obey. A leader that has lost records without knowing it then empties the good copies.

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

/// How far a log's leader epochs can be compared with those of its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogKind {
    /// Equal logs have equal epochs.
    Plain,
    /// A leader that has copied a compacted log lacks the epochs of which no record was left.
    Compacted,
    /// The source of the mirror has the records, and decides.
    Mirrored,
}

/// What a follower would lose.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cost {
    /// Only records that are not committed, or that it will fetch again.
    Nothing,
    /// These committed records, which another election can still save. The follower keeps them and objects, until the
    /// controller overrules it. The range is empty if they are deleted ones, which the leader would bring back.
    Avoidable(Range<Offset>),
    /// These committed records, in whose place the leader has committed others.
    Unavoidable(Range<Offset>),
}

impl Truncation {
    /// Returns what `log` would lose.
    pub fn cost(&self, log: &impl LogView, kind: LogKind) -> Cost {
        let committed = log.high_watermark();
        // No leader has had such an epoch, so the fault is in this log.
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
