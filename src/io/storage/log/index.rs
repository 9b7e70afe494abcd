//! A sorted index of a segment: most entries are in its file, the newest ones in memory (`AbstractIndex`).
//!
//! Entries of the active segment are buffered. They are written when the buffer is full, and when the segment is rolled
//! or closed. The file can safely lag behind, because the entries are rebuilt from the log after a crash.

use std::io;
use std::path::Path;
use std::sync::Arc;

use host::fs::File;
use host::sync::RwLock;
use model::Offset;

/// The number of buffered entries that triggers a write.
const MAX_UNWRITTEN: usize = 128;
/// A binary search stops once at most this many entries remain. They are then loaded in a single read and scanned.
const SEARCH_BLOCK: usize = 512;

/// An index entry, whose offset is stored relative to the segment's base offset.
pub(super) trait Entry: Copy {
    /// Size in the file, in bytes.
    const LEN: usize;
    fn write(self, base: Offset, out: &mut Vec<u8>);
    fn read(bytes: &[u8], base: Offset) -> Option<Self>;
}

/// An offset index or a time index, depending on `E`.
#[derive(Debug)]
pub(super) struct Index<E> {
    base: Offset,
    /// The newest entries. The first of them is at position `in_memory_from` in the whole index.
    in_memory: Vec<E>,
    /// Number of entries that are only in the file.
    in_memory_from: usize,
    /// Number of entries in the file; at least `in_memory_from`.
    written: usize,
    last: Option<E>,
}

impl<E: Entry> Index<E> {
    pub(super) fn empty(base: Offset) -> Self {
        Self { base, in_memory: Vec::new(), in_memory_from: 0, written: 0, last: None }
    }

    /// Loads an index file. `None` if its size is not a multiple of the entry size.
    pub(super) fn load(base: Offset, path: &Path) -> io::Result<Option<Self>> {
        let len = host::fs::metadata_len(path)?;
        let entries = usize::try_from(len).unwrap_or(usize::MAX) / E::LEN;
        if entries as u64 * E::LEN as u64 != len {
            return Ok(None);
        }
        let mut index = Self { in_memory_from: entries, written: entries, ..Self::empty(base) };
        if entries > 0 {
            let file = File::open_read(path)?;
            index.last = Some(index.read_entry(&file, entries - 1)?);
        }
        Ok(Some(index))
    }

    /// Returns the index of a file whose size and last entry are known.
    pub(super) fn known(base: Offset, bytes: u64, last: E) -> Self {
        let entries = bytes as usize / E::LEN;
        Self { in_memory_from: entries, written: entries, last: (entries > 0).then_some(last), ..Self::empty(base) }
    }

    pub(super) fn len(&self) -> usize {
        self.in_memory_from + self.in_memory.len()
    }

    pub(super) fn last(&self) -> Option<E> {
        self.last
    }

    /// Returns the first entry.
    pub(super) fn first(&self, path: &Path) -> io::Result<Option<E>> {
        match (self.in_memory_from, self.in_memory.first()) {
            (0, first) => Ok(first.copied()),
            _ => self.read_entry(&File::open_read(path)?, 0).map(Some),
        }
    }

    /// Returns all entries. Readers and the writer do not wait for the disk meanwhile.
    pub(super) fn entries(index: &RwLock<Self>, file: &File) -> io::Result<Vec<E>> {
        let (base, stored, in_memory) = {
            let index = index.read();
            (index.base, index.in_memory_from, index.in_memory.clone())
        };
        let mut bytes = vec![0; stored * E::LEN];
        file.read_exact_at(&mut bytes, 0)?;
        let stored = bytes.chunks_exact(E::LEN).map(|bytes| E::read(bytes, base));
        stored.chain(in_memory.into_iter().map(Some)).collect::<Option<_>>().ok_or(io::ErrorKind::InvalidData.into())
    }

    pub(super) fn push(&mut self, entry: E) {
        self.in_memory.push(entry);
        self.last = Some(entry);
    }

    /// Returns whether some entries are not in the file yet.
    pub(super) fn has_unwritten(&self) -> bool {
        self.len() > self.written
    }

    /// Returns whether enough entries are buffered to trigger a write.
    pub(super) fn is_due(&self) -> bool {
        self.len() - self.written >= MAX_UNWRITTEN
    }

    /// Writes the new entries, and keeps the newest ones cached, since most reads are near the end of the log. Readers
    /// do not wait for the disk meanwhile. No other thread may change the index during the call.
    pub(super) fn write_entries(index: &RwLock<Self>, path: &Path) -> io::Result<()> {
        let (position, bytes) = index.read().unwritten();
        write_at(path, position, &bytes)?;
        let mut index = index.write();
        index.written = index.len();
        let surplus = index.in_memory.len().saturating_sub(MAX_UNWRITTEN);
        index.in_memory.drain(..surplus);
        index.in_memory_from += surplus;
        Ok(())
    }

    /// Returns the position and the bytes of the entries that are not in the file yet.
    fn unwritten(&self) -> (u64, Vec<u8>) {
        let mut bytes = Vec::new();
        for entry in self.in_memory.iter().skip(self.written - self.in_memory_from) {
            entry.write(self.base, &mut bytes);
        }
        ((self.written * E::LEN) as u64, bytes)
    }

    /// Writes the new entries and keeps none in memory. Called when the segment is rolled or closed, and before a
    /// truncation.
    pub(super) fn seal(&mut self, path: &Path) -> io::Result<()> {
        let (position, bytes) = self.unwritten();
        write_at(path, position, &bytes)?;
        self.written = self.len();
        self.in_memory_from = self.len();
        self.in_memory = Vec::new();
        Ok(())
    }

    /// Removes all entries, both from memory and from the file.
    pub(super) fn reset(&mut self, path: &Path) -> io::Result<()> {
        *self = Self::empty(self.base);
        File::open_append_rw(path)?.set_len(0)
    }

    /// Returns the last entry for which `before` is true. As with `partition_point`, `before` must be true for a prefix
    /// of the index and false for the rest. Calls `open` only if the file has to be searched.
    pub(super) fn floor(
        &self,
        open: impl FnOnce() -> io::Result<Arc<File>>,
        before: impl Fn(&E) -> bool,
    ) -> io::Result<Option<E>> {
        if self.in_memory.first().is_some_and(&before) {
            let at = self.in_memory.partition_point(before);
            return Ok(at.checked_sub(1).and_then(|at| self.in_memory.get(at)).copied());
        }
        if self.in_memory_from == 0 {
            return Ok(None);
        }
        let file = open()?;
        let (count, found) = self.search(&file, self.in_memory_from, before)?;
        Ok(if count == 0 { None } else { found })
    }

    /// Truncates the index, and its file, to the prefix for which `keep` holds.
    pub(super) fn truncate(&mut self, path: &Path, keep: impl Fn(&E) -> bool) -> io::Result<()> {
        self.seal(path)?;
        let file = File::open_append_rw(path)?;
        let (count, last) = self.search(&file, self.written, keep)?;
        file.set_len((count * E::LEN) as u64)?;
        *self = Self { in_memory_from: count, written: count, last, ..Self::empty(self.base) };
        Ok(())
    }

    /// Searches the first `entries` entries of the file. Returns how many of them satisfy `before`, and the last entry
    /// that does.
    fn search(&self, file: &File, entries: usize, before: impl Fn(&E) -> bool) -> io::Result<(usize, Option<E>)> {
        let (mut low, mut high, mut found) = (0, entries, None);
        while high - low > SEARCH_BLOCK {
            let middle = low + (high - low) / 2;
            let entry = self.read_entry(file, middle)?;
            if before(&entry) {
                found = Some(entry);
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        let mut block = vec![0; (high - low) * E::LEN];
        file.read_exact_at(&mut block, (low * E::LEN) as u64)?;
        for bytes in block.chunks_exact(E::LEN) {
            match E::read(bytes, self.base) {
                Some(entry) if before(&entry) => {
                    found = Some(entry);
                    low += 1;
                }
                _ => break,
            }
        }
        Ok((low, found))
    }

    fn read_entry(&self, file: &File, at: usize) -> io::Result<E> {
        let mut bytes = vec![0; E::LEN];
        file.read_exact_at(&mut bytes, (at * E::LEN) as u64)?;
        E::read(&bytes, self.base).ok_or_else(|| io::ErrorKind::InvalidData.into())
    }
}

fn write_at(path: &Path, position: u64, bytes: &[u8]) -> io::Result<()> {
    if bytes.is_empty() { Ok(()) } else { File::open_append_rw(path)?.write_all_at(bytes, position) }
}
