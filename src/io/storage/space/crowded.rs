//! Remembers that a node was set up on a file system that other files had nearly filled, as on a laptop or a CI runner.
//!
//! The free space at which such a node refuses writes is computed from the space that its logs can have, and not from
//! the size of the disk.

use std::io;
use std::path::Path;

use model::CLUSTER_METADATA;

use super::rule::default_min_free;

/// Apache Kafka ignores the file.
const MARKER: &str = "ottla-crowded-disk";

/// Returns true if the directories were first used on a crowded disk. Blocks on the disk.
pub(super) fn began_crowded(dirs: &[&Path], capacity: u64, free: u64) -> io::Result<bool> {
    if dirs.iter().any(|dir| host::fs::exists(dir.join(MARKER))) {
        return Ok(true);
    }
    if free >= (10 * default_min_free(capacity)).min(capacity / 10) {
        return Ok(false);
    }
    for dir in dirs {
        let mut folders = host::fs::list_dir(dir)?.into_iter().filter(|entry| entry.is_dir);
        if folders.any(|folder| folder.name != "lost+found" && !folder.name.starts_with(CLUSTER_METADATA)) {
            return Ok(false);
        }
    }
    dirs.iter().try_for_each(|dir| host::fs::write_atomically(dir.join(MARKER), b""))?;
    Ok(true)
}
