//! Resets a log: discards all its records, and starts over from a [`Beginning`].
//!
//! The beginning is the log's new start offset, leader epochs and producer state. All of it is written to the head file
//! before any other file changes, so the next startup can finish an interrupted reset.
//!
//! If Apache Kafka is started after the crash, it removes the head file and does not finish the reset. For that case,
//! the steps are ordered so that a crash may leave a log without its newest records, but never without its oldest. A
//! leader without its oldest records would make the other replicas delete them too.

use std::io;
use std::sync::Arc;

use model::batch::Batch;
use model::{Offset, Timestamp};
use replication::head::{Beginning, Head};
use replication::producers::Producers;
use replication::validate::BatchInfo;
use sorting::Order as _;

use crate::checkpoints::Limit;
use crate::log::error::corrupt;
use crate::log::files::{self, PartitionDir, SNAPSHOT};
use crate::log::segment::Segment;
use crate::log::snapshots::Snapshots;
use crate::log::view::{LogEnd, Shape};
use crate::log::{Log, OpenOptions, StorageError, Writer, head_file, temporary};

/// The suffix of the new segment's files while an old segment may have their names.
const UNNAMED: &str = ".new.deleted";

pub(super) fn apply(log: &Log, writer: &mut Writer, beginning: &Beginning, now: Timestamp) -> Result<(), StorageError> {
    let unchanged = |error: io::Error| match host::fs::is_out_of_space(&error) {
        true => StorageError::Full(error),
        false => log.fail(error),
    };
    let base = beginning.base();
    let (segment, producers) = first_segment(&log.partition_dir, beginning, now).map_err(unchanged)?;
    let mut stored = log.head_file.lock();
    let mut head = log.view.head();
    head.cut(beginning.end(), log.high_watermark()..log.end_offset());
    head.restart(beginning.start, beginning.origin);
    log.write_head(&head, Some(beginning)).map_err(|error| log.fail(error))?;

    // Until the old segments are gone, do not checkpoint the new high watermark. If those segments survived a crash,
    // their uncommitted records would lie below that high watermark, and would look committed.
    let old_end = log.end_offset().min(base);
    let (old_last, _) = log.view.segment_with(old_end);
    log.durability.cap_high_watermark(Some(log.high_watermark().min(base)));
    let removed = log.view.segments().to_vec();
    log.publish_cut(old_end, beginning.epochs.clone(), producers, |shape| {
        let end = LogEnd { end: beginning.end(), base, size: segment.size() };
        *shape = Shape { head: head.clone(), segments: [segment.clone()].into(), end };
    });

    let replace_files = || -> io::Result<()> {
        log.compaction().lower_checkpoint(base);
        log.durability.lower_checkpoints(old_end, old_last.base)?;
        for old in removed.into_iter().rev() {
            log.delete_segment(writer, old, now)?;
        }
        writer.snapshots.remove(&log.partition_dir, |_| true)?;
        put_in_place(&log.partition_dir, beginning, &segment, &mut writer.snapshots)?;
        log.write_head(&head, None)
    };
    replace_files().map_err(|error| log.fail(error))?;
    log.head_file.note(&mut stored, head);
    log.durability.cap_high_watermark(None);
    writer.bytes_since_index = segment.size();
    writer.savepoints = Default::default();
    log.disk.has_new_high_watermarks.set();
    log.disk.has_new_starts.set();
    Ok(())
}

/// Finishes a reset that a crash has interrupted, before the log is loaded. Lowers the offsets in `options` to match.
pub(in crate::log) fn finish(
    options: &mut OpenOptions,
    dir: &Arc<PartitionDir>,
    head: &Head,
    beginning: &Beginning,
    now: Timestamp,
) -> io::Result<()> {
    let base = beginning.base();
    tracing::info!(dir = %options.dir.display(), %base, "finishing an interrupted restart of the log");
    options.clean = false;
    options.recovery_point = options.recovery_point.min(base);
    options.log_start = beginning.start;
    options.high_watermark = options.high_watermark.min(base);
    options.cleaner_checkpoint = options.cleaner_checkpoint.min(Some(base));
    if let Some((checkpoints, partition)) = &options.checkpoints {
        checkpoints.limit(partition, Limit { recovery_point: base, end: base });
        checkpoints.apply_limits().map_err(io::Error::other)?;
    }
    let mut found = temporary::tidy(&options.dir)?;
    // Delete the `.log` files first, starting with the newest. If a `.log` file outlived its `.txnindex`, Kafka would
    // show aborted records.
    found.order_by_key(|entry| entry.name.ends_with(files::LOG));
    for entry in found.iter().rev() {
        if let Some((_, suffix)) = files::parse(&entry.name)
            && (suffix == SNAPSHOT || files::OF_SEGMENT.contains(&suffix))
        {
            files::remove_if_there(&entry.path)?;
        }
    }
    let (segment, _) = first_segment(dir, beginning, now)?;
    put_in_place(dir, beginning, &segment, &mut Snapshots::default())?;
    head_file::write(dir, head, None)
}

/// Writes the new segment under a temporary name, which any startup removes. Also returns the producer state at the
/// segment's end.
fn first_segment(
    dir: &Arc<PartitionDir>,
    beginning: &Beginning,
    now: Timestamp,
) -> io::Result<(Arc<Segment>, Producers)> {
    let segment = Segment::create_named(dir, beginning.base(), now, UNNAMED)?;
    let mut producers = beginning.producers.clone();
    if !beginning.first_batch.is_empty() {
        let batch = Batch::first(&beginning.first_batch).map_err(corrupt)?;
        segment.file()?.write_all_at(batch.bytes(), 0)?;
        segment.set_size(batch.len() as u64);
        segment.note_timestamp(batch.max_timestamp(), batch.last_offset());
        segment.sync_records()?;
        producers.append(&BatchInfo::of(&batch, 0).map_err(corrupt)?, batch.base_offset());
    }
    Ok((Arc::new(segment), producers))
}

/// Renames the new segment into a directory that has no segments left. The producer snapshot and the leader epochs,
/// which describe the records below the segment, are written first.
fn put_in_place(
    dir: &PartitionDir,
    beginning: &Beginning,
    segment: &Segment,
    snapshots: &mut Snapshots,
) -> io::Result<()> {
    if segment.base > Offset(0) {
        snapshots.restore(dir, segment.base, &beginning.producers.to_snapshot())?;
    }
    host::fs::write_atomically(dir.path(files::EPOCHS), beginning.epochs.to_checkpoint().as_bytes())?;
    segment.rename("")?;
    dir.open("", host::fs::sync_dir)
}
