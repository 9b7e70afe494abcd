//! The files of the journal, which stores the Raft entries. The files are numbered in creation order, and each
//! is a sequence of chunks.
//!
//! A chunk starts with its length and checksum. It holds the entries of one append, and is synced before the next chunk
//! is written, so a crash can only tear the last chunk of the last file. Nothing is overwritten: a truncation is
//! recorded by appending a chunk. The directory is synced before the first chunk is written to a new file.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::{Path, PathBuf};

use host::fs::File;
use model::Timestamp;
use sorting::Order as _;

use crate::files::codec::{Malformed, Reader, Writer};
use crate::files::entry::{self, Entry};

/// Prefix of the file names. Apache Kafka ignores these files, because their names have no suffix that it recognizes.
const PREFIX: &str = "raft-entries-";
/// Size of a chunk's header: length and checksum.
const HEADER: usize = 8;
/// Maximum size of a chunk's content. The limit is high because an entry cannot be split across chunks.
const MAX_CHUNK: usize = 1 << 30;

const APPENDED: u8 = 1;
const TRUNCATED: u8 = 2;

/// The files of a journal.
pub(super) struct Files {
    dir: PathBuf,
    /// A file is rolled at this size in bytes.
    roll: u64,
    /// All files, oldest first; the last one is active.
    all: VecDeque<JournalFile>,
    /// The number of the next file.
    next: u64,
    open: Option<File>,
    /// Entries that are buffered until the next append.
    deferred: Vec<Entry>,
}

struct JournalFile {
    path: PathBuf,
    len: u64,
    /// The highest index of any entry in the file, including truncated entries.
    last: u64,
}

/// The sort key of a journal file. In earlier versions of Ottla, a file's name contained the index of its first entry
/// and a counter. Such legacy files sort before all numbered files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FileOrder {
    Legacy { first: u64, count: u64 },
    Numbered(u64),
}

impl FileOrder {
    fn of(name: &str) -> Option<Self> {
        let name = name.strip_prefix(PREFIX)?;
        Some(match name.split_once('-') {
            Some((first, count)) => Self::Legacy { first: first.parse().ok()?, count: count.parse().ok()? },
            None => Self::Numbered(name.parse().ok()?),
        })
    }
}

impl Files {
    /// Opens the files of a directory, and returns the entries that have not been truncated. They are on disk when this
    /// returns, even if the previous process was killed before its last sync, or that sync has failed.
    pub(super) fn open(dir: &Path, roll: u64) -> io::Result<(Self, BTreeMap<u64, Entry>)> {
        let mut all = VecDeque::new();
        let mut found: BTreeMap<u64, Entry> = BTreeMap::new();
        let names = names(dir)?;
        let (total, mut next) = (names.len(), 0);
        for (at, (order, path)) in names.into_iter().enumerate() {
            let file = File::open_rw(&path)?;
            let mut last = 0;
            let len = read_chunks(&path, &file, at + 1 == total, |chunk| last = last.max(chunk.apply(&mut found)))?;
            host::fs::rewrite_lost_pages(&path, 0..len)?;
            file.sync_data()?;
            all.push_back(JournalFile { path, len, last });
            if let FileOrder::Numbered(number) = order {
                next = number.saturating_add(1);
            }
        }
        host::fs::sync_dir(dir)?;
        Ok((Self { dir: dir.to_owned(), roll, all, next, open: None, deferred: Vec::new() }, found))
    }

    /// Appends entries; they are on disk when this returns.
    pub(super) fn append(&mut self, entries: &[Entry]) -> io::Result<()> {
        self.append_deferred(entries);
        let entries = std::mem::take(&mut self.deferred);
        let Some(last) = entries.last().map(|entry| entry.log_id.index) else { return Ok(()) };
        let mut out = chunk(APPENDED);
        out.length(entries.len());
        for one in &entries {
            entry::encode(one, &mut out);
        }
        self.write(last, out)
    }

    /// Buffers entries until the next append writes them. Meant for entries that hold no metadata records.
    pub(super) fn append_deferred(&mut self, entries: &[Entry]) {
        self.deferred.extend(entries.iter().cloned());
    }

    /// Truncates the journal: removes the entries from `since` on.
    pub(super) fn truncate(&mut self, since: u64) -> io::Result<()> {
        self.deferred.retain(|entry| entry.log_id.index < since);
        let mut out = chunk(TRUNCATED);
        out.u64(since);
        self.write(0, out)
    }

    /// Deletes the files that contain no entry after `index`. The active file is never deleted.
    pub(super) fn purge_upto(&mut self, index: u64) -> io::Result<()> {
        while self.all.len() > 1
            && let Some(file) = self.all.pop_front_if(|file| file.last <= index)
        {
            host::fs::remove_file(&file.path)?;
        }
        Ok(())
    }

    /// Deletes all files.
    pub(super) fn clear(&mut self) -> io::Result<()> {
        self.open = None;
        self.deferred.clear();
        self.all.clear();
        remove(&self.dir)
    }

    fn write(&mut self, last: u64, out: Writer) -> io::Result<()> {
        let bytes = with_header(out)?;
        if self.all.back().is_none_or(|file| file.len >= self.roll) {
            let path = self.dir.join(format!("{PREFIX}{:020}", self.next));
            self.open = Some(File::create_new(&path)?);
            self.next += 1;
            self.all.push_back(JournalFile { path, len: 0, last: 0 });
            host::fs::sync_dir(&self.dir)?;
        }
        let Some(file) = self.all.back_mut() else { return Err(io::ErrorKind::NotFound.into()) };
        let open = match &self.open {
            Some(open) => open,
            None => self.open.insert(File::open_rw(&file.path)?),
        };
        open.write_all_at(&bytes, file.len)?;
        open.sync_data()?;
        file.len += bytes.len() as u64;
        file.last = file.last.max(last);
        Ok(())
    }
}

enum Chunk {
    Appended(Vec<Entry>),
    Truncated(u64),
}

impl Chunk {
    /// Changes `entries` as the chunk says. Returns the highest index that it appends, or 0.
    fn apply(self, entries: &mut BTreeMap<u64, Entry>) -> u64 {
        match self {
            Self::Appended(appended) => {
                let last = appended.iter().map(|entry| entry.log_id.index).max();
                entries.extend(appended.into_iter().map(|entry| (entry.log_id.index, entry)));
                last.unwrap_or(0)
            }
            Self::Truncated(since) => {
                entries.split_off(&since);
                0
            }
        }
    }
}

/// Everything that can still be read from a journal that may be damaged.
#[derive(Default)]
pub(crate) struct Inspection {
    pub(crate) entries: BTreeMap<u64, Entry>,
    /// The file and the byte position at which each damaged stretch begins.
    pub(crate) damage: Vec<(PathBuf, usize)>,
    /// True if no entry with records follows the last damaged stretch. It is then unknown where the journal ended.
    pub(crate) ends_in_damage: bool,
}

/// Reads a journal without changing it. Skips each damaged stretch, and continues at the next whole chunk.
pub(crate) fn inspect(dir: &Path) -> io::Result<Inspection> {
    let mut found = Inspection::default();
    for (_, path) in names(dir)? {
        let bytes = match host::fs::read(&path) {
            Err(error) if host::fs::is_unreadable(&error) => {
                found.damage.push((path, 0));
                found.ends_in_damage = true;
                continue;
            }
            read => read?,
        };
        let mut at = 0;
        while at < bytes.len() {
            let Some((Ok(chunk), len)) = whole_chunk(&bytes[at..]).map(|(body, len)| (parse(body), len)) else {
                found.damage.push((path.clone(), at));
                found.ends_in_damage = true;
                at = (at + 1..bytes.len()).find(|from| begins_with_chunk(&bytes[*from..])).unwrap_or(bytes.len());
                continue;
            };
            if matches!(&chunk, Chunk::Appended(entries) if entries.iter().any(|one| entry::records(one).is_some())) {
                found.ends_in_damage = false;
            }
            chunk.apply(&mut found.entries);
            at += len;
        }
    }
    Ok(found)
}

/// Renames the journal's files, so that neither Ottla nor Apache Kafka reads them any more.
pub(crate) fn set_aside(dir: &Path, now: Timestamp) -> io::Result<()> {
    for (_, path) in names(dir)? {
        host::fs::rename(&path, path.with_extension(format!("{}.damaged", now.0)))?;
    }
    host::fs::sync_dir(dir)
}

/// Lists the files of a journal, oldest first.
pub(super) fn names(dir: &Path) -> io::Result<Vec<(FileOrder, PathBuf)>> {
    let list = host::fs::list_dir(dir)?;
    let mut found: Vec<_> = list.into_iter().filter_map(|file| Some((FileOrder::of(&file.name)?, file.path))).collect();
    found.order();
    Ok(found)
}

/// Deletes the journal files in a directory, newest first, so that a crash in between leaves a valid journal.
pub(super) fn remove(dir: &Path) -> io::Result<()> {
    for (_, path) in names(dir)?.into_iter().rev() {
        host::fs::remove_file(path)?;
    }
    host::fs::sync_dir(dir)
}

/// Starts a chunk, with room for its header.
fn chunk(kind: u8) -> Writer {
    Writer([&[0; HEADER][..], &[kind]].concat())
}

/// Fills in the chunk's header: length and checksum.
fn with_header(out: Writer) -> io::Result<Vec<u8>> {
    let mut bytes = out.0;
    let body = bytes.get(HEADER..).unwrap_or_default();
    let len = u32::try_from(body.len()).ok().filter(|len| *len as usize <= MAX_CHUNK);
    let len = len.ok_or_else(|| io::Error::other("an entry is too large for the journal"))?;
    let head = [len.to_be_bytes(), crc32c::crc32c(body).to_be_bytes()].concat();
    if let Some(place) = bytes.get_mut(..HEADER) {
        place.copy_from_slice(&head);
    }
    Ok(bytes)
}

/// Reads a file chunk by chunk. If this is the journal's last file and it ends with a torn chunk, cuts that chunk off.
/// Returns the file's length.
fn read_chunks(path: &Path, file: &File, is_last: bool, mut each: impl FnMut(Chunk)) -> io::Result<u64> {
    let bytes = host::fs::read(path)?;
    let mut at = 0;
    while let Some((chunk, len)) = bytes.get(at..).and_then(whole_chunk) {
        let chunk = parse(chunk).map_err(|_| damaged(path, at))?;
        each(chunk);
        at += len;
    }
    let tail = bytes.get(at..).unwrap_or_default();
    if tail.is_empty() {
        return Ok(at as u64);
    }
    if !is_last || (1..tail.len()).any(|from| tail.get(from..).is_some_and(begins_with_chunk)) {
        return Err(damaged(path, at));
    }
    tracing::warn!(path = %path.display(), bytes = tail.len(), "truncated a torn chunk at the end of the journal");
    file.set_len(at as u64)?;
    file.sync_all()?;
    Ok(at as u64)
}

/// Returns the first chunk's content, and its length with the header; `None` if it is incomplete or damaged.
fn whole_chunk(bytes: &[u8]) -> Option<(&[u8], usize)> {
    let number = |at: usize| bytes.get(at..at + 4).and_then(|n| n.try_into().ok()).map(u32::from_be_bytes);
    let (len, sum) = (number(0)? as usize, number(4)?);
    let body = bytes.get(HEADER..HEADER.checked_add(len)?)?;
    (len > 0 && crc32c::crc32c(body) == sum).then_some((body, HEADER + len))
}

/// Returns true if the bytes begin with a whole chunk. This is called at every byte position after a damaged chunk, so
/// it computes the checksum only if the bytes look like the start of a chunk.
fn begins_with_chunk(bytes: &[u8]) -> bool {
    let begins = match bytes.get(HEADER..).and_then(<[u8]>::split_first) {
        // Skip the entry count (a varint). The first entry's Raft term follows as a u64. Real terms are small, so the
        // four high bytes of that u64 must be zero.
        Some((&APPENDED, rest)) => {
            let last_count_byte = rest.iter().take(5).position(|byte| byte & 0x80 == 0);
            last_count_byte.and_then(|at| rest.get(at + 1..at + 5)).is_some_and(|high| high == [0; 4])
        }
        // A truncation chunk's content is always 9 bytes long: the kind and a u64 index.
        Some((&TRUNCATED, _)) => bytes.starts_with(&[0, 0, 0, 9]),
        _ => false,
    };
    begins && whole_chunk(bytes).is_some()
}

fn parse(body: &[u8]) -> Result<Chunk, Malformed> {
    let mut from = Reader(body);
    let chunk = match from.u8()? {
        APPENDED => Chunk::Appended(from.array(entry::decode)?),
        TRUNCATED => Chunk::Truncated(from.u64()?),
        _ => return Err(Malformed),
    };
    if from.0.is_empty() { Ok(chunk) } else { Err(Malformed) }
}

fn damaged(path: &Path, at: usize) -> io::Error {
    let reason = format!("{}: damaged at byte {at} (not a torn write)", path.display());
    io::Error::new(io::ErrorKind::InvalidData, reason)
}
