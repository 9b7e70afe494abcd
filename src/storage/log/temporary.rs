//! Cleans up after an interrupted deletion or compaction (`LogLoader.removeTempFilesAndCollectSwapFiles`).

use std::io;
use std::ops::Range;
use std::path::Path;

use host::fs::{DirEntryInfo, File};
use model::Offset;

use super::damage::GAP_FILE;
use super::error::is_corruption;
use super::files::{self, CLEANED, DELETED, LOG, SNAPSHOT, SWAP};
use super::head_file::HEAD_FILE;
use super::scan::BatchHeaders;
use super::segment_list::SEGMENT_LIST;

/// The suffix of deleted metadata snapshots. They are left alone here: the `quorum` crate removes them.
const KEPT: &str = ".checkpoint.deleted";

/// Removes `.deleted` and `.cleaned` files, and completes a swap (the replacement of segments by their compacted copy)
/// if all its `.swap` files exist. Returns the remaining files.
pub(super) fn tidy(dir: &Path) -> io::Result<Vec<DirEntryInfo>> {
    let found = files_in(dir)?;
    let base = |entry: &DirEntryInfo| files::parse(&entry.name).map_or(Offset::NONE, |(base, _)| base);
    let cleaned = found.iter().filter(|entry| entry.name.ends_with(CLEANED));
    // Find the lowest base offset of a `.cleaned` file. Any `.swap` files at or after that offset must be discarded:
    // they belong to a compacted copy that was only partly renamed from `.cleaned` to `.swap`.
    let min_cleaned_offset = cleaned.map(base).min().unwrap_or(Offset(i64::MAX));
    let (mut changed, mut replaced) = (false, Offset(i64::MAX)..Offset(i64::MIN));
    let is_unfinished = |entry: &DirEntryInfo| entry.name.ends_with(SWAP) && base(entry) >= min_cleaned_offset;
    // Remove those `.swap` files before the `.cleaned` files. In the opposite order, a crash in between would leave
    // what looks like a complete swap.
    for entry in found.iter().filter(|entry| is_unfinished(entry)) {
        files::remove_if_there(&entry.path)?;
    }
    for entry in &found {
        let name = entry.name.as_str();
        let is_deleted =
            name.ends_with(DELETED) && !name.ends_with(KEPT) && ![GAP_FILE, HEAD_FILE, SEGMENT_LIST].contains(&name);
        if is_unfinished(entry) {
            changed = true;
        } else if is_deleted || name.ends_with(CLEANED) {
            files::remove_if_there(&entry.path)?;
            changed = true;
        } else if let Some((offset, suffix)) = files::parse(name)
            && suffix.strip_suffix(SWAP) == Some(LOG)
        {
            replaced = replaced.start.min(offset)..replaced.end.max(end_of(entry, offset)?);
        }
    }
    if !changed && !found.iter().any(|entry| entry.name.ends_with(SWAP)) {
        return Ok(found);
    }
    finish_swaps(dir, &replaced)?;
    files_in(dir)
}

fn files_in(dir: &Path) -> io::Result<Vec<DirEntryInfo>> {
    Ok(host::fs::list_dir(dir)?.into_iter().filter(|entry| !entry.is_dir).collect())
}

/// Removes the replaced segments, and gives the new ones their regular names.
fn finish_swaps(dir: &Path, replaced: &Range<Offset>) -> io::Result<()> {
    for entry in files_in(dir)? {
        let Some((offset, suffix)) = files::parse(&entry.name) else { continue };
        let belongs_to_segment =
            files::OF_SEGMENT.contains(&suffix) || (suffix == SNAPSHOT && offset != replaced.start);
        if belongs_to_segment && replaced.contains(&offset) {
            files::remove_if_there(&entry.path)?;
        }
    }
    for entry in files_in(dir)? {
        if let Some(name) = entry.name.strip_suffix(SWAP) {
            tracing::info!(path = %entry.path.display(), "completing an interrupted swap of compacted segments");
            host::fs::rename(&entry.path, dir.join(name))?;
        }
    }
    host::fs::sync_dir(dir)
}

/// Returns the offset after the last batch in a file.
fn end_of(entry: &DirEntryInfo, base: Offset) -> io::Result<Offset> {
    let file = File::open_read(&entry.path)?;
    let mut headers = BatchHeaders::new(&file, base, 0, entry.len);
    let mut end = base;
    loop {
        match headers.next() {
            Ok(Some(header)) => end = header.last_offset.plus(1),
            Ok(None) => return Ok(end),
            // The batches may be there, and would overlap the segments that a lower end leaves.
            Err(error) if host::fs::is_unreadable(&error) => return Err(error),
            // Batches after the corrupt one cannot be read, so return the end of the last readable batch.
            Err(error) if is_corruption(&error) => return Ok(end),
            Err(error) => return Err(error),
        }
    }
}
