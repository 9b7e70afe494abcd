//! An index of the completely uploaded segments by their offsets. A search stays cheap even if the segments differ
//! widely in length.

use std::collections::{BTreeMap, BTreeSet};

use model::{Offset, Uuid};

use crate::segment::SegmentMetadata;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Finished {
    starts: BTreeSet<(Offset, Uuid)>,
    /// The same entries as `starts`, grouped by segment length ([`length_class`]), which keeps searches short. For
    /// example, a segment with at most 1,024 offsets can contain offset 5,000 only if it starts after offset 3,976.
    classes: BTreeMap<u64, BTreeSet<(Offset, Uuid)>>,
}

/// Returns the number of the segment's offsets, rounded up to a power of two.
fn length_class(segment: &SegmentMetadata) -> u64 {
    (segment.end_offset.0.abs_diff(segment.start_offset.0) + 1).next_power_of_two()
}

impl Finished {
    pub fn insert(&mut self, segment: &SegmentMetadata) {
        let key = (segment.start_offset, segment.id.id);
        self.starts.insert(key);
        self.classes.entry(length_class(segment)).or_default().insert(key);
    }

    pub fn remove(&mut self, segment: &SegmentMetadata) {
        let key = (segment.start_offset, segment.id.id);
        self.starts.remove(&key);
        if let Some(class) = self.classes.get_mut(&length_class(segment)) {
            class.remove(&key);
        }
    }

    /// Returns all segments that contain `offset`. The result may also include a few that end before it.
    pub fn around(&self, offset: Offset) -> impl Iterator<Item = Uuid> {
        self.classes.iter().flat_map(move |(length, class)| {
            let lowest = Offset(offset.0.saturating_sub_unsigned(length - 1));
            class.range((lowest, Uuid::ZERO)..).take_while(move |(start, _)| *start <= offset).map(|(_, id)| *id)
        })
    }

    /// Returns the segments that start above `offset` and below `end`, in order.
    pub fn between(&self, offset: Offset, end: Offset) -> impl Iterator<Item = Uuid> {
        let above = self.starts.range((offset.plus(1), Uuid::ZERO)..);
        above.take_while(move |(start, _)| *start < end).map(|(_, id)| *id)
    }
}
