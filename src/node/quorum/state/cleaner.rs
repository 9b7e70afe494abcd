//! Takes snapshots when they are due, and deletes old snapshots and log segments (`SnapshotGenerator`,
//! `KafkaRaftLog.maybeClean`).

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use host::clock::{self, Instant};
use host::sync::Mutex;
use host::troubles::Trouble;
use model::{Offset, Timestamp};
use sorting::Order as _;

use super::metadata_state_machine::{self, MetadataSnapshot, MetadataStateMachine, Occasion};
use crate::files::disk;
use crate::files::log::{LogError, MetadataLog};
use crate::files::snapshot::{self, SnapshotError, SnapshotId};
use crate::settings::MetadataLogConfig;

/// Interval of housekeeping: flushing the log, applying retention, and removing files marked for deletion.
pub(crate) const HOUSEKEEPING_MS: u64 = 5_000;

/// The snapshots of a metadata log, and the time at which the last one was started.
pub(crate) struct Snapshots {
    dir: PathBuf,
    config: MetadataLogConfig,
    /// The snapshots on disk, oldest first.
    ids: Vec<SnapshotId>,
    last: Instant,
    /// A snapshot that another node has asked for. The [`super::scrubber`] checks it for damage next.
    pub(crate) suspect: Option<SnapshotId>,
}

impl Snapshots {
    pub(crate) fn new(dir: &Path, config: &MetadataLogConfig, ids: Vec<SnapshotId>, now: Instant) -> Self {
        Self { dir: dir.to_owned(), config: config.clone(), ids, last: now, suspect: None }
    }

    pub(crate) fn all(&self) -> &[SnapshotId] {
        &self.ids
    }

    pub(crate) fn scrub_interval_ms(&self) -> u64 {
        self.config.scrub_interval_ms
    }

    /// Returns true if a new snapshot is due, by bytes (`metadata.log.max.record.bytes.between.snapshots`) or by time
    /// (`metadata.log.max.snapshot.interval.ms`).
    pub(crate) fn is_due(&self, state_machine: &MetadataStateMachine, now: Instant) -> bool {
        let (bytes, _) = state_machine.since_snapshot();
        let interval = self.config.snapshot_interval_ms;
        let by_time = interval > 0 && now.ms_since(self.last) >= interval && bytes > 0;
        (bytes >= self.config.snapshot_bytes || by_time)
            && !state_machine.in_transaction()
            && !state_machine.is_unconfirmed()
            && !self.has(state_machine.mark().position.id())
    }

    /// Records the time at which the latest snapshot was started.
    pub(crate) fn note_started(&mut self, now: Instant) {
        self.last = now;
    }

    /// Returns true if the snapshot is on disk.
    pub(crate) fn has(&self, id: SnapshotId) -> bool {
        self.ids.contains(&id)
    }

    /// Returns the earliest snapshot that ends at or after `log_start`, so that the log continues it without a gap.
    /// Older snapshots may exist if their deletion failed or was interrupted.
    pub(crate) fn earliest(&self, log_start: Offset) -> Option<SnapshotId> {
        self.ids.iter().copied().find(|id| id.end >= log_start)
    }

    /// Returns the latest snapshot.
    pub(crate) fn latest(&self) -> Option<SnapshotId> {
        self.ids.last().copied()
    }

    /// Adds a snapshot that is on disk.
    pub(crate) fn add(&mut self, id: SnapshotId) {
        if !self.has(id) {
            self.ids.push(id);
            self.ids.order();
        }
    }

    /// Returns the file of the oldest snapshot that has records.
    pub(crate) fn oldest_path(&self) -> Option<std::path::PathBuf> {
        self.ids.iter().find(|id| id.end > Offset(0)).map(|id| self.dir.join(id.file_name()))
    }

    /// Removes the snapshots older than `id`. Called when the snapshot `id` is installed.
    pub(crate) fn remove_before(&mut self, dir: &Path, id: SnapshotId) -> io::Result<()> {
        for old in self.ids.extract_if(.., |old| *old < id) {
            snapshot::remove(dir, old)?;
        }
        Ok(())
    }

    /// Removes all snapshots except `id`. Called when the leader's log, inherited from Apache Kafka, replaces the local
    /// log; see [`crate::state::foreign_log`].
    pub(crate) fn remove_others(&mut self, dir: &Path, id: SnapshotId) -> io::Result<()> {
        for other in self.ids.extract_if(.., |other| *other != id) {
            snapshot::remove(dir, other)?;
        }
        Ok(())
    }

    /// Deletes snapshots, oldest first, until neither `metadata.max.retention.bytes` nor `metadata.max.retention.ms` is
    /// exceeded. Each deletion also removes the log up to the next snapshot. The latest snapshot is always kept.
    pub(crate) fn clean(&mut self, log: &MetadataLog, now: Timestamp) -> Result<(), CleanError> {
        let mut snapshots_size = 0;
        for id in &self.ids {
            snapshots_size += host::fs::metadata_len(self.dir.join(id.file_name()))?;
        }
        while let [oldest, next, ..] = *self.ids.as_slice() {
            let path = self.dir.join(oldest.file_name());
            let total = i64::try_from(snapshots_size.saturating_add(log.size())).unwrap_or(i64::MAX);
            let too_large = self.config.retention_bytes >= 0 && total > self.config.retention_bytes;
            // Use the age of the next snapshot, not of the oldest, because deleting the oldest snapshot also deletes
            // the log up to the next one. If the cluster was idle for a week after the oldest snapshot, that snapshot
            // is old, but the records after it may be recent.
            let too_old = self.config.retention_ms >= 0
                && now.ms_since(snapshot::last_contained(&self.dir.join(next.file_name()))?) > self.config.retention_ms;
            if !too_large && !too_old {
                break;
            }
            snapshots_size = snapshots_size.saturating_sub(host::fs::metadata_len(&path)?);
            // Delete the log prefix first, then the snapshot: a crash in between only leaves a redundant snapshot.
            if next.end > Offset(0) {
                log.delete_before(next.end, now)?;
            }
            snapshot::remove(&self.dir, oldest)?;
            self.ids.remove(0);
            tracing::info!(snapshot = oldest.file_name(), "deleted an old metadata snapshot");
        }
        Ok(())
    }
}

/// Takes an in-memory snapshot if one is due.
pub(crate) fn snapshot_if_due(state_machine: &Mutex<MetadataStateMachine>, now: Instant) -> Option<MetadataSnapshot> {
    // Do not wait for the lock, which is held while entries are applied. The next call retries.
    let mut state_machine = state_machine.try_lock()?;
    if !state_machine.snapshots.is_due(&state_machine, now) {
        return None;
    }
    state_machine.snapshots.note_started(now);
    state_machine.reset_bytes_since_snapshot();
    Some(state_machine.take_snapshot())
}

/// Takes and writes a snapshot if one is due. Returns true if it did.
pub(crate) async fn take_snapshot(state_machine: &Arc<Mutex<MetadataStateMachine>>, now: Instant) -> io::Result<bool> {
    let Some(snapshot) = snapshot_if_due(state_machine, now) else { return Ok(false) };
    let state_machine = state_machine.clone();
    let written = disk::blocking(move || write_if_room(&state_machine, &snapshot));
    written.await.map_err(io::Error::other)??;
    Ok(true)
}

/// Writes a snapshot that is due. If the disk has no room, skips the snapshot; the log is then kept until a later
/// snapshot is written. Blocks on the disk.
pub(crate) fn write_if_room(
    state_machine: &Mutex<MetadataStateMachine>,
    snapshot: &MetadataSnapshot,
) -> io::Result<()> {
    match metadata_state_machine::write_snapshot(state_machine, snapshot, Occasion::Due, clock::now()) {
        Err(error) if host::fs::is_out_of_space(&error) => {
            tracing::warn!(%error, "a metadata snapshot is left out for lack of disk space");
            Ok(())
        }
        written => written.map(drop),
    }
}

/// Looks for damage, removes old snapshots and segments, and flushes the log. Blocks on the disk.
pub(crate) fn flush_and_clean(state_machine: &Mutex<MetadataStateMachine>) -> Result<(), LogError> {
    const OLD_SNAPSHOTS: &str = "old metadata snapshots";
    super::scrubber::run(state_machine);
    let now = clock::now();
    let log = {
        let mut state_machine = state_machine.lock();
        let log = state_machine.log().clone();
        if let Err(error) = state_machine.snapshots.clean(&log, now) {
            tracing::warn!(%error, "deleting old snapshots failed");
            Trouble::Cleanup.begin(OLD_SNAPSHOTS, &error);
        } else {
            Trouble::Cleanup.end(OLD_SNAPSHOTS);
        }
        log
    };
    log.flush()?;
    log.tick(now)
}

/// Flushes and closes the log. Blocks on the disk.
pub(crate) fn close(state_machine: &Mutex<MetadataStateMachine>) -> Result<(), LogError> {
    let log = state_machine.lock().log().clone();
    log.flush()?;
    log.close()
}

/// A failure to delete old snapshots or segments. The next round of housekeeping tries again.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CleanError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error(transparent)]
    Log(#[from] LogError),
}

#[cfg(test)]
mod tests {
    use model::LeaderEpoch;

    use super::*;

    #[test]
    fn an_old_snapshot_stays_until_the_records_after_it_are_old_too() {
        let dir = tempfile::tempdir().unwrap();
        let config = MetadataLogConfig { retention_ms: 100, ..Default::default() };
        let log = MetadataLog::open(dir.path(), &config, Timestamp(0)).unwrap();
        let mut snapshots = Snapshots::new(dir.path(), &config, Vec::new(), clock::monotonic());
        for (epoch, at) in [(1, Timestamp(1)), (2, Timestamp(1_000))] {
            let id = SnapshotId { end: Offset(0), epoch: LeaderEpoch(epoch) };
            snapshot::write(dir.path(), id, (at, at), &Default::default(), []).unwrap();
            snapshots.add(id);
        }
        for (now, kept) in [(1_100, 2), (1_101, 1)] {
            snapshots.clean(&log, Timestamp(now)).unwrap();
            assert_eq!(snapshots.all().len(), kept, "at {now}");
        }
    }
}
