//! Finds the byte range of a segment file that a read returns. Normally this needs only the indexes and a few batch
//! headers. The batches themselves are read only to check them for damage.

use std::cell::Cell;
use std::io;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use bytes::Bytes;
use host::fs::File;
use model::{Offset, ProducerId, Timestamp};

use super::damage::Condition;
use super::error::is_corruption;
use super::scan::{BatchHeader, BatchHeaders};
use super::segment::Segment;
use super::{AbortedTxn, Log, ReadError, ReadSize, StorageError};

/// A range of complete batches in a segment file. The file stays readable after the log has deleted it.
#[derive(Clone, Debug)]
pub struct Slice {
    /// The segment's file; `None` if the slice is empty.
    pub file: Option<Arc<File>>,
    /// The position of the first batch, in bytes.
    pub position: u64,
    /// The length, in bytes.
    pub len: u32,
    /// True if the slice is empty because the first batch exceeds the size limit.
    pub first_batch_larger_than_max: bool,
    /// True if the slice reaches the end of its segment, and the next segment has more records.
    pub ends_at_roll: bool,
    /// The requested offset.
    pub from: Offset,
    /// The offset for the next read. All records of the slice are below it.
    pub next_offset: Offset,
    /// True if all these batches are known to be *ordinary*: none is empty, and none is a control batch outside a
    /// transaction. A fetch then need not search them for batches to hide from the consumer.
    pub is_known_ordinary: bool,
}

impl Slice {
    fn empty(from: Offset) -> Self {
        Self {
            file: None,
            position: 0,
            len: 0,
            first_batch_larger_than_max: false,
            ends_at_roll: false,
            from,
            next_offset: from,
            is_known_ordinary: false,
        }
    }

    /// Returns the file positions of the batches.
    pub(super) fn bytes(&self) -> Range<u64> {
        self.position..self.position + u64::from(self.len)
    }

    /// Reads the bytes into memory. Blocks on the disk.
    pub fn read_all(&self) -> io::Result<Bytes> {
        let mut bytes = vec![0; self.len as usize];
        if let Some(file) = &self.file {
            file.read_exact_at(&mut bytes, self.position)?;
        }
        Ok(bytes.into())
    }

    /// Ends the slice after its first *unusual* batch: one that has no records, or is a control batch outside a
    /// transaction. Blocks on the disk. If a header is damaged, the slice stays as it is, so that whoever reads the
    /// batches finds the damage.
    pub(super) fn through_first_unusual(self) -> io::Result<Self> {
        let Some(file) = &self.file else { return Ok(self) };
        if self.is_known_ordinary {
            return Ok(self);
        }
        let end = self.position + u64::from(self.len);
        let mut headers = BatchHeaders::of_any_segment(file, self.position, end);
        let unusual = loop {
            match headers.next() {
                Ok(Some(header)) if header.is_ordinary() => {}
                Ok(Some(header)) => break header,
                Ok(None) => return Ok(Self { is_known_ordinary: true, ..self }),
                Err(error) if is_corruption(&error) => return Ok(self),
                Err(error) => return Err(error),
            }
        };
        if unusual.end() == end {
            return Ok(self);
        }
        let len = (unusual.end() - self.position) as u32;
        Ok(Self { len, ends_at_roll: false, next_offset: unusual.last_offset.plus(1), ..self })
    }

    /// Reads the batch headers of the slice, and returns the offsets and byte range of each batch. Stops after the
    /// first batch whose end offset is at least `upto`. Blocks on the disk.
    pub fn boundaries(&self, upto: Offset) -> io::Result<Vec<Boundary>> {
        let Some(file) = &self.file else { return Ok(Vec::new()) };
        let mut headers = BatchHeaders::of_any_segment(file, self.position, self.position + u64::from(self.len));
        let within = |position: u64| (position - self.position) as usize;
        let boundary = |it: BatchHeader| Boundary {
            offsets: it.base_offset..=it.last_offset,
            bytes: within(it.position)..within(it.end()),
            transaction_of: it.transaction_of,
            is_control: it.is_control,
            is_empty: it.is_empty,
            is_full: it.is_full,
        };
        Boundary::collect(std::iter::from_fn(|| headers.next().transpose()).map(|header| header.map(boundary)), upto)
    }
}

/// One batch of a read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Boundary {
    /// Its first and last offset.
    pub offsets: RangeInclusive<Offset>,
    /// Its place among the bytes that were read.
    pub bytes: Range<usize>,
    /// The producer, if it belongs to a transaction.
    pub transaction_of: Option<ProducerId>,
    /// True for a control batch.
    pub is_control: bool,
    /// True if the batch has no records. Compaction and skips leave such headers.
    pub is_empty: bool,
    /// True if the header counts one record for each offset. If not, compaction has removed records from the batch, or
    /// the header is damaged.
    pub is_full: bool,
}

impl Boundary {
    /// Collects boundaries up to the first that reaches `upto` (exclusive).
    pub fn collect(boundaries: impl Iterator<Item = io::Result<Self>>, upto: Offset) -> io::Result<Vec<Self>> {
        let mut collected = Vec::new();
        for boundary in boundaries {
            collected.push(boundary?);
            if collected.last().is_some_and(|last| last.offsets.end().plus(1) >= upto) {
                break;
            }
        }
        Ok(collected)
    }
}

/// The segment that was being read when a read failed.
pub(super) type Culprit = Cell<Option<Arc<Segment>>>;

impl Log {
    /// Returns complete batches, starting with the one that contains `from` and ending below `upto`. For `upto`, pass
    /// the log end offset, the high watermark or the last stable offset. The size is limited to `max_bytes`. If
    /// `min_one_batch` is true, the first batch is returned even if it is larger. If `from` is in a gap left by
    /// compaction, the slice starts with the first batch after the gap. The slice is empty if the range has no records.
    ///
    /// # Errors
    /// [`ReadError::OutOfRange`] if `from` is below the local log start offset or above the log end offset;
    /// [`StorageError::Corrupt`] if the position of `from` cannot be found, if its batch has a wrong base offset, or if
    /// its record was lost to damage.
    pub fn read(&self, from: Offset, max_bytes: usize, upto: Offset, min_one_batch: bool) -> Result<Slice, ReadError> {
        self.read_with(from..upto, ReadSize { min_one_batch, ..ReadSize::at_most(max_bytes) }, |_, _| None)
    }

    /// Returns at least one batch as [`Log::read`] does, and ends before the first damaged one.
    pub fn read_checked(&self, offsets: Range<Offset>, max_bytes: usize) -> Result<Slice, ReadError> {
        self.read_with(offsets, ReadSize::at_most(max_bytes), |_, slice| Some(slice.position))
    }

    /// As [`Log::read`], but checks the batches from the file position that `check_from` returns. If the segment is
    /// suspect, checks them all.
    pub(super) fn read_with(
        &self,
        offsets: Range<Offset>,
        size: ReadSize,
        check_from: impl Fn(&Segment, &Slice) -> Option<u64>,
    ) -> Result<Slice, ReadError> {
        self.check_online()?;
        let culprit = Cell::new(None);
        let slice = self.retry_if_corrupt(|| self.plan(offsets.clone(), size, &check_from, &culprit));
        self.check_retained(offsets.start)?;
        if let (Err(ReadError::Storage(StorageError::Corrupt(_))), Some(base)) = (&slice, culprit.get()) {
            self.repair().suspect(&self.view.segment_with(base).0);
        }
        slice
    }

    /// Returns true if all records from `offset` on were appended to the active segment within the last second.
    pub fn is_fresh(&self, offset: Offset, now: Timestamp) -> bool {
        self.readers.is_fresh(offset, now) && offset >= self.view.end().base
    }

    /// Returns an error if `offset` is below the local log start offset. Called after a read, because a read silently
    /// skips any segment that retention deletes meanwhile.
    fn check_retained(&self, offset: Offset) -> Result<(), ReadError> {
        let start = self.local_start_offset();
        if offset < start { Err(ReadError::OutOfRange { offset, start, end: self.end_offset() }) } else { Ok(()) }
    }

    /// Calls `read`, and retries once under the writer lock if it reports corruption: a read that races with a
    /// truncation, or with an append to a transaction index, can look corrupt.
    pub(super) fn retry_if_corrupt<T>(&self, read: impl Fn() -> Result<T, ReadError>) -> Result<T, ReadError> {
        match read() {
            Err(ReadError::Storage(StorageError::Corrupt(_))) => {
                let writer = self.writer.lock();
                read().map_err(|error| if writer.closed { StorageError::Closed.into() } else { error })
            }
            Err(error) if error.would_block() => Err(error),
            // A read of a deleted log fails because its files are gone. Do not report that as a disk failure.
            Err(ReadError::Storage(StorageError::Io(_))) if self.writer.lock().closed => {
                Err(StorageError::Closed.into())
            }
            read => read,
        }
    }

    /// Finds the slice for a read. After an error, `culprit` has the base offset of the segment that caused it, unless
    /// that segment's damage is already known.
    fn plan(
        &self,
        Range { start: from, end: upto }: Range<Offset>,
        ReadSize { max_bytes, min_one_batch, ends_at_unusual, .. }: ReadSize,
        check_from: impl Fn(&Segment, &Slice) -> Option<u64>,
        culprit: &Cell<Option<Offset>>,
    ) -> Result<Slice, ReadError> {
        let log_end = self.view.end();
        let start = self.local_start_offset();
        if from < start || from > log_end.end {
            return Err(ReadError::OutOfRange { offset: from, start, end: log_end.end });
        }
        let upto = upto.min(log_end.end);
        if from >= upto {
            return Ok(Slice::empty(from));
        }
        let mut here = Some(self.view.segment_with(from));
        while let Some((segment, next_base)) = here {
            if segment.base >= upto {
                break;
            }
            let condition = *segment.condition.lock();
            if let Some((first, next)) =
                condition.missing_from.filter(|first| from.max(segment.base) >= *first).zip(next_base)
            {
                culprit.set(None);
                return Err(
                    StorageError::Corrupt(format!("the offsets {first} to {} are missing", next.plus(-1))).into()
                );
            }
            culprit.set(Some(segment.base));
            // For the active segment, use the size in `log_end`: a concurrent append may have grown the file.
            let size = if segment.base == log_end.base { log_end.size } else { segment.size() };
            let file = self.file_of(&segment, log_end.base)?;
            let first = segment.find(&file, from, size)?;
            if first.is_none_or(|first| first.base_offset > from) {
                segment.check_gap(&file, from, size)?;
            }
            let Some(first) = first else {
                if condition != Condition::default()
                    || !self.repair().may_lack(from.max(segment.base)..next_base.unwrap_or(from))
                {
                    return Err(StorageError::Corrupt(format!("no batch has offset {from}")).into());
                }
                // This segment has no record at or after `from`: continue with the next segment.
                here = next_base.map(|base| self.view.segment_with(base));
                continue;
            };
            let segment_end = next_base.unwrap_or(log_end.end).min(log_end.end);
            if first.last_offset >= segment_end {
                let message = format!("the batch at offset {} ends after its segment", first.base_offset);
                return Err(StorageError::Corrupt(message).into());
            }
            let is_sealed_below_upto = segment.base != log_end.base && next_base.is_some_and(|base| base <= upto);
            let slice_upto = |end: u64, next_offset: Offset| Slice {
                file: Some(file.clone()),
                position: first.position,
                len: u32::try_from(end - first.position).unwrap_or(u32::MAX),
                first_batch_larger_than_max: false,
                ends_at_roll: is_sealed_below_upto && end == size && next_offset < upto,
                from,
                next_offset,
                is_known_ordinary: segment.is_ordinary_from(first.position),
            };
            let (limit, limit_offset) = if is_sealed_below_upto {
                (size, condition.missing_from.or(next_base).unwrap_or(upto))
            } else if segment.base == log_end.base && upto == log_end.end {
                (size, upto)
            } else {
                (position_of(&segment, &file, upto, size)?, condition.missing_from.map_or(upto, |it| it.min(upto)))
            };
            if first.end() > limit {
                // A damaged header can make the batch seem to reach beyond `upto`.
                let batch = slice_upto(first.end(), first.last_offset.plus(1));
                self.good_part(&segment, (size, segment_end), batch, first.position)?;
                break;
            }
            let max = (max_bytes as u64).min(i32::MAX as u64);
            let (end, next_offset) = if limit - first.position <= max {
                (limit, limit_offset)
            } else if first.len > max {
                if !min_one_batch {
                    return Ok(Slice { first_batch_larger_than_max: true, ..Slice::empty(from) });
                }
                (first.end(), first.last_offset.plus(1))
            } else {
                whole_batches(&segment, &file, first.position, first.position + max, limit)?
            };
            if next_offset <= from {
                // Report corruption if the read makes no progress. Otherwise the client would repeat this fetch
                // forever.
                return Err(StorageError::Corrupt(format!("no batch follows offset {from}")).into());
            }
            let mut slice = slice_upto(end, next_offset);
            if ends_at_unusual {
                slice = slice.through_first_unusual()?;
            }
            let unchecked = if condition.is_suspect { Some(slice.position) } else { check_from(&segment, &slice) };
            if unchecked.is_some() && first.base_offset > from {
                segment.check_batch_before(&file, first.position)?;
            }
            return match unchecked {
                Some(position) => Ok(self.good_part(&segment, (size, segment_end), slice, position)?),
                None => Ok(slice),
            };
        }
        Ok(Slice::empty(from))
    }

    /// Returns the aborted transactions for a read_committed reader of `slice` (KIP-98), sorted by the offset of their
    /// markers.
    ///
    /// # Errors
    /// [`ReadError::OutOfRange`] if the start of the slice has been deleted since it was read.
    pub fn aborted_in(&self, slice: &Slice) -> Result<Vec<AbortedTxn>, ReadError> {
        let has_no_transaction =
            || slice.boundaries(slice.next_offset).map(|all| all.iter().all(|batch| batch.transaction_of.is_none()));
        let aborted = match self.aborted_txns(slice.from, slice.next_offset) {
            Err(ReadError::Storage(StorageError::Corrupt(_))) if has_no_transaction()? => Vec::new(),
            aborted => aborted?,
        };
        self.check_retained(slice.from)?;
        Ok(aborted)
    }

    /// Returns the aborted transactions that overlap the offset range `from..upto`
    /// (`UnifiedLog.collectAbortedTransactions`).
    pub fn aborted_txns(&self, from: Offset, upto: Offset) -> Result<Vec<AbortedTxn>, ReadError> {
        self.retry_or_suspect(|culprit| self.find_aborted(from, upto, culprit))
    }

    /// Like [`Log::retry_if_corrupt`]. If the corruption persists, marks as suspect the segment that `read` last stored
    /// in its argument.
    pub(super) fn retry_or_suspect<T>(&self, read: impl Fn(&Culprit) -> Result<T, ReadError>) -> Result<T, ReadError> {
        let culprit = Cell::new(None);
        self.retry_if_corrupt(|| read(&culprit)).inspect_err(|error| {
            let culprit = culprit.take().filter(|_| matches!(error, ReadError::Storage(StorageError::Corrupt(_))));
            culprit.inspect(|segment| self.repair().suspect(segment));
        })
    }

    fn find_aborted(&self, from: Offset, upto: Offset, culprit: &Culprit) -> Result<Vec<AbortedTxn>, ReadError> {
        let segments = self.view.segments_from(from);
        let mut found = Vec::new();
        for segment in segments {
            if !segment.is_sound() || self.repair().producers_invalid_from().is_some() {
                let message = format!("an abort marker may be missing after offset {}", segment.base);
                return Err(StorageError::Corrupt(message).into());
            }
            let search = segment.search_aborted(&(from..upto), &mut found);
            if search.inspect_err(|_| culprit.set(Some(segment.clone())))?.is_break() {
                break;
            }
        }
        Ok(found)
    }

    /// Returns the file of a segment. Files of sealed segments go into a small cache of open files. `active` is the
    /// base offset of the active segment.
    pub(super) fn file_of(&self, segment: &Arc<Segment>, active: Offset) -> io::Result<Arc<File>> {
        let was_open = segment.is_open();
        let file = segment.file()?;
        if !was_open && segment.base != active {
            self.readers.keep_open(segment, active);
        }
        Ok(file)
    }
}

/// Returns the file position just after the last batch that lies entirely below `upto`.
pub(super) fn position_of(segment: &Segment, file: &File, upto: Offset, size: u64) -> io::Result<u64> {
    Ok(segment.find(file, upto, size)?.map_or(size, |header| header.position))
}

/// Finds the last batch that ends at or before `max`. Returns its end position, and the offset after it. `from`, `max`
/// and `limit` are file positions; only the batches between `from` and `limit` are considered.
pub(super) fn whole_batches(
    segment: &Segment,
    file: &File,
    from: u64,
    max: u64,
    limit: u64,
) -> io::Result<(u64, Offset)> {
    let without_index = |limit| Ok(cut_at(max, segment.headers(file, from, limit))?.boundary());
    let Some(entry) = segment.indexed_before(max)?.filter(|entry| entry.position > from) else {
        return without_index(limit);
    };
    match cut_at(max, segment.headers(file, entry.position, limit)) {
        // Retry, in case only the index is corrupt.
        Err(error) if is_corruption(&error) => without_index(limit),
        // This batch's offsets differ from its index entry. No checksum covers the base offset, so either could be
        // wrong. Find the end of the slice without the index, by scanning the headers from `from` on.
        Ok(Cut::Before(next)) if next.last_offset != entry.last_offset => without_index(next.position),
        cut => Ok(cut?.boundary()),
    }
}

/// The end of a slice, given by the header of the batch before or after it.
enum Cut {
    After(BatchHeader),
    Before(BatchHeader),
}

impl Cut {
    fn boundary(&self) -> (u64, Offset) {
        match self {
            Self::After(last) => (last.end(), last.last_offset.plus(1)),
            Self::Before(next) => (next.position, next.base_offset),
        }
    }
}

fn cut_at(max: u64, mut headers: BatchHeaders<'_>) -> io::Result<Cut> {
    let mut cut = None;
    while let Some(header) = headers.next()? {
        if header.end() > max {
            return Ok(cut.unwrap_or(Cut::Before(header)));
        }
        cut = Some(Cut::After(header));
    }
    cut.ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
}
