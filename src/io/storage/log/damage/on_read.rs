//! Checks the part of a segment that a read, a truncation or retention relies on.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use host::fs::File;
use model::Offset;

use super::at_load::starts_with_old_message;
use super::walk::Walk;
use super::window::Window;
use crate::log::error::{corrupt, unless_corrupt};
use crate::log::segment::Segment;
use crate::log::{Log, Slice};

impl Log {
    /// Returns the part of `slice` before its first damaged batch. The batches before the file position `check_from`
    /// are known to be intact. `size` is the segment's size in bytes, and `end` is its end offset.
    ///
    /// # Errors
    /// `InvalidData` if the first batch is damaged.
    pub(in crate::log) fn good_part(
        &self,
        segment: &Segment,
        (size, end): (u64, Offset),
        slice: Slice,
        check_from: u64,
    ) -> io::Result<Slice> {
        let Some(file) = &slice.file else { return Ok(slice) };
        let bytes = slice.bytes();
        let (position, next_offset) = self.walk_intact(segment, file, (size, end), check_from..bytes.end)?;
        if position == bytes.end {
            return Ok(slice);
        }
        if position == bytes.start {
            return Err(corrupt(format!("the batch with offset {} is damaged", slice.from)));
        }
        Ok(Slice { len: (position - bytes.start) as u32, next_offset, ends_at_roll: true, ..slice })
    }

    /// Returns the position and the offset up to which the batches at `bytes` are intact.
    fn walk_intact(
        &self,
        segment: &Segment,
        file: &Arc<File>,
        (size, end): (u64, Offset),
        bytes: Range<u64>,
    ) -> io::Result<(u64, Offset)> {
        let mut walk = Walk::new(
            Window::new(Some(file.clone()), size),
            self.repair().expected_upto(end),
            bytes.start,
            segment.base,
        );
        walk.window.wanted_end = bytes.end;
        // To check the first batch, we need the end offset and the leader epoch of the batches before it. So read their
        // headers, starting at the preceding index entry.
        let first = segment.boundary_before(bytes.start.saturating_sub(1))?;
        let mut before = segment.headers(file, first, bytes.start);
        while let Some(header) = before.next()? {
            let gap = walk.next..header.base_offset;
            // If the scan starts in the middle of the segment, we do not know where the batch before its first header
            // ends. So that header is not checked for an offset gap.
            let is_gap = !gap.is_empty() && (first == 0 || header.position > first);
            if is_gap && walk.ahead.disproves(gap, header.position)?.is_some_and(|end| end > bytes.start) {
                return Ok((bytes.start, walk.next));
            }
            walk.next = header.last_offset.plus(1);
            walk.epoch = header.leader_epoch;
        }
        let mut good = (walk.position, walk.next);
        while good.0 < bytes.end && walk.next_intact()?.is_some_and(|batch| batch.end <= bytes.end) {
            good = (walk.position, walk.next);
        }
        Ok(good)
    }

    /// Checks the batches around `offset`, where the log is about to be truncated. The caller holds the writer lock.
    pub(in crate::log) fn check_cut(&self, segment: &Segment, end: Offset, offset: Offset) -> io::Result<()> {
        let file = segment.file()?;
        let size = segment.size();
        // The indexes are cut too, and must be readable.
        segment.aborted()?;
        segment.index_entries()?;
        let bytes =
            segment.position_before(offset.plus(-1))?..segment.find(&file, offset, size)?.map_or(size, |it| it.end());
        match self.walk_intact(segment, &file, (size, end), bytes.clone())? {
            (position, _) if position == bytes.end => Ok(()),
            (_, next) => Err(corrupt(format!("the batch at offset {next} is damaged"))),
        }
    }

    /// Checks the largest timestamp in the time index, because retention deletes the segment by that timestamp. Returns
    /// true if the batch that the index points to really has that timestamp. Otherwise marks the segment as possibly
    /// damaged.
    pub(in crate::log) fn confirms_age(&self, segment: &Segment) -> io::Result<bool> {
        let newest = segment.max_timestamp_so_far();
        if newest.timestamp.0 < 0 {
            return Ok(true);
        }
        let found = segment.file_uncached().and_then(|file| segment.find(&file, newest.offset, segment.size()));
        let is_confirmed = unless_corrupt(found)?.flatten().is_some_and(|it| it.max_timestamp == newest.timestamp);
        // Only the index tells the age of a segment in an old record format.
        if is_confirmed || unless_corrupt(starts_with_old_message(segment))? == Some(true) {
            return Ok(true);
        }
        self.repair().suspect(segment);
        Ok(false)
    }
}
