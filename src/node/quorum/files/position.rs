//! Positions in the metadata log, and how Raft entries move them.

use model::{LeaderEpoch, Offset};

use super::entry::{Entry, LogId, log_id, term};
use super::snapshot::SnapshotId;

/// Result of applying an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ApplyResult {
    /// Nothing was appended. Either the entry has no records, or its records have the wrong base offset or epoch; see
    /// [`OffsetAndEpoch::after`].
    Skipped,
    /// The entry's records were appended; the log now ends at this offset.
    Appended(Offset),
}

/// The end of a log: the offset after its last record, and that record's epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct OffsetAndEpoch {
    pub(crate) end: Offset,
    pub(crate) epoch: LeaderEpoch,
}

impl OffsetAndEpoch {
    /// Returns the id of a snapshot that ends here. Snapshot ids are ordered by epoch, then by end offset.
    pub(crate) fn id(self) -> SnapshotId {
        SnapshotId { epoch: self.epoch, end: self.end }
    }

    /// Computes the effect of applying `entry` to a log that ends at `self`. Returns the new log end and the result.
    /// The entry's records are appended if and only if they start at the log end and their epoch equals the entry's
    /// term.
    pub(crate) fn after(self, entry: &Entry) -> (Self, ApplyResult) {
        match &entry.payload {
            openraft::EntryPayload::Normal(proposal) if proposal.base == self.end && proposal.is_of(&entry.log_id) => {
                (Self { end: proposal.end, epoch: proposal.epoch }, ApplyResult::Appended(proposal.end))
            }
            _ => (self, ApplyResult::Skipped),
        }
    }
}

/// A synthetic entry is a placeholder for a whole metadata log, and its index encodes where that log ends. This many
/// low bits hold the log's end offset, and the bits above them hold its last epoch.
const OFFSET_BITS: u32 = 40;
const MAX_OFFSET: u64 = (1 << OFFSET_BITS) - 1;

/// Returns the id of a *synthetic entry*: a single Raft entry that stands for a whole metadata log, which Apache Kafka
/// or a broker has written. Equal logs have equal ids. Ids are ordered like logs in an election: by last epoch, then by
/// end offset. See [`crate::state::foreign_log`].
pub(crate) fn synthetic_log_id(position: OffsetAndEpoch) -> Option<LogId> {
    let epoch = u64::from(position.epoch.0.unsigned_abs());
    let end = position.end.0.unsigned_abs();
    (end > 0).then(|| log_id(epoch, (epoch << OFFSET_BITS) | end.min(MAX_OFFSET)))
}

/// If `id` is that of a synthetic entry (a placeholder for a whole metadata log), returns the end of that log. Returns
/// `None` for a real entry, which a leader has written.
///
/// A real entry cannot be mistaken for a synthetic one. In a synthetic id, the high bits of the index equal the term.
/// In a real id, they are below the term: they are zero, or they come from the synthetic entry that the journal starts
/// with, whose term is below that of any later leader.
pub(crate) fn synthetic_position(id: LogId) -> Option<OffsetAndEpoch> {
    let position = OffsetAndEpoch {
        end: Offset((id.index & MAX_OFFSET).cast_signed()),
        epoch: LeaderEpoch(i32::try_from(term(&id)).ok()?),
    };
    (synthetic_log_id(position) == Some(id)).then_some(position)
}
