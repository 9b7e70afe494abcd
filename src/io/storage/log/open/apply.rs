//! Carries out the steps that `plan.rs` has decided on for a log that is being opened.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

use model::Offset;

use super::Opening;
use super::plan::Step;
use super::start::BeforeSegments;
use crate::checkpoints::Limit;
use crate::log::damage::Holding;
use crate::log::damage::rewrite::Rewrite;
use crate::log::segment::Segment;
use crate::log::{files, swap};
use crate::space::Work;

impl Opening<'_> {
    pub(super) fn apply(&mut self, step: &Step) -> io::Result<()> {
        let dir = self.options.dir.display();
        match *step {
            Step::RemoveOrphan(ref name) => {
                tracing::warn!(path = %self.dir.path(name).display(), "removing an index without a .log file");
                files::remove_if_there(&self.dir.path(name))?;
            }
            Step::StoreGaps => self.log.damage.overwrite_gap_file(self.dir)?,
            Step::CreateEmpty(base) => Segment::create(self.dir, base, self.now, None)?.sync()?,
            Step::Rewrite(base) => {
                tracing::error!(%dir, %base, "a segment is damaged; keeping its good batches");
                self.rewrite(base)?;
            }
            Step::Drop(base) => {
                tracing::warn!(%dir, %base, "an earlier segment has lost its last records; deleting this segment");
                self.log.damage.was_cut_at_load.store(true, SeqCst);
                let segment = self.log.segments.remove(self.index_of(base));
                if base < self.options.high_watermark {
                    self.log.damage.set_aside(self.dir, &segment, Holding::Committed, self.now)?;
                }
                self.delete_segment(&segment)?;
            }
            Step::MarkHole { base, from } => self.segment(base).set_missing_from(Some(from)),
            Step::Suspect(base) => self.segment(base).condition.lock().is_suspect = true,
            Step::LowerRecoveryPoint(recovery_point) => {
                if let Some((checkpoints, partition)) = &self.options.checkpoints {
                    checkpoints.limit(partition, Limit { recovery_point, end: Offset(i64::MAX) });
                    checkpoints.apply_limits().map_err(io::Error::other)?;
                }
            }
            Step::Reindex(base, unsound) => self.reindex(base, unsound)?,
            Step::Recover(base) => self.recover(base)?,
            Step::CutTail(base) => {
                self.log.damage.was_cut_at_load.store(true, SeqCst);
                let segment = self.segment(base);
                if segment.scan_tail()?.next_offset < self.options.high_watermark {
                    self.log.damage.copy_aside(
                        self.dir,
                        &segment,
                        segment.size()..u64::MAX,
                        Holding::Committed,
                        self.now,
                    )?;
                }
                segment.truncate_file()?;
            }
            Step::StartOver(start) => self.start_over(start)?,
        }
        Ok(())
    }

    /// Syncs the rebuilt indexes, and raises the stored recovery point again after [`Step::LowerRecoveryPoint`]. If it
    /// stayed low, a startup after a crash would discard the producer snapshots above it, and rebuild them from the
    /// segments. The new snapshots would lack the batches that compaction has removed.
    pub(super) fn restore_recovery_point(&self) -> io::Result<()> {
        let is_flushed = |segment: &&Arc<Segment>| self.options.clean || segment.base < self.options.recovery_point;
        self.log.segments.iter().filter(is_flushed).try_for_each(|segment| segment.sync())?;
        host::fs::sync_dir(&self.options.dir)?;
        let Some((checkpoints, partition)) = &self.options.checkpoints else { return Ok(()) };
        checkpoints.set_recovery_point(partition, || self.options.recovery_point.min(self.log.end))
    }

    fn rewrite(&mut self, base: Offset) -> io::Result<()> {
        let Some(mut damaged) = self.log.damaged.remove(&base) else { return Ok(()) };
        let mut rewrite = Rewrite::new(&damaged.survey, self.dir, Work::Recovery, &self.options.config, self.now)?;
        while rewrite.step(&mut damaged.survey)? > 0 {}
        let parts = rewrite.finish(&damaged.survey, None, self.now)?;
        // An unsynced `.txnindex` is rebuilt at each start. Any other is trusted from the swap on.
        let was_synced = self.options.clean || base < self.options.recovery_point;
        if was_synced && damaged.survey.may_lack_aborted() {
            self.invalidate_producers(Some(base))?;
        }
        self.log.damage.set_damaged_aside(self.dir, &damaged.survey, damaged.next_base, self.now)?;
        rewrite.output.keep();
        let at = self.index_of(base);
        let deleted = swap::put_in_place(&parts, || self.log.segments[at].mark_deleted())?;
        self.log.deleted_files.renamed(deleted, self.now);
        self.log.segments.splice(at..=at, parts);
        host::fs::sync_dir(&self.options.dir)
    }

    fn start_over(&mut self, log_start: Offset) -> io::Result<()> {
        if !self.log.segments.is_empty() {
            let dir = self.options.dir.display();
            tracing::warn!(%dir, %log_start, "the log end offset is below the log start offset; deleting all segments");
            self.carry_producers_to(log_start)?;
            // Checkpoint the log start offset before deleting the segments. Apache Kafka and earlier releases of Ottla
            // do not read the head file. After a crash before the new segment exists, only the checkpoint would keep
            // them from taking this for a new log that starts at 0.
            if let Some((checkpoints, partition)) = &self.options.checkpoints {
                checkpoints.raise_log_start(partition, log_start)?;
            }
            for segment in std::mem::take(&mut self.log.segments) {
                self.delete_segment(&segment)?;
            }
            self.log.start.before_segments = BeforeSegments::Nothing;
        }
        // Clear the epochs before creating the new segment. Otherwise an epoch of the deleted records would be mistaken
        // for the epoch at the log start offset.
        if self.log.epochs.earliest().is_some() {
            self.log.epochs.clear();
            host::fs::write_whole(self.dir.path(files::EPOCHS), self.log.epochs.to_checkpoint().as_bytes())?;
        }
        let preallocate = self.options.config.preallocate.then_some(self.options.config.segment_bytes);
        self.log.segments.push(Arc::new(Segment::create(self.dir, log_start, self.now, preallocate)?));
        Ok(())
    }

    /// Removes a segment from the log. Its files are deleted later.
    fn delete_segment(&mut self, segment: &Segment) -> io::Result<()> {
        let due = self.now.plus_ms(self.options.config.file_delete_delay_ms);
        segment.close_file();
        self.log.deleted_files.renamed(segment.mark_deleted()?, due);
        self.log.snapshots.delete_later(self.dir, &mut self.log.deleted_files, segment.base, due)
    }
}
