//! Measures two things that a file system's free space does not show: free inodes, and blocks that XFS has
//! preallocated.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use crate::task::may_block;

/// Returns the number of inodes of a file system, and how many are free; `None` if it does not count them.
pub fn total_and_free_inodes(path: &Path) -> Option<(u64, u64)> {
    if_simulated!(_ => None);
    let volume = may_block(|| rustix::fs::statvfs(path)).ok()?;
    (volume.f_files > 0).then_some((volume.f_files, volume.f_favail))
}

/// Returns true if `path` is on XFS. XFS preallocates blocks beyond the end of a growing file, and takes them back when
/// another write needs the space.
pub fn allocates_ahead(path: &Path) -> bool {
    if_simulated!(_ => false);
    may_block(|| rustix::fs::statfs(path)).is_ok_and(|volume| volume.f_type == 0x5846_5342)
}

/// Returns the bytes that are allocated beyond the end of a file, in whole units of 64 KiB.
pub fn allocated_ahead(path: &Path) -> u64 {
    if_simulated!(_ => 0);
    let Ok(file) = may_block(|| std::fs::metadata(path)) else { return 0 };
    (file.blocks() * 512).saturating_sub(file.len()) & !0xffff
}
