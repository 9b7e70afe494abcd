//! Cleans up after an interrupted deletion or compaction (`LogLoader.removeTempFilesAndCollectSwapFiles`).

use std::io;
use std::path::Path;

use host::fs::{DirEntryInfo, File};
use model::Offset;

use super::acknowledged::ACKNOWLEDGED_FILE;
use super::damage::{GAP_FILE, REPLAYED_HOLES};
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
    let mut found = host::fs::list_dir(dir)?;
    found.retain(|entry| !entry.is_dir);
    let base = |entry: &DirEntryInfo| files::parse(&entry.name).map_or(Offset::NONE, |(base, _)| base);
    let named = |suffix| found.iter().filter(move |entry| entry.name.ends_with(suffix));
    // From the first `.cleaned` file on, `.swap` files belong to a compacted copy that was only partly renamed.
    let first_cleaned = named(CLEANED).map(base).min().unwrap_or(Offset(i64::MAX));
    let (swaps, mut removed): (Vec<_>, Vec<_>) = named(SWAP).partition(|entry| base(entry) < first_cleaned);
    // Remove the `.swap` files of an incomplete swap first, and the `.cleaned` files afterwards. In the other order, a
    // crash in between would leave only `.swap` files, which look like a complete swap.
    removed.extend(named(CLEANED));
    let own_files = [ACKNOWLEDGED_FILE, GAP_FILE, HEAD_FILE, REPLAYED_HOLES, SEGMENT_LIST];
    let is_kept = |name: &str| name.ends_with(KEPT) || own_files.contains(&name);
    removed.extend(named(DELETED).filter(|entry| !is_kept(&entry.name)));
    if swaps.is_empty() && removed.is_empty() {
        return Ok(found);
    }
    let mut replaced = Offset(i64::MAX)..Offset(i64::MIN);
    for entry in swaps.iter().filter(|entry| entry.name == files::name(base(entry), LOG) + SWAP) {
        replaced = replaced.start.min(base(entry))..replaced.end.max(end_of(entry, base(entry))?);
    }
    let is_replaced = |(offset, suffix): (Offset, &str)| {
        let is_of_segment = files::OF_SEGMENT.contains(&suffix) || (suffix == SNAPSHOT && offset != replaced.start);
        is_of_segment && replaced.contains(&offset)
    };
    removed.extend(found.iter().filter(|entry| files::parse(&entry.name).is_some_and(is_replaced)));
    for entry in removed {
        files::remove_if_there(&entry.path)?;
    }
    for entry in swaps {
        tracing::info!(path = %entry.path.display(), "completing an interrupted swap of compacted segments");
        host::fs::rename(&entry.path, dir.join(entry.name.trim_end_matches(SWAP)))?;
    }
    host::fs::sync_dir(dir)?;
    Ok(host::fs::list_dir(dir)?.into_iter().filter(|entry| !entry.is_dir).collect())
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
            // Fail instead of returning the end of the readable batches. The caller deletes the old segments up to the
            // returned offset, and puts this file in their place. If the read error is temporary, this file's later
            // batches would then overlap the old segments that remain.
            Err(error) if host::fs::is_unreadable(&error) => return Err(error),
            // Batches after the corrupt one cannot be read, so return the end of the last readable batch.
            Err(error) if is_corruption(&error) => return Ok(end),
            Err(error) => return Err(error),
        }
    }
}
