//! Copies the good batches of a damaged segment into new segments. Wherever damaged batches are left out, the current
//! segment ends and a new one begins.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use model::batch::Batch;
use model::{Offset, Timestamp};

use super::Condition;
use super::survey::{Part, STEP_BYTES, Survey};
use super::walk::mended;
use crate::log::LogConfig;
use crate::log::error::{corrupt, unless_corrupt};
use crate::log::files::PartitionDir;
use crate::log::output::{MAX_POSITION, Output};
use crate::log::segment::Segment;
use crate::space::Work;

pub(in crate::log) struct Rewrite {
    pub(in crate::log) output: Output,
    left: VecDeque<Part>,
    /// The lowest base offset that the next batch may have.
    next: Offset,
}

impl Rewrite {
    pub(in crate::log) fn new(
        survey: &Survey,
        dir: &Arc<PartitionDir>,
        work: Work,
        config: &LogConfig,
        now: Timestamp,
    ) -> io::Result<Self> {
        dir.disk.read_errors.check()?;
        let copied = survey.parts.iter().map(|part| match part {
            Part::Intact(bytes) | Part::Mendable(bytes, ..) => bytes.end - bytes.start,
            Part::Garbage(..) => 0,
        });
        dir.disk.volume.check_room(work, 0, copied.sum())?;
        let output = Output::begin(dir, work, survey.segment.base, config.index_interval_bytes, MAX_POSITION, now)?;
        Ok(Self { output, left: survey.parts.iter().cloned().collect(), next: survey.segment.base })
    }

    /// Copies about a megabyte. Returns the number of bytes copied, which is 0 at the end.
    pub(in crate::log) fn step(&mut self, survey: &mut Survey) -> io::Result<u64> {
        let mut copied = 0;
        while copied < STEP_BYTES
            && let Some(part) = self.left.pop_front()
        {
            let window = &mut survey.walk.window;
            let copy;
            let bytes = match part {
                Part::Intact(Range { start, end }) => {
                    let batch_end = window.end_of_batch(start)?.unwrap_or(start).min(end);
                    if batch_end < end {
                        self.left.push_front(Part::Intact(batch_end..end));
                    }
                    window.bytes(start..batch_end)?
                }
                Part::Mendable(bytes, base, epoch) => {
                    copy = mended(window.bytes(bytes)?, base, epoch);
                    &copy
                }
                Part::Garbage(_, missing) => {
                    if !self.left.is_empty() && !missing.is_empty() {
                        self.output.leave_hole(missing)?;
                    }
                    continue;
                }
            };
            // Check the batch again: this is a second read, and the disk may return other bytes than it did when the
            // segment was examined.
            let batch = Batch::first(bytes).and_then(|batch| batch.check_crc().map(|()| batch)).map_err(corrupt)?;
            if !(self.next..survey.walk.next).contains(&batch.base_offset()) {
                return Err(corrupt("the segment has changed since it was examined"));
            }
            self.next = batch.next_offset();
            let aborted = survey.aborted.binary_search_by_key(&batch.base_offset(), |txn| txn.last_offset);
            self.output.append(bytes, aborted.ok().map(|at| survey.aborted[at]))?;
            copied += bytes.len() as u64;
        }
        self.output.write()?;
        Ok(copied)
    }

    /// Syncs the new segments. The last one has a hole from `missing_from` on.
    pub(in crate::log) fn finish(
        &mut self,
        survey: &Survey,
        missing_from: Option<Offset>,
        now: Timestamp,
    ) -> io::Result<Vec<Arc<Segment>>> {
        let pieces = self.output.finish(unless_corrupt(survey.segment.modified())?.unwrap_or(now))?;
        if let Some(last) = pieces.last() {
            *last.condition.lock() = Condition { missing_from, ..Condition::default() };
        }
        Ok(pieces)
    }
}
