//! A reserve file occupies disk space, which the node frees for its own writes when the file system is full.
//!
//! When a call of [`crate::fs`] fails for lack of space, we shorten a reserve file on that file system and repeat the
//! call. We free only a part of the file each time, because whatever has filled the disk may take the freed space too.
//! Once the reserve file is empty, a small write waits for space instead of failing, because a node survives a stalled
//! disk, but not failed writes.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::Duration;

use super::File;
use super::dir::{device, metadata_len, parent};
use crate::sync::Mutex;
use crate::system::PerProcess;

/// The extra bytes that are freed for a write, because the file system rounds up to blocks and needs space for its
/// metadata.
const OVERHEAD: u64 = 16 << 10;
/// A write up to this size may use the last of a reserve.
const SMALL_WRITE: u64 = 64 << 10;
/// A write that is larger than [`SMALL_WRITE`] may use at most an eighth of what is left of the reserve file, so that a
/// few record batches cannot empty the file.
const LARGE_WRITE_SHARE: u64 = 8;
/// The pause between the attempts of a write that waits.
const RETRY: Duration = Duration::from_millis(250);

static RESERVES: PerProcess<Mutex<Vec<Weak<Reserve>>>> = PerProcess::new(Mutex::default);

/// A file that occupies disk space, and is shortened when a write finds the disk full. The process uses the file in
/// this way for as long as this value exists. Dropping the value does not remove the file.
#[derive(Debug)]
pub struct Reserve {
    path: PathBuf,
    device: u64,
    size: AtomicU64,
    resizing: Mutex<()>,
    has_run_out: AtomicBool,
}

impl Reserve {
    /// Takes charge of the file at `path`, which need not exist yet. Writes nothing.
    pub fn adopt(path: PathBuf) -> io::Result<Arc<Self>> {
        let reserve = Arc::new(Self {
            device: device(parent(&path))?,
            path,
            size: AtomicU64::new(0),
            resizing: Mutex::default(),
            has_run_out: AtomicBool::new(false),
        });
        reserve.measure();
        let all = RESERVES.get();
        let mut all = all.lock();
        all.retain(|other| other.strong_count() > 0);
        all.push(Arc::downgrade(&reserve));
        Ok(reserve)
    }

    /// Returns the number of the file system.
    pub fn device(&self) -> u64 {
        self.device
    }

    /// Returns the directory that has the file.
    pub fn dir(&self) -> &Path {
        parent(&self.path)
    }

    /// Returns the bytes that the file holds. An operator may have removed it.
    pub fn measure(&self) -> u64 {
        let size = metadata_len(&self.path).unwrap_or(0);
        self.size.store(size, Relaxed);
        size
    }

    /// Makes the file hold `size` bytes. After an error it holds what it did before.
    pub fn resize(&self, size: u64) -> io::Result<()> {
        // Open the file before taking the lock, because creating the file may itself take space from a reserve.
        let file = File::open_append_rw(&self.path)?;
        let _resizing = self.resizing.lock();
        let before = file.len()?;
        if size <= before {
            file.set_len(size)?;
        } else if let Err(error) = file.occupy(before..size).and_then(|()| file.sync_all()) {
            file.set_len(before)?;
            return Err(error);
        }
        self.size.store(size, Relaxed);
        Ok(())
    }

    /// Returns true if a call has found no space on this file system since [`Reserve::clear_run_out`].
    pub fn has_run_out(&self) -> bool {
        self.has_run_out.load(Relaxed)
    }

    /// Clears [`Reserve::has_run_out`].
    pub fn clear_run_out(&self) {
        self.has_run_out.store(false, Relaxed);
    }

    fn covers(&self, write: u64) -> bool {
        let size = self.size.load(Relaxed);
        size > 0 && write <= SMALL_WRITE.max(size / LARGE_WRITE_SHARE)
    }

    fn is_used_up(&self) -> bool {
        matches!(metadata_len(&self.path), Ok(0))
    }

    fn give_up(&self, bytes: u64) -> io::Result<()> {
        let _resizing = self.resizing.lock();
        let file = File::open_rw(&self.path)?;
        let size = file.len()?.saturating_sub(bytes);
        file.set_len(size)?;
        self.size.store(size, Relaxed);
        // Some file systems reuse blocks only after their journal has the change.
        file.sync_all()
    }
}

/// Returns true if an error means that the file system, or the user's quota on it, is full.
pub fn is_out_of_space(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}

/// Runs `call`, which writes `bytes` bytes to the file system `device`. If the disk is full, frees space from a reserve
/// file and runs `call` again, so `call` must be safe to repeat after a failure.
pub(super) fn writing<T>(
    device: impl Fn() -> io::Result<u64>,
    bytes: u64,
    mut call: impl FnMut() -> io::Result<T>,
) -> io::Result<T> {
    let mut part = bytes + OVERHEAD;
    let mut has_warned = false;
    loop {
        let error = match call() {
            Err(error) if is_out_of_space(&error) => error,
            result => return result,
        };
        let Ok(device) = device() else { return Err(error) };
        let reserves = note_run_out(device);
        if reserves.iter().any(|reserve| reserve.covers(bytes) && reserve.give_up(part).is_ok()) {
            part = part.saturating_mul(2);
            continue;
        }
        let Some(used_up) = reserves.iter().find(|reserve| reserve.is_used_up()) else { return Err(error) };
        if bytes > SMALL_WRITE || !pause() {
            return Err(error);
        }
        if !has_warned {
            let dir = used_up.dir().display();
            tracing::error!(%dir, "the disk is full and its reserve is used up; a write waits until space is freed");
            has_warned = true;
        }
        part = bytes + OVERHEAD;
    }
}

/// As [`writing`], for a call that creates the name `path`.
pub(super) fn creating<T>(path: &Path, bytes: u64, call: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    writing(|| device(parent(path)), bytes, call)
}

/// Records that a call has failed for lack of space on a file system, and returns the reserve files on that file
/// system.
fn note_run_out(device: u64) -> Vec<Arc<Reserve>> {
    let mut reserves: Vec<_> = RESERVES.get().lock().iter().filter_map(Weak::upgrade).collect();
    reserves.retain(|reserve| reserve.device == device);
    for reserve in &reserves {
        reserve.has_run_out.store(true, Relaxed);
    }
    reserves
}

/// Sleeps before the next attempt. Returns false instead in a simulated process, which must manage with its reserve
/// alone.
#[allow(clippy::disallowed_methods, reason = "the call blocks as it would on a slow disk")]
fn pause() -> bool {
    if_simulated!(_ => false);
    crate::task::may_block(|| std::thread::sleep(RETRY));
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_small_write_waits_when_the_reserve_frees_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let reserve = Reserve::adopt(dir.path().join("reserve")).unwrap();
        let write = |bytes| {
            let mut failures = (0..3).map(|_| Err(ErrorKind::StorageFull.into()));
            creating(&dir.path().join("vote"), bytes, || failures.next().unwrap_or(Ok(())))
        };
        assert!(write(100).is_err());
        reserve.resize(OVERHEAD).unwrap();
        assert!(write(100).is_ok());
        assert_eq!((reserve.measure(), reserve.has_run_out()), (0, true));
        assert!(write(SMALL_WRITE + 1).is_err());
    }
}
