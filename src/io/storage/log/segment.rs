//! A segment: its `.log` file, its indexes, and the state kept in memory (`LogSegment`).

use std::io;
use std::ops::{ControlFlow, Range};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};

use host::fs::{File, ReadWatcher};
use host::sync::{Mutex, RwLock};
use model::{Offset, Timestamp};

use super::damage::Condition;
use super::error::{is_corruption, unless_corrupt};
use super::files::{self, INDEX, LOG, PartitionDir, TIME_INDEX, TXN_INDEX};
use super::index::{Entry, Index};
use super::offset_index::OffsetEntry;
use super::open_files::CachedFile;
use super::positions::Positions;
use super::scan::{BatchHeader, BatchHeaders};
use super::segment_files::SegmentFiles;
use super::time_index::TimeEntry;
use super::txn_index::{self, AbortedTxn};

/// A segment, shared by many readers and one writer. The writer holds the log's writer lock.
#[derive(Debug)]
pub(super) struct Segment {
    /// The base offset, which appears in the file names. The first record can have a higher offset.
    pub(super) base: Offset,
    pub(super) files: SegmentFiles,
    /// The `.log` file, opened on demand.
    file: CachedFile,
    /// The size of all complete batches, in bytes.
    size: AtomicU64,
    /// All batches from this position on were appended by this process, and are
    /// [ordinary](super::Slice::is_known_ordinary).
    ordinary_from: AtomicU64,
    offsets: RwLock<Index<OffsetEntry>>,
    times: RwLock<Index<TimeEntry>>,
    max_timestamp_so_far: Mutex<TimeEntry>,
    /// True if the segment has an index file of aborted transactions.
    has_txns: AtomicBool,
    /// Counts the changes to the files.
    changes: AtomicU64,
    /// The value that the counter `changes` had when the last completed sync of all the segment's files began. A flush
    /// of the active segment does not update this value, because it syncs the records but not the indexes.
    synced_changes: AtomicU64,
    pub(super) created: Timestamp,
    /// The largest timestamp of the first batch, read on first use; `UNKNOWN` until then.
    first_timestamp: AtomicI64,
    /// False once the sealed segment is known to have no blocks that the file system allocated beyond its end.
    pub(super) may_have_blocks_ahead: AtomicBool,
    pub(super) condition: Arc<Mutex<Condition>>,
    pub(super) positions: Mutex<Positions>,
    /// The [inherited](super::inherited) bytes that have not been compared with the disk yet. Locked while some are.
    pub(super) inherited: Mutex<Range<u64>>,
}

const UNKNOWN: i64 = i64::MIN;

impl Segment {
    /// Creates a new segment. Files of an earlier segment with the same base offset are removed first.
    pub(super) fn create(
        partition_dir: &Arc<PartitionDir>,
        base: Offset,
        now: Timestamp,
        preallocate_bytes: Option<u64>,
    ) -> io::Result<Self> {
        let segment = Self::create_named(partition_dir, base, now, "")?;
        if let Some(bytes) = preallocate_bytes {
            segment.file()?.allocate(bytes)?;
        }
        Ok(segment)
    }

    /// Like [`Segment::create`], but appends `file_suffix`, such as `.cleaned`, to all file names.
    pub(super) fn create_named(
        partition_dir: &Arc<PartitionDir>,
        base: Offset,
        now: Timestamp,
        file_suffix: &'static str,
    ) -> io::Result<Self> {
        let files = SegmentFiles::new(partition_dir, base, file_suffix);
        for suffix in files::OF_SEGMENT {
            files::remove_if_there(&files.path(suffix))?;
        }
        Self::create_files(files, base, now)
    }

    /// Creates the first segment of a log, in a new directory.
    pub(super) fn create_first(
        partition_dir: &Arc<PartitionDir>,
        base: Offset,
        now: Timestamp,
        preallocate_bytes: Option<u64>,
    ) -> io::Result<Self> {
        let segment = Self::create_files(SegmentFiles::new(partition_dir, base, ""), base, now)?;
        if let Some(bytes) = preallocate_bytes {
            segment.file()?.allocate(bytes)?;
        }
        Ok(segment)
    }

    fn create_files(files: SegmentFiles, base: Offset, now: Timestamp) -> io::Result<Self> {
        let file = File::create_new(files.path(LOG))?.watched_by(files.watcher.clone());
        for suffix in [INDEX, TIME_INDEX] {
            File::create_new(files.path(suffix))?;
        }
        let segment = Self::with_indexes(files, base, 0, (Index::empty(base), Index::empty(base)), false, now);
        segment.set_dirty();
        let file = Arc::new(file);
        segment.file.get_or_open(|| Ok(file.clone()))?;
        Ok(segment)
    }

    pub(super) fn existing(
        partition_dir: &Arc<PartitionDir>,
        base: Offset,
        size: u64,
        indexes: (Index<OffsetEntry>, Index<TimeEntry>),
        has_txns: bool,
        now: Timestamp,
    ) -> Self {
        Self::with_indexes(SegmentFiles::new(partition_dir, base, ""), base, size, indexes, has_txns, now)
    }

    fn with_indexes(
        files: SegmentFiles,
        base: Offset,
        size: u64,
        (offsets, times): (Index<OffsetEntry>, Index<TimeEntry>),
        has_txns: bool,
        now: Timestamp,
    ) -> Self {
        let none = TimeEntry { timestamp: Timestamp::NONE, offset: base };
        Self {
            base,
            file: CachedFile::default(),
            size: AtomicU64::new(size),
            ordinary_from: AtomicU64::new(size),
            max_timestamp_so_far: Mutex::new(times.last().unwrap_or(none)),
            offsets: RwLock::new(offsets),
            times: RwLock::new(times),
            has_txns: AtomicBool::new(has_txns),
            changes: AtomicU64::new(0),
            synced_changes: AtomicU64::new(0),
            condition: files.watcher.condition.clone(),
            files,
            created: now,
            first_timestamp: AtomicI64::new(UNKNOWN),
            may_have_blocks_ahead: true.into(),
            positions: Mutex::default(),
            inherited: Mutex::default(),
        }
    }

    /// The size of all complete batches, in bytes.
    pub(super) fn size(&self) -> u64 {
        self.size.load(Ordering::Acquire)
    }

    /// Sets the size after any change. The batches so far then no longer count as known to be ordinary.
    pub(super) fn set_size(&self, size: u64) {
        self.ordinary_from.store(size, Ordering::Release);
        self.set_size_after_ordinary(size);
    }

    /// Sets the size after an append of only ordinary batches.
    pub(super) fn set_size_after_ordinary(&self, size: u64) {
        self.size.store(size, Ordering::Release);
        self.set_dirty();
    }

    /// Returns true if all batches from `position` on are known to be ordinary.
    pub(super) fn is_ordinary_from(&self, position: u64) -> bool {
        position >= self.ordinary_from.load(Ordering::Acquire)
    }

    fn set_dirty(&self) {
        self.changes.fetch_add(1, Ordering::AcqRel);
    }

    /// Returns whether some files are unsynced.
    pub(super) fn is_dirty(&self) -> bool {
        self.synced_changes.load(Ordering::Acquire) < self.changes.load(Ordering::Acquire)
    }

    /// Returns whether the `.log` file is open.
    pub(super) fn is_open(&self) -> bool {
        self.file.get().is_some()
    }

    /// Returns the `.log` file if it is open.
    pub(super) fn file_if_open(&self) -> Option<Arc<File>> {
        self.file.get()
    }

    /// Returns the `.log` file, and keeps it open while there is room.
    pub(super) fn file(&self) -> io::Result<Arc<File>> {
        self.file.get_or_open(|| self.files.open(LOG, File::open_rw))
    }

    /// Closes the `.log` file. Readers that hold it are not affected.
    pub(super) fn close_file(&self) {
        self.file.close();
    }

    /// Returns the `.log` file without keeping it open, for a single scan.
    pub(super) fn file_uncached(&self) -> io::Result<Arc<File>> {
        self.file.get().map_or_else(|| self.files.open(LOG, File::open_read), Ok)
    }

    /// Makes a `file` from [`Segment::open`] bypass the page cache. Does nothing if the file is shared with other
    /// readers, as the file of a deleted segment is.
    pub(super) fn bypass_cache(file: &Arc<File>) {
        if Arc::strong_count(file) == 1 {
            file.bypass_cache();
        }
    }

    pub(super) fn open(&self, suffix: &str) -> io::Result<Arc<File>> {
        self.files.open(suffix, File::open_read)
    }

    /// Reports a refused read of a file that was not opened through this segment.
    pub(super) fn note_unreadable(&self, error: &io::Error) {
        self.files.watcher.on_unreadable(error);
    }

    pub(super) fn path(&self, suffix: &str) -> PathBuf {
        self.files.path(suffix)
    }

    pub(super) fn has_final_name(&self) -> bool {
        self.files.has_final_name()
    }

    /// Replaces the temporary suffix of all file names, such as `.cleaned`. Readers are not affected.
    pub(super) fn rename(&self, file_suffix: &'static str) -> io::Result<()> {
        self.files.rename(file_suffix)
    }

    /// Renames the files to `.deleted`; returns their new names. Readers are not affected.
    pub(super) fn mark_deleted(&self) -> io::Result<Vec<String>> {
        self.files.mark_deleted()
    }

    /// The largest timestamp (-1 if no record has one), and the last offset of the batch that contains it.
    pub(super) fn max_timestamp_so_far(&self) -> TimeEntry {
        *self.max_timestamp_so_far.lock()
    }

    pub(super) fn disk(&self) -> &crate::disk::Disk {
        self.files.disk()
    }

    /// Returns true if the time index ends with the largest timestamp, as it does after a roll.
    pub(super) fn has_indexed_max_timestamp(&self) -> bool {
        let newest = self.max_timestamp_so_far();
        self.times.read().last().map_or(newest.timestamp == Timestamp::NONE, |last| last == newest)
    }

    /// Raises the segment's largest timestamp if a batch has a larger one.
    pub(super) fn note_timestamp(&self, timestamp: Timestamp, last_offset: Offset) {
        let mut max_timestamp_so_far = self.max_timestamp_so_far.lock();
        if timestamp > max_timestamp_so_far.timestamp {
            *max_timestamp_so_far = TimeEntry { timestamp, offset: last_offset };
        }
    }

    /// Returns the timestamp from which `segment.ms` counts: the largest one in the first batch.
    pub(super) fn first_timestamp(&self) -> io::Result<Option<Timestamp>> {
        let known = self.first_timestamp.load(Ordering::Relaxed);
        if known != UNKNOWN {
            return Ok(Some(Timestamp(known)));
        }
        if self.size() == 0 {
            return Ok(None);
        }
        let first = match self.headers(&*self.file_uncached()?, 0, self.size()).next() {
            // Treat a corrupt first batch as having no timestamp, so that it does not block appends. `segment.ms` then
            // counts from when the segment was opened.
            Err(error) if is_corruption(&error) => Some(Timestamp::NONE),
            header => header?.map(|header| header.max_timestamp),
        };
        if let Some(first) = first {
            self.first_timestamp.store(first.0, Ordering::Relaxed);
        }
        Ok(first)
    }

    /// Returns the timestamp from which `retention.ms` counts: the largest record timestamp, or the file's modification
    /// time if no record has a timestamp.
    pub(super) fn retention_timestamp(&self) -> io::Result<Timestamp> {
        match self.max_timestamp_so_far().timestamp {
            Timestamp(..0) => self.modified(),
            timestamp => Ok(timestamp),
        }
    }

    /// The modification time of the `.log` file.
    pub(super) fn modified(&self) -> io::Result<Timestamp> {
        self.files.modified()
    }

    /// Adds the batch at `position` to the offset index. Also adds a time index entry if the largest timestamp has
    /// grown.
    pub(super) fn add_to_indexes(&self, last_offset: Offset, position: u64) -> io::Result<()> {
        let mut offsets = self.offsets.write();
        offsets.push(OffsetEntry { last_offset, position });
        let is_due = offsets.is_due();
        drop(offsets);
        if is_due {
            Index::write_entries(&self.offsets, &self.path(INDEX))?;
        }
        let mut times = self.times.write();
        times.push_if_larger(self.max_timestamp_so_far());
        let is_due = times.is_due();
        drop(times);
        if is_due {
            Index::write_entries(&self.times, &self.path(TIME_INDEX))?;
        }
        Ok(())
    }

    /// Reads the offset index and the time index.
    pub(super) fn index_entries(&self) -> io::Result<(Vec<OffsetEntry>, Vec<TimeEntry>)> {
        Ok((
            Index::entries(&self.offsets, &*self.open(INDEX)?)?,
            Index::entries(&self.times, &*self.open(TIME_INDEX)?)?,
        ))
    }

    /// The sizes of the offset index and the time index, in bytes.
    pub(super) fn index_bytes(&self) -> (u64, u64) {
        (
            self.offsets.read().len() as u64 * OffsetEntry::LEN as u64,
            self.times.read().len() as u64 * TimeEntry::LEN as u64,
        )
    }

    /// Returns whether the offset index or the time index is full, given a limit of `max_bytes` each.
    pub(super) fn is_index_full(&self, max_bytes: u64) -> bool {
        // Reserve one time index slot for the final entry, which is added at the roll.
        self.offsets.read().len() as u64 >= max_bytes / 8 || self.times.read().len() as u64 + 1 >= max_bytes / 12
    }

    /// Adds the largest timestamp to the time index, then writes out both indexes. Appends may continue afterwards.
    pub(super) fn complete_indexes(&self) -> io::Result<()> {
        self.times.write().push_if_larger(self.max_timestamp_so_far());
        let has_unwritten = self.offsets.read().has_unwritten() || self.times.read().has_unwritten();
        let (offsets_path, times_path) = (self.path(INDEX), self.path(TIME_INDEX));
        Index::write_entries(&self.offsets, &offsets_path)?;
        Index::write_entries(&self.times, &times_path)?;
        self.offsets.write().seal(&offsets_path)?;
        self.times.write().seal(&times_path)?;
        if has_unwritten {
            self.set_dirty();
        }
        Ok(())
    }

    /// Removes the `.txnindex`, to rebuild it.
    pub(super) fn reset_aborted(&self) -> io::Result<()> {
        files::remove_if_there(&self.path(TXN_INDEX))?;
        self.has_txns.store(false, Ordering::Release);
        Ok(())
    }

    /// Empties the offset and time indexes, to rebuild them.
    pub(super) fn reset_indexes(&self) -> io::Result<()> {
        self.offsets.write().reset(&self.path(INDEX))?;
        self.times.write().reset(&self.path(TIME_INDEX))?;
        *self.max_timestamp_so_far.lock() = TimeEntry { timestamp: Timestamp::NONE, offset: self.base };
        self.first_timestamp.store(UNKNOWN, Ordering::Relaxed);
        self.set_dirty();
        Ok(())
    }

    /// Syncs the records and aborted transactions. Skips the offset and time indexes, which recovery rebuilds for the
    /// active segment.
    pub(super) fn sync_records(&self) -> io::Result<()> {
        self.rewrite_lost_pages()?;
        sync_unless_missing(self.file_uncached())?;
        if self.has_txns.load(Ordering::Acquire) {
            sync_unless_missing(self.open(TXN_INDEX))?;
        }
        Ok(())
    }

    /// Syncs all files, if any has changed.
    pub(super) fn sync(&self) -> io::Result<()> {
        if !self.is_dirty() {
            return Ok(());
        }
        let changes = self.changes.load(Ordering::Acquire);
        self.sync_records()?;
        for suffix in [INDEX, TIME_INDEX] {
            sync_unless_missing(self.open(suffix))?;
        }
        self.synced_changes.fetch_max(changes, Ordering::AcqRel);
        Ok(())
    }

    /// Returns the position of a batch at or shortly before `offset`, according to the offset index.
    ///
    /// # Errors
    /// `InvalidData` if the index points past the end of the segment.
    pub(super) fn position_before(&self, offset: Offset) -> io::Result<u64> {
        match self.entry_before(offset)? {
            Some(entry) if entry.position >= self.size() => {
                let message = format!("the index entry for offset {offset} points past the end of the segment");
                Err(io::Error::new(io::ErrorKind::InvalidData, message))
            }
            entry => Ok(entry.map_or(0, |entry| entry.position)),
        }
    }

    fn entry_before(&self, offset: Offset) -> io::Result<Option<OffsetEntry>> {
        self.offsets.read().floor(|| self.open(INDEX), |entry| entry.last_offset <= offset)
    }

    /// Returns the start of a batch at or shortly before `position`.
    pub(super) fn boundary_before(&self, position: u64) -> io::Result<u64> {
        Ok(self.indexed_before(position)?.map_or(0, |entry| entry.position))
    }

    /// Returns the index entry of a batch that starts at or shortly before `position`.
    pub(super) fn indexed_before(&self, position: u64) -> io::Result<Option<OffsetEntry>> {
        self.offsets.read().floor(|| self.open(INDEX), |entry| entry.position <= position)
    }

    /// The last entry of the offset index.
    pub(super) fn last_indexed(&self) -> Option<OffsetEntry> {
        self.offsets.read().last()
    }

    /// Returns the offset stored in the last time index entry that is not later than `timestamp`.
    pub(super) fn offset_before(&self, timestamp: Timestamp) -> io::Result<Offset> {
        let open = || self.open(TIME_INDEX);
        let entry = self.times.read().floor(open, |entry| entry.timestamp <= timestamp)?;
        Ok(entry.map_or(self.base, |entry| entry.offset))
    }

    /// Returns the first batch that ends at or after `offset`, searching only below position `limit`.
    pub(super) fn find(&self, file: &File, offset: Offset, limit: u64) -> io::Result<Option<BatchHeader>> {
        let Some(entry) = self.entry_before(offset)? else { return self.find_from(0, file, offset, limit) };
        match self.find_from(entry.position, file, offset, limit) {
            // The index entry may be corrupt: try the one before it.
            Err(error) if is_corruption(&error) => {
                let before = self.entry_before(offset.min(entry.last_offset).plus(-1))?;
                self.find_from(before.map_or(0, |entry| entry.position), file, offset, limit)
            }
            found => found,
        }
    }

    fn find_from(&self, from: u64, file: &File, offset: Offset, limit: u64) -> io::Result<Option<BatchHeader>> {
        // If `from` is not 0, it is a position taken from the offset index. Fail if that position lies beyond the batch
        // that contains `offset`: starting there would skip records.
        let too_far = || {
            let message = format!("the index entry for offset {offset} points too far, to position {from}");
            io::Error::new(io::ErrorKind::InvalidData, message)
        };
        if from > 0 && from >= limit {
            return Err(too_far());
        }
        let mut headers = self.headers(file, from, limit);
        while let Some(header) = headers.next()? {
            if from > 0 && header.position == from && header.base_offset > offset {
                return Err(too_far());
            }
            if header.last_offset >= offset {
                return Ok(Some(header));
            }
        }
        Ok(None)
    }

    /// Iterates over the batch headers between two positions.
    pub(super) fn headers<'f>(&self, file: &'f File, position: u64, limit: u64) -> BatchHeaders<'f> {
        BatchHeaders::new(file, self.base, position, limit)
    }

    /// Returns the content of one of the segment's index files.
    pub(super) fn read_whole(&self, suffix: &str) -> io::Result<bytes::Bytes> {
        let file = self.open(suffix)?;
        let mut bytes = vec![0; usize::try_from(file.len()?).map_err(io::Error::other)?];
        file.read_exact_at(&mut bytes, 0)?;
        Ok(bytes.into())
    }

    /// Returns whether the segment has a `.txnindex`.
    pub(super) fn has_aborted(&self) -> bool {
        self.has_txns.load(Ordering::Acquire)
    }

    pub(super) fn aborted(&self) -> io::Result<Vec<AbortedTxn>> {
        match self.has_aborted() {
            true => txn_index::parse(&self.read_whole(TXN_INDEX)?),
            false => Ok(Vec::new()),
        }
    }

    /// Adds the aborted transactions that overlap `offsets` to `found`, as [`txn_index::search`] does.
    pub(super) fn search_aborted(
        &self,
        offsets: &Range<Offset>,
        found: &mut Vec<AbortedTxn>,
    ) -> io::Result<ControlFlow<()>> {
        match self.has_aborted() {
            true => txn_index::search(&*self.open(TXN_INDEX)?, offsets, found),
            false => Ok(ControlFlow::Continue(())),
        }
    }

    pub(super) fn add_aborted(&self, txn: AbortedTxn) -> io::Result<()> {
        txn_index::append(&self.path(TXN_INDEX), txn)?;
        // Set the flag only now that the file exists: readers open the file whenever the flag is set.
        self.has_txns.store(true, Ordering::Release);
        Ok(())
    }

    /// Gives the `.txnindex` new content, and syncs it.
    pub(super) fn replace_aborted(&self, aborted: &[AbortedTxn]) -> io::Result<()> {
        if self.has_aborted() || !aborted.is_empty() {
            txn_index::replace(&self.path(TXN_INDEX), aborted)?;
            self.has_txns.store(true, Ordering::Release);
        }
        Ok(())
    }

    /// Removes unused preallocated space. Checks the file's length instead of the `preallocate` config, because the
    /// config may have changed since the segment was created.
    pub(super) fn trim(&self) -> io::Result<()> {
        let Some(file) = unless_corrupt(self.file_uncached())? else { return Ok(()) };
        if file.len()? > self.size() { self.truncate_file() } else { Ok(()) }
    }

    /// Truncates the `.log` file after the last complete batch.
    pub(super) fn truncate_file(&self) -> io::Result<()> {
        self.file()?.set_len(self.size())?;
        self.set_dirty();
        self.close_file();
        Ok(())
    }

    /// Removes the batches after `tail`, with their index entries. Returns false if it finds damage. Damage is not an
    /// error here, because an error would leave the truncation half done.
    pub(super) fn truncate(&self, Tail { next_offset: end, end: size }: Tail) -> io::Result<bool> {
        let file = self.file()?;
        let offsets = self.offsets.write().truncate(&self.path(INDEX), |entry| entry.last_offset < end);
        let times = self.times.write().truncate(&self.path(TIME_INDEX), |entry| entry.offset < end);
        let mut is_sound = unless_corrupt(offsets)?.and(unless_corrupt(times)?).is_some();
        if !is_sound {
            self.reset_indexes()?;
        }
        if self.has_txns.load(Ordering::Acquire) {
            is_sound &= unless_corrupt(txn_index::truncate(&self.path(TXN_INDEX), end))?.is_some();
        }
        self.positions.lock().clear();
        // Wait for a running comparison with the disk, which could otherwise write removed bytes back.
        let mut inherited = self.inherited.lock();
        inherited.end = inherited.end.min(size);
        drop(inherited);
        file.set_len(size)?;
        self.set_size(size);
        let last = self.times.read().last();
        *self.max_timestamp_so_far.lock() = last.unwrap_or(TimeEntry { timestamp: Timestamp::NONE, offset: self.base });
        if size == 0 {
            self.first_timestamp.store(UNKNOWN, Ordering::Relaxed);
        }
        Ok(unless_corrupt(self.scan_tail())?.is_some() && is_sound)
    }

    /// Reads the headers after the last index entry, to find the end of the segment and its largest timestamp.
    pub(super) fn scan_tail(&self) -> io::Result<Tail> {
        let mut tail = Tail { next_offset: self.base, end: 0 };
        if self.size() > 0 {
            let file = self.file()?;
            let from = self.last_indexed().map_or(0, |entry| entry.position);
            let mut headers = self.headers(&file, from, self.size());
            while let Some(header) = headers.next()? {
                self.note_timestamp(header.max_timestamp, header.last_offset);
                tail = Tail { next_offset: header.last_offset.plus(1), end: header.end() };
            }
        }
        Ok(tail)
    }
}

/// Syncs a file, and ignores a missing one. The repair of a missing file begins with a flush of the log, so that flush
/// must not fail because of the file.
fn sync_unless_missing(file: io::Result<Arc<File>>) -> io::Result<()> {
    unless_corrupt(file)?.map_or(Ok(()), |file| file.sync_data())
}

/// The end of a segment's last complete batch.
#[derive(Clone, Copy, Debug)]
pub(super) struct Tail {
    /// The offset after the batch.
    pub(super) next_offset: Offset,
    /// The position after the batch.
    pub(super) end: u64,
}
