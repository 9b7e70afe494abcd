//! The calls of [`crate::fs`] for a simulated process.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use model::Timestamp;
use parking_lot::MutexGuard;
use rustix::io::Errno;

use super::disk::{Disk, is_caller_exposed};
use super::{Crash, Process, wait_ms};
use crate::clock;
use crate::fs::{DirEntryInfo, with_path};

/// The size of a disk without a limit.
const UNLIMITED: u64 = 1 << 40;

/// How to open a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    Read,
    Write,
    WriteOrCreate,
    CreateNew,
}

/// A process's access to its machine's disk.
#[derive(Clone, Debug)]
pub(crate) struct Files(pub(super) Arc<Process>);

impl Files {
    fn disk(&self, path: &Path) -> io::Result<MutexGuard<'_, Disk>> {
        self.0.check_alive()?;
        Ok(self.0.machine.disk_with(path))
    }

    /// Waits for as long as a change lasts, and returns the disk for it.
    fn disk_for(&self, change: &str, path: &Path) -> io::Result<MutexGuard<'_, Disk>> {
        let ms = self.begin(change, path)?.change_ms(path, self.0.core().now(), |faults| faults.write_delay);
        wait_ms(ms);
        self.disk(path)
    }

    /// Returns the disk at the start of a change or a sync, unless the machine is due to crash.
    fn begin(&self, change: &str, path: &Path) -> io::Result<MutexGuard<'_, Disk>> {
        self.0.check_alive()?;
        let crash = if is_caller_exposed() { self.0.machine.disk().count_change() } else { None };
        match crash {
            Some(Crash::Kill) => self.0.machine.kill(),
            Some(Crash::PowerOff) => self.0.machine.power_off(),
            None => self.0.machine.note(change, 0, path.as_os_str().as_encoded_bytes()),
        }
        self.disk(path)
    }

    fn look<T>(&self, path: &Path, look: impl FnOnce(&mut Disk) -> io::Result<T>) -> io::Result<T> {
        self.disk(path).and_then(|mut disk| look(&mut disk)).map_err(|error| with_path(path, error))
    }

    fn change<T>(&self, what: &str, path: &Path, change: impl FnOnce(&mut Disk) -> io::Result<T>) -> io::Result<T> {
        let changed = self.disk_for(what, path).and_then(|mut disk| {
            disk.check(path, |faults| faults.write_errors)?;
            change(&mut disk)
        });
        changed.map_err(|error| with_path(path, error))
    }

    fn create(&self, path: &Path, is_dir: bool) -> io::Result<usize> {
        self.change("create", path, |disk| match disk.space(path) {
            Some((_, 0)) if disk.files.find(path).is_err() => Err(Errno::NOSPC.into()),
            _ => disk.files.create(path, is_dir, clock::now()),
        })
    }

    fn sync(&self, path: &Path, inode: usize) -> io::Result<()> {
        let mut disk = self.begin("sync", path)?;
        let (start, ms) = (disk.files.begin_sync(inode), disk.change_ms(path, self.0.core().now(), |it| it.sync_delay));
        drop(disk);
        wait_ms(ms);
        let mut disk = self.disk(path)?;
        if let Err(error) = disk.check(path, |faults| faults.sync_errors) {
            disk.files.fail_sync(start);
            return Err(error);
        }
        disk.files.end_sync(start);
        Ok(())
    }

    pub(crate) fn open(self, path: &Path, mode: Mode) -> io::Result<OpenFile> {
        if self.0.open_files() as u64 >= self.0.machine.max_open_files() {
            return Err(with_path(path, Errno::MFILE.into()));
        }
        let inode = match mode {
            Mode::CreateNew => self.create(path, false),
            Mode::WriteOrCreate if !self.exists(path) => match self.create(path, false) {
                // Another step has created the file while this one waited.
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => return self.open(path, mode),
                created => created,
            },
            _ => self.look(path, |disk| disk.files.find_file(path)),
        }?;
        self.0.open_files.fetch_add(1, Relaxed);
        let (has_lock, bypasses_cache) = Default::default();
        Ok(OpenFile { files: self, path: path.to_owned(), inode, mode, has_lock, bypasses_cache })
    }

    pub(crate) fn exists(&self, path: &Path) -> bool {
        self.disk(path).is_ok_and(|disk| disk.files.find(path).is_ok())
    }

    pub(crate) fn create_dir(&self, path: &Path) -> io::Result<bool> {
        if self.exists(path) {
            return Ok(false);
        }
        match self.create(path, true) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(false),
            created => created.map(|_| true),
        }
    }

    pub(crate) fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        let mut made = PathBuf::new();
        for part in path.components() {
            made.push(part);
            self.create_dir(&made)?;
        }
        self.look(path, |disk| disk.files.find_directory(path).map(drop).map_err(|_| Errno::EXIST.into()))
    }

    pub(crate) fn hard_link(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.change("link", to, |disk| disk.files.link(from, to))
    }

    pub(crate) fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        let mut disk = self.disk(path)?;
        let inode = disk.files.find_file(path)?;
        disk.check(path, |faults| faults.read_errors)?;
        disk.check_sectors(inode, 0..u64::MAX)?;
        Ok(disk.files.inode(inode).content.clone())
    }

    /// Creates or overwrites a file.
    pub(crate) fn write(self, path: &Path, bytes: &[u8], sync: bool) -> io::Result<()> {
        let file = self.open(path, Mode::WriteOrCreate)?;
        let written = file.set_len(0).and_then(|()| file.write_all_at(bytes, 0));
        written.and_then(|()| if sync { file.sync() } else { Ok(()) }).map_err(|error| with_path(path, error))
    }

    pub(crate) fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.change("rename", from, |disk| disk.files.rename(from, to))
    }

    pub(crate) fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.look(path, |disk| disk.files.find_file(path))?;
        self.change("remove", path, |disk| disk.files.remove(path))
    }

    pub(crate) fn remove_empty_dir(&self, path: &Path) -> io::Result<()> {
        if !self.list_dir(path)?.is_empty() {
            return Err(with_path(path, Errno::NOTEMPTY.into()));
        }
        self.change("remove", path, |disk| disk.files.remove(path))
    }

    /// Removes entry by entry, so that a crash or an error can leave a part.
    pub(crate) fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        let mut entries = self.list_dir(path)?;
        self.disk(path)?.dice.shuffle(&mut entries);
        for entry in entries {
            if entry.is_dir { self.remove_dir_all(&entry.path) } else { self.remove_file(&entry.path) }?;
        }
        self.change("remove", path, |disk| disk.files.remove(path))
    }

    pub(crate) fn list_dir(&self, path: &Path) -> io::Result<Vec<DirEntryInfo>> {
        self.look(path, |disk| {
            let children = disk.files.children(disk.files.find_directory(path)?);
            let describe = |(name, inode): (String, usize)| {
                let inode = disk.files.inode(inode);
                DirEntryInfo { path: path.join(&name), name, is_dir: inode.is_dir(), len: inode.content.len() as u64 }
            };
            Ok(children.into_iter().map(describe).collect())
        })
    }

    pub(crate) fn sync_dir(&self, path: &Path) -> io::Result<()> {
        let inode = self.look(path, |disk| disk.files.find(path))?;
        self.sync(path, inode).map_err(|error| with_path(path, error))
    }

    /// Returns the modification time and the length.
    pub(crate) fn stat(&self, path: &Path) -> io::Result<(Timestamp, u64)> {
        self.look(path, |disk| {
            let inode = disk.files.find(path)?;
            let inode = disk.files.inode(inode);
            Ok((inode.modified, inode.content.len() as u64))
        })
    }

    pub(crate) fn mount_number(&self, path: &Path) -> io::Result<u64> {
        self.look(path, |disk| Ok(disk.files.mounts))
    }

    pub(crate) fn inode_number(&self, path: &Path) -> io::Result<usize> {
        self.look(path, |disk| disk.files.find(path))
    }

    pub(crate) fn device(&self, path: &Path) -> io::Result<u64> {
        self.look(path, |disk| Ok(disk.device))
    }

    pub(crate) fn total_and_usable_space(&self, path: &Path) -> io::Result<(u64, u64)> {
        self.look(path, |disk| {
            disk.files.find(path)?;
            Ok(disk.space(path).unwrap_or_else(|| (UNLIMITED, UNLIMITED - disk.used())))
        })
    }
}

#[derive(Debug)]
pub(crate) struct OpenFile {
    files: Files,
    /// The path at the time of opening, which decides what faults apply.
    pub(crate) path: PathBuf,
    inode: usize,
    mode: Mode,
    has_lock: AtomicBool,
    bypasses_cache: AtomicBool,
}

impl OpenFile {
    pub(crate) fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        let ms = self.files.disk(&self.path)?.read_ms(&self.path);
        wait_ms(ms);
        self.read_now(buffer, position)
    }

    fn read_now(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        let mut disk = self.files.disk(&self.path)?;
        let bypasses_cache = self.bypasses_cache.load(Relaxed);
        // The pages that a failed sync has left are in the cache, so reading them needs no disk.
        if bypasses_cache || !disk.files.inode(self.inode).has_failed_sync {
            disk.check(&self.path, |faults| faults.read_errors)?;
        }
        disk.check_sectors(self.inode, position..position + buffer.len() as u64)?;
        let inode = disk.files.inode(self.inode);
        let content = if bypasses_cache { inode.uncached_content() } else { inode.content.as_slice().into() };
        let rest = content.get(position as usize..).unwrap_or_default();
        let len = rest.len().min(buffer.len());
        buffer[..len].copy_from_slice(&rest[..len]);
        Ok(len)
    }

    pub(crate) fn read_cached_at(&self, buffer: &mut [u8], position: u64) -> io::Result<Option<usize>> {
        let is_missing = self.files.disk(&self.path)?.strikes(&self.path, |faults| faults.uncached_reads);
        if is_missing { Ok(None) } else { self.read_now(buffer, position).map(Some) }
    }

    pub(crate) fn bypass_cache(&self) {
        self.bypasses_cache.store(true, Relaxed);
    }

    pub(crate) fn is_on_nfs(&self) -> bool {
        self.files.disk(&self.path).is_ok_and(|disk| disk.faults.is_nfs)
    }

    fn check_writable(&self) -> io::Result<()> {
        if self.mode == Mode::Read { Err(Errno::BADF.into()) } else { Ok(()) }
    }

    pub(crate) fn write_all_at(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        self.check_writable()?;
        let mut disk = self.files.begin("write", &self.path)?;
        let ms = disk.change_ms(&self.path, self.files.0.core().now(), |faults| faults.write_delay);
        if ms == 0 {
            return self.write_now(disk, bytes, position);
        }
        let (early, late) = bytes.split_at(disk.dice.below(bytes.len()));
        self.write_now(disk, early, position)?;
        wait_ms(ms);
        self.write_now(self.files.disk(&self.path)?, late, position + early.len() as u64)
    }

    fn write_now(&self, mut disk: MutexGuard<'_, Disk>, bytes: &[u8], position: u64) -> io::Result<()> {
        let (mut len, mut result) = (bytes.len(), disk.check(&self.path, |faults| faults.write_errors));
        if result.is_err() {
            len = disk.dice.below(len);
        }
        if let Some((_, free)) = disk.space(&self.path) {
            let fits = (disk.files.inode(self.inode).content.len() as u64 + free).saturating_sub(position);
            if fits < len as u64 {
                (len, result) = (fits as usize, Err(Errno::NOSPC.into()));
            }
        }
        self.files.0.machine.note("bytes at", position, &bytes[..len]);
        disk.files.write(self.inode, position as usize, &bytes[..len], clock::now());
        result
    }

    /// Simulates only the delay and the errors of a write-back. The early write itself needs no simulation, because any
    /// unsynced page may survive a simulated power cut anyway.
    pub(crate) fn start_write_back(&self) -> io::Result<()> {
        self.files.disk_for("write back", &self.path)?.check(&self.path, |faults| faults.write_errors)
    }

    pub(crate) fn sync(&self) -> io::Result<()> {
        self.files.sync(&self.path, self.inode)
    }

    pub(crate) fn set_len(&self, len: u64) -> io::Result<()> {
        self.check_writable()?;
        let mut disk = self.files.disk_for("set length", &self.path)?;
        disk.check(&self.path, |faults| faults.write_errors)?;
        disk.files.set_len(self.inode, len as usize, clock::now());
        Ok(())
    }

    pub(crate) fn len(&self) -> io::Result<u64> {
        Ok(self.files.disk(&self.path)?.files.inode(self.inode).content.len() as u64)
    }

    pub(crate) fn device(&self) -> io::Result<u64> {
        self.files.device(&self.path)
    }

    pub(crate) fn occupy(&self, bytes: std::ops::Range<u64>) -> io::Result<()> {
        let space = self.files.disk(&self.path)?.space(&self.path);
        if space.is_some_and(|(_, free)| free < bytes.end - bytes.start) {
            return Err(Errno::NOSPC.into());
        }
        self.set_len(bytes.end)
    }

    pub(crate) fn modified(&self) -> io::Result<Timestamp> {
        Ok(self.files.disk(&self.path)?.files.inode(self.inode).modified)
    }

    pub(crate) fn set_modified(&self, at: Timestamp) -> io::Result<()> {
        self.files.disk(&self.path)?.files.inode(self.inode).modified = at;
        Ok(())
    }

    pub(crate) fn try_lock_exclusive(&self) -> io::Result<bool> {
        let is_taken_now = self.files.disk(&self.path)?.locks.insert(self.inode);
        Ok(self.has_lock.fetch_or(is_taken_now, Relaxed) || is_taken_now)
    }
}

impl Drop for OpenFile {
    fn drop(&mut self) {
        self.files.0.open_files.fetch_sub(1, Relaxed);
        // A dead process has lost its locks, and its successor may hold them.
        if self.has_lock.load(Relaxed)
            && let Ok(mut disk) = self.files.disk(&self.path)
        {
            disk.locks.remove(&self.inode);
        }
    }
}
