//! Deletes segments that exceed the retention time or size, or that lie below the log start offset
//! (`UnifiedLog.deleteOldSegments`).

use std::io;
use std::sync::atomic::Ordering;

use model::{Offset, Timestamp};

use super::change::Change;
use super::segment::Segment;
use super::{Log, LogConfig, Search, StorageError, TierConfig, Writer, snapshots, view};

/// The age of a damaged segment is estimated from the modification times of this many later segments. Several are
/// needed, because a repair rewrites some of them and so makes them look new.
const AGE_SAMPLES: usize = 8;

/// This many trimmed segments do not wait for the next check of retention. Each trim to the end of a log rolls a
/// segment, so a client that trims after every record would otherwise pile up thousands. Most logs delete such segments
/// even sooner (`unsynced_trims.rs`).
const MANY_TRIMMED_SEGMENTS: usize = 16;

/// The search for a log's last batch with data records gives up after this many others.
const MAX_TRAILING_BATCHES: usize = 500;

impl Log {
    /// Deletes the oldest segments according to `cleanup.policy`, `retention.bytes` and `retention.ms`
    /// (`deleteRetentionSizeBreachedSegments`, `deleteRetentionMsBreachedSegments`). Stops at the high watermark. Rolls
    /// a new segment if none would remain. Returns the number of deleted segments.
    ///
    /// A tiered log applies `local.retention.bytes` and `local.retention.ms` instead, and keeps its log start offset.
    /// This call only notes which of its segments have expired; see [`Log::take_local_expiry`].
    ///
    /// Only a leader's retention moves the log start offset. A follower deletes only what lies below the start offset
    /// that its leader has sent, so a wrong clock or setting on a follower loses no record.
    pub fn enforce_retention(&self, now: Timestamp) -> Result<usize, StorageError> {
        if self.is_tiered() {
            self.extend_first_epoch()?;
            // Sync the leader epochs and the producer snapshots before deleting the segments from which they could be
            // rebuilt.
            self.flush_sealed()?;
        }
        let is_urgent = self.is_retention_urgent.swap(false, Ordering::AcqRel);
        let config = self.config();
        let is_follower = config.is_replicated && !self.is_leading.load(Ordering::Acquire);
        if self.is_active_trimmed() {
            self.roll(now)?;
        }
        let deleted = self.delete_before_start(now)?;
        match config.tier {
            Some(tier) if !tier.is_copy_disabled => {
                self.note_local_expiry(tier, now)?;
                Ok(deleted)
            }
            _ if is_follower || !config.delete => Ok(deleted),
            _ => {
                self.expire(&config, now)?;
                let deleted = deleted + self.delete_before_start(now)?;
                if is_urgent {
                    self.expire_within_first_segment(&config, now)?;
                }
                Ok(deleted)
            }
        }
    }

    /// Requests an early run of retention, because a follower is low on disk space. Does not wait for the disk.
    ///
    /// A follower may delete only the records below its leader's log start offset. So if only a part of the leader's
    /// first segment has expired, this run moves the start offset into that segment. A follower that is low on space
    /// rolls smaller segments, so some of them may then lie wholly below the start offset.
    pub fn ask_for_retention(&self) {
        self.is_retention_urgent.store(true, Ordering::Release);
        self.disk.has_urgent_retention.set();
    }

    /// Records the log start offset of the source partition that a mirror copies into this log.
    pub fn set_source_start(&self, start: Offset) {
        self.source_start.store(start.0, Ordering::Release);
    }

    /// Returns the offset from which retention deletes nothing.
    pub fn retention_limit(&self) -> Offset {
        if !self.config.load().is_mirrored {
            return self.high_watermark();
        }
        Offset(self.source_start.load(Ordering::Acquire)).max(self.start_offset()).min(self.high_watermark())
    }

    pub(crate) fn is_retention_urgent(&self) -> bool {
        self.is_retention_urgent.load(Ordering::Acquire)
    }

    /// Moves the log start offset past the expired part of the first segment. The new start is looked up in the
    /// indexes, and is used only if the batch at that position confirms the index entry.
    fn expire_within_first_segment(&self, config: &LogConfig, now: Timestamp) -> Result<(), StorageError> {
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        let segment = self.view.segments()[0].clone();
        if !segment.is_sound() {
            return Ok(());
        }
        let batch_with = |offset| segment.find(&*segment.file_uncached()?, offset, segment.size());
        let mut start = self.start_offset();
        let surplus = self.bytes_above(config.retention_bytes);
        if let Some(entry) = segment.indexed_before(surplus)?
            && let Some(batch) = batch_with(entry.last_offset)?
            && batch.position == entry.position
            && batch.last_offset == entry.last_offset
        {
            start = start.max(batch.base_offset);
        }
        if config.retention_ms >= 0 {
            let expired = Timestamp(0)..now.plus_ms(-config.retention_ms);
            let offset = segment.offset_before(expired.end.plus_ms(-1))?;
            if batch_with(offset)?
                .is_some_and(|batch| batch.last_offset == offset && expired.contains(&batch.max_timestamp))
            {
                start = start.max(offset.plus(1));
            }
        }
        let reason = format!(
            "the records exceed retention.ms={} or retention.bytes={}, and a disk is short of space",
            config.retention_ms, config.retention_bytes
        );
        self.expire_up_to(&mut writer, start.min(self.retention_limit()), &reason)
    }

    /// Raises the start, and logs which records that deletes.
    fn expire_up_to(&self, writer: &mut Writer, start: Offset, reason: &str) -> Result<(), StorageError> {
        let first = self.start_offset();
        let bytes = self.bytes_between(first, start);
        self.apply(writer, Change::Advance(start))?;
        if first < start {
            let last = start.plus(-1);
            tracing::info!(dir = %self.dir().display(), %first, %last, bytes, reason, "retention deleted records");
        }
        Ok(())
    }

    /// Returns the size of the segments that end after `from`, and at `upto` or before.
    fn bytes_between(&self, from: Offset, upto: Offset) -> u64 {
        let segments = self.view.segments_from(from);
        let ends = segments.iter().skip(1).map(|next| next.base);
        segments.iter().zip(ends).take_while(|(_, end)| *end <= upto).map(|(segment, _)| segment.size()).sum()
    }

    /// Returns the number of bytes by which the log exceeds `retention_bytes`. A negative value means no limit.
    fn bytes_above(&self, retention_bytes: i64) -> u64 {
        // A compacted log that cannot be compacted right now may be larger than its other replicas. Do not apply
        // `retention.bytes` then. That would raise the log start offset on all replicas, and delete records that the
        // compacted replicas have room for.
        let is_bloated = self.config.load().compact && self.compaction().is_blocked();
        match u64::try_from(retention_bytes) {
            Ok(max_bytes) if !is_bloated => self.size().saturating_sub(max_bytes),
            _ => 0,
        }
    }

    /// Raises the log start offset past the segments that have expired.
    fn expire(&self, config: &LogConfig, now: Timestamp) -> Result<(), StorageError> {
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        let Some(start) = self.expired_below(config.retention_bytes, config.retention_ms, now)? else { return Ok(()) };
        let is_by_size = self.expired_below(config.retention_bytes, -1, now)? == Some(start);
        let reason = match is_by_size {
            true => format!("the log exceeds retention.bytes={}", config.retention_bytes),
            false => format!("the records are older than retention.ms={}", config.retention_ms),
        };
        let start = start.min(self.retention_limit());
        if start == self.end_offset() {
            self.roll_at(&mut writer, start, now)?;
        }
        self.expire_up_to(&mut writer, start, &reason)
    }

    /// Notes the end of the segments that exceed the local retention and are believed to be in remote storage.
    fn note_local_expiry(&self, tier: TierConfig, now: Timestamp) -> Result<(), StorageError> {
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        let Some(expired) = self.expired_below(tier.local_retention_bytes, tier.local_retention_ms, now)? else {
            return Ok(());
        };
        self.roll_if_all_expired(&mut writer, expired, now)?;
        drop(writer);
        let mut end = expired.min(self.uploaded_end());
        // A mirror compares the last records with its source's before it goes on, and must not need the store for that.
        if self.config.load().is_mirrored {
            end = end.min(self.last_data_offset());
        }
        if self.view.segments().get(1).is_some_and(|second| second.base <= end) {
            *self.local_expiry.lock() = Some(end);
        }
        Ok(())
    }

    /// Returns the last offset of the last committed batch that has records and is no marker. If that batch cannot be
    /// found, returns the offset at which the search has ended.
    fn last_data_offset(&self) -> Offset {
        let end = self.high_watermark();
        let mut offset = end.plus(-1);
        for _ in 0..MAX_TRAILING_BATCHES {
            let Ok(slice) = self.read(offset, 0, end, true) else { break };
            let Ok(batches) = slice.boundaries(offset.plus(1)) else { break };
            offset = match batches.first().filter(|batch| batch.offsets.contains(&offset)) {
                Some(batch) if !batch.is_control && !batch.is_empty => break,
                Some(batch) => batch.offsets.start().plus(-1),
                None => offset.plus(-1),
            };
        }
        offset
    }

    /// Takes the result of the last retention check: the offset below which local segments have expired. Each result is
    /// returned only once. The caller asks the remote store whether it still has those records, and then calls
    /// [`Log::delete_locally_expired`]. Does not block.
    pub fn take_local_expiry(&self) -> Option<Offset> {
        self.local_expiry.lock().take()
    }

    /// Deletes the segments below `confirmed` that exceed the local retention and are in remote storage. Returns their
    /// number.
    pub fn delete_locally_expired(&self, confirmed: Offset, now: Timestamp) -> Result<usize, StorageError> {
        let Some(tier) = self.config().tier.filter(|tier| !tier.is_copy_disabled) else { return Ok(0) };
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        let Some(expired) = self.expired_below(tier.local_retention_bytes, tier.local_retention_ms, now)? else {
            return Ok(0);
        };
        let end = confirmed.min(expired).min(self.uploaded_end());
        let deleted = self.delete_below(&mut writer, end, now)?;
        self.roll_if_all_expired(&mut writer, expired, now)?;
        Ok(deleted)
    }

    /// Rolls if the active segment is the only one, and has expired. Only sealed segments are uploaded, so the records
    /// of an idle partition would otherwise stay on the disk.
    fn roll_if_all_expired(&self, writer: &mut Writer, expired: Offset, now: Timestamp) -> Result<(), StorageError> {
        if expired == self.end_offset() && self.segment_count() == 1 {
            self.roll_at(writer, expired, now)?;
        }
        Ok(())
    }

    /// Returns the end of the records that are both synced and believed to be in remote storage.
    fn uploaded_end(&self) -> Offset {
        self.highest_remote_offset().plus(1).min(self.recovery_point())
    }

    /// Deletes the segments below `offset` that are in remote storage, whatever the local retention, and removes their
    /// files at once. Returns their number.
    pub fn delete_uploaded(&self, offset: Offset, now: Timestamp) -> Result<usize, StorageError> {
        // Sync the leader epochs and the producer snapshots before deleting the segments from which they could be
        // rebuilt.
        self.extend_first_epoch()?;
        self.flush_sealed()?;
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        let uploaded = self.uploaded_end().min(self.high_watermark());
        let deleted = self.delete_below(&mut writer, offset.min(uploaded), now)?;
        drop(writer);
        self.remove_due_files(Timestamp(i64::MAX))?;
        Ok(deleted)
    }

    /// Returns the offset below which retention may delete segments: they are committed, and exceed the size or time
    /// limit. Returns `None` if no segment has expired. A negative limit means no limit.
    fn expired_below(&self, retention_bytes: i64, retention_ms: i64, now: Timestamp) -> io::Result<Option<Offset>> {
        let mut surplus = self.bytes_above(retention_bytes);
        let segments = self.view.segments();
        let mut expired = None;
        for (at, segment) in segments.iter().enumerate() {
            let next = segments.get(at + 1);
            let end = next.map_or(self.end_offset(), |next| next.base);
            let is_last_and_empty = next.is_none() && segment.size() == 0;
            if is_last_and_empty || self.high_watermark() < end {
                break;
            }
            let is_surplus = surplus > 0 && surplus >= segment.size();
            if !is_surplus && !self.is_older_than(segment, retention_ms, now)? {
                break;
            }
            surplus = surplus.saturating_sub(segment.size());
            expired = Some(end);
        }
        Ok(expired)
    }

    fn is_older_than(&self, segment: &Segment, retention_ms: i64, now: Timestamp) -> io::Result<bool> {
        if retention_ms < 0 {
            return Ok(false);
        }
        if !segment.is_sound() {
            return Ok(now.ms_since(self.time_of_damaged(segment).unwrap_or(now)) > retention_ms);
        }
        Ok(now.ms_since(segment.retention_timestamp()?) > retention_ms && self.confirms_age(segment)?)
    }

    /// Estimates the timestamp from which `retention.ms` counts for a damaged segment, whose own timestamps may be
    /// lost. Returns `None` if no estimate is possible.
    ///
    /// The segment was written before all later segments, so their modification times are an upper bound. But the
    /// broker's clock may have been behind when they were written. So the estimate is also no earlier than the largest
    /// record timestamp in the next segment.
    fn time_of_damaged(&self, segment: &Segment) -> Option<Timestamp> {
        let segments = self.view.segments_from(segment.base);
        let later = segments.get(1..)?;
        let written = later.iter().take(AGE_SAMPLES).filter_map(|it| it.modified().ok()).min()?;
        let next = match later.iter().find(|it| it.size() > 0) {
            Some(next) => next.max_timestamp_so_far().timestamp,
            None if self.repair().holes().iter().all(|hole| hole.search == Search::Lost) => Timestamp::NONE,
            None => return None,
        };
        Some(written.max(next).max(segment.max_timestamp_so_far().timestamp))
    }

    /// Deletes the segments below the log start offset; returns their number.
    pub fn delete_before_start(&self, now: Timestamp) -> Result<usize, StorageError> {
        if self.view.segments().get(1).is_none_or(|second| self.start_offset() < second.base) {
            return Ok(0);
        }
        // Store the new start first. Otherwise the next startup would conclude that the deleted segments were lost.
        self.store_head()?;
        let mut writer = self.writer.lock();
        let stored_start = self.head_file.lock().start;
        self.delete_below(&mut writer, stored_start, now)
    }

    /// Returns true if [`Log::delete_trimmed`] would free space, and no compaction is reading the segments.
    pub(crate) fn has_trimmed_segments(&self) -> bool {
        let start = self.start_offset();
        let has_sealed = self.view.segments().get(1).is_some_and(|second| second.base <= start);
        (has_sealed || self.is_active_trimmed()) && !self.compaction.is_claimed()
    }

    /// Returns true if at least [`MANY_TRIMMED_SEGMENTS`] segments lie wholly below the log start offset.
    pub(crate) fn has_many_trimmed_segments(&self) -> bool {
        self.view.segments().get(MANY_TRIMMED_SEGMENTS).is_some_and(|next| next.base <= self.start_offset())
    }

    /// Returns true if the active segment has records, and all of them are below the log start offset.
    pub(super) fn is_active_trimmed(&self) -> bool {
        let log_end = self.view.end();
        log_end.size > 0 && log_end.end <= self.start_offset()
    }

    /// As [`Log::delete_before_start`], but also deletes the active segment if nothing in it is left to read.
    pub(crate) fn delete_trimmed(&self, now: Timestamp) -> Result<(), StorageError> {
        if self.is_active_trimmed() {
            self.roll(now)?;
        }
        self.delete_before_start(now).map(drop)
    }

    /// Removes the segments that end at or below `offset`; returns their number.
    fn delete_below(&self, writer: &mut Writer, offset: Offset, now: Timestamp) -> Result<usize, StorageError> {
        self.check(writer)?;
        let count = view::index_of(&self.view.segments(), offset);
        if count > 0 && offset >= self.recovery_point() && self.has_unflushed_segments() {
            let base = self.view.segments()[count].base;
            self.secure_first_remaining(base).map_err(|error| self.fail(error))?;
        }
        self.apply(writer, Change::DropSegments(offset, now))?;
        Ok(count)
    }

    /// Syncs what the log needs once all segments before the one at `base` are deleted.
    ///
    /// That segment's producer snapshot will be the only record of the producers that wrote to the deleted segments. The
    /// directory is synced too: if the segment is empty, only its file name tells where the log ends. If a power cut
    /// lost that file, offsets would begin at 0 again.
    pub(super) fn secure_first_remaining(&self, base: Offset) -> io::Result<()> {
        snapshots::sync(&self.partition_dir, base)?;
        self.partition_dir.open("", host::fs::sync_dir)
    }
}
