//! Appends batches with a single write. A leader rewrites only the first 16 bytes of each validated batch, to set the
//! base offset and the leader epoch.

use std::io::{self, IoSlice};
use std::ops::RangeInclusive;

use model::batch::{Batch, BatchError, Batches, LEADER_EPOCH_AT};
use model::{LeaderEpoch, Offset, ProducerId, Timestamp};
use replication::AppendOrigin;
use replication::head::{Beginning, Origin};
use replication::producers::{BatchCheck, BatchMetadata, ProducerError};
use replication::validate::{BatchInfo, Validated};

use super::positions::Boundary;
use super::{AppendError, Log, LogEnd, StorageError, Writer};

/// Length of the batch prefix that a leader rewrites: the base offset, the batch length and the leader epoch. The magic
/// byte comes next.
const PATCHED: usize = LEADER_EPOCH_AT + 4;

/// The result of an append (`LogAppendInfo`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogAppendInfo {
    /// The first record's offset.
    pub first_offset: Offset,
    /// The last record's offset.
    pub last_offset: Offset,
    /// The log start offset at the time of the append.
    pub log_start_offset: Offset,
    /// The broker's timestamp if the topic uses LogAppendTime, otherwise -1. For a duplicate, this is the timestamp of
    /// the original batch.
    pub append_time: Timestamp,
    /// True if the producer had sent the batch before: nothing was appended, and the offsets are those of the original.
    pub duplicate: bool,
    /// On a leader, the producer's id if this append has added the producer to the log's producer state.
    pub new_producer: Option<ProducerId>,
}

impl LogAppendInfo {
    /// Returns the number of records, computed from the offset range.
    pub fn record_count(&self) -> u64 {
        u64::try_from(self.last_offset.0 - self.first_offset.0 + 1).unwrap_or(0)
    }
}

/// A batch to be written, with its base offset.
struct PlacedBatch {
    info: BatchInfo,
    base: Offset,
}

impl PlacedBatch {
    fn last(&self) -> Offset {
        self.base.plus(i64::from(self.info.last_offset_delta))
    }

    /// See [`super::Slice::is_known_ordinary`].
    fn is_ordinary(&self) -> bool {
        self.info.records > 0 && (self.info.is_transactional || !self.info.is_control)
    }
}

impl Log {
    /// Appends validated batches at the log end offset, as the leader of `epoch`. Blocks on the disk if the page cache
    /// is full. Does not sync, so that appends can share a sync: see [`Log::needs_sync`].
    ///
    /// # Errors
    /// [`AppendError::Producer`] if the producer's epoch or sequence is rejected, and [`AppendError::TooLarge`] if the
    /// batches exceed `segment.bytes`. In both cases nothing is appended. [`AppendError::Storage`] if the write fails.
    pub fn append_as_leader(
        &self,
        validated: &Validated,
        epoch: LeaderEpoch,
        now: Timestamp,
    ) -> Result<LogAppendInfo, AppendError> {
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        for info in &validated.batches {
            if info.has_producer() && self.repair().producers_invalid_from().is_some() {
                return Err(ProducerError::NotYet { id: info.producer_id }.into());
            }
            let mut producers = self.producers.lock();
            let check = match producers.check(info, validated.origin, validated.transaction) {
                Ok(check) => check,
                Err(error @ ProducerError::Sequence { .. }) => {
                    drop(producers);
                    let written = self.find_omitted(info).map_err(StorageError::from)?.ok_or(error)?;
                    return Ok(self.duplicate(written));
                }
                Err(error) => return Err(error.into()),
            };
            // If an unknown producer does not start at sequence number 0, refuse its batch once, because an earlier
            // batch may still be on its way. Skip this check in leader epoch 0, when there is no former leader that
            // could have received the earlier batches and lost them.
            if validated.origin == AppendOrigin::Client && epoch.0 > 0 {
                let admitted = producers.admit(info, epoch, now);
                self.producers.recount(&producers);
                admitted?;
            }
            drop(producers);
            if let BatchCheck::Duplicate(written) = check {
                return Ok(self.duplicate(written));
            }
        }
        let mut next = self.end_offset();
        let mut placed = Vec::with_capacity(validated.batches.len());
        for info in &validated.batches {
            let base = if validated.origin == AppendOrigin::Raft { info.base_offset } else { next };
            if base < next {
                return Err(AppendError::OutOfOrder { offset: base, end: next });
            }
            placed.push(PlacedBatch { info: *info, base });
            next = base.plus(info.offsets());
        }
        let size: u64 = placed.iter().map(|batch| batch.info.len as u64).sum();
        let limit = self.config.load().segment_bytes;
        if size > limit {
            return Err(AppendError::TooLarge { size, limit });
        }
        let headers: Vec<[u8; PATCHED]> =
            placed.iter().map(|batch| patched_header(&batch.info, batch.base, epoch)).collect();
        let mut slices = Vec::with_capacity(headers.len() * 2);
        for (header, batch) in headers.iter().zip(&placed) {
            let body = validated.bytes.get(batch.info.at + PATCHED..batch.info.at + batch.info.len);
            slices.push(IoSlice::new(header));
            slices.push(IoSlice::new(body.unwrap_or_default()));
        }
        let epoch_start = placed.first().map(|batch| (epoch, batch.base));
        let held = self.producers.held();
        let mut appended = self.write(&mut writer, &slices, &placed, epoch_start, validated.append_time, now)?;
        if self.producers.held() > held {
            appended.new_producer = placed.first().map(|batch| batch.info.producer_id);
        }
        Ok(appended)
    }

    /// Appends batches fetched from the leader of `epoch`, with their offsets and epochs unchanged. The batches may
    /// exceed `segment.bytes`, because that limit may have been lowered since the leader accepted them (KAFKA-17375).
    ///
    /// The append stops before the first incomplete or invalid batch, and the next fetch starts there. If there are
    /// several valid batches and the last one follows an offset gap, that batch is left for the next fetch too. Its
    /// base offset may be damaged, and no later batch confirms it.
    ///
    /// # Errors
    /// Nothing was appended, because the first batch is corrupt ([`AppendError::Batch`]), is below the log end offset
    /// ([`AppendError::OutOfOrder`]), or has a leader epoch above `epoch` ([`AppendError::LaterEpoch`]). Disk errors
    /// are reported as in [`Log::append_as_leader`].
    pub fn append_as_follower(
        &self,
        bytes: &[u8],
        epoch: LeaderEpoch,
        now: Timestamp,
    ) -> Result<LogAppendInfo, AppendError> {
        let appended = self.append_replicated(bytes, epoch, now)?;
        self.sync_if_needed()?;
        Ok(appended)
    }

    /// Does the work of [`Log::append_as_follower`], without the sync that `flush.messages` may demand.
    fn append_replicated(
        &self,
        bytes: &[u8],
        epoch: LeaderEpoch,
        now: Timestamp,
    ) -> Result<LogAppendInfo, AppendError> {
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        let (end, last_epoch) = (self.end_offset(), self.epoch_at(self.end_offset().plus(-1)));
        let placed = place_all_replicated(bytes, end, last_epoch.unwrap_or(LeaderEpoch::NONE)..=epoch)?;
        let ends = std::iter::once(end).chain(placed.iter().map(|batch| batch.last().plus(1)));
        let gap = ends.zip(&placed).map(|(end, next)| end..next.base).find(|gap| !gap.is_empty());
        if let Some(gap) = gap.filter(|_| self.repair().is_dense()) {
            self.repair().change_gaps(|gaps| gaps.add_empty(gap)).map_err(|error| self.fail(error))?;
        }
        // A mirror's batches have the lower epochs of their source. They replace an epoch that has no record.
        if placed.first().is_some_and(|first| Some(first.info.leader_epoch) < self.latest_epoch()) {
            self.epochs.forget_from(end);
        }
        let at = placed.last().map_or(0, |last| last.info.at + last.info.len);
        let slices = [IoSlice::new(bytes.get(..at).unwrap_or_default())];
        self.write(&mut writer, &slices, &placed, None, Timestamp::NONE, now)
    }

    /// Like [`Log::append_as_follower`], for batches from a log whose log start offset is `source_start`. But the
    /// caller must sync the log if it [needs that](Log::needs_sync).
    ///
    /// `source_start` may lie inside a batch. For example, this log ends at 105, the source starts at 105, and the
    /// source sends the whole batch with offsets 100 to 109. This log then discards its content and starts over with
    /// that batch. It does so only if it is empty, or if all its records lie below `source_start`.
    pub fn append_fetched(
        &self,
        bytes: &[u8],
        source_start: Offset,
        epoch: LeaderEpoch,
        now: Timestamp,
    ) -> Result<LogAppendInfo, AppendError> {
        let end = self.end_offset();
        let has_nothing_to_keep = self.start_offset() == end || end <= source_start;
        let first = match Batch::first(bytes) {
            Ok(first) if has_nothing_to_keep && first.base_offset() < end && end <= first.last_offset() => first,
            _ => return self.append_replicated(bytes, epoch, now),
        };
        let placed = place_replicated(&first, 0, Offset(0), epoch)?;
        let mut beginning = Beginning::within(&first, source_start, self.producers_below(placed.base));
        if self.head().origin == Origin::Skipped {
            beginning = beginning.skipped();
        }
        self.reset(beginning, now)?;
        let rest = &bytes[first.len()..];
        // Append the batches after the first one, and ignore any error but a disk error. If these batches have an
        // offset gap or one is invalid, the next fetch gets them again and handles the problem.
        if Batch::first(rest).is_ok_and(|next| next.base_offset() == first.next_offset())
            && let Err(error @ AppendError::Storage(StorageError::Io(_))) = self.append_replicated(rest, epoch, now)
        {
            return Err(error);
        }
        self.check_online()?;
        Ok(self.appended(placed.base, self.end_offset().plus(-1), Timestamp::NONE))
    }

    /// Starts `epoch` at the log end offset, even if no record follows (`UnifiedLog.assignEpochStartOffset`). Called
    /// when this replica becomes the leader, while nothing appends or truncates. Waits for no disk.
    pub fn begin_epoch(&self, epoch: LeaderEpoch) -> Result<(), StorageError> {
        self.check_online()?;
        self.epochs.add(epoch, self.end_offset());
        Ok(())
    }

    fn write(
        &self,
        writer: &mut Writer,
        slices: &[IoSlice<'_>],
        placed: &[PlacedBatch],
        epoch_start: Option<(LeaderEpoch, Offset)>,
        append_time: Timestamp,
        now: Timestamp,
    ) -> Result<LogAppendInfo, AppendError> {
        let (Some(first), Some(last)) = (placed.first(), placed.last()) else {
            let end = self.end_offset();
            return Ok(self.appended(end, end.plus(-1), append_time));
        };
        debug_assert!(
            self.end_offset() <= first.base && first.base <= last.last(),
            "an append should only add offsets at or above the log end offset"
        );
        let bytes: u64 = slices.iter().map(|slice| slice.len() as u64).sum();
        let newest = placed.iter().map(|batch| batch.info.max_timestamp).max().unwrap_or(Timestamp::NONE);
        self.roll_if_needed(writer, bytes, first.base, last.last(), newest, now)?;
        match epoch_start {
            Some((epoch, start)) => self.assign_epoch(writer, epoch, start)?,
            None => {
                for batch in placed {
                    self.assign_epoch(writer, batch.info.leader_epoch, batch.base)?;
                }
            }
        }
        let active = self.view.active();
        let position = active.size();
        let file = active.file().map_err(|error| StorageError::from(self.repair().blame(&active, error)))?;
        if let Err(error) = file.write_vectored_at(slices, position) {
            // Remove any partly written bytes, so that later batches do not follow a torn batch.
            if file.set_len(position).is_err() {
                return Err(self.fail(error).into());
            }
            if !host::fs::is_out_of_space(&error) {
                return Err(StorageError::Io(error).into());
            }
            // The log stays online, so forget the epochs of the fetched batches that were not written.
            if epoch_start.is_none() {
                self.epochs.forget_from(first.base);
            }
            return Err(StorageError::Full(error).into());
        }
        self.disk.volume.charge(bytes);
        self.index_batches(writer, placed, position).map_err(|error| self.fail(error))?;
        if placed.iter().all(PlacedBatch::is_ordinary) {
            active.set_size_after_ordinary(position + bytes);
        } else {
            active.set_size(position + bytes);
        }
        self.readers.note_append(first.base, now);
        active.positions.lock().recent.note(position..position + bytes, now);
        let end = last.last().plus(1);
        // Show the new log end offset to readers only now that `index_batches` has updated the first unstable offset.
        // In the other order, a follower's fetch could advance the high watermark in between, and the last stable
        // offset would move into an open transaction.
        self.view.extend(LogEnd { end, base: active.base, size: position + bytes });
        self.disk.write_back.note_append(&active, position..position + bytes);
        self.assert_invariants(writer);
        Ok(self.appended(first.base, last.last(), append_time))
    }

    /// Updates the indexes and the producer state with the batches written from `position` on.
    fn index_batches(&self, writer: &mut Writer, placed: &[PlacedBatch], mut position: u64) -> io::Result<()> {
        let config = self.config.load();
        let active = self.view.active();
        for batch in placed {
            active.note_timestamp(batch.info.max_timestamp, batch.last());
            if writer.bytes_since_index > config.index_interval_bytes {
                active.add_to_indexes(batch.last(), position)?;
                writer.bytes_since_index = 0;
            }
            position += batch.info.len as u64;
            active.mark_end(Boundary { offset: batch.last().plus(1), position });
            writer.bytes_since_index += batch.info.len as u64;
            if let Some(ended) = self.producers.change(|producers| producers.append(&batch.info, batch.base))
                && ended.aborted
            {
                active.add_aborted(ended.into())?;
            }
            if config.is_replicated
                && writer.savepoints.count(batch.info.len as u64, config.segment_bytes, self.high_watermark())
            {
                writer.savepoints.take(&self.producers.lock());
            }
        }
        Ok(())
    }

    fn appended(&self, first_offset: Offset, last_offset: Offset, append_time: Timestamp) -> LogAppendInfo {
        let log_start_offset = self.start_offset();
        LogAppendInfo { first_offset, last_offset, log_start_offset, append_time, duplicate: false, new_producer: None }
    }

    fn duplicate(&self, written: BatchMetadata) -> LogAppendInfo {
        let appended = self.appended(written.first_offset(), written.last_offset, written.timestamp);
        LogAppendInfo { duplicate: true, ..appended }
    }
}

/// Returns the batches at the start of `bytes` that a log which ends at `end` may append.
fn place_all_replicated(
    bytes: &[u8],
    mut end: Offset,
    epochs: RangeInclusive<LeaderEpoch>,
) -> Result<Vec<PlacedBatch>, AppendError> {
    let (mut last_epoch, epoch) = epochs.into_inner();
    let (mut placed, mut at, mut is_after_gap) = (Vec::new(), 0, false);
    for batch in Batches::new(bytes) {
        match batch.map_err(AppendError::from).and_then(|batch| place_replicated(&batch, at, end, epoch)) {
            // The epoch has decreased. Either this batch or the previous one may be damaged, so append neither.
            Ok(one) if one.info.leader_epoch < last_epoch && one.info.leader_epoch != LeaderEpoch::NONE => {
                return Err(BatchError::Records("the leader epoch is below that of the batch before").into());
            }
            Ok(one) => {
                last_epoch = one.info.leader_epoch;
                (is_after_gap, end, at) = (one.base > end, one.last().plus(1), at + one.info.len);
                placed.push(one);
            }
            Err(error) if placed.is_empty() => return Err(error),
            Err(AppendError::OutOfOrder { .. }) if is_after_gap && placed.len() == 1 => {
                return Err(BatchError::Records("the batch after a gap overlaps the next one").into());
            }
            Err(_) => break,
        }
    }
    // Leave out the last batch if it follows an offset gap. The gap may come from a damaged base offset, which only a
    // later batch would reveal. The next fetch then begins in the gap, which makes the leader check the batches on both
    // sides of it (`gaps.rs`).
    if is_after_gap && placed.len() > 1 {
        placed.pop();
    }
    Ok(placed)
}

/// Checks a batch fetched from the leader of `epoch`. `at` is the batch's byte position in the fetched records, and
/// `end` is the lowest base offset that it may have.
fn place_replicated(batch: &Batch<'_>, at: usize, end: Offset, epoch: LeaderEpoch) -> Result<PlacedBatch, AppendError> {
    let (base, batch_epoch) = (batch.base_offset(), batch.leader_epoch());
    if batch_epoch > epoch {
        return Err(AppendError::LaterEpoch { epoch: batch_epoch, current: epoch });
    }
    batch.check_crc()?;
    // Range-check the base offset, which the checksum does not cover.
    if base.0 < 0 || base.0.checked_add(i64::from(i32::MAX)).is_none() {
        return Err(BatchError::Records("the base offset is out of range").into());
    }
    // A negative delta would move the log end offset backwards, and recovery would cut the log off at this batch.
    if batch.last_offset_delta() < 0 {
        return Err(BatchError::Records("the last offset is below the base offset").into());
    }
    if base < end {
        return Err(AppendError::OutOfOrder { offset: base, end });
    }
    Ok(PlacedBatch { info: BatchInfo::of(batch, at)?, base })
}

/// Returns the 16-byte prefix of a batch as written to disk.
fn patched_header(info: &BatchInfo, base: Offset, epoch: LeaderEpoch) -> [u8; PATCHED] {
    let mut header = [0; PATCHED];
    let length = info.len.saturating_sub(model::batch::LOG_OVERHEAD) as i32;
    header[..8].copy_from_slice(&base.0.to_be_bytes());
    header[8..LEADER_EPOCH_AT].copy_from_slice(&length.to_be_bytes());
    header[LEADER_EPOCH_AT..].copy_from_slice(&epoch.0.to_be_bytes());
    header
}
