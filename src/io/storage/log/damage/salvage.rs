//! Tries again to read records that were lost to a read error, in case the error was temporary.
//!
//! A repair removes unreadable batches from the log, but keeps the old segment file as `*.unreadable.aside`. That file
//! may be the only copy of those records. So for as long as the log lacks records because of damage, the file is kept,
//! and repairs read from it as they would from another replica.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use host::clock::{Instant, monotonic};
use host::fs::File;
use model::Offset;
use model::batch::Batch;
use sorting::Order as _;

use super::Repair;
use super::aside::SetAside;
use super::survey::STEP_BYTES;
use super::walk::{Expected, Found, Walk};
use super::window::Window;
use crate::log::error::corrupt;
use crate::log::files;

/// For this long after the first failed attempt to read a file again, the read error is assumed to be temporary, and
/// the records do not count as lost.
const GRACE_MS: u64 = 20_000;
/// The longest pause between two reads of a bad sector, each of which may keep a drive busy for seconds.
const MAX_PAUSE_MS: u64 = 3_600_000;

/// The result of looking for the first offsets of a hole in the files that were unreadable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Salvaged {
    /// Intact batches. They may be from before a truncation.
    Batches(Bytes),
    /// Nothing, because compaction had removed all of the wanted offsets.
    Compacted,
    /// Nothing yet, because of this error.
    NotYet(String),
    /// Nothing below this offset.
    MissingUpto(Offset),
}

/// The results of earlier attempts, which save reading the same bytes again and again.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// Where to resume reading, by file name and wanted offset. The value is the position of a batch at or before the
    /// wanted offset, and the end offset of the preceding batch.
    bookmarks: BTreeMap<(String, Offset), (u64, Offset)>,
    misses: BTreeMap<Offset, Miss>,
}

#[derive(Clone, Debug)]
struct Miss {
    first: Instant,
    last: Instant,
    /// The next offset that some file has.
    resume: Offset,
    error: Option<String>,
}

impl Miss {
    fn is_due(&self) -> bool {
        self.last.elapsed_ms() >= (self.last.ms_since(self.first) / 4).min(MAX_PAUSE_MS)
    }

    fn answer(&self) -> Salvaged {
        match &self.error {
            Some(error) if self.last.ms_since(self.first) < GRACE_MS => Salvaged::NotYet(error.clone()),
            _ => Salvaged::MissingUpto(self.resume),
        }
    }
}

impl Repair<'_> {
    /// Looks for the first of `offsets` in [`Repair::unreadable_files`]. Blocks on the disk.
    pub fn salvage(&self, offsets: Range<Offset>) -> Salvaged {
        let earlier = self.log.damage.salvage.lock().misses.get(&offsets.start).cloned();
        if let Some(miss) = &earlier
            && !miss.is_due()
        {
            return miss.answer();
        }
        let first = earlier.map_or(monotonic(), |miss| miss.first);
        let mut miss = Miss { first, last: monotonic(), resume: offsets.end, error: None };
        let mut files = self.unreadable_files();
        files.order();
        for file in files.iter().rev() {
            match self.read_aside(file, &offsets, &mut miss) {
                Ok(None) => {}
                Ok(Some(salvaged)) => {
                    tracing::info!(dir = %self.log.dir().display(), file = file.name, "a file that was unreadable has missing records");
                    return salvaged;
                }
                Err(error) => miss.error = Some(error.to_string()),
            }
        }
        self.log.damage.salvage.lock().misses.insert(offsets.start, miss.clone());
        miss.answer()
    }

    /// Returns true if an `*.unreadable.aside` file may soon supply the lost records at the offsets `hole`. Either
    /// these files have not been tried yet, or their read error is so recent that it may be temporary. Does not block.
    pub fn expects_salvage(&self, hole: Range<Offset>) -> bool {
        if self.unreadable_files().is_empty() {
            return false;
        }
        let progress = self.log.damage.salvage.lock();
        if !progress.misses.contains_key(&hole.start) {
            return true;
        }
        progress.misses.range(hole).any(|(_, miss)| miss.error.is_some() && miss.first.elapsed_ms() < GRACE_MS)
    }

    /// Reads about a megabyte of batches from `offsets.start` on. If the file cannot supply them, notes in `miss` the
    /// read error and the next offset that the file has.
    fn read_aside(&self, aside: &SetAside, offsets: &Range<Offset>, miss: &mut Miss) -> io::Result<Option<Salvaged>> {
        let name = &aside.name;
        let Some((base, _)) = files::parse(name) else { return Ok(None) };
        if base > offsets.start {
            miss.resume = miss.resume.min(base);
            return Ok(None);
        }
        let key = (name.to_owned(), offsets.start);
        let mut bookmark = self.log.damage.salvage.lock().bookmarks.get(&key).copied().unwrap_or((0, base));
        let file = self.log.partition_dir.open(name, File::open_read)?;
        let size = file.len()?;
        let end = aside.end();
        // The caller compares the leader epochs, so the walk must not correct them.
        let expected = Expected { end, epochs: Default::default(), ..self.expected_upto(end.unwrap_or(offsets.end)) };
        let mut walk = Walk::new(Window::new(Some(Arc::new(file)), size), expected, bookmark.0, bookmark.1);
        let mut batches = Vec::new();
        while let Some(found) = walk.advance(&[])? {
            let Found::Batch(place) = found else { continue };
            if walk.next > offsets.start {
                let bytes = walk.window.bytes(place.clone())?;
                let batch_base = Batch::first(bytes).map_err(corrupt)?.base_offset();
                // If damage precedes this batch, the missing offsets must not be mistaken for a gap from compaction.
                let follows_damage = place.start != bookmark.0;
                if follows_damage && batch_base > offsets.start {
                    miss.resume = miss.resume.min(batch_base);
                    break;
                }
                batches.extend_from_slice(bytes);
            }
            bookmark = (walk.position, walk.next);
            if walk.next >= offsets.end || batches.len() as u64 >= STEP_BYTES {
                break;
            }
        }
        let next_wanted = offsets.start.max(bookmark.1);
        self.log.damage.salvage.lock().bookmarks.insert((key.0, next_wanted), bookmark);
        miss.error = walk.window.read_error.or(miss.error.take());
        if !batches.is_empty() {
            return Ok(Some(Salvaged::Batches(batches.into())));
        }
        // A compacted segment may end with a gap, which no later batch of the file accounts for.
        let (position, after_last) = bookmark;
        let has_gap_at_end = end.is_some_and(|end| offsets.end <= end && self.may_lack(after_last..end));
        Ok((position == size && has_gap_at_end).then_some(Salvaged::Compacted))
    }
}
