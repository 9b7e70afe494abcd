//! Tells whether a file is the same one that an earlier process used, and whether the page cache still has that
//! process's unsynced writes.

use std::path::Path;

use crate::os;
use crate::task::may_block;

/// Returns an identifier that changes when the machine boots, or when the file system with `path` is mounted again.
/// Returns `None` if the system cannot tell.
pub fn cache_identity(path: &Path) -> Option<String> {
    if_simulated!(process => process.files().mount_number(path).ok().map(|number| number.to_string()));
    may_block(|| os::cache_identity(path))
}

/// Returns an identifier that differs between a file or directory and any copy of it. Returns `None` if the system
/// cannot tell.
pub fn file_identity(path: &Path) -> Option<String> {
    if_simulated!(process => process.files().inode_number(path).ok().map(|number| number.to_string()));
    // Include the creation time, because inode numbers are reused.
    let (inode, birth) = may_block(|| os::inode_and_birth(path))?;
    Some(format!("{inode}-{}", birth.as_nanos()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    #[test]
    fn an_identity_has_the_inode_and_the_birth_that_the_standard_library_finds() {
        let dir = tempfile::tempdir().unwrap();
        let metadata = std::fs::metadata(dir.path()).unwrap();
        let birth = metadata.created().ok().map(|time| time.duration_since(std::time::UNIX_EPOCH).unwrap());
        let expected = birth.map(|birth| format!("{}-{}", metadata.ino(), birth.as_nanos()));
        assert_eq!(super::file_identity(dir.path()), expected);
    }
}
