//! Chooses the batches with which to fill the start of a hole (a range of offsets whose records are damaged). It
//! compares the answers of the *sources*: the other replicas, remote storage, and this replica's own files that were
//! set aside as unreadable. Does no I/O.
//!
//! | the batches that a source has sent | when they are taken |
//! |---|---|
//! | They have this log's leader epochs, and skip no offsets unless the topic is compacted. | They are taken at once. |
//! | They fit in the same way, but a mirror may have copied them from a compacted topic, and the replica that sent them has not committed them. | They are taken if no source has better ones. |
//! | They skip offsets, or are committed but have a leader epoch that this log does not know. | They are taken if all sources have answered, and none has records at the skipped offsets. |

use std::io;
use std::ops::Range;

use bytes::Bytes;
use model::Offset;
use model::batch::Batch;
use replication::repair::Wanted;

use super::sources::{Answer, Source};

/// Batches that may go into the hole.
pub(super) struct Found {
    pub(super) batches: Bytes,
    /// The offsets that the batches cover, including any gaps between them.
    pub(super) offsets: Range<Offset>,
}

/// What is known when no source has supplied the first wanted offset.
pub(super) struct Miss {
    /// The missing offsets: from the first wanted offset to the next one that some source may have.
    pub(super) offsets: Range<Offset>,
    /// True if a source has deleted these offsets on purpose.
    pub(super) is_deleted: bool,
    /// True if a source is being repaired itself, and may have the records afterwards.
    pub(super) awaits_repair: bool,
    /// The sources that may have these offsets but gave no usable answer, each with the reason.
    pub(super) silent: Vec<(Source, String)>,
}

/// The state of the replica with the hole, at the time when an answer arrives.
#[derive(Clone, Copy)]
pub(super) struct OwnLog {
    pub(super) start: Offset,
    pub(super) high_watermark: Offset,
    pub(super) has_mirrored_tail: bool,
}

/// The answers so far.
pub(super) struct Answers<'a> {
    wanted: &'a Wanted,
    miss: Miss,
    /// The first batches received that match the second row of the table at the top of this file.
    uncommitted: Option<Found>,
    /// The first batches received that match the third row of that table.
    inexact: Option<Found>,
    /// True if the missing offsets are the first of this log, and a replica on Apache Kafka says that its own log
    /// starts after them. Kafka does not say whether it has deleted those records or lost them.
    starts_later: bool,
}

impl Found {
    /// Returns the leading part of `batches` that fits into the hole; `None` if no batch fits.
    fn fitting(wanted: &Wanted, batches: &Bytes) -> Option<Self> {
        let usable = wanted.usable(batches)?;
        debug_assert!(usable.offsets.contains(&wanted.offsets.start), "a repair should leave no offset out");
        debug_assert!(usable.offsets.end <= wanted.offsets.end, "a repair should end within its hole");
        Some(Self { batches: batches.slice(..usable.bytes), offsets: usable.offsets })
    }

    /// Returns the end of the gap before the first batch.
    fn gap_end(&self) -> Offset {
        Batch::first(&self.batches).map_or(self.offsets.end, |batch| batch.base_offset())
    }
}

impl Miss {
    /// Adds the miss that follows this one.
    pub(super) fn extend(&mut self, next: Self) {
        debug_assert!(!self.is_deleted && !next.is_deleted, "deleted records should not count as missing");
        self.offsets.end = next.offsets.end;
        self.awaits_repair |= next.awaits_repair;
        self.silent.extend(next.silent);
    }
}

impl<'a> Answers<'a> {
    pub(super) fn new(wanted: &'a Wanted) -> Self {
        debug_assert!(!wanted.offsets.is_empty(), "only missing offsets should be asked for");
        let miss =
            Miss { offsets: wanted.offsets.clone(), is_deleted: false, awaits_repair: false, silent: Vec::new() };
        Self { wanted, miss, uncommitted: None, inexact: None, starts_later: false }
    }

    /// Records what a source (another replica, remote storage or a local file) has answered. Returns the source's
    /// batches if they can be taken at once, without asking any other source.
    pub(super) fn add(&mut self, source: Source, answer: io::Result<Answer>, own: OwnLog) -> Option<Found> {
        match answer {
            Ok(Answer::Batches(batches, high_watermark)) => return self.add_batches(&batches, high_watermark, own),
            Ok(Answer::Compacted) => {
                return Some(Found { batches: Bytes::new(), offsets: self.wanted.offsets.clone() });
            }
            Ok(Answer::MissingUpto(offset)) => self.resume_by(offset),
            Ok(Answer::RepairingUpto(offset)) => {
                self.miss.awaits_repair = true;
                self.resume_by(offset);
            }
            Ok(Answer::DeletedUpto(offset)) => {
                self.miss.is_deleted = true;
                self.resume_by(offset);
            }
            Ok(Answer::StartsAt(offset)) => {
                self.starts_later = self.wanted.offsets.start == own.start;
                self.resume_by(offset);
            }
            Err(error) => self.miss.silent.push((source, error.to_string())),
        }
        None
    }

    fn add_batches(&mut self, batches: &Bytes, high_watermark: Offset, own: OwnLog) -> Option<Found> {
        if let Some(found) = Found::fitting(self.wanted, batches) {
            // A mirror has copied these batches from another cluster, and the replica that sent them has not committed
            // them. The two replicas may have copied the offsets at different stages of that cluster's compaction, so
            // the batches may differ from the ones that this replica has lost.
            let may_differ = own.has_mirrored_tail && high_watermark < found.offsets.end;
            if !may_differ {
                return Some(found);
            }
            self.uncommitted.get_or_insert(found);
            return None;
        }
        if self.inexact.is_none() {
            // The batches skip offsets, or have a leader epoch that this log does not know, but they may still be
            // right. Offsets may be missing because the topic was compacted in the past. And this log may have lost an
            // epoch, if its epochs were rebuilt from its batches while the damaged ones were missing.
            let trusted_below = high_watermark.min(own.high_watermark);
            let lenient = Wanted { allows_gaps: true, trusted_below, ..self.wanted.clone() };
            self.inexact = Found::fitting(&lenient, batches);
        }
        if let Some(offset) = self.wanted.next_in(batches) {
            self.resume_by(offset);
        }
        None
    }

    /// Notes that a source may have the records from `offset` on. This shortens the range of offsets that counts as
    /// missing everywhere, so that it ends at `offset` at the latest. The range always keeps its first offset, so that
    /// the repair moves on even if a source names an offset that is too low.
    fn resume_by(&mut self, offset: Offset) {
        let missing = &mut self.miss.offsets;
        missing.end = missing.end.min(offset).max(missing.start.plus(1));
    }

    /// Chooses the best batches, or returns the miss. Call this once every source has been asked.
    pub(super) fn conclude(mut self) -> Result<Found, Miss> {
        if let Some(found) = self.uncommitted {
            return Ok(found);
        }
        let has_heard_all = self.miss.silent.is_empty();
        // Accept a gap only if no other source has, or may have, records within that gap.
        if let Some(found) = self.inexact
            && has_heard_all
            && found.gap_end() <= self.miss.offsets.end
        {
            return Ok(found);
        }
        if self.starts_later && has_heard_all {
            self.miss.is_deleted = true;
        }
        Err(self.miss)
    }
}

#[cfg(test)]
mod tests {
    use model::batch::{BatchBuilder, BatchSettings};
    use model::{LeaderEpoch, Timestamp};
    use replication::epochs::EpochCache;

    use super::*;

    fn batch_at(offset: i64) -> Option<Answer> {
        let settings =
            BatchSettings { base_offset: Offset(offset), leader_epoch: LeaderEpoch(3), ..Default::default() };
        let mut batch = BatchBuilder::new(settings);
        batch.append(None, None, &[], Timestamp(1));
        Some(Answer::Batches(batch.build().unwrap(), Offset(30)))
    }

    /// Says what becomes of the hole `10..20` at the start of a log. `None` is a silent source.
    fn outcome(given: [Option<Answer>; 2]) -> (&'static str, i64) {
        let wanted = Wanted {
            offsets: Offset(10)..Offset(20),
            may_begin_earlier: false,
            allows_gaps: false,
            trusted_below: Offset::NONE,
            epochs: EpochCache::from_checkpoint("0\n1\n3 0\n").unwrap(),
        };
        let own = OwnLog { start: Offset(10), high_watermark: Offset(30), has_mirrored_tail: false };
        let mut answers = Answers::new(&wanted);
        for answer in given {
            if let Some(found) = answers.add(Source::Tier, answer.ok_or(io::ErrorKind::TimedOut.into()), own) {
                return ("found", found.offsets.end.0);
            }
        }
        match answers.conclude() {
            Ok(found) => ("found", found.offsets.end.0),
            Err(miss) if miss.is_deleted => ("deleted", miss.offsets.end.0),
            Err(miss) => ("missing", miss.offsets.end.0),
        }
    }

    #[test]
    fn no_offset_is_passed_over_that_another_source_may_have() {
        let missing_upto = |offset| Some(Answer::MissingUpto(Offset(offset)));
        let starts_at = |offset| Some(Answer::StartsAt(Offset(offset)));
        assert_eq!(outcome([batch_at(15), batch_at(10)]), ("found", 11));
        assert_eq!(outcome([batch_at(15), missing_upto(20)]), ("found", 16));
        assert_eq!(outcome([batch_at(15), missing_upto(12)]), ("missing", 12));
        assert_eq!(outcome([batch_at(15), None]), ("missing", 15));
        assert_eq!(outcome([starts_at(15), missing_upto(12)]), ("deleted", 12));
        assert_eq!(outcome([starts_at(15), None]), ("missing", 15));
        assert_eq!(outcome([missing_upto(-1), None]), ("missing", 11));
    }
}
