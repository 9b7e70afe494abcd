//! What readers see of a log: its [`Head`] (where it starts, and what it has lost), its segments and its end.
//!
//! The three change together atomically, and no change waits for a disk.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use host::sync::RwLock;
use model::Offset;
use replication::head::Head;

use super::segment::Segment;

/// Sorted by base offset, and never empty. The last one is the active segment.
pub(super) type Segments = Arc<[Arc<Segment>]>;

/// The log end offset and its position in the active segment.
#[derive(Clone, Copy, Debug)]
pub(super) struct LogEnd {
    /// The log end offset.
    pub(super) end: Offset,
    /// The base offset of the active segment.
    pub(super) base: Offset,
    /// The size of the active segment up to `end`, in bytes.
    pub(super) size: u64,
}

/// A log at one moment.
#[derive(Debug)]
pub(super) struct Shape {
    pub(super) head: Head,
    pub(super) segments: Segments,
    pub(super) end: LogEnd,
}

impl Shape {
    fn local_start(&self) -> Offset {
        self.head.start.max(self.segments[0].base)
    }
}

/// The published [`Shape`]. No method returns a guard, so no caller can hold up a change.
#[derive(Debug)]
pub(super) struct View {
    shape: RwLock<Shape>,
    /// Copies for readers that take no lock.
    start: AtomicI64,
    local_start: AtomicI64,
    high_watermark: AtomicI64,
    truncations: AtomicU64,
}

impl View {
    pub(super) fn new(shape: Shape, high_watermark: Offset) -> Self {
        let view = Self {
            shape: RwLock::new(shape),
            start: 0.into(),
            local_start: 0.into(),
            high_watermark: high_watermark.0.into(),
            truncations: 0.into(),
        };
        view.publish(|_| {});
        view
    }

    /// Changes the shape in one step, and keeps the high watermark within it. Only `change.rs` may change the head.
    pub(super) fn publish(&self, change: impl FnOnce(&mut Shape)) {
        let mut shape = self.shape.write();
        change(&mut shape);
        debug_assert!(shape.segments.is_sorted_by(|a, b| a.base < b.base), "the segments should be in order");
        self.high_watermark.fetch_min(shape.end.end.0, Ordering::SeqCst);
        // Only committed records are deleted from the disk, so the high watermark is at least the local start offset.
        self.high_watermark.fetch_max(shape.local_start().0, Ordering::SeqCst);
        self.local_start.store(shape.local_start().0, Ordering::Release);
        self.start.store(shape.head.start.0, Ordering::Release);
    }

    /// Replaces the segments at the indexes `old` by `new`. Returns the replaced ones.
    pub(super) fn splice(&self, old: Range<usize>, new: &[Arc<Segment>]) -> Vec<Arc<Segment>> {
        let mut segments = self.segments().to_vec();
        let replaced = segments.splice(old, new.iter().cloned()).collect();
        self.publish(|shape| shape.segments = segments.into());
        replaced
    }

    /// Makes an empty segment the active one.
    pub(super) fn roll(&self, active: Arc<Segment>) {
        let base = active.base;
        let mut segments = self.segments().to_vec();
        segments.push(active);
        self.publish(|shape| {
            shape.segments = segments.into();
            shape.end = LogEnd { end: shape.end.end, base, size: 0 };
        });
    }

    /// Shows appended batches to readers.
    pub(super) fn extend(&self, end: LogEnd) {
        self.shape.write().end = end;
    }

    /// Raises the high watermark, at most to the end. Returns true if it has moved.
    pub(super) fn commit(&self, offset: Offset) -> bool {
        let shape = self.shape.read();
        let offset = offset.min(shape.end.end).0;
        self.high_watermark.fetch_max(offset, Ordering::SeqCst) < offset
    }

    /// Counts a truncation. A reader compares the count before and after its read, to tell whether the bytes that it
    /// has read may have changed.
    pub(super) fn count_truncation(&self) {
        self.truncations.fetch_add(1, Ordering::AcqRel);
    }

    pub(super) fn truncations(&self) -> u64 {
        self.truncations.load(Ordering::Acquire)
    }

    pub(super) fn head(&self) -> Head {
        self.shape.read().head.clone()
    }

    pub(super) fn lost_end(&self) -> Option<Offset> {
        let shape = self.shape.read();
        shape.head.lost_end(shape.end.end)
    }

    pub(super) fn start(&self) -> Offset {
        Offset(self.start.load(Ordering::Acquire))
    }

    pub(super) fn local_start(&self) -> Offset {
        Offset(self.local_start.load(Ordering::Acquire))
    }

    pub(super) fn high_watermark(&self) -> Offset {
        Offset(self.high_watermark.load(Ordering::Acquire))
    }

    pub(super) fn end(&self) -> LogEnd {
        self.shape.read().end
    }

    pub(super) fn segments(&self) -> Segments {
        self.shape.read().segments.clone()
    }

    pub(super) fn active(&self) -> Arc<Segment> {
        let shape = self.shape.read();
        shape.segments[shape.segments.len() - 1].clone()
    }

    /// Returns the segment whose range includes `offset`, or the first segment if `offset` lies below all of them. Also
    /// returns the base offset of the following segment, if there is one.
    pub(super) fn segment_with(&self, offset: Offset) -> (Arc<Segment>, Option<Offset>) {
        let shape = self.shape.read();
        let at = index_of(&shape.segments, offset);
        (shape.segments[at].clone(), shape.segments.get(at + 1).map(|next| next.base))
    }

    /// Returns the segment that may contain `offset`, and all later segments.
    pub(super) fn segments_from(&self, offset: Offset) -> Vec<Arc<Segment>> {
        let shape = self.shape.read();
        shape.segments[index_of(&shape.segments, offset)..].to_vec()
    }
}

/// Returns the index of the segment that may contain `offset`. All segments before it end at or below `offset`.
pub(super) fn index_of(segments: &[Arc<Segment>], offset: Offset) -> usize {
    segments.partition_point(|segment| segment.base <= offset).saturating_sub(1)
}
