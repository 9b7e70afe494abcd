//! The versions of the calls in [`super`] that need nothing of Linux.

use std::fs::File;
use std::io::{self, ErrorKind, IoSlice};
use std::ops::Range;
use std::time::Duration;

use rustix::io::{Errno, retry_on_intr};
use rustix::process::{Resource, getrlimit};
use rustix::time::{ClockId, clock_gettime};
use tokio::io::Interest;
use tokio::net::TcpStream;

use super::Durable;
use crate::clock;
use crate::process::Usage;

pub(super) fn data_end(_: &File) -> Option<u64> {
    None
}

/// On macOS, `fsync` leaves the data in the drive's cache, so `sync_all` uses `F_FULLFSYNC` there. Some network and
/// virtual file systems do not support `F_FULLFSYNC`, so for them we fall back to `fsync`. We never fall back after an
/// I/O error, because the data may be lost already.
pub(super) fn sync(file: &File, _: Durable) -> io::Result<()> {
    let is_refused = |error: &io::Error| {
        error.kind() == ErrorKind::Unsupported
            || Errno::from_io_error(error).is_some_and(|it| [Errno::NOTSUP, Errno::NOTTY, Errno::INVAL].contains(&it))
    };
    match file.sync_all() {
        Err(error) if is_refused(&error) => Ok(retry_on_intr(|| rustix::fs::fsync(file))?),
        result => result,
    }
}

pub(super) fn start_write_back(_: &File, _: Range<u64>) -> io::Result<()> {
    Ok(())
}

pub(super) fn inode_and_birth(path: &std::path::Path) -> Option<(u64, std::time::Duration)> {
    use std::os::unix::fs::MetadataExt;
    let metadata = std::fs::metadata(path).ok()?;
    Some((metadata.ino(), metadata.created().ok()?.duration_since(std::time::UNIX_EPOCH).ok()?))
}

pub(super) fn cache_identity(_: &std::path::Path) -> Option<String> {
    None
}

pub(super) fn read_cached_at(file: &File, buffer: &mut [u8], position: u64) -> io::Result<Option<usize>> {
    Ok(Some(crate::task::may_wait_for(crate::task::Wait::Read, || {
        retry_on_intr(|| rustix::io::pread(file, &mut *buffer, position))
    })?))
}

pub(super) fn limit_unsent(_: &TcpStream, _: u32) {}

pub(super) fn bypass_cache(_: &File) {}

/// A write to a closed connection raises SIGPIPE, because there is no `MSG_NOSIGNAL`. Rust's runtime ignores that
/// signal, so the write fails with `BrokenPipe`.
pub(super) fn send(socket: &TcpStream, slices: &[IoSlice<'_>], _more: bool) -> io::Result<usize> {
    Ok(retry_on_intr(|| rustix::io::writev(socket, slices))?)
}

pub(super) fn send_file(_: &TcpStream, _: &File, _offset: u64, _len: usize) -> io::Result<Option<usize>> {
    Ok(None)
}

/// Polls while there are unread bytes, because they keep the socket readable.
pub(super) async fn closed_by_peer(socket: &TcpStream) {
    while socket.ready(Interest::READABLE).await.is_ok_and(|ready| !ready.is_read_closed()) {
        crate::task::sleep(Duration::from_millis(100)).await;
    }
}

/// Does nothing: outside Linux, `nice` would lower the priority of the whole process.
pub(super) fn lower_thread_priority(_nice: i32) {}

pub(super) fn usage() -> Usage {
    usage_with_descriptors_in("/dev/fd")
}

/// Returns the figures that POSIX has. `descriptors` is the directory that lists the open files.
pub(super) fn usage_with_descriptors_in(descriptors: &str) -> Usage {
    Usage {
        cpu: Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap_or_default(),
        open_files: std::fs::read_dir(descriptors).ok().map(|entries| entries.count() as u64),
        max_open_files: getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX),
        // The first reading of the uptime is its origin, and a node reads it as it starts.
        started: clock::now().plus_ms(-clock::uptime().0),
        resident_bytes: None,
        virtual_bytes: None,
        disk_read_bytes: None,
        disk_write_bytes: None,
    }
}

/// Writes random bytes, which a file system cannot compress.
pub(super) fn occupy(file: &File, bytes: Range<u64>) -> io::Result<()> {
    const PIECE: u64 = 256 << 10;
    for position in bytes.clone().step_by(PIECE as usize) {
        let mut piece = vec![0; PIECE.min(bytes.end - position) as usize];
        crate::random::fill(&mut piece);
        std::os::unix::fs::FileExt::write_all_at(file, &piece, position)?;
    }
    Ok(())
}
