//! Writes the pages again that a failed sync has left only in the page cache.
//!
//! When a write-back fails, Linux keeps the pages, marks them clean, and reports the error once. A later process reads
//! the right bytes from the cache, and its own sync succeeds without writing them. A reboot then takes those bytes.
//!
//! Writing all unsynced bytes again would be simpler, but needs free space on a copy-on-write file system. So we compare
//! the cache with the disk, and write only the pages that differ.

use std::io;
use std::ops::Range;
use std::path::Path;

use super::file::read_uncached_range;
use super::{File, UNCACHED_ALIGNMENT, is_out_of_space, is_unreadable, metadata_len};

const PAGE: u64 = UNCACHED_ALIGNMENT as u64;
/// The most bytes that are read from the disk at a time.
const PIECE: u64 = 4 << 20;

/// Makes sure that the next successful sync of a file covers `bytes`, even if an earlier sync has failed. Call this for
/// bytes that another process has written and may not have synced. The range may extend past the end of the file.
///
/// Nobody may truncate or overwrite these bytes meanwhile. Appends are harmless.
pub fn rewrite_lost_pages(path: impl AsRef<Path>, bytes: Range<u64>) -> io::Result<()> {
    let path = path.as_ref();
    let start = bytes.start - bytes.start % PAGE;
    let end = bytes.end.min(metadata_len(path)?);
    let mut rewritten = 0;
    for at in (start..end).step_by(PIECE as usize) {
        rewritten += rewrite_piece(path, at..end.min(at + PIECE))?;
    }
    if rewritten > 0 {
        let path = path.display();
        tracing::warn!(%path, bytes = rewritten, "wrote bytes again that had never reached the disk");
    }
    Ok(())
}

/// Returns the size of the pages that the disk lacked.
fn rewrite_piece(path: &Path, piece: Range<u64>) -> io::Result<u64> {
    let on_disk = match read_uncached_range(path, piece.clone()) {
        // Such a read first writes the dirty pages, so it can also fail for lack of space. Either way, nothing shows
        // that the disk has these bytes.
        Err(error) if is_unreadable(&error) || is_out_of_space(&error) => Vec::new(),
        read => read?,
    };
    let file = File::open_rw(path)?;
    let file_len = file.len()?;
    let mut buffer = [0; UNCACHED_ALIGNMENT];
    let mut rewritten = 0;
    for at in piece.clone().step_by(UNCACHED_ALIGNMENT) {
        let len = PAGE.min(piece.end - at);
        let cached = &mut buffer[..len as usize];
        match file.read_exact_at(cached, at) {
            // The cache does not have this page either, so there is nothing to save.
            Err(error) if is_unreadable(&error) => continue,
            read => read?,
        }
        let within = (at - piece.start) as usize;
        if on_disk.get(within..within + cached.len()) != Some(&*cached) {
            file.write_all_at(cached, at)?;
            rewritten += len;
        } else if at + len == file_len && cached.iter().all(|byte| *byte == 0) {
            // A page that was never written also reads as zeros. If it is the last one, the file may be shorter on the
            // disk than in the cache.
            file.write_all_at(cached, at)?;
        }
    }
    Ok(rewritten)
}
