//! Tells whether a file, and the page cache with its unsynced writes, are the ones that an earlier process used.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::UNIX_EPOCH;

use crate::os;
use crate::task::may_block;

/// Returns a word that changes when the machine boots, or the file system with `path` is mounted again. Returns `None`
/// if the system cannot tell.
pub fn cache_identity(path: &Path) -> Option<String> {
    if_simulated!(process => process.files().mount_number(path).ok().map(|number| number.to_string()));
    may_block(|| os::cache_identity(path))
}

/// Returns a word that differs between a file or directory and its copies. Returns `None` if the system cannot tell.
pub fn file_identity(path: &Path) -> Option<String> {
    if_simulated!(process => process.files().inode_number(path).ok().map(|number| number.to_string()));
    let metadata = may_block(|| std::fs::metadata(path)).ok()?;
    // Inode numbers are used again.
    let birth = metadata.created().ok()?.duration_since(UNIX_EPOCH).ok()?;
    Some(format!("{}-{}", metadata.ino(), birth.as_nanos()))
}
