//! Tracks the damage in a log, and repairs it.
//!
//! A disk can corrupt or lose bytes in the middle of a log. Cutting the log off there would discard all later records,
//! and passing over the bytes would hide the loss from consumers. Instead, the log keeps its good batches, remembers
//! which offsets are missing, and gets those from another replica. A segment goes through these states:
//!
//! ```text
//! sound --a read or a check fails--> suspect --Mending--> sound, or with holes --Filling--> sound
//! ```
//!
//! A *suspect* segment is waiting to be examined. A [`Mending`] examines it, and needs no other replica. The mending
//! copies the segment without its damaged bytes, and begins a new segment after each range of offsets that it leaves
//! out. So a [`Hole`], a range of missing offsets, always lies between a segment's last batch and the next segment,
//! where the next startup finds it again. No read passes over a hole. A [`Filling`] closes the hole with batches from
//! elsewhere.
//!
//! For example, brokers 1, 2 and 3 have a segment with offsets 1000 to 1999. On broker 2, a bit flips in the records of
//! the batch with offsets 1400 to 1449.
//!
//! 1. The scrubber on broker 2 finds the wrong checksum, and marks segment 1000 as suspect.
//! 2. A mending replaces the segment with two: segment 1000 with offsets 1000 to 1399, and segment 1450 with offsets
//!    1450 to 1999. The old file is kept as an `*.aside` file.
//! 3. Offsets 1400 to 1449 are now a hole. Broker 2 can read the records on both sides, but a read from offset 1400
//!    fails instead of jumping to 1450.
//! 4. Broker 2 fetches the missing batch from broker 1. A filling writes the batch as segment 1400, and the log is
//!    sound again.
//!
//! If the bit had flipped in the batch's leader epoch, which the checksum does not cover, the mending would have
//! restored that field, and there would be no hole.
//!
//! | step | modules |
//! |---|---|
//! | read bytes that may be wrong | `window` |
//! | check one batch | `walk`; `ahead` checks an offset gap before the batch |
//! | check a segment and its indexes | `survey`; `aborted` checks the `.txnindex` |
//! | notice damage | `on_read`, `watcher` and `check` (the scrubber) while running; `at_load` and `torn` at startup |
//! | repair a segment without another replica | `mending`, `rewrite` |
//! | close a hole | `filling`, `salvage`, and then `replay` for the producer state |
//! | keep evidence on disk | `gap_file` for which gaps are holes, `aside` for the removed bytes |

pub(super) mod aborted;
mod ahead;
mod aside;
pub(super) mod at_load;
mod check;
mod filling;
pub(super) mod gap_file;
mod mending;
mod on_read;
mod replay;
pub(super) mod rewrite;
mod salvage;
mod survey;
pub(super) mod surviving;
pub(super) mod torn;
mod walk;
mod watcher;
mod window;

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::SeqCst};

use host::sync::Mutex;
use model::{Offset, Timestamp};

pub(super) use aside::Holding;
pub use aside::SetAside;
pub use check::{Check, CheckStep, CheckedBatch, Source};
pub use filling::Filling;
pub(super) use gap_file::GAP_FILE;
use gap_file::GapFile;
pub use mending::{Mended, Mending, MendingStep};
pub(super) use replay::REPLAYED_HOLES;
pub use salvage::Salvaged;
pub(super) use watcher::SegmentWatcher;

use super::segment::Segment;
use super::{Log, StorageError, Writer};

/// Offsets whose records this replica has lost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hole {
    /// The offsets.
    pub offsets: Range<Offset>,
    /// The progress of the search for these records on other replicas.
    pub search: Search,
}

/// The state of the search for the records of a hole.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Search {
    /// The leader has not answered yet.
    #[default]
    New,
    /// The leader lacks the records too, and another replica has not answered yet or is being repaired.
    Waiting,
    /// No replica has them.
    Lost,
}

/// What is wrong with one segment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Condition {
    /// The start of the hole that ends at the next segment.
    pub(super) missing_from: Option<Offset>,
    pub(super) search: Search,
    pub(super) is_suspect: bool,
    /// True if the disk has returned wrong bytes. The page cache may still have the right ones, so the segment must be
    /// rewritten even if it looks sound on the next read.
    pub(super) must_be_rewritten: bool,
    /// True if the segment is suspect because the disk has refused a read.
    pub(super) had_read_error: bool,
}

/// The part of a log's state that concerns damage, besides the [`Condition`] of each segment.
#[derive(Debug)]
pub(super) struct Damage {
    /// Set once damage is found or suspected in any segment. While it is false, queries for damage need not look
    /// through the segments.
    may_exist: AtomicBool,
    gaps: Mutex<GapFile>,
    /// Held while `gaps` are written.
    storing_gaps: Mutex<()>,
    /// [`GapFile::replay_from`] without a lock; `i64::MAX` for `None`.
    replay_from: AtomicI64,
    set_aside: Mutex<Vec<SetAside>>,
    salvage: Mutex<salvage::Progress>,
    /// True if the producer state may have been restored as if the holes were empty.
    may_have_replayed_holes: AtomicBool,
    /// True if recovery has removed bytes from the end of the log.
    pub(super) was_cut_at_load: AtomicBool,
    /// See [`Log::note_has_been_in_sync`].
    pub(super) has_been_in_sync: AtomicBool,
    /// True once corruption has been reported at error level.
    pub(super) is_reported: AtomicBool,
}

impl Default for Damage {
    fn default() -> Self {
        Self {
            may_exist: false.into(),
            gaps: Mutex::default(),
            storing_gaps: Mutex::default(),
            replay_from: i64::MAX.into(),
            set_aside: Mutex::default(),
            salvage: Mutex::default(),
            may_have_replayed_holes: false.into(),
            was_cut_at_load: false.into(),
            has_been_in_sync: false.into(),
            is_reported: false.into(),
        }
    }
}

impl Segment {
    pub(super) fn is_sound(&self) -> bool {
        *self.condition.lock() == Condition::default()
    }

    pub(super) fn missing_from(&self) -> Option<Offset> {
        self.condition.lock().missing_from
    }

    pub(super) fn set_missing_from(&self, missing_from: Option<Offset>) {
        debug_assert!(missing_from.is_none_or(|from| from >= self.base), "a hole should not begin before its segment");
        let mut condition = self.condition.lock();
        if condition.missing_from != missing_from {
            *condition = Condition { missing_from, search: Search::New, ..*condition };
        }
    }
}

/// The damage of a log, and what its repair needs.
#[derive(Clone, Copy)]
pub struct Repair<'a> {
    pub(super) log: &'a Log,
}

impl Repair<'_> {
    /// Returns true if a segment is suspect, the log has a hole, or its producer state must be restored.
    pub fn has_damage(&self) -> bool {
        self.has_suspects() || !self.holes().is_empty() || self.producers_invalid_from().is_some()
    }

    /// Returns true if a segment waits for [`Mending::begin`].
    pub fn has_suspects(&self) -> bool {
        self.first_suspect().is_some()
    }

    /// Returns the `.log` file of the first suspect segment.
    pub fn first_suspect_path(&self) -> Option<std::path::PathBuf> {
        self.first_suspect().map(|segment| segment.path(super::files::LOG))
    }

    /// Returns the base offset of the first suspect segment.
    pub fn first_suspect_base(&self) -> Option<Offset> {
        self.first_suspect().map(|segment| segment.base)
    }

    /// Returns the number of suspect segments.
    pub fn suspect_count(&self) -> usize {
        self.log.view.segments().iter().filter(|segment| segment.condition.lock().is_suspect).count()
    }

    /// Returns true if a segment is waiting to be examined because a read of it failed with a disk error. The same read
    /// may work the next time.
    pub(super) fn has_read_errors(&self) -> bool {
        self.log.view.segments().iter().any(|segment| segment.condition.lock().had_read_error)
    }

    /// Returns true if the disk has refused a read of this log. A later read of those records may still succeed.
    pub fn has_had_read_errors(&self) -> bool {
        self.log.partition_dir.had_read_error.load(SeqCst) || !self.unreadable_files().is_empty()
    }

    fn first_suspect(&self) -> Option<Arc<Segment>> {
        if !self.log.damage.may_exist.load(SeqCst) && !self.log.partition_dir.had_read_error.load(SeqCst) {
            return None;
        }
        self.log.view.segments().iter().find(|segment| segment.condition.lock().is_suspect).cloned()
    }

    /// Returns the holes above the log start offset, in order.
    pub fn holes(&self) -> Vec<Hole> {
        if !self.log.damage.may_exist.load(SeqCst) {
            return Vec::new();
        }
        let segments = self.log.view.segments();
        let start = self.log.start_offset();
        let mut holes = Vec::new();
        for (segment, next) in segments.iter().zip(&segments[1..]) {
            let condition = *segment.condition.lock();
            let Some(from) = condition.missing_from else { continue };
            let offsets = from.max(start)..next.base;
            if !offsets.is_empty() {
                holes.push(Hole { offsets, search: condition.search });
            }
        }
        holes
    }

    /// Records the state of the search for the hole that includes `offset`.
    pub fn set_search(&self, offset: Offset, search: Search) {
        let (segment, _) = self.log.view.segment_with(offset);
        let mut condition = segment.condition.lock();
        condition.search = if condition.missing_from.is_some() { search } else { Search::New };
    }

    /// Marks the offsets between `from` and the first local segment as lost (a [`Hole`]), so that they get repaired.
    /// The caller has found that remote storage lacks these offsets, which a tiered log cannot tell by itself.
    pub fn report_missing_head(&self, from: Offset, now: Timestamp) -> Result<(), StorageError> {
        let mut writer = self.log.writer.lock();
        self.log.check(&writer)?;
        if (self.log.start_offset()..self.log.first_segment_base()).contains(&from) {
            self.split_hole(&mut writer, from, now)?;
        }
        Ok(())
    }

    /// Marks a segment as suspect, so that it will be examined, and aborts a running compaction.
    pub(super) fn suspect(&self, segment: &Segment) {
        if !std::mem::replace(&mut segment.condition.lock().is_suspect, true) {
            self.log.compaction.abort();
        }
        self.announce_damage();
    }

    /// Marks the segment as suspect if `error` is a corruption error. Returns `error` unchanged.
    pub(super) fn blame(&self, segment: &Segment, error: io::Error) -> io::Error {
        if super::error::is_corruption(&error) {
            self.suspect(segment);
        }
        error
    }

    /// Signals that the log may have damage. Call this after marking a segment as damaged or as lacking records.
    /// Otherwise the damage may never be repaired.
    pub(super) fn announce_damage(&self) {
        self.log.damage.may_exist.store(true, SeqCst);
        self.log.disk.has_damage.set();
    }

    /// Lets the cleaner try this log again, and lets new corruption be logged again. Called after damage was repaired
    /// or deleted.
    pub(super) fn note_repair(&self) {
        self.log.compaction.set_uncleanable(None);
        self.log.damage.is_reported.store(false, SeqCst);
    }

    /// Returns an empty segment with the base offset `offset`, and creates it if needed. The segment stands in for the
    /// lost records from `offset` to the next segment. `offset` must lie in a hole, or below the first segment.
    pub(super) fn split_hole(&self, writer: &mut Writer, offset: Offset, now: Timestamp) -> io::Result<Arc<Segment>> {
        let (neighbour, _) = self.log.view.segment_with(offset);
        if neighbour.base == offset {
            return Ok(neighbour);
        }
        self.change_gaps(|gaps| gaps.hole_ends.extend([offset]))?;
        let empty = Arc::new(Segment::create(&self.log.partition_dir, offset, now, None)?);
        empty.sync()?;
        empty.close_file();
        empty.set_missing_from(Some(offset));
        writer.unsynced.files = true;
        let at = self.log.view.segments().partition_point(|segment| segment.base < offset);
        self.log.view.splice(at..at, std::slice::from_ref(&empty));
        if at == 0 {
            // A repair will put records below the old first segment, and remote storage lacks those records. So forget
            // the highest remote offset. Retention takes all local segments below that offset to be uploaded, and could
            // delete the repaired records.
            *self.log.highest_remote.lock() = None;
        }
        if neighbour.missing_from() == Some(offset) {
            neighbour.set_missing_from(None);
        }
        self.announce_damage();
        Ok(empty)
    }
}
