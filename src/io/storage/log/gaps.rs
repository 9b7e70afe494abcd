//! Tells a real offset gap, which compaction has left, from a false one, which a damaged base offset has caused.
//!
//! No checksum covers the base offset of a batch. But if the offsets were consecutive, a batch with a wrong base offset
//! leaves a gap on one side, and overlaps its neighbour on the other side.

use std::io;
use std::ops::ControlFlow;

use host::fs::File;
use model::Offset;
use model::batch::Batch;

use super::error::{corrupt, is_corruption};
use super::scan::{self, BatchHeaders};
use super::segment::{Segment, Tail};

impl Segment {
    /// Checks the batches on both sides of a gap at `offset`. Only the batches below the position `limit` are read.
    ///
    /// # Errors
    /// `InvalidData` if two of these batches overlap.
    pub(super) fn check_gap(&self, file: &File, offset: Offset, limit: u64) -> io::Result<()> {
        let Some(before) = self.find(file, offset.plus(-1), limit)? else { return Ok(()) };
        let mut headers = self.headers(file, before.position, limit);
        while headers.next()?.is_some_and(|header| header.last_offset < offset) {}
        headers.next().map(drop)
    }

    /// Verifies the checksum of the batch that ends at `position`, where a gap follows. If damage has lowered that
    /// batch's last offset, its last records look like a gap, and no batch overlaps another.
    ///
    /// # Errors
    /// `InvalidData` if the batch is damaged.
    pub(super) fn check_batch_before(&self, file: &File, position: u64) -> io::Result<()> {
        let mut headers = self.headers(file, self.boundary_before(position.saturating_sub(1))?, position);
        let mut start = position;
        while let Some(header) = headers.next()? {
            start = header.position;
        }
        let (intact_end, _) = scan::batches(file, start, position, |_, batch| {
            batch.check_crc().map_err(corrupt)?;
            Ok(ControlFlow::Continue(()))
        })?;
        if intact_end < position {
            return Err(corrupt(format!("the batch at position {start} is damaged")));
        }
        Ok(())
    }

    /// Returns the offset after the batches that lie entirely below `offset`, and at least the base offset.
    pub(super) fn end_below(&self, offset: Offset) -> io::Result<Tail> {
        let file = self.file()?;
        let limit = self.find(&file, offset, self.size())?.map_or(self.size(), |header| header.position);
        let mut headers = self.headers(&file, self.boundary_before(limit.saturating_sub(1))?, limit);
        let mut end = self.base;
        while let Some(header) = headers.next()? {
            end = header.last_offset.plus(1);
        }
        Ok(Tail { next_offset: end, end: limit })
    }

    /// Returns true if the `batch` at `position` has a wrong base offset. `expected` is the end offset of the batch
    /// before it. For example, `expected` is 100 and `batch` has 10 offsets. If `batch` claims to begin at 500 but the
    /// next batch begins at 110, then 500 is wrong.
    pub(super) fn is_misplaced(&self, batch: &Batch<'_>, position: u64, expected: Offset) -> io::Result<bool> {
        if batch.base_offset() == expected {
            return Ok(false);
        }
        let expected_next = expected.plus(i64::from(batch.last_offset_delta()) + 1);
        match BatchHeaders::of_any_segment(&*self.file()?, position + batch.len() as u64, self.size()).next() {
            Err(error) if is_corruption(&error) => Ok(false),
            next => Ok(next?.is_some_and(|next| next.base_offset == expected_next)),
        }
    }
}
