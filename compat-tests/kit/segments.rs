//! Log segments in a partition's directory.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

/// Returns the paths of the segments by base offset.
///
/// # Errors
/// The directory has no segment.
pub fn segments(partition: &Path) -> Result<BTreeMap<i64, PathBuf>> {
    let mut segments = BTreeMap::new();
    for file in std::fs::read_dir(partition)? {
        let path = file?.path();
        if path.extension().is_some_and(|extension| extension == "log") {
            let stem = path.file_stem().context("a segment file has no name")?.to_string_lossy();
            segments.insert(stem.parse()?, path);
        }
    }
    ensure!(!segments.is_empty(), "no segment in {}", partition.display());
    Ok(segments)
}

/// Returns the base offset of the active segment.
///
/// # Errors
/// The directory has no segment.
pub fn active_base(partition: &Path) -> Result<i64> {
    segments(partition)?.pop_last().map(|(base, _)| base).context("no segment")
}
