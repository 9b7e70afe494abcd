//! Removes the end of a log, where it diverges from the leader's (`UnifiedLog.truncateTo`).

use std::io;
use std::sync::Arc;

use model::{Offset, Timestamp};
use replication::head::{Beginning, Origin};
use replication::producers::Producers;

use super::reset;
use crate::log::damage::Holding;
use crate::log::producer_replay::{advance, end_compacted_transactions};
use crate::log::segment::{Segment, Tail};
use crate::log::view::{self, LogEnd};
use crate::log::{Log, StorageError, Writer};

pub(super) fn apply(log: &Log, writer: &mut Writer, offset: Offset, now: Timestamp) -> Result<(), StorageError> {
    let old_end = log.end_offset();
    if offset >= old_end {
        // There are no records to remove, but drop a leader epoch that starts at the log end offset.
        if log.epochs.write().truncate_from_end(old_end) {
            log.write_epochs(writer).map_err(|error| log.fail(error))?;
        }
        return Ok(());
    }
    let first_base = log.first_segment_base();
    prepare(log, writer, offset.max(first_base), now)?;
    if offset < first_base {
        // No local record remains, so the log is emptied and starts over. A tiered log must not start above its old
        // start offset, because that would give up its remote segments. It can get the records between that start and
        // `offset` from the leader again.
        let start = if log.is_tiered() { offset.min(log.start_offset()) } else { offset };
        return start_over(log, writer, log.producers_below(start), now);
    }

    let mut kept = log.view.segments().to_vec();
    let last = view::index_of(&kept, offset);
    let removed = kept.split_off(last + 1);
    let active = kept[last].clone();
    let tail = active.end_below(offset).map_err(|error| log.repair().blame(&active, error))?;
    let end = tail.next_offset;
    let producers = producers_at(log, writer, &kept, end, now)?;
    if end < log.start_offset() {
        // The log now ends below its start offset, so the start has to decrease. Use a reset, which empties the log and
        // lowers the start in one step. Otherwise a crash could leave the lower start with the old segments, and
        // deleted records would reappear.
        return start_over(log, writer, producers, now);
    }
    let mut epochs = log.leader_epochs();
    let has_new_epochs = epochs.truncate_from_end(end);

    // If committed records are removed, note that in the head file before the checkpoints are lowered. Afterwards,
    // nothing else on disk shows how far the log was once committed.
    let high_watermark = log.high_watermark();
    log.view.publish(|shape| shape.head.cut(offset, high_watermark..old_end));
    if log.head().had.is_some() {
        log.write_head_if_changed().map_err(|error| log.fail(error))?;
    }
    log.publish_cut(end, epochs, producers, |shape| {
        shape.segments = kept.into();
        shape.end = LogEnd { end, base: active.base, size: tail.end };
    });
    active.set_missing_from(None);
    cut_files(log, writer, removed, tail, has_new_epochs, now).map_err(|error| log.fail(error))
}

/// Empties the log, which then starts at the end offset of `producers`.
fn start_over(log: &Log, writer: &mut Writer, producers: Producers, now: Timestamp) -> Result<(), StorageError> {
    let mut beginning = Beginning::after(producers);
    if log.head().origin == Origin::Skipped {
        beginning = beginning.skipped();
    }
    reset::apply(log, writer, &beginning, now)
}

/// Makes sure that a truncation at `offset` removes no more than it should. Sets the records aside if some of them are
/// committed or acknowledged.
fn prepare(log: &Log, writer: &mut Writer, offset: Offset, now: Timestamp) -> io::Result<()> {
    if !log.durability.has_checkpoints() {
        return Ok(());
    }
    let (segment, next_base) = log.view.segment_with(offset);
    let segment_end = next_base.unwrap_or(log.end_offset());
    log.check_cut(&segment, segment_end, offset).map_err(|error| log.repair().blame(&segment, error))?;
    let first_removed = offset.max(log.start_offset());
    if first_removed < log.high_watermark() {
        set_aside_from(log, &segment, offset, Holding::Committed, now)?;
    } else if first_removed < log.acknowledged_end() {
        match set_aside_from(log, &segment, offset, Holding::Uncommitted, now) {
            // These records are not worth keeping the replica out of the ISR.
            Err(error) if host::fs::is_out_of_space(&error) => {
                tracing::warn!(dir = %log.dir().display(), %error, "no room to set uncommitted records aside");
            }
            result => result?,
        }
    }
    // If `offset` lies in a hole (a range of offsets lost to damage), keep the part of the hole below `offset`.
    // Otherwise the log would end before the hole and look complete. If this replica were then elected, the other
    // replicas would drop the records that it lacks.
    if segment.missing_from().is_some_and(|from| from < offset) {
        log.repair().split_hole(writer, offset, now)?;
    }
    Ok(())
}

/// Keeps the records from `offset` on, which begin in `segment`, in `*.aside` files.
fn set_aside_from(log: &Log, segment: &Segment, offset: Offset, holding: Holding, now: Timestamp) -> io::Result<()> {
    if let Some(first) = segment.find(&*segment.file()?, offset, segment.size())? {
        log.damage.copy_aside(&log.partition_dir, segment, first.position..segment.size(), holding, now)?;
    }
    for later in log.view.segments_from(offset).iter().skip(1) {
        log.damage.set_aside(&log.partition_dir, later, holding, now)?;
    }
    Ok(())
}

/// Works out the producer state at `end`. Starts from the newest earlier state, either a snapshot on disk or a
/// savepoint in memory, and replays the batches after that state.
fn producers_at(
    log: &Log,
    writer: &mut Writer,
    segments: &[Arc<Segment>],
    end: Offset,
    now: Timestamp,
) -> io::Result<Producers> {
    // Begin the replay at the first segment's base offset, even if the log start offset is higher. A transaction that
    // began between those two offsets may still be open. Also, a crash can undo the raising of the log start offset,
    // which brings the records in between back.
    let start = log.first_segment_base().min(log.start_offset());
    let expiration_ms = log.config.load().producer_expiration_ms;
    writer.snapshots.remove(&log.partition_dir, |offset| offset < start)?;
    let mut producers = log.repair().stored_producers(writer, end, now, expiration_ms)?;
    // Use no savepoint above the high watermark: it would not tell which markers are committed.
    let usable = producers.end_offset().max(log.first_segment_base())..=end.min(log.high_watermark());
    if let Some(saved) = writer.savepoints.newest_in(usable, now, expiration_ms) {
        producers = saved;
    }
    // If `producers` lacks batches that are only in remote storage, mark the producer state as invalid. Snapshots above
    // the marked offset are discarded later. So mark the offset just below the first segment, because this truncation
    // may write an incomplete snapshot at that segment's base offset.
    log.repair().invalidate_producers(log.repair().first_base_if_lacks_tier(&producers).map(|base| base.plus(-1)))?;
    log.repair().invalidate_producers(advance(&mut producers, segments, end, |_| Ok(()))?)?;
    end_compacted_transactions(&mut producers, segments, log.damage.cleaned_below(log.compaction().checkpoint()))?;
    Ok(producers)
}

fn cut_files(
    log: &Log,
    writer: &mut Writer,
    removed: Vec<Arc<Segment>>,
    tail: Tail,
    has_new_epochs: bool,
    now: Timestamp,
) -> io::Result<()> {
    let end = tail.next_offset;
    let active = log.view.active();
    let was_compacted = log.compaction().checkpoint().is_some_and(|checkpoint| checkpoint > active.base);
    // Records that are appended to the new active segment must get compacted (`maybeTruncateCheckpoint`).
    log.compaction().lower_checkpoint(active.base);
    log.write_head_if_changed()?;
    log.durability.lower_checkpoints(end, active.base)?;
    // Newest first: a crash in between must not leave a gap in the log.
    for segment in removed.into_iter().rev() {
        log.delete_segment(writer, segment, now)?;
    }
    if !active.truncate(tail)? {
        log.repair().suspect(&active);
    }
    // Clear the cached positions again, because reads that still saw the old log end may have added some.
    active.positions.lock().clear();
    writer.bytes_since_index = 0;
    writer.savepoints.forget_above(end);
    if has_new_epochs {
        log.write_epochs(writer)?;
    }
    writer.snapshots.remove(&log.partition_dir, |offset| offset > end)?;
    log.snapshot_producers(writer, end)?;
    log.disk.note_change();
    // Roll instead of appending to a compacted segment. Recovery detects that a power cut took a segment's last records
    // by the offset gap that they leave, and in a compacted segment such gaps are normal.
    if was_compacted && end > active.base {
        log.begin_segment(writer, &active, end, now)?;
    }
    Ok(())
}
