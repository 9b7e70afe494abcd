//! The metadata log `__cluster_metadata-0`, stored like any partition's log (`KafkaRaftLog`).

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use model::batch::{Batch, BatchError, Batches};
use model::{LeaderEpoch, Offset, Timestamp, Uuid};
use storage::log::{
    AppendError, Beginning, Check, Log, LogConfig, OpenError, OpenOptions, ReadError, Source, StorageError,
};

use super::batches::{self, Damaged, Entry};
use crate::settings::MetadataLogConfig;

/// Bytes read at a time.
const READ: usize = 4 * 1024 * 1024;

/// Failure of the metadata log.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// The log cannot be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// Appending failed.
    #[error(transparent)]
    Append(#[from] AppendError),
    /// The log cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The disk failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

impl LogError {
    /// Returns true if a file is wrong or unreadable.
    pub(crate) fn is_damage(&self) -> bool {
        matches!(
            self,
            Self::Open(OpenError::Corrupt(_) | OpenError::Metadata(..))
                | Self::Read(ReadError::Storage(StorageError::Corrupt(_)))
                | Self::Storage(StorageError::Corrupt(_))
        )
    }
}

/// The metadata log of this node.
pub(crate) struct MetadataLog {
    log: Arc<Log>,
}

impl MetadataLog {
    /// Opens the log, or creates an empty one. Truncates a torn batch that a crash left at the end.
    pub(crate) fn open(dir: &Path, config: &MetadataLogConfig, now: Timestamp) -> Result<Self, LogError> {
        let config = LogConfig {
            segment_bytes: config.segment_bytes.into(),
            segment_ms: config.segment_ms,
            // Disable retention: records may be deleted only after a snapshot contains them.
            retention_bytes: -1,
            retention_ms: -1,
            ..LogConfig::default()
        };
        // With the default options, recovery validates every batch, as Kafka does. This is worth the cost: the log is
        // short, and the whole cluster depends on it.
        let options = OpenOptions { topic_id: Some(Uuid::METADATA_TOPIC), ..OpenOptions::new(dir, config) };
        let log = Log::open(options, now)?;
        // No background task does this for the metadata log.
        log.rewrite_lost_pages()?;
        log.set_high_watermark(log.end_offset());
        Ok(Self { log: Arc::new(log) })
    }

    pub(crate) fn start(&self) -> Offset {
        self.log.start_offset()
    }

    pub(crate) fn end(&self) -> Offset {
        self.log.end_offset()
    }

    pub(crate) fn size(&self) -> u64 {
        self.log.size()
    }

    /// Returns the epoch of the last record; 0 if there is none.
    pub(crate) fn last_epoch(&self) -> LeaderEpoch {
        self.log.latest_epoch().unwrap_or(LeaderEpoch(0))
    }

    /// Appends a batch whose offset and epoch are already assigned. It is on disk after [`MetadataLog::flush`].
    pub(crate) fn append(&self, batch: Bytes) -> Result<(), LogError> {
        // Pass the maximum epoch to bypass the leader epoch check.
        self.log.append_as_follower(&batch, LeaderEpoch(i32::MAX), host::clock::now())?;
        Ok(())
    }

    /// Sets the high watermark to the log's end: everything is committed.
    pub(crate) fn publish_end(&self) {
        self.publish(self.log.end_offset());
    }

    /// Raises the high watermark to `upto`.
    pub(crate) fn publish(&self, upto: Offset) {
        self.log.set_high_watermark(upto);
    }

    /// Flushes the log.
    pub(crate) fn flush(&self) -> Result<(), LogError> {
        self.log.flush(self.log.end_offset())?;
        Ok(())
    }

    /// Truncates the log to `offset`.
    pub(crate) fn truncate(&self, offset: Offset, now: Timestamp) -> Result<(), LogError> {
        self.log.truncate_to(offset, now)?;
        Ok(())
    }

    /// Returns the underlying log, for reading.
    pub(crate) fn reader(&self) -> &Log {
        &self.log
    }

    /// Begins to check the segment that contains `offset`. The check reads the segment from the disk.
    pub(crate) fn begin_check(&self, offset: Offset) -> Result<Check, LogError> {
        Ok(Check::begin(&self.log, offset, Source::Disk)?)
    }

    /// Reads whole batches, starting with the one that contains `from` and ending at or before `upto`. The result may
    /// be empty.
    pub(crate) fn chunk(&self, from: Offset, upto: Offset) -> Result<Bytes, LogError> {
        Ok(self.log.read(from, READ, upto, true).and_then(|slice| Ok(slice.read_all()?))?)
    }

    /// Calls `each` with every record at or after `from`. Returns the number of bytes read.
    pub(crate) fn for_each(
        &self,
        from: Offset,
        mut each: impl FnMut(Offset, &Batch<'_>, Entry<'_>) -> Result<(), Damaged>,
    ) -> Result<u64, crate::StartError> {
        let (mut next, end, mut total) = (from, self.log.end_offset(), 0);
        while next < end {
            let bytes = self.chunk(next, end)?;
            batches::for_each::<Damaged>(&bytes, next, &mut each)?;
            total += bytes.len() as u64;
            match Batches::new(&bytes).filter_map(Result::ok).last() {
                Some(last) if last.next_offset() > next => next = last.next_offset(),
                _ => return Err(Damaged::Batch(next, BatchError::Truncated).into()),
            }
        }
        Ok(total)
    }

    /// Deletes all records and restarts the log at `offset`.
    pub(crate) fn restart_at(&self, offset: Offset, now: Timestamp) -> Result<(), LogError> {
        self.log.reset(Beginning::at(offset), now)?;
        self.log.set_high_watermark(offset);
        Ok(())
    }

    /// Raises the log start offset, and deletes the segments before it.
    pub(crate) fn delete_before(&self, offset: Offset, now: Timestamp) -> Result<(), LogError> {
        self.log.increment_log_start_offset(offset)?;
        self.log.enforce_retention(now)?;
        Ok(())
    }

    /// Deletes the segments below the start, and removes the files whose deletion delay has passed.
    pub(crate) fn tick(&self, now: Timestamp) -> Result<(), LogError> {
        // Delete any segment that lies wholly below the log start offset. One is left over if it was still the active
        // segment when the start offset moved past it. It must not stay, because the background check for damage (the
        // scrubber) skips such segments.
        self.log.delete_before_start(now)?;
        self.log.remove_due_files(now)?;
        Ok(())
    }

    /// Closes the log.
    pub(crate) fn close(&self) -> Result<(), LogError> {
        self.log.close()?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use host::simulation::{DiskFaults, World};
    use model::batch::{BatchBuilder, BatchSettings};

    use super::*;

    fn append_first_batch(log: &MetadataLog) {
        let settings = BatchSettings { base_offset: Offset(0), leader_epoch: LeaderEpoch(1), ..Default::default() };
        let mut batch = BatchBuilder::new(settings);
        batch.append(None, Some(b"value"), &[], host::clock::now());
        log.append(batch.build().unwrap()).unwrap();
    }

    #[test]
    fn a_batch_whose_sync_has_failed_is_written_again_when_the_log_is_opened() {
        let world = World::new(seed::get());
        let machine = world.add_machine("node");
        let open = || MetadataLog::open(Path::new("/log"), &MetadataLogConfig::default(), host::clock::now()).unwrap();
        let segment = "/log/00000000000000000000.log";
        machine.inspect(|| append_first_batch(&open()));
        machine.set_disk_faults(DiskFaults { sync_errors: 1.0, ..DiskFaults::default() });
        let failing = async move { host::fs::File::open_read(segment).unwrap().sync_data().is_err() };
        assert_eq!(world.run(&machine, std::time::Duration::from_secs(60), failing), Some(true));
        machine.inspect(|| {
            assert_eq!(open().end(), Offset(1));
            assert_eq!(host::fs::read_uncached(segment).unwrap(), host::fs::read(segment).unwrap());
        });
    }

    #[test]
    fn a_segment_that_is_sealed_below_the_start_is_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let now = host::clock::now();
        let log = MetadataLog::open(&dir.path().join(crate::METADATA_DIR), &MetadataLogConfig::default(), now).unwrap();
        append_first_batch(&log);
        log.publish_end();
        log.delete_before(log.end(), now).unwrap();
        log.log.roll(now).unwrap();
        log.tick(now).unwrap();
        assert_eq!(log.size(), 0);
    }
}
