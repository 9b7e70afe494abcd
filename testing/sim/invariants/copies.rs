//! The invariant of tiered storage: a record leaves a replica's disk only after its copy is recorded.

use std::collections::BTreeMap;
use std::ops::Range;

use model::Uuid;
use model::batch::{Batch, payload};
use tiering::{Record, SegmentState};

use super::commits::Key;

/// What the committed records of `__remote_log_metadata` say.
#[derive(Default)]
pub struct Copies(BTreeMap<Uuid, Copy>);

struct Copy {
    of: Key,
    offsets: Range<i64>,
    /// Each replica of the metadata reports the same records again, so a state is never taken back.
    is_finished: bool,
    is_deleted: bool,
}

impl Copies {
    /// Notes a committed batch of `__remote_log_metadata`.
    pub fn add(&mut self, batch: &Batch<'_>) {
        let payload = payload(batch, usize::MAX).expect("the batch is intact");
        let values = payload.records().map(|record| record.expect("the batch is intact").value.unwrap_or_default());
        for record in values.filter_map(|value| Record::decode(value).expect("a broker has written the record")) {
            match record {
                Record::Segment(segment) => {
                    let of = (segment.id.topic_id, segment.id.partition.partition.0);
                    let offsets = segment.start_offset.0..segment.end_offset.0 + 1;
                    self.0.entry(segment.id.id).or_insert(Copy { of, offsets, is_finished: false, is_deleted: false });
                }
                Record::Update(update) => {
                    let Some(copy) = self.0.get_mut(&update.id.id) else { continue };
                    copy.is_finished |= update.state == SegmentState::CopyFinished;
                    copy.is_deleted |= update.state == SegmentState::DeleteStarted;
                }
            }
        }
    }

    /// Returns the first of a partition's `offsets` that no finished copy has.
    pub fn first_missing(&self, key: Key, mut offsets: Range<i64>) -> Option<i64> {
        let live = self.0.values().filter(|copy| copy.of == key && copy.is_finished && !copy.is_deleted);
        while let Some(copy) = live.clone().find(|copy| copy.offsets.contains(&offsets.start)) {
            offsets.start = copy.offsets.end;
        }
        offsets.next()
    }
}
