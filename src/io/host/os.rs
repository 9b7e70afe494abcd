//! The calls that differ between operating systems. Each has a version for Linux, and a portable one for macOS and
//! other Unix systems.
//!
//! `OTTLA_PORTABLE=1` selects the portable versions on Linux too, so that the tests can run them.

#[cfg(target_os = "linux")]
mod linux;
mod portable;
mod timer;

use std::fs::File;
use std::io::{self, IoSlice};
use std::ops::Range;

use tokio::net::TcpStream;

pub(crate) use self::timer::Timer;
use crate::process::Usage;

/// Returns true if the portable versions are in use.
pub(crate) fn is_portable() -> bool {
    static IS_PORTABLE: std::sync::LazyLock<bool> =
        std::sync::LazyLock::new(|| std::env::var_os("OTTLA_PORTABLE").is_some_and(|value| value == "1"));
    !cfg!(target_os = "linux") || *IS_PORTABLE
}

/// Calls the Linux version or the portable version of a function, whichever is in use, and returns its result.
macro_rules! either {
    ($($call:tt)*) => {{
        #[cfg(target_os = "linux")]
        if !is_portable() {
            return linux::$($call)*;
        }
        portable::$($call)*
    }};
}

/// What a sync makes durable besides a file's content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Durable {
    /// The metadata that is needed to read the content (fdatasync).
    Data,
    /// All metadata (fsync).
    All,
}

/// Writes a file or directory to the storage medium.
pub(crate) fn sync(file: &File, durable: Durable) -> io::Result<()> {
    either!(sync(file, durable))
}

/// Starts to write a range of a file to the disk, if the system can.
pub(crate) fn start_write_back(file: &File, bytes: Range<u64>) -> io::Result<()> {
    either!(start_write_back(file, bytes))
}

/// See [`crate::fs::cache_identity`].
pub(crate) fn cache_identity(path: &std::path::Path) -> Option<String> {
    either!(cache_identity(path))
}

/// Returns the inode number of a file, and the time since 1970 at which it was created.
pub(crate) fn inode_and_birth(path: &std::path::Path) -> Option<(u64, std::time::Duration)> {
    either!(inode_and_birth(path))
}

/// Returns the position from which a sparse file has only holes, if the system can tell.
pub(crate) fn data_end(file: &File) -> Option<u64> {
    either!(data_end(file))
}

/// Extends a file by a range that takes disk space.
pub(crate) fn occupy(file: &File, bytes: Range<u64>) -> io::Result<()> {
    either!(occupy(file, bytes))
}

/// Reads from the page cache. Returns `None` if the read would block. Where the system cannot tell, it blocks.
pub(crate) fn read_cached_at(file: &File, buffer: &mut [u8], position: u64) -> io::Result<Option<usize>> {
    either!(read_cached_at(file, buffer, position))
}

/// Lets reads of a file bypass the page cache, if the system and the file system can.
pub(crate) fn bypass_cache(file: &File) {
    either!(bypass_cache(file))
}

/// Writes to a socket without waiting. `more` says that another write follows at once.
pub(crate) fn send(socket: &TcpStream, slices: &[IoSlice<'_>], more: bool) -> io::Result<usize> {
    either!(send(socket, slices, more))
}

/// Sends a range of a file without a copy, and without waiting. Returns `None` if that is not supported.
pub(crate) fn send_file(socket: &TcpStream, file: &File, offset: u64, len: usize) -> io::Result<Option<usize>> {
    either!(send_file(socket, file, offset, len))
}

/// Limits the bytes that a socket accepts before it can send them, if the system can.
pub(crate) fn limit_unsent(socket: &TcpStream, bytes: u32) {
    either!(limit_unsent(socket, bytes))
}

/// Waits until the peer has closed its sending half, even if unread bytes remain.
pub(crate) async fn closed_by_peer(socket: &TcpStream) {
    either!(closed_by_peer(socket).await)
}

/// Lowers the priority of the calling thread, if the system can do that for one thread.
pub(crate) fn lower_thread_priority(nice: i32) {
    either!(lower_thread_priority(nice))
}

/// Returns the resources that this process uses.
pub(crate) fn usage() -> Usage {
    either!(usage())
}
