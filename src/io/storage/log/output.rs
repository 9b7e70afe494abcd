//! The new segments that a compaction or a repair writes. Their files end with `.cleaned` until they are swapped in.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use model::batch::{Batch, BatchError};
use model::{Offset, Timestamp};

use crate::log::files::{CLEANED, LOG, PartitionDir};
use crate::log::segment::Segment;
use crate::log::{AbortedTxn, CleanError, Log, files};
use crate::space::{Loan, Work};

/// The largest file position that an index can store, and also the largest relative offset.
pub(super) const MAX_POSITION: u64 = i32::MAX as u64;

/// The segments that a compaction writes: the current one, and the earlier ones that are already full. Dropping the
/// `Output` removes their files, unless the segments were swapped into the log.
pub(super) struct Output {
    partition_dir: Arc<PartitionDir>,
    work: Work,
    /// The bytes in all segments so far.
    written: u64,
    /// For a compaction, the disk space that these bytes have borrowed.
    loan: Option<Loan>,
    index_interval_bytes: u64,
    /// The maximum size of a segment, in bytes.
    max_segment_bytes: u64,
    now: Timestamp,
    full: Vec<Arc<Segment>>,
    current: Arc<Segment>,
    /// Batches that are buffered for the next write.
    waiting: Vec<u8>,
    bytes_since_index: u64,
    swapped: bool,
}

impl Output {
    pub(super) fn begin(
        partition_dir: &Arc<PartitionDir>,
        work: Work,
        base: Offset,
        index_interval_bytes: u64,
        max_segment_bytes: u64,
        now: Timestamp,
    ) -> io::Result<Self> {
        Ok(Self {
            partition_dir: partition_dir.clone(),
            work,
            written: 0,
            loan: (work == Work::Compaction).then(|| Loan::new(partition_dir.disk.volume.clone())),
            index_interval_bytes,
            max_segment_bytes,
            now,
            full: Vec::new(),
            current: Arc::new(Segment::create_named(partition_dir, base, now, CLEANED)?),
            waiting: Vec::new(),
            bytes_since_index: 0,
            swapped: false,
        })
    }

    /// Appends a batch. If `aborted` is given, adds that transaction to the `.txnindex`.
    pub(super) fn append(&mut self, bytes: &[u8], aborted: Option<AbortedTxn>) -> io::Result<()> {
        let corrupt = |error: BatchError| io::Error::new(io::ErrorKind::InvalidData, error);
        let batch = Batch::first(bytes).map_err(corrupt)?;
        let (len, last_offset) = (bytes.len() as u64, batch.last_offset());
        let mut position = self.position();
        let offset_overflows = u64::try_from(last_offset.0 - self.current.base.0).unwrap_or(0) > MAX_POSITION;
        // Roll if the batch does not fit in the segment. This can happen when recompression enlarges batches. Never
        // roll an empty segment.
        if position > 0 && (position + len > self.max_segment_bytes || offset_overflows) {
            self.next_segment(batch.base_offset())?;
            position = 0;
        }
        self.current.note_timestamp(batch.max_timestamp(), last_offset);
        if self.bytes_since_index > self.index_interval_bytes {
            self.current.add_to_indexes(last_offset, position)?;
            self.bytes_since_index = 0;
        }
        self.bytes_since_index += len;
        self.waiting.extend_from_slice(bytes);
        if let Some(txn) = aborted {
            self.current.add_aborted(txn)?;
        }
        Ok(())
    }

    /// Writes the buffered batches if there is room; returns their size in bytes.
    pub(super) fn write(&mut self) -> io::Result<u64> {
        let len = self.waiting.len() as u64;
        let volume = &self.partition_dir.disk.volume;
        if let Some(loan) = &mut self.loan {
            // Producers keep filling the disk while a compaction runs. If they need the space that the compaction has
            // used so far, it must be abandoned. So check for room even if there is nothing to write. Ask for one byte
            // then, because a request for 0 bytes always succeeds.
            let asked = if self.written > 0 { len.max(1) } else { len };
            volume.check_room(self.work, self.written, asked)?;
            loan.grow(len);
        } else {
            volume.check_room(self.work, self.written, len)?;
            volume.charge(len);
        }
        self.written += len;
        self.current.file()?.write_all_at(&self.waiting, self.current.size())?;
        self.current.set_size(self.current.size() + len);
        self.waiting.clear();
        Ok(len)
    }

    /// Returns the bytes in all segments so far.
    pub(super) fn written(&self) -> u64 {
        self.written
    }

    fn position(&self) -> u64 {
        self.current.size() + self.waiting.len() as u64
    }

    /// Ends the current segment with a hole, and begins the next one after it.
    pub(super) fn leave_hole(&mut self, missing: Range<Offset>) -> io::Result<()> {
        self.current.set_missing_from(Some(missing.start));
        self.next_segment(missing.end)
    }

    fn next_segment(&mut self, base: Offset) -> io::Result<()> {
        self.write()?;
        self.current.close_file();
        let next = Arc::new(Segment::create_named(&self.partition_dir, base, self.now, CLEANED)?);
        self.full.push(std::mem::replace(&mut self.current, next));
        self.bytes_since_index = 0;
        Ok(())
    }

    /// Syncs all segments and returns them. Sets their modification time to `modified`, which is the modification time
    /// of the last segment being replaced.
    pub(super) fn finish(&mut self, modified: Timestamp) -> io::Result<Vec<Arc<Segment>>> {
        if !self.waiting.is_empty() {
            self.write()?;
        }
        let all: Vec<_> = self.full.iter().chain([&self.current]).cloned().collect();
        for segment in &all {
            segment.complete_indexes()?;
            segment.file()?.set_modified(modified)?;
            segment.sync()?;
            segment.close_file();
        }
        Ok(all)
    }

    /// Replaces segments of `log` by `new`, the result of [`Output::finish`].
    pub(super) fn swap_in(
        &mut self,
        log: &Log,
        old: Vec<Arc<Segment>>,
        new: &[Arc<Segment>],
        generation: u64,
    ) -> Result<(), CleanError> {
        let swapped = log.replace_segments(old, new, generation, self.now);
        if matches!(swapped, Ok(false)) {
            return Err(CleanError::Interrupted);
        }
        // Keep the files even if the swap failed midway: recovery needs them at the next startup.
        self.keep();
        Ok(swapped.map(drop)?)
    }

    /// Keeps the files: the log uses the segments now.
    pub(super) fn keep(&mut self) {
        self.swapped = true;
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        self.loan = None;
        if self.swapped {
            return;
        }
        for segment in self.full.iter().chain([&self.current]) {
            // Remove the `.log` file last. Any leftovers are removed at the next startup.
            for suffix in files::OF_SEGMENT.iter().rev() {
                if let Err(error) = files::remove_if_there(&segment.path(suffix)) {
                    tracing::debug!(path = %segment.path(LOG).display(), %error, "cannot remove an unfinished segment");
                }
            }
        }
    }
}
