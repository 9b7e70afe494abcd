//! Corrects a producer state that was built from an incomplete log.
//!
//! The producer state is rebuilt whenever a log is recovered or truncated. The result is incomplete if the log has a
//! hole (offsets lost to damage) at that time, or if the log lacks the snapshot that covers its batches in remote
//! storage.
//!
//! Such a state may lack sequence numbers and markers. Until the state is restored, the last stable offset stays below
//! the hole, and a leader rejects all batches with a producer id.

use std::io;
use std::sync::atomic::Ordering::SeqCst;

use model::batch::Batch;
use model::{Offset, Timestamp};
use replication::producers::Producers;
use replication::validate::BatchInfo;

use super::Damage;
use super::Repair;
use super::walk::Walk;
use super::window::Window;
use crate::log::error::corrupt;
use crate::log::files::{self, PartitionDir};
use crate::log::producer_replay::{advance, end_compacted_transactions};
use crate::log::segment::Segment;
use crate::log::{AbortedTxn, StorageError, Writer};

/// An empty file that says that the producer state and the aborted transactions were restored as if the log's holes had
/// no records. If those records turn up after all, both must be restored again. Kafka and older releases of Ottla remove
/// the file when they start.
pub(in crate::log) const REPLAYED_HOLES: &str = "ottla-replayed-holes.deleted";

impl Damage {
    /// Records that the producer state lacks batches of the segment at `base`. Call this before taking a snapshot of
    /// that state.
    pub(in crate::log) fn invalidate_producers(&self, dir: &PartitionDir, base: Offset) -> io::Result<()> {
        self.store_gaps(dir, |gaps| gaps.invalidate_producers(base))
    }
}

impl Repair<'_> {
    /// The offset from which the producer state may be wrong, until [`Repair::restore_producers`].
    pub fn producers_invalid_from(&self) -> Option<Offset> {
        Some(Offset(self.log.damage.replay_from.load(SeqCst))).filter(|from| from.0 != i64::MAX)
    }

    /// Notes that the producer state or the aborted transactions may be wrong from the segment at `base` on.
    pub(in crate::log) fn invalidate_producers(&self, base: Option<Offset>) -> io::Result<()> {
        if let Some(base) = base
            && self.log.durability.has_checkpoints()
        {
            self.log.damage.invalidate_producers(&self.log.partition_dir, base)?;
            self.announce_damage();
        }
        Ok(())
    }

    /// Returns the base offset of the first segment, if `producers` lacks batches that only the tier has.
    pub(in crate::log) fn first_base_if_lacks_tier(&self, producers: &Producers) -> Option<Offset> {
        let first_base = self.log.first_segment_base();
        let known_below = self.log.start_offset().max(producers.end_offset());
        if known_below < first_base { Some(first_base) } else { None }
    }

    /// Returns the producer state from which a replay up to `upto` begins, normally the newest snapshot. If there is no
    /// snapshot, returns what the current producer state knows about the batches that were deleted from the log's
    /// start.
    pub(in crate::log) fn stored_producers(
        &self,
        writer: &mut Writer,
        upto: Offset,
        now: Timestamp,
        expiration_ms: i64,
    ) -> io::Result<Producers> {
        let start = self.log.first_segment_base().min(self.log.start_offset());
        let stored = writer.snapshots.load(&self.log.partition_dir, start, upto, now, expiration_ms)?;
        Ok(if writer.snapshots.has_any(Offset(0), upto) { stored } else { self.log.producers_below(start) })
    }

    /// Returns the offset at which [`Repair::restore_producers`] needs the tier's producer state. Blocks on the disk.
    pub fn producers_needed_from_tier(&self, now: Timestamp) -> Result<Option<Offset>, StorageError> {
        let mut writer = self.log.writer.lock();
        self.log.check(&writer)?;
        Ok(self.needed_from_tier(&mut writer, now)?)
    }

    fn needed_from_tier(&self, writer: &mut Writer, now: Timestamp) -> io::Result<Option<Offset>> {
        let Some(from) = self.producers_invalid_from() else { return Ok(None) };
        let base = self.log.view.segment_with(from).0.base.min(from);
        let stored = writer.snapshots.load(&self.log.partition_dir, Offset(0), base, now, i64::MAX)?;
        Ok(self.first_base_if_lacks_tier(&stored))
    }

    /// Recomputes the producer state, its snapshots and the aborted transactions. Appends wait meanwhile. Offsets that
    /// are still lost to damage are treated as if they had no records. `elsewhere` is another replica's producer state,
    /// which supplies the batches below the log start offset.
    ///
    /// `in_tier` is the producer state from remote storage, at the offset that [`Repair::producers_needed_from_tier`]
    /// has returned. If a state from remote storage is needed, and `in_tier` is missing or is for another offset, this
    /// method does nothing.
    pub fn restore_producers(
        &self,
        elsewhere: &Producers,
        in_tier: Option<Producers>,
        now: Timestamp,
    ) -> Result<(), StorageError> {
        let mut writer = self.log.writer.lock();
        self.log.check(&writer)?;
        let Some(mut from) = self.producers_invalid_from() else { return Ok(()) };
        let dir = &self.log.partition_dir;
        let start = self.log.start_offset();
        let end = self.log.end_offset();
        if let Some(first) = self.needed_from_tier(&mut writer, now)? {
            let Some(in_tier) = in_tier.filter(|state| state.end_offset() == first) else { return Ok(()) };
            writer.snapshots.restore(dir, first, &in_tier.to_snapshot())?;
            from = from.max(first);
        }
        let all = self.log.view.segments();
        let segments = self.log.view.segments_from(from);
        let base = segments.first().map_or(end, |first| first.base);
        // Every later state was derived from the invalid one.
        writer.savepoints = Default::default();
        writer.snapshots.remove(dir, |offset| offset > from.min(base))?;
        let expiration_ms = self.log.config.load().producer_expiration_ms;
        let mut producers = self.stored_producers(&mut writer, base, now, expiration_ms)?;
        if let Some(earlier) = advance(&mut producers, &all, base, |_| Ok(()))? {
            // That segment is damaged too. The next attempt begins there.
            return Ok(self.invalidate_producers(Some(earlier))?);
        }
        let has_holes = !self.holes().is_empty();
        if has_holes {
            self.log.damage.may_have_replayed_holes.store(true, SeqCst);
            dir.open(REPLAYED_HOLES, |path| host::fs::write_atomically(path, &[]))?;
        }
        // True if the batches just before the next segment have been deleted, so that the replay cannot see them.
        let mut lacks_deleted = from < base;
        for (at, segment) in segments.iter().enumerate() {
            if lacks_deleted {
                // Combine both replicas' states. The other replica may lag, or may have answered before more segments
                // were deleted here.
                producers = self.log.producers_below(segment.base);
                producers.unite(elsewhere.below(segment.base));
            }
            if segment.base > from {
                producers.set_end_offset(segment.base);
                writer.snapshots.restore(dir, segment.base, &producers.to_snapshot())?;
            }
            let segment_end = segments.get(at + 1).map_or(end, |next| next.base);
            let aborted = self.replay(segment, segment_end, &mut producers).map_err(|it| self.blame(segment, it))?;
            segment.replace_aborted(&aborted)?;
            lacks_deleted = segment.missing_from().is_some() && segment_end <= start;
        }
        producers.set_end_offset(end);
        let cleaned_below = self.log.damage.cleaned_below(self.log.compaction().checkpoint());
        end_compacted_transactions(&mut producers, &all, cleaned_below)?;
        self.log.producers.change(|state| {
            state.replace(producers);
            state.on_high_watermark(self.log.high_watermark());
        });
        self.log.list_segments(&mut writer)?;
        if !has_holes {
            files::remove_if_there(&dir.path(REPLAYED_HOLES))?;
        }
        dir.open("", host::fs::sync_dir)?;
        Ok(self.log.damage.store_gaps(dir, |gaps| gaps.replay_from = None)?)
    }

    fn replay(&self, segment: &Segment, end: Offset, producers: &mut Producers) -> io::Result<Vec<AbortedTxn>> {
        let window = Window::new(Some(segment.file_uncached()?), segment.size());
        let mut walk = Walk::new(window, self.expected_upto(end), 0, segment.base);
        let mut aborted = Vec::new();
        while walk.position < segment.size() {
            let bytes = walk.next_intact()?.ok_or_else(|| corrupt("a batch is damaged"))?;
            if let Ok(batch) = Batch::first(walk.window.bytes(bytes)?)
                && let Ok(info) = BatchInfo::of(&batch, 0)
                && let Some(ended) = producers.append(&info, info.base_offset)
                && ended.aborted
            {
                aborted.push(ended.into());
            }
        }
        Ok(aborted)
    }
}
