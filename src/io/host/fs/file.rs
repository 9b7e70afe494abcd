//! An open file with positional reads and writes, so that many threads can share one handle.

use std::cell::Cell;
use std::io::{self, ErrorKind, IoSlice};
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, AtomicUsize, Ordering};

use rustix::io::Errno;

use model::Timestamp;

use super::unreadable::{ReadWatcher, is_refusal, retried, unreadable};
use super::{Change, record, reserve, since_epoch, system_time, with_path};
use crate::limits::Reserved;
use crate::os::{self, Durable};
#[cfg(feature = "simulation")]
use crate::simulation::{Mode, OpenFile};
use crate::task::{Wait, may_block, may_wait_for};

/// See [`File::bypass_cache`].
pub const UNCACHED_ALIGNMENT: usize = 4096;
/// Maximum number of buffers per system call (`IOV_MAX`).
const MAX_SLICES: usize = 1024;

/// The number of [`File`]s in this process.
static OPEN: AtomicUsize = AtomicUsize::new(0);
/// The descriptor of the file that was opened last.
static NEWEST: AtomicI32 = AtomicI32::new(0);

thread_local! {
    static IS_ONLY_CACHED: Cell<bool> = const { Cell::new(false) };
}

/// Calls `read`. During the call, reading from a [`File`] fails with `WouldBlock` instead of waiting for the disk. On a
/// system that cannot tell whether a read would block, the read waits as usual.
pub fn only_cached<T>(read: impl FnOnce() -> T) -> T {
    struct Restore(bool);
    impl Drop for Restore {
        fn drop(&mut self) {
            IS_ONLY_CACHED.set(self.0);
        }
    }
    let _restore = Restore(IS_ONLY_CACHED.replace(true));
    read()
}

/// Calls `wait`, during which other simulated tasks run on this thread.
#[cfg(feature = "simulation")]
pub(crate) fn outside_only_cached(wait: impl FnOnce()) {
    let before = IS_ONLY_CACHED.replace(false);
    wait();
    IS_ONLY_CACHED.set(before);
}

/// An open file. Reads and writes take a position and `&self`, and may block on the disk.
#[derive(Debug)]
pub struct File(Handle, Origin);

/// The information that is needed to report a read that the disk has refused.
#[derive(Debug)]
struct Origin {
    /// The path at the time of opening.
    path: Box<Path>,
    watcher: Option<Arc<dyn ReadWatcher>>,
}

#[derive(Debug)]
enum Handle {
    Real(std::fs::File),
    #[cfg(feature = "simulation")]
    Simulated(OpenFile),
}

impl Drop for File {
    fn drop(&mut self) {
        if self.real().is_some() {
            OPEN.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

impl File {
    fn counted(file: std::fs::File, path: &Path) -> Self {
        OPEN.fetch_add(1, Ordering::Relaxed);
        NEWEST.store(file.as_raw_fd(), Ordering::Relaxed);
        Self(Handle::Real(file), Origin { path: path.into(), watcher: None })
    }

    #[cfg(feature = "simulation")]
    fn simulated(file: OpenFile) -> Self {
        let origin = Origin { path: file.path.as_path().into(), watcher: None };
        Self(Handle::Simulated(file), origin)
    }

    /// Tells `watcher` of each read of this handle that the disk refuses.
    #[must_use]
    pub fn watched_by(mut self, watcher: Arc<dyn ReadWatcher>) -> Self {
        self.1.watcher = Some(watcher);
        self
    }

    /// Reports a refused read, and names the file in its error. Returns other errors as they are.
    pub(crate) fn read_failed(&self, position: u64, error: io::Error) -> io::Error {
        if !is_refusal(&error) {
            return error;
        }
        let Origin { path, watcher } = &self.1;
        let error = unreadable(format!("{}: cannot be read from byte {position} on: {error}", path.display()));
        if let Some(watcher) = watcher {
            watcher.on_unreadable(&error);
        }
        error
    }

    /// Returns the operating system's file, unless this one is simulated.
    pub(crate) fn real(&self) -> Option<&std::fs::File> {
        Some(real_or!(Handle, &self.0, _ => None))
    }

    /// Returns how many files of this type the process has open.
    pub fn open_count() -> usize {
        if_simulated!(process => process.open_files());
        OPEN.load(Ordering::Relaxed)
    }

    /// Returns true if the most recently opened file got a reserved descriptor, one of the last few below `limit`.
    pub fn has_reached_reserve(limit: usize) -> bool {
        if_simulated!(_ => false);
        Reserved::of(NEWEST.load(Ordering::Relaxed), limit as u64) != Reserved::No
    }

    /// Opens an existing file for reading.
    pub fn open_read(path: impl AsRef<Path>) -> io::Result<Self> {
        if_simulated!(process => process.files().open(path.as_ref(), Mode::Read).map(Self::simulated));
        let path = path.as_ref();
        may_block(|| std::fs::File::open(path)).map(|file| Self::counted(file, path)).map_err(|e| with_path(path, e))
    }

    /// Opens a file for reading and writing; creates an empty one if it does not exist, and keeps existing content.
    pub fn open_append_rw(path: impl AsRef<Path>) -> io::Result<Self> {
        let path = path.as_ref();
        reserve::creating(path, 0, || {
            if_simulated!(process => process.files().open(path, Mode::WriteOrCreate).map(Self::simulated));
            let mut options = std::fs::OpenOptions::new();
            options.read(true).write(true).create(true).truncate(false);
            let file = may_block(|| options.open(path)).map_err(|e| with_path(path, e))?;
            record(|| Change::Open(path, &file));
            Ok(Self::counted(file, path))
        })
    }

    /// Opens an existing file for reading and writing; `NotFound` if it does not exist.
    pub fn open_rw(path: impl AsRef<Path>) -> io::Result<Self> {
        if_simulated!(process => process.files().open(path.as_ref(), Mode::Write).map(Self::simulated));
        let path = path.as_ref();
        may_block(|| std::fs::OpenOptions::new().read(true).write(true).open(path))
            .map(|file| Self::counted(file, path))
            .map_err(|e| with_path(path, e))
    }

    /// Creates a file for reading and writing; `AlreadyExists` if it exists.
    pub fn create_new(path: impl AsRef<Path>) -> io::Result<Self> {
        let path = path.as_ref();
        reserve::creating(path, 0, || {
            if_simulated!(process => process.files().open(path, Mode::CreateNew).map(Self::simulated));
            let file = may_block(|| std::fs::File::create_new(path)).map_err(|e| with_path(path, e))?;
            record(|| Change::Open(path, &file));
            Ok(Self::counted(file, path))
        })
    }

    /// Reads some bytes at a position; returns how many, 0 at the end of the file.
    pub fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        if IS_ONLY_CACHED.get() {
            return self.read_cached_at(buffer, position)?.ok_or_else(|| ErrorKind::WouldBlock.into());
        }
        retried(|| self.read_once(buffer, position)).map_err(|error| self.read_failed(position, error))
    }

    fn read_once(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        let file = real_or!(Handle, &self.0, file => file.read_at(buffer, position));
        Ok(may_wait_for(Wait::Read, || rustix::io::retry_on_intr(|| rustix::io::pread(file, &mut *buffer, position)))?)
    }

    /// Fills the buffer from a position; `UnexpectedEof` if the file ends first.
    pub fn read_exact_at(&self, buffer: &mut [u8], position: u64) -> io::Result<()> {
        let mut filled = 0;
        while let Some(rest @ [_, ..]) = buffer.get_mut(filled..) {
            match self.read_at(rest, position + filled as u64)? {
                0 => return Err(io::Error::new(ErrorKind::UnexpectedEof, "failed to fill whole buffer")),
                read => filled += read,
            }
        }
        Ok(())
    }

    /// Writes all bytes at a position. After an error the write may be partial.
    pub fn write_all_at(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        self.writing(position, bytes.len() as u64, || {
            let file = real_or!(Handle, &self.0, file => file.write_all_at(bytes, position));
            may_wait_for(Wait::Write, || file.write_all_at(bytes, position))?;
            record(|| Change::Write(file, position, bytes.to_vec()));
            Ok(())
        })
    }

    /// Writes all slices one after the other at a position, in as few system calls as possible. After an error the
    /// write may be partial.
    pub fn write_vectored_at(&self, slices: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        let bytes = slices.iter().map(|slice| slice.len() as u64).sum();
        self.writing(position, bytes, || self.write_slices(slices, position))
    }

    /// Calls `write`, which writes `len` bytes at `position`. If the disk is full, frees space and repeats the call.
    ///
    /// On NFS, the error of a write may mean that the server has refused *earlier* bytes of the file, and no sync
    /// reports that again. Repeating the write would hide the loss. So there a lack of space counts as a failed disk.
    fn writing(&self, position: u64, len: u64, write: impl Fn() -> io::Result<()>) -> io::Result<()> {
        let attempt = || match write() {
            Err(error) if reserve::is_out_of_space(&error) && position > 0 && self.is_on_nfs() => {
                Err(io::Error::other(format!("{}: earlier writes may be lost: {error}", self.1.path.display())))
            }
            written => written,
        };
        reserve::writing(|| self.device(), len, attempt)
    }

    fn is_on_nfs(&self) -> bool {
        const NFS_SUPER_MAGIC: u16 = 0x6969;
        let file = real_or!(Handle, &self.0, file => file.is_on_nfs());
        may_block(|| rustix::fs::fstatfs(file)).is_ok_and(|volume| volume.f_type.try_into() == Ok(NFS_SUPER_MAGIC))
    }

    fn write_slices(&self, slices: &[IoSlice<'_>], mut position: u64) -> io::Result<()> {
        let file = real_or!(Handle, &self.0, file => file.write_all_at(&joined(slices), position));
        let begin = position;
        for group in slices.chunks(MAX_SLICES) {
            let mut copy: Vec<IoSlice<'_>> = group.to_vec();
            let mut rest = copy.as_mut_slice();
            // Skip leading empty slices: a write of 0 bytes would look like a full disk.
            IoSlice::advance_slices(&mut rest, 0);
            while !rest.is_empty() {
                match may_wait_for(Wait::Write, || rustix::io::pwritev(file, rest, position)) {
                    Ok(0) => return Err(ErrorKind::WriteZero.into()),
                    Ok(written) => {
                        position += written as u64;
                        IoSlice::advance_slices(&mut rest, written);
                    }
                    Err(Errno::INTR) => {}
                    Err(error) => return Err(error.into()),
                }
            }
        }
        record(|| Change::Write(file, begin, joined(slices)));
        Ok(())
    }

    /// Starts to write a range to the disk, where the system can do that. Waits only while the disk's queue is full.
    /// Nothing becomes durable, and the range stays in the page cache.
    pub fn start_write_back(&self, bytes: Range<u64>) -> io::Result<()> {
        let file = real_or!(Handle, &self.0, file => file.start_write_back());
        may_block(|| os::start_write_back(file, bytes))
    }

    /// Makes the content durable, along with the metadata needed to read it (fdatasync).
    pub fn sync_data(&self) -> io::Result<()> {
        let file = real_or!(Handle, &self.0, file => file.sync());
        may_block(|| os::sync(file, Durable::Data))?;
        record(|| Change::Sync(file));
        Ok(())
    }

    /// Makes the content and all its metadata durable (fsync).
    pub fn sync_all(&self) -> io::Result<()> {
        let file = real_or!(Handle, &self.0, file => file.sync());
        may_block(|| os::sync(file, Durable::All))?;
        record(|| Change::Sync(file));
        Ok(())
    }

    /// Truncates or extends the file to a length; new bytes read as zeros.
    pub fn set_len(&self, len: u64) -> io::Result<()> {
        let file = real_or!(Handle, &self.0, file => file.set_len(len));
        may_block(|| file.set_len(len))?;
        record(|| Change::Length(file, len));
        Ok(())
    }

    /// Returns the length in bytes, from the file system.
    #[allow(clippy::len_without_is_empty, reason = "no caller needs `is_empty`")]
    pub fn len(&self) -> io::Result<u64> {
        let file = real_or!(Handle, &self.0, file => file.len());
        file.metadata().map(|m| m.len())
    }

    /// Returns the position from which nothing was ever written to a sparse file, if the system can tell.
    pub fn data_end(&self) -> Option<u64> {
        let file = self.real()?;
        may_block(|| os::data_end(file))
    }

    /// Returns the number of the file system.
    fn device(&self) -> io::Result<u64> {
        let file = real_or!(Handle, &self.0, file => file.device());
        file.metadata().map(|metadata| metadata.dev())
    }

    /// Extends the file by a range, and allocates disk space for that range. If the disk is full, this fails: unlike
    /// other writes, it does not shrink a [reserve file](super::Reserve) to get space.
    pub(super) fn occupy(&self, bytes: Range<u64>) -> io::Result<()> {
        let file = real_or!(Handle, &self.0, file => file.occupy(bytes));
        may_block(|| os::occupy(file, bytes))
    }

    /// Returns the modification time (mtime).
    pub fn modified(&self) -> io::Result<Timestamp> {
        let file = real_or!(Handle, &self.0, file => file.modified());
        file.metadata().and_then(|meta| meta.modified()).map(since_epoch)
    }

    /// Sets the modification time, for a copy that must look as old as its original.
    pub fn set_modified(&self, at: Timestamp) -> io::Result<()> {
        let file = real_or!(Handle, &self.0, file => file.set_modified(at));
        may_block(|| file.set_modified(system_time(at)))
    }

    /// Extends the file to a length (`log.preallocate`); never truncates it. As in Kafka, the file is sparse, so no
    /// disk space is reserved. Reserving a whole segment for every partition could fill the disk with empty logs.
    pub fn allocate(&self, len: u64) -> io::Result<()> {
        self.set_len(len.max(self.len()?))
    }

    /// Locks the file until this handle is closed; returns false if another handle or process holds the lock.
    ///
    /// The lock also excludes Apache Kafka, by means of a POSIX lock. That lock is released when the process closes
    /// *any* handle of the file, so open a lock file only once.
    pub fn try_lock_exclusive(&self) -> io::Result<bool> {
        super::lock::try_exclusive(real_or!(Handle, &self.0, file => file.try_lock_exclusive()))
    }

    /// Reads from the page cache at a position. Returns the number of bytes read, or `None` if the read would block on
    /// the disk. Where the file system does not support non-blocking reads, falls back to [`File::read_at`].
    ///
    /// Also returns `None` at the end of the file, so only a blocking read can detect the end. The reason is a bug in
    /// Linux 5.9 and 5.10, where a non-blocking read can return 0 in the middle of a file (readv(2), BUGS).
    pub fn read_cached_at(&self, buffer: &mut [u8], position: u64) -> io::Result<Option<usize>> {
        match retried(|| self.read_cached_once(buffer, position)) {
            Ok(Some(0)) if !buffer.is_empty() => Ok(None),
            Ok(read) => Ok(read),
            Err(error) => Err(self.read_failed(position, error)),
        }
    }

    fn read_cached_once(&self, buffer: &mut [u8], position: u64) -> io::Result<Option<usize>> {
        let file = real_or!(Handle, &self.0, file => file.read_cached_at(buffer, position));
        os::read_cached_at(file, buffer, position)
    }

    /// Returns whether a range seems to be in the page cache. It checks only the first and the last byte: good enough
    /// to decide whether sending the range would block on the disk.
    pub fn is_cached(&self, position: u64, len: u64) -> bool {
        let mut byte = [0];
        let mut is_cached_at = |at| !matches!(self.read_cached_at(&mut byte, at), Ok(None));
        is_cached_at(position) && (len < 2 || is_cached_at(position + len - 1))
    }

    /// Makes reads bypass the page cache, if the system supports that. The positions, lengths and buffer addresses of
    /// reads must then be multiples of [`UNCACHED_ALIGNMENT`].
    pub fn bypass_cache(&self) {
        let file = real_or!(Handle, &self.0, file => file.bypass_cache());
        os::bypass_cache(file);
    }

    /// Reads a range into the page cache, blocking until done. Stops silently at an error.
    pub fn load(&self, position: u64, len: u64) {
        let mut buffer = vec![0; 64 << 10];
        let mut at = position;
        while at < position + len {
            match self.read_at(&mut buffer, at) {
                Ok(read @ 1..) => at += read as u64,
                _ => return,
            }
        }
    }
}

/// Reads a whole file directly from the disk, because the page cache may hide damage.
pub fn read_uncached(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    read_uncached_range(path.as_ref(), 0..u64::MAX)
}

/// As [`read_uncached`], for the part of `bytes` that the file has. The start must be a multiple of
/// [`UNCACHED_ALIGNMENT`].
pub(super) fn read_uncached_range(path: &Path, bytes: Range<u64>) -> io::Result<Vec<u8>> {
    let file = File::open_read(path)?;
    file.bypass_cache();
    let end = bytes.end.min(file.len()?);
    let len = usize::try_from(end.saturating_sub(bytes.start)).map_err(io::Error::other)?;
    let padded = len.next_multiple_of(UNCACHED_ALIGNMENT);
    let mut buffer = vec![0; padded + UNCACHED_ALIGNMENT];
    let start = buffer.as_ptr().addr().wrapping_neg() % UNCACHED_ALIGNMENT;
    let mut filled = 0;
    while filled < len {
        match file.read_at(&mut buffer[start + filled..start + padded], bytes.start + filled as u64)? {
            0 => break,
            read => filled += read,
        }
    }
    buffer.truncate(start + filled);
    buffer.drain(..start);
    Ok(buffer)
}

fn joined(slices: &[IoSlice<'_>]) -> Vec<u8> {
    slices.iter().map(|slice| &**slice).collect::<Vec<&[u8]>>().concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_are_complete_and_at_their_positions() {
        let dir = tempfile::tempdir().unwrap();
        let file = File::open_append_rw(dir.path().join("log")).unwrap();
        let parts: Vec<Vec<u8>> = (0..3000u32).map(|i| vec![i as u8; (i % 7) as usize]).collect();
        let slices: Vec<IoSlice<'_>> = parts.iter().map(|p| IoSlice::new(p)).collect();
        file.write_vectored_at(&slices, 5).unwrap();
        let whole = parts.concat();
        assert_eq!(file.len().unwrap(), 5 + whole.len() as u64);
        let mut back = vec![0; whole.len()];
        file.read_exact_at(&mut back, 5).unwrap();
        assert!(back == whole);
        file.write_vectored_at(&[IoSlice::new(b"")], 0).unwrap();
        assert_eq!(file.read_at(&mut [0; 4], 1 << 20).unwrap(), 0);
        file.set_len(5).unwrap();
        assert_eq!(file.read_exact_at(&mut [0; 6], 0).unwrap_err().kind(), ErrorKind::UnexpectedEof);
        file.allocate(4096).unwrap();
        assert_eq!(file.len().unwrap(), 4096);
        file.allocate(16).unwrap();
        assert_eq!(file.len().unwrap(), 4096, "allocating should never shorten the file");
    }

    #[test]
    fn a_preallocated_file_takes_no_disk_space() {
        use std::os::unix::fs::MetadataExt;

        let dir = tempfile::tempdir().unwrap();
        let file = File::create_new(dir.path().join("log")).unwrap();
        file.allocate(16 << 20).unwrap();
        let used = file.real().unwrap().metadata().unwrap().blocks() * 512;
        assert!(used < 1 << 20, "{used} bytes are used");
    }

    #[test]
    fn a_loaded_range_is_cached() {
        let dir = tempfile::tempdir().unwrap();
        let file = File::open_append_rw(dir.path().join("log")).unwrap();
        file.write_all_at(&[7; 10_000], 0).unwrap();
        file.load(0, 20_000);
        assert!(file.is_cached(100, 9_900));
        let mut buffer = [0; 4];
        assert_eq!(file.read_cached_at(&mut buffer, 9_998).unwrap(), Some(2));
        assert_eq!(buffer, [7, 7, 0, 0]);
        file.sync_all().unwrap();
        #[cfg(target_os = "linux")]
        rustix::fs::fadvise(file.real().unwrap(), 0, None, rustix::fs::Advice::DontNeed).unwrap();
        file.load(0, 10_000);
        assert!(file.is_cached(0, 10_000));
    }

    #[test]
    fn only_a_blocking_read_finds_the_end() {
        let dir = tempfile::tempdir().unwrap();
        let file = File::create_new(dir.path().join("log")).unwrap();
        file.write_all_at(b"abc", 0).unwrap();
        let read = || file.read_exact_at(&mut [0; 4], 0).unwrap_err().kind();
        assert_eq!(only_cached(read), ErrorKind::WouldBlock);
        assert_eq!(read(), ErrorKind::UnexpectedEof);
        assert!(!file.is_cached(3, 1));
    }

    #[test]
    fn a_lock_has_one_holder() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(".lock");
        let (one, two) = (File::open_append_rw(&path).unwrap(), File::open_append_rw(&path).unwrap());
        assert!(one.try_lock_exclusive().unwrap());
        assert!(!two.try_lock_exclusive().unwrap());
        drop(one);
        assert!(two.try_lock_exclusive().unwrap());
    }

    #[test]
    fn errors_name_the_path() {
        let error = File::open_read("/nowhere/at/all").unwrap_err();
        assert_eq!(error.kind(), ErrorKind::NotFound);
        assert!(error.to_string().starts_with("/nowhere/at/all: "), "{error}");
    }
}
