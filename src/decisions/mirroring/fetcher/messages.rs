//! What goes into a [`Fetcher`](super::Fetcher), and what comes out.

use std::ops::Range;

use bytes::Bytes;
use model::{ErrorCode, LeaderEpoch, Offset, PartitionIndex, TopicId};

use crate::{Misfit, Tail};

/// A partition, by its topic id here.
pub type Key = (TopicId, PartitionIndex);

/// Names a partition, and the step in which it has asked for something. An outcome is ignored if the partition has
/// left that step meanwhile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ticket {
    /// The partition.
    pub key: Key,
    pub(super) turn: u64,
}

/// What is known of a partition's leaders in both clusters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leaders {
    /// The leader epoch here.
    pub epoch: LeaderEpoch,
    /// The leader epoch at the source; negative if the source does not tell.
    pub source_epoch: LeaderEpoch,
    /// True if the source has topic ids. Otherwise its epochs start over if the topic is created again.
    pub has_topic_id: bool,
}

/// The position from which a copy continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The end of the log.
    pub log_end: Offset,
    /// The offset to fetch. It is above `log_end` if the copy skips what the source has deleted.
    pub from: Offset,
    /// The leader epoch of the last record, for the source to check.
    pub last_epoch: Option<LeaderEpoch>,
}

/// The parts of the copies' logs and metadata that a fetcher's decisions depend on.
pub trait Copies {
    /// Returns the log start offset and the log end offset. The range includes the records in the tier.
    fn offsets(&self, key: Key) -> Range<Offset>;
    /// Returns the high watermark.
    fn high_watermark(&self, key: Key) -> Offset;
    /// Returns the leader epoch of the record at an offset.
    fn epoch_at(&self, key: Key, offset: Offset) -> Option<LeaderEpoch>;
    /// Returns the end offset of the largest known leader epoch up to `epoch`.
    fn end_of_epoch(&self, key: Key, epoch: LeaderEpoch) -> Offset;
    /// Returns true if the topic is compacted.
    fn is_compacted(&self, key: Key) -> bool;
    /// Returns true if the copy has records, and is known to have diverged: by its mark, or by an earlier
    /// [`Effect::Rest`] that no [`Effect::Copied`] has followed.
    fn has_diverged(&self, key: Key) -> bool;
    /// Returns the offset in the copy's [`Mark::Diverged`](crate::Mark::Diverged).
    fn diverged_mark(&self, key: Key) -> Option<Offset>;
    /// Returns the name of a rule that forbids deleting the copy's records.
    fn protecting_rule(&self, key: Key) -> Option<String>;
    /// Returns whether a gap in the source's offsets may hide a tombstone or marker.
    fn delete_risk(&self, key: Key) -> DeleteRisk;
    /// Returns true if the metadata has the effect of a prerequisite.
    fn has_stored(&self, key: Key, prerequisite: Prerequisite) -> bool;
}

/// Whether a gap in the source's offsets may hide a tombstone or marker, and what is done about it.
#[derive(Clone, Copy, Debug, Default)]
pub struct DeleteRisk {
    /// See [`Backlog::is_overtaken`](crate::Backlog::is_overtaken).
    pub is_overtaken: bool,
    /// See [`Tag::is_second_hand`](crate::Tag::is_second_hand).
    pub is_second_hand: bool,
    /// True if the operator accepts the risk, with `--skip-deleted`.
    pub is_accepted: bool,
}

/// One partition of a Fetch response.
#[derive(Clone, Debug, Default)]
pub struct Fetched {
    /// The error code.
    pub error: i16,
    /// If the logs diverge: the source's largest epoch up to the copy's last one, and the end offset of that epoch.
    pub diverging: Option<(LeaderEpoch, Offset)>,
    /// The source's log start offset.
    pub start: Offset,
    /// The source's high watermark.
    pub high_watermark: Offset,
    /// Record batches; the last one may be incomplete.
    pub records: Bytes,
}

/// The outcome of the search for a copy's last records.
#[derive(Debug)]
pub enum Found {
    /// The records, as far as they could be read.
    Tail(Tail),
    /// The disk does not have them all.
    InTier,
    /// The tier cannot be read, for this reason.
    TierFailed(String),
}

/// Why a partition is not being copied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// A temporary problem.
    Passing(String),
    /// The copy no longer fits the source.
    Lasting(Misfit),
}

impl Obstacle {
    /// Returns the obstacle for an error code of the source.
    pub fn of_code(code: i16) -> Self {
        Self::Passing(match ErrorCode::from_code(code) {
            Some(error) => format!("the source answers {}", error.name()),
            None => format!("the source answers error {code}"),
        })
    }

    /// Returns the text for users.
    pub fn text(&self) -> String {
        match self {
            Self::Passing(text) => text.clone(),
            Self::Lasting(misfit) => misfit.to_string(),
        }
    }
}

/// A change of one partition in the fetch session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionChange {
    /// Fetch from this position. The next response must list the partition, even if it has no new records.
    Begin(Position),
    /// Go on from this position.
    Advance(Position),
    /// Stop fetching the partition.
    Remove,
}

/// What the controller must store before a copy goes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prerequisite {
    /// The copy skips offsets that the source has deleted ([`Mark::Start`](crate::Mark::Start)).
    Skip {
        /// The end of the copy.
        from: Offset,
        /// The source's log start offset.
        to: Offset,
    },
    /// The copy may miss deletes, so its replicas must be compared with the source
    /// ([`Mark::MayLackTombstones`](crate::Mark::MayLackTombstones)).
    Comparison {
        /// The offset that the mark must cover.
        below: Offset,
        /// The source's high watermark. If it is higher, the mark is set to it, and so covers the whole backlog.
        source_end: Offset,
    },
    /// The topic may miss deletes for good ([`Tag::may_lack_deletes`](crate::Tag::may_lack_deletes)).
    MissedDeletes,
}

/// What must be done for a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Report that the copy is not known to fit the source, until the next [`Effect::Copied`]. A promotion must wait.
    Unproven,
    /// Report why the partition waits, or that its temporary problem is over.
    Problem(Option<String>),
    /// Report why the partition rests, and look up the source's leaders again.
    Rest(Obstacle),
    /// Report that the copy fits the source.
    Copied {
        /// The source's high watermark.
        source_end: Offset,
    },
    /// Have the leader epoch here raised above this one.
    RaiseEpoch(LeaderEpoch),
    /// Delete the records below this offset.
    Trim(Offset),
    /// Let the copy's own retention delete the records below this offset.
    Release(Offset),
    /// Have the controller store a [`Mark::Diverged`](crate::Mark::Diverged) with this offset. This needs no reply: if
    /// the mark is missing, the next attempt to fetch asks for it again.
    Mark(Offset),
    /// Have the controller remove that mark. Reply with [`Reply::Unmarked`].
    Unmark,
    /// Look for a sign that the source's broker is cut off from its cluster. Reply with [`Reply::Split`].
    CheckSplit,
    /// Ask for the source's log start offset, on the connection for fetches. Reply with [`Reply::Start`].
    ListStart,
    /// Have the controller store this. Reply with [`Reply::Stored`] before the next fetch.
    Store(Prerequisite),
    /// Append these batches. Reply with [`Reply::Appended`] or [`Reply::NoRoom`] before the next fetch.
    Append(Position, Bytes),
}

/// The outcome of an [`Effect`].
#[derive(Debug)]
pub enum Reply {
    /// The attempt to remove the mark has ended, with or without success.
    Unmarked,
    /// The evidence, if the broker may be cut off, or if that could not be checked.
    Split(Option<String>),
    /// The source's log start offset, or an error code.
    Start(Result<Offset, i16>),
    /// `Ok` if [`Copies::has_stored`] is true.
    Stored(Result<(), Obstacle>),
    /// The outcome of the append.
    Appended(Result<(), Obstacle>),
    /// Nothing was appended, because the disk of this broker is full.
    NoRoom(i32),
}
