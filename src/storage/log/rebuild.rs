//! Validates the batches of a segment, and rebuilds its indexes and the producer state from them
//! (`LogSegment.recover`).

use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;

use model::Offset;
use model::batch::{Batch, BatchError, LOG_OVERHEAD};
use replication::epochs::EpochCache;
use replication::producers::Producers;
use replication::validate::BatchInfo;

use super::candidates::Unsound;
use super::derived::{Derived, Replayed};
use super::error::unless_corrupt;
use super::files::{self, LOG};
use super::recovery::LogLoader;
use super::segment::Segment;
use super::{OpenError, scan};

impl LogLoader<'_> {
    /// Recovers a whole segment, starting at its first byte. Returns true if invalid bytes follow the last valid batch.
    /// Call [`Segment::truncate_file`] to remove them.
    pub(super) fn recover_segment(
        &mut self,
        segment: &Arc<Segment>,
        before: &[Arc<Segment>],
    ) -> Result<bool, OpenError> {
        let base = segment.base;
        let start = before.first().map_or(base, |first| first.base);
        let mut producers = match self.producers.take() {
            Some(producers) if producers.end_offset() == base => producers,
            _ => {
                self.snapshots.remove(self.partition_dir, |offset| offset > base || offset < start)?;
                let mut producers = self.load_producers(start, base)?;
                self.doubt_producers(advance(&mut producers, before, base, |_| Ok(()))?)?;
                producers
            }
        };
        let has_invalid_tail = self.reindex(segment, Some(&mut producers))?;
        self.snapshots.take(self.partition_dir, &producers)?;
        self.producers = Some(producers);
        Ok(has_invalid_tail)
    }

    /// As [`LogLoader::recover_segment`], for a flushed segment. Its snapshots and a valid `.txnindex` are kept: they
    /// know of batches that compaction and retention have removed since.
    pub(super) fn repair_segment(
        &mut self,
        segment: &Segment,
        before: &[Arc<Segment>],
        unsound: Unsound,
    ) -> Result<bool, OpenError> {
        if unsound != Unsound::All {
            return self.reindex(segment, None);
        }
        let stored = self.load_producers(before.first().map_or(segment.base, |first| first.base), segment.base)?;
        let replayed = self.replayed.take().filter(|replayed| replayed.end_offset() > stored.end_offset());
        let mut producers = replayed.unwrap_or(stored);
        self.doubt_producers(advance(&mut producers, before, segment.base, |_| Ok(()))?)?;
        let has_invalid_tail = self.reindex(segment, Some(&mut producers))?;
        self.replayed = Some(producers);
        Ok(has_invalid_tail)
    }

    /// Writes a segment's offset and time indexes anew, and with `producers` also its `.txnindex`. Returns true if
    /// invalid bytes follow the last valid batch.
    fn reindex(&mut self, segment: &Segment, mut producers: Option<&mut Producers>) -> Result<bool, OpenError> {
        let (base, size) = (segment.base, segment.size());
        tracing::debug!(dir = %self.options.dir.display(), %base, bytes = size, "recovering a segment");
        if let Some(producers) = &mut producers {
            producers.set_end_offset(producers.end_offset().max(base));
        }
        let initial = Replayed { epochs: self.epochs.clone(), producers: producers.as_deref().cloned() };
        let mut derived = match self.derived.remove(&base) {
            Some(derived) if derived.initial == initial => derived,
            _ => Derived::new(base, initial),
        };
        let problem = self.read_rest(segment, &mut derived)?;
        let end = derived.position;
        // A power cut can leave a zero in the place of the magic byte of a batch that was not synced.
        let was_synced = self.options.clean || base < self.options.recovery_point;
        // So can damage to one that was. A replica that stayed offline for that could hold up an election for good.
        let is_only_copy = !self.options.config.is_replicated;
        if let (0, Some(BatchError::Magic(magic @ 0..=1))) = (end, problem)
            && ((is_only_copy && (magic != 0 || was_synced)) || starts_with_old_message(segment)?)
        {
            return Err(OpenError::Format(segment.path(LOG), magic));
        }
        let has_invalid_tail = end < size;
        if has_invalid_tail {
            let bytes = size - end;
            tracing::warn!(
                dir = %self.options.dir.display(), %base, bytes, ?problem,
                "truncating invalid bytes at the end of a segment"
            );
        }
        derived.write_indexes(segment)?;
        segment.close_file();
        let outcome = derived.outcome();
        self.epochs = outcome.epochs;
        self.dense_end = derived.is_dense.then_some(derived.next);
        self.savepoints = derived.savepoints;
        if let Some((producers, replayed)) = producers.zip(outcome.producers) {
            *producers = replayed;
        }
        Ok(has_invalid_tail)
    }

    /// Gives `derived` the batches that it has not had, up to the first invalid one. Returns the parse or checksum error
    /// that stopped the scan, if any.
    fn read_rest(&self, segment: &Segment, derived: &mut Derived) -> io::Result<Option<BatchError>> {
        let mut problem = None;
        let (_, scan_error) = scan::batches(&*segment.file()?, derived.position, segment.size(), |position, batch| {
            problem = batch.check_crc().err();
            if problem.is_some() || batch.base_offset() < derived.next || !fits(segment, &batch) {
                return Ok(ControlFlow::Break(()));
            }
            // Ask only at the first gap: a compacted segment may have one before each batch.
            if derived.is_dense && segment.is_misplaced(&batch, position, derived.next)? {
                return Ok(ControlFlow::Break(()));
            }
            derived.accept(&batch, self.options)?;
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(problem.or(scan_error))
    }

    /// Returns the state with which [`LogLoader::recover_segment`] will probably begin at `base`. Changes nothing.
    pub(super) fn expected_state(&self, base: Offset) -> Replayed {
        if let Some((_, before)) = self.derived.last_key_value()
            && before.next == base
        {
            return before.outcome();
        }
        let snapshot = host::fs::read(self.partition_dir.file(base, files::SNAPSHOT)).unwrap_or_default();
        let stored = Producers::from_snapshot(&snapshot, base, self.now, self.options.config.producer_expiration_ms);
        Replayed { epochs: self.epochs.clone(), producers: Some(stored.unwrap_or(Producers::starting_at(base))) }
    }

    /// Reads the leader epochs of the batches between `start` and the first known epoch. A higher log start offset
    /// removes epochs, and a power cut can keep that removal but lose the offset. Replicas compare their logs by epochs.
    pub(super) fn restore_first_epochs(
        &mut self,
        segments: &[Arc<Segment>],
        start: Offset,
        end: Offset,
    ) -> io::Result<()> {
        let known = self.epochs.earliest().map_or(end, |(_, offset)| offset);
        if known <= start {
            return Ok(());
        }
        let mut epochs = EpochCache::default();
        for segment in segments.iter().take_while(|segment| segment.base < known) {
            let scanned = scan::batches(&*segment.file()?, 0, segment.size(), |_, batch| {
                if batch.base_offset() >= known || batch.leader_epoch().0 < 0 {
                    return Ok(ControlFlow::Break(()));
                }
                if epochs.latest_epoch().is_none_or(|latest| batch.leader_epoch() > latest) {
                    epochs.assign(batch.leader_epoch(), batch.base_offset());
                }
                Ok(ControlFlow::Continue(()))
            });
            unless_corrupt(scanned)?;
            segment.close_file();
        }
        for (epoch, offset) in self.epochs.entries() {
            epochs.assign(epoch, offset);
        }
        self.epochs = epochs;
        Ok(())
    }
}

/// Updates the producer state by replaying the batches from `producers.end_offset()` to `upto`. Calls `at_base` before
/// each segment that is replayed from its base offset. Corruption must not prevent the log from opening, so corrupt
/// batches are skipped. If a batch cannot be parsed at all, the rest of its segment is skipped too.
///
/// Returns the base offset of the first segment with a hole or with skipped batches; the latter becomes suspect.
pub(super) fn advance(
    producers: &mut Producers,
    segments: &[Arc<Segment>],
    upto: Offset,
    mut at_base: impl FnMut(&Producers) -> io::Result<()>,
) -> io::Result<Option<Offset>> {
    let mut incomplete = None;
    for (at, segment) in segments.iter().enumerate() {
        let is_replayed = segments.get(at + 1).is_some_and(|next| next.base <= producers.end_offset());
        if is_replayed || segment.base >= upto || producers.end_offset() >= upto {
            continue;
        }
        let from = producers.end_offset().max(segment.base);
        producers.set_end_offset(from);
        if from == segment.base && incomplete.is_none() {
            at_base(producers)?;
        }
        let is_whole = unless_corrupt(replay(producers, segment, upto))? == Some(true);
        segment.condition.lock().is_suspect |= !is_whole;
        if !is_whole || segment.missing_from().is_some_and(|from| from < upto) {
            incomplete.get_or_insert(segment.base);
        }
    }
    producers.set_end_offset(upto.max(producers.end_offset()));
    Ok(incomplete)
}

/// Adds the batches of one segment to the producer state; returns false if it has skipped any.
fn replay(producers: &mut Producers, segment: &Segment, upto: Offset) -> io::Result<bool> {
    let (file, size, mut is_whole) = (segment.file_uncached()?, segment.size(), true);
    let position = match producers.end_offset() {
        from if from == segment.base => 0,
        from => segment.find(&file, from, size)?.map_or(size, |header| header.position),
    };
    let (_, unreadable) = scan::batches(&file, position, size, |_, batch| {
        let is_in_range = (segment.base..upto).contains(&batch.base_offset())
            && (producers.end_offset()..upto).contains(&batch.last_offset());
        if !is_in_range || batch.check_crc().is_err() {
            is_whole = false;
        } else if let Ok(info) = BatchInfo::of(&batch, 0) {
            producers.append(&info, batch.base_offset());
            segment.disk().producers.bound(producers);
        }
        Ok(if producers.end_offset() < upto { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
    })?;
    Ok(is_whole && unreadable.is_none())
}

/// Returns true if a segment starts with a message of the old formats whose checksum is right.
pub(super) fn starts_with_old_message(segment: &Segment) -> io::Result<bool> {
    let (file, mut head) = (segment.file_uncached()?, [0; 16]);
    file.read_exact_at(&mut head, 0)?;
    let [.., a, b, c, d, crc_a, crc_b, crc_c, crc_d] = head;
    let (mut at, end) = (head.len() as u64, LOG_OVERHEAD as u64 + u64::from(u32::from_be_bytes([a, b, c, d])));
    let (mut checksum, mut buffer) = (crc32fast::Hasher::new(), vec![0; 64 << 10]);
    while at < end.min(segment.size()) {
        let len = (end.min(segment.size()) - at).min(buffer.len() as u64) as usize;
        file.read_exact_at(&mut buffer[..len], at)?;
        checksum.update(&buffer[..len]);
        at += len as u64;
    }
    Ok(at > head.len() as u64 && checksum.finalize() == u32::from_be_bytes([crc_a, crc_b, crc_c, crc_d]))
}

/// Returns true if the indexes of `segment` can hold the offsets of `batch`.
pub(super) fn fits(segment: &Segment, batch: &Batch<'_>) -> bool {
    batch.last_offset_delta() >= 0 && batch.last_offset().0 - segment.base.0 <= i64::from(i32::MAX)
}
