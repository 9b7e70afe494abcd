//! Handles reads that a disk refuses, for example at a bad sector. Such an error does not mean that other sectors are
//! bad, and the same read may succeed later.

use std::path::Path;
use std::{fmt, io};

use rustix::io::Errno;

/// Is told of every refused read of a [`File`](super::File), no matter which code made the read.
pub trait ReadWatcher: fmt::Debug + Send + Sync {
    /// Takes an error for which [`is_unreadable`] is true. Must not wait for a disk.
    fn on_unreadable(&self, error: &io::Error);
}

#[derive(Debug)]
struct Unreadable(String);

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Unreadable {}

/// Returns true if the disk has refused to read a file's content. Returns false for a failed write or sync.
pub fn is_unreadable(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|inner| inner.is::<Unreadable>())
}

/// Returns an error for which [`is_unreadable`] is true. The message should name the file.
pub fn unreadable(message: String) -> io::Error {
    io::Error::other(Unreadable(message))
}

/// Returns true if an error means that the disk could not read the data. That is usually EIO. Linux also has separate
/// error codes for a bad medium and for a failed integrity check, mostly for reads that bypass the page cache.
pub(super) fn is_refusal(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::IO | Errno::NODATA | Errno::ILSEQ | Errno::BADMSG))
}

/// Repeats a refused read once. A drive may spend seconds on each attempt.
pub(super) fn retried<T>(mut read: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    match read() {
        Err(error) if is_refusal(&error) => read(),
        result => result,
    }
}

/// Calls `read`, which reads the whole file at `path`. Its error names the file.
pub(super) fn whole<T>(path: &Path, read: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    match retried(read) {
        Err(error) if is_refusal(&error) => Err(unreadable(format!("{}: cannot be read: {error}", path.display()))),
        result => result.map_err(|error| super::with_path(path, error)),
    }
}
