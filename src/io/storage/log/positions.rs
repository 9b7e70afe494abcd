//! Remembers boundaries between a segment's batches, so that reads can be planned without reading the file. Some
//! boundaries come from appends, and others are *bookmarks*: the places at which reads have ended. The offset index
//! cannot serve this purpose, because it lacks the first offset of its batches.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, Weak};

use host::sync::Mutex;
use host::system::PerProcess;
use model::{Offset, Timestamp};

use super::recent::Recent;
use super::segment::Segment;

/// Of the batch boundaries that appends create, one is remembered about every this many bytes. Each boundary in between
/// lies less than this far after a remembered one.
pub(super) const SPACING: u64 = 64 << 10;
/// The number of newest boundaries that are all kept. The high watermark is usually among them.
const NEWEST: usize = 32;
/// The maximum number of bookmarks per segment. Readers at the same offset share one bookmark.
const BOOKMARKS: usize = 16;
/// Spaced boundaries are counted and forgotten in blocks of this many.
const BLOCK: usize = 16;
/// Limits the batch boundaries that all segments together remember, in blocks of [`BLOCK`] boundaries. At this limit
/// they take 4 MiB of memory, and cover at least the last 16 GiB that were appended.
const MAX_BLOCKS: usize = 16 << 10;

/// The owner of each block, oldest first.
static BLOCKS: PerProcess<Mutex<VecDeque<Weak<Segment>>>> = PerProcess::new(Mutex::default);

/// A position between two batches. The batches before it end below `offset`, and no later one does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Boundary {
    pub(super) offset: Offset,
    pub(super) position: u64,
}

/// The known boundaries of one segment.
#[derive(Debug, Default)]
pub(super) struct Positions {
    spaced: VecDeque<Boundary>,
    newest: VecDeque<Boundary>,
    /// The ends of reads, each with the number of readers that have not continued from there yet.
    bookmarks: VecDeque<(Boundary, u32)>,
    /// The batches that were recently written or verified.
    pub(super) recent: Recent,
    /// Changes with each truncation.
    version: u64,
}

impl Segment {
    /// Notes the end of an appended batch.
    pub(super) fn mark_end(self: &Arc<Self>, end: Boundary) {
        let fills_block = self.positions.lock().push(end);
        if !fills_block {
            return;
        }
        let oldest = {
            let blocks = BLOCKS.get();
            let mut blocks = blocks.lock();
            let oldest = if blocks.len() < MAX_BLOCKS { None } else { blocks.pop_front() };
            blocks.push_back(Arc::downgrade(self));
            oldest
        };
        if let Some(segment) = oldest.and_then(|segment| segment.upgrade()) {
            segment.positions.lock().forget_block();
        }
    }
}

impl Positions {
    /// Returns true if `end` completes a block.
    fn push(&mut self, end: Boundary) -> bool {
        if self.newest.len() == NEWEST {
            self.newest.pop_front();
        }
        self.newest.push_back(end);
        if end.position < self.spaced.back().map_or(0, |last| last.position) + SPACING {
            return false;
        }
        self.spaced.push_back(end);
        self.spaced.len().is_multiple_of(BLOCK)
    }

    fn forget_block(&mut self) {
        self.spaced.drain(..BLOCK.min(self.spaced.len()));
        if self.spaced.len() < self.spaced.capacity() / 2 {
            self.spaced.shrink_to_fit();
        }
    }

    /// Frees the memory that only the active segment needs.
    pub(super) fn seal(&mut self) {
        self.newest = VecDeque::new();
        self.spaced.shrink_to_fit();
    }

    /// Forgets all boundaries. Reads that are in progress can no longer leave a bookmark.
    pub(super) fn clear(&mut self) {
        *self = Self { version: self.version + 1, ..Self::default() };
    }

    /// Returns the value for [`Positions::leave_bookmark`]. Take it before the read.
    pub(super) fn version(&self) -> u64 {
        self.version
    }

    /// Returns the position of `offset`, if one of the newest batches ends just before it.
    pub(super) fn of(&self, offset: Offset) -> Option<u64> {
        self.newest.iter().rfind(|boundary| boundary.offset == offset).map(|boundary| boundary.position)
    }

    /// Returns the last batch boundary at or before `position`, if it is known. If `may_fall_short` is true, an earlier
    /// boundary is good enough, up to [`SPACING`] bytes before the exact one.
    pub(super) fn floor(&self, position: u64, may_fall_short: bool) -> Option<Boundary> {
        let floor = |boundaries: &VecDeque<Boundary>| {
            boundaries
                .get(boundaries.partition_point(|boundary| boundary.position <= position).checked_sub(1)?)
                .copied()
        };
        floor(&self.newest).or_else(|| floor(&self.spaced).filter(|_| may_fall_short))
    }

    /// Leaves a bookmark at `end` for one more reader, unless the positions were cleared since `version` was taken.
    pub(super) fn leave_bookmark(&mut self, end: Boundary, version: u64) {
        if version != self.version {
            return;
        }
        if let Some((_, readers)) = self.bookmarks.iter_mut().find(|(boundary, _)| *boundary == end) {
            *readers = readers.saturating_add(1);
            return;
        }
        if self.bookmarks.len() == BOOKMARKS {
            self.bookmarks.pop_front();
        }
        self.bookmarks.push_back((end, 1));
    }

    /// Notes that a read has found these batches intact, unless the positions were cleared since `version` was taken.
    pub(super) fn note_checked(&mut self, bytes: Range<u64>, now: Timestamp, version: u64) {
        if version == self.version && !bytes.is_empty() {
            self.recent.note(bytes, now);
        }
    }

    /// Returns the file position of `offset` if an earlier read has ended there. The position is returned only once for
    /// each read that has ended there.
    pub(super) fn take_bookmark(&mut self, offset: Offset) -> Option<u64> {
        let at = self.bookmarks.iter().position(|(boundary, _)| boundary.offset == offset)?;
        let (Boundary { position, .. }, ref mut readers) = *self.bookmarks.get_mut(at)?;
        *readers -= 1;
        if *readers == 0 {
            self.bookmarks.remove(at);
        }
        Some(position)
    }
}
