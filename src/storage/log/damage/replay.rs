//! The producer state of a log that was recovered or truncated while it had a hole.
//!
//! Such a state may lack sequence numbers and markers. Until it is restored, the last stable offset stays below the
//! hole, and a leader takes no batch with a producer id.

use std::io;
use std::sync::atomic::Ordering::SeqCst;

use model::batch::Batch;
use model::{Offset, Timestamp};
use replication::producers::Producers;
use replication::validate::BatchInfo;

use super::Damage;
use super::aborted::FromTier;
use super::walk::{Walk, Window};
use crate::log::error::corrupt;
use crate::log::files::PartitionDir;
use crate::log::rebuild::advance;
use crate::log::segment::Segment;
use crate::log::{AbortedTxn, Log, StorageError};

impl Damage {
    /// Call this before a snapshot is taken of a state that lacks batches of the segment at `base`.
    pub(in crate::log) fn doubt_producers(&self, dir: &PartitionDir, base: Offset) -> io::Result<()> {
        self.store_gaps(dir, |gaps| gaps.replay_from = Some(gaps.replay_from.map_or(base, |from| from.min(base))))
    }
}

impl Log {
    /// The offset from which the producer state may be wrong, until [`Log::restore_producers`].
    pub fn producers_doubted_from(&self) -> Option<Offset> {
        Some(Offset(self.damage.replay_from.load(SeqCst))).filter(|from| from.0 != i64::MAX)
    }

    /// Works out the producer state, its snapshots and the aborted transactions again, while appends wait. Holes that
    /// are left count as empty. `elsewhere` is another replica's state, for batches below the log start offset.
    pub fn restore_producers(&self, elsewhere: &Producers, now: Timestamp) -> Result<(), StorageError> {
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        let Some(from) = self.producers_doubted_from() else { return Ok(()) };
        let (dir, start, end) = (&self.partition_dir, self.start_offset(), self.end_offset());
        let (all, segments) = (self.segments.read().clone(), self.segments_from(from));
        let base = segments.first().map_or(end, |first| first.base);
        writer.snapshots.remove(dir, |offset| offset > from.min(base))?;
        let expiration_ms = self.config.load().producer_expiration_ms;
        let mut producers = writer.snapshots.load(dir, self.first_segment_base(), base, now, expiration_ms)?;
        advance(&mut producers, &all, base, |_| Ok(()))?;
        let mut lacks_deleted = from < base;
        for (at, segment) in segments.iter().enumerate() {
            if lacks_deleted {
                producers = elsewhere.below(segment.base);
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
        self.change_producers(|state| {
            state.replace(producers);
            state.on_high_watermark(self.high_watermark());
        });
        dir.open("", host::fs::sync_dir)?;
        Ok(self.damage.store_gaps(dir, |gaps| gaps.replay_from = None)?)
    }

    fn replay(&self, segment: &Segment, end: Offset, producers: &mut Producers) -> io::Result<Vec<AbortedTxn>> {
        let window = Window::new(Some(segment.file_uncached()?), segment.size());
        let (mut walk, mut aborted) = (Walk::new(window, self.expected_upto(end), 0, segment.base), Vec::new());
        let from_tier = FromTier::read(segment, &self.partition_dir, &self.config(), self.first_segment_base())?;
        while walk.position < segment.size() {
            let bytes = walk.next_intact()?.ok_or_else(|| corrupt("a batch is damaged"))?;
            if let Ok(info) = Batch::first(walk.window.bytes(bytes)?).and_then(|batch| BatchInfo::of(&batch, 0)) {
                aborted.extend(from_tier.replay(producers, &info));
            }
        }
        Ok(aborted)
    }
}
