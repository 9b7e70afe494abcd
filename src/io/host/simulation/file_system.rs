//! A file system in memory that knows what a power cut would leave of it.
//!
//! The model is a journaling file system that journals only metadata, like ext4 (`data=ordered`) and xfs:
//!
//! - Creations, removals, renames and truncations are recorded in order in a single journal. A power cut preserves a
//!   random prefix of the journal that includes all synced entries.
//! - Each page of unsynced data may survive or be lost. A file may end anywhere between its old and its new
//!   length, with zeros where pages are missing. File lengths are journaled too. So if a journal entry is lost, files
//!   also lose whatever they grew by after that entry.
//! - A failed sync loses the bytes that it should have written. Reads still find them in the page cache.
//! - POSIX guarantees that a new name is durable only after its directory was synced. With [`Names::Posix`], a new name
//!   in an unsynced directory may therefore be lost even if later changes survive.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Component, Path};

use model::Timestamp;
use rustix::io::Errno;
use sorting::Collect as _;

use super::content::{Data, Dice, Node};

/// A directory's inode and a name in it.
type Place = (usize, String);

/// The content of each file of a disk, by its absolute path.
pub type Image = BTreeMap<String, Vec<u8>>;

const ROOT: usize = 0;

/// The rule for which newly created file names survive a power cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Names {
    /// All names created up to some point in time, as with the journals of ext4 and xfs.
    Journaled,
    /// Like [`Names::Journaled`], but the newest names of a directory that was not synced may also be lost.
    InOrderPerDirectory,
    /// Like [`Names::Journaled`], but any name created since the last sync of its directory may also be lost.
    Posix,
}

/// Maps a parent directory and a name to a file or directory. The numbers are indexes into `FileSystem::inodes`; 0 is the
/// root.
type Tree = BTreeMap<(usize, String), usize>;

#[derive(Clone, Debug)]
enum Entry {
    Link(usize, String, usize),
    Unlink(usize, String),
    Rename((usize, String), (usize, String)),
    /// A file was truncated. The new length is recorded in the file's [`Node`].
    Truncate,
}

impl Entry {
    fn apply(&self, tree: &mut Tree) {
        match self {
            Self::Link(dir, name, node) => drop(tree.insert((*dir, name.clone()), *node)),
            Self::Unlink(dir, name) => drop(tree.remove(&(*dir, name.clone()))),
            Self::Rename(from, to) => {
                if let Some(node) = tree.remove(from) {
                    tree.insert(to.clone(), node);
                }
            }
            Self::Truncate => {}
        }
    }

    fn is_in(&self, directory: usize) -> bool {
        match self {
            Self::Link(dir, ..) | Self::Unlink(dir, _) => *dir == directory,
            Self::Rename((from, _), (to, _)) => [*from, *to].contains(&directory),
            Self::Truncate => false,
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct FileSystem {
    /// Numbers are not reused, so that an open file outlives its name.
    inodes: Vec<Inode>,
    names: Tree,
    /// The names before the first entry of the journal.
    first: Tree,
    journal: Vec<Entry>,
    /// The number of journal entries that are durable.
    durable: usize,
    /// Names that were created since the last sync of their directory, each with the journal's length before its
    /// creation.
    unsynced_names: BTreeMap<Place, usize>,
    /// How often the page cache has been lost.
    pub(super) mounts: u64,
}

#[derive(Clone, Debug)]
pub(crate) struct Inode {
    /// What a read returns.
    pub(crate) content: Vec<u8>,
    pub(super) modified: Timestamp,
    /// The positions at which reads fail, until they are written again or cut off.
    pub(super) unreadable: Vec<u64>,
    /// True if a sync has failed, so that the disk may lack bytes of `content`.
    pub(super) has_failed_sync: bool,
    stored: Node,
    /// The number of changes that syncs have taken out of `stored.since`.
    synced_changes: usize,
}

/// The start of a sync: the number of journal entries, and of changes to the file, up to then.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SyncStart {
    inode: usize,
    entries: usize,
    changes: usize,
}

impl Inode {
    fn new(is_dir: bool, modified: Timestamp) -> Self {
        let stored = Node { is_dir, ..Node::default() };
        Self {
            content: Vec::new(),
            modified,
            unreadable: Vec::new(),
            has_failed_sync: false,
            stored,
            synced_changes: 0,
        }
    }

    pub(crate) fn is_dir(&self) -> bool {
        self.stored.is_dir
    }

    /// Returns what a read finds that bypasses the page cache.
    pub(super) fn uncached_content(&self) -> Cow<'_, [u8]> {
        if self.has_failed_sync { self.stored.written_back().into() } else { self.content.as_slice().into() }
    }
}

fn content_after_cut(stored: &Node, surviving: usize, dice: &mut Dice) -> Vec<u8> {
    if stored.since.is_empty() { stored.synced.clone() } else { stored.leave(surviving, dice) }
}

/// Returns the names on the way to a path. The working directory is the root.
fn parts(path: &Path) -> Vec<String> {
    let mut parts = Vec::new();
    for part in path.components() {
        match part {
            Component::Normal(name) => parts.push(name.to_string_lossy().into_owned()),
            Component::ParentDir => drop(parts.pop()),
            Component::RootDir | Component::CurDir | Component::Prefix(_) => {}
        }
    }
    parts
}

impl FileSystem {
    pub(crate) fn new() -> Self {
        Self {
            inodes: vec![Inode::new(true, Timestamp(0))],
            names: Tree::new(),
            first: Tree::new(),
            journal: Vec::new(),
            durable: 0,
            mounts: 0,
            unsynced_names: BTreeMap::new(),
        }
    }

    pub(crate) fn inode(&mut self, inode: usize) -> &mut Inode {
        &mut self.inodes[inode]
    }

    pub(crate) fn find(&self, path: &Path) -> io::Result<usize> {
        self.walk(parts(path))
    }

    fn walk(&self, parts: Vec<String>) -> io::Result<usize> {
        parts.into_iter().try_fold(ROOT, |dir, name| self.at(&(self.directory(dir)?, name)))
    }

    fn at(&self, place: &Place) -> io::Result<usize> {
        self.names.get(place).copied().ok_or_else(|| Errno::NOENT.into())
    }

    fn directory(&self, inode: usize) -> io::Result<usize> {
        if self.inodes[inode].is_dir() { Ok(inode) } else { Err(Errno::NOTDIR.into()) }
    }

    pub(super) fn find_file(&self, path: &Path) -> io::Result<usize> {
        let inode = self.find(path)?;
        if self.inodes[inode].is_dir() { Err(Errno::ISDIR.into()) } else { Ok(inode) }
    }

    pub(super) fn find_directory(&self, path: &Path) -> io::Result<usize> {
        self.directory(self.find(path)?)
    }

    fn place(&self, path: &Path) -> io::Result<Place> {
        let mut parts = parts(path);
        let name = parts.pop().ok_or(Errno::EXIST)?;
        Ok((self.directory(self.walk(parts)?)?, name))
    }

    fn free_place(&self, path: &Path) -> io::Result<Place> {
        let place = self.place(path)?;
        if self.names.contains_key(&place) { Err(Errno::EXIST.into()) } else { Ok(place) }
    }

    /// Returns the entries of a directory, sorted by name.
    pub(crate) fn children(&self, dir: usize) -> Vec<(String, usize)> {
        let entries = self.names.range((dir, String::new())..(dir + 1, String::new()));
        entries.map(|((_, name), inode)| (name.clone(), *inode)).collect()
    }

    /// Returns the inodes of a file or directory and of all that is below it.
    pub(crate) fn below(&self, inode: usize) -> BTreeSet<usize> {
        self.children(inode).into_iter().flat_map(|(_, child)| self.below(child)).chain([inode]).collect_set()
    }

    /// Returns the total length of the files at or below a path.
    pub(super) fn used(&self, path: &Path) -> u64 {
        let inodes = self.find(path).map(|inode| self.below(inode)).unwrap_or_default();
        inodes.into_iter().map(|inode| self.inodes[inode].content.len() as u64).sum()
    }

    fn record(&mut self, entry: Entry) {
        entry.apply(&mut self.names);
        self.journal.push(entry);
    }

    fn add_name(&mut self, place: Place, inode: usize) {
        self.unsynced_names.insert(place.clone(), self.journal.len());
        self.record(Entry::Link(place.0, place.1, inode));
    }

    pub(crate) fn create(&mut self, path: &Path, is_dir: bool, now: Timestamp) -> io::Result<usize> {
        let (place, inode) = (self.free_place(path)?, self.inodes.len());
        self.inodes.push(Inode::new(is_dir, now));
        self.add_name(place, inode);
        Ok(inode)
    }

    pub(crate) fn link(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let (inode, place) = (self.find_file(from)?, self.free_place(to)?);
        self.add_name(place, inode);
        Ok(())
    }

    pub(crate) fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let (from, to) = (self.place(from)?, self.place(to)?);
        let inode = self.at(&from)?;
        if self.below(inode).contains(&to.0) {
            return Err(Errno::INVAL.into());
        }
        if let Ok(replaced) = self.at(&to) {
            match (self.inodes[inode].is_dir(), self.inodes[replaced].is_dir()) {
                _ if replaced == inode => return Ok(()),
                (true, false) => return Err(Errno::NOTDIR.into()),
                (false, true) => return Err(Errno::ISDIR.into()),
                (true, true) if !self.children(replaced).is_empty() => return Err(Errno::NOTEMPTY.into()),
                _ => {}
            }
        }
        self.unsynced_names.remove(&from);
        self.unsynced_names.remove(&to);
        self.record(Entry::Rename(from, to));
        Ok(())
    }

    /// Removes a file, or a directory with its content.
    pub(crate) fn remove(&mut self, path: &Path) -> io::Result<()> {
        let place = self.place(path)?;
        let inode = self.at(&place)?;
        self.unlink(place, inode);
        Ok(())
    }

    fn unlink(&mut self, place: Place, inode: usize) {
        for (name, child) in self.children(inode) {
            self.unlink((inode, name), child);
        }
        self.unsynced_names.remove(&place);
        self.record(Entry::Unlink(place.0, place.1));
    }

    pub(crate) fn write(&mut self, inode: usize, position: usize, bytes: &[u8], now: Timestamp) {
        if !bytes.is_empty() {
            self.change(inode, Data::Write(position, bytes.to_vec()), now);
        }
    }

    pub(crate) fn set_len(&mut self, inode: usize, len: usize, now: Timestamp) {
        let old = self.inodes[inode].content.len();
        if len < old {
            self.change(inode, Data::Truncate(len), now);
            self.record(Entry::Truncate);
        } else {
            self.write(inode, old, &vec![0; len - old], now);
        }
    }

    fn change(&mut self, inode: usize, data: Data, now: Timestamp) {
        let inode = &mut self.inodes[inode];
        let replaced = match &data {
            Data::Write(at, bytes) => *at..at + bytes.len(),
            Data::Truncate(len) => *len..usize::MAX,
        };
        inode.unreadable.retain(|at| !replaced.contains(&(*at as usize)));
        data.apply(&mut inode.content);
        inode.modified = now;
        inode.stored.since.push((self.journal.len(), data));
    }

    pub(crate) fn begin_sync(&self, inode: usize) -> SyncStart {
        let Inode { stored, synced_changes, .. } = &self.inodes[inode];
        SyncStart { inode, entries: self.journal.len(), changes: synced_changes + stored.since.len() }
    }

    /// Makes durable what had changed when the sync began, and nothing later.
    pub(crate) fn end_sync(&mut self, SyncStart { inode, entries, changes }: SyncStart) {
        if self.inodes[inode].is_dir() {
            self.unsynced_names.retain(|(parent, _), entry| *parent != inode || *entry >= entries);
            let covered = self.journal.get(self.durable..entries).unwrap_or_default();
            self.durable += covered.iter().rposition(|entry| entry.is_in(inode)).map_or(0, |last| last + 1);
            return;
        }
        let Inode { stored, synced_changes, .. } = &mut self.inodes[inode];
        let count = changes.saturating_sub(*synced_changes);
        let later = stored.since.split_off(count);
        self.durable = self.durable.max(stored.sync());
        (stored.since, *synced_changes) = (later, *synced_changes + count);
    }

    /// Loses the bytes that were written before the sync began. They stay in the page cache.
    pub(super) fn fail_sync(&mut self, SyncStart { inode, changes, .. }: SyncStart) {
        let inode = &mut self.inodes[inode];
        inode.stored.lose_writes(changes.saturating_sub(inode.synced_changes));
        inode.has_failed_sync = true;
    }

    /// Keeps only what a power cut leaves.
    pub(crate) fn lose_power(&mut self, seed: u64, rule: Names) {
        let mut dice = Dice::new(seed);
        let surviving = dice.surviving(self.durable, self.journal.len());
        self.names = self.names_after_cut(surviving, rule, &mut dice);
        self.restart(|stored| content_after_cut(stored, surviving, &mut dice));
    }

    /// Returns the names that remain if only the first `surviving` entries of the journal survive.
    fn names_after_cut(&self, surviving: usize, rule: Names, dice: &mut Dice) -> Tree {
        let mut names = self.first.clone();
        self.journal[..surviving].iter().for_each(|entry| entry.apply(&mut names));
        if rule == Names::Posix {
            names.retain(|name, _| !self.unsynced_names.contains_key(name) || dice.below(2) == 0);
        }
        if rule == Names::InOrderPerDirectory {
            // Inodes are numbered in the order of their creation.
            let mut first_lost = BTreeMap::new();
            for (name, inode) in names.iter().filter(|(name, _)| self.unsynced_names.contains_key(name)) {
                if dice.below(3) == 0 {
                    let first = first_lost.entry(name.0).or_insert(*inode);
                    *first = (*inode).min(*first);
                }
            }
            let is_lost = |name: &Place, inode: usize| first_lost.get(&name.0).is_some_and(|first| inode >= *first);
            names.retain(|name, inode| !self.unsynced_names.contains_key(name) || !is_lost(name, *inode));
        }
        names
    }

    pub(super) fn image(&self) -> Image {
        self.image_of(&self.names, |inode| inode.content.clone())
    }

    pub(super) fn image_after_cut(&self, seed: u64, rule: Names) -> Image {
        let mut dice = Dice::new(seed);
        let surviving = dice.surviving(self.durable, self.journal.len());
        let names = self.names_after_cut(surviving, rule, &mut dice);
        self.image_of(&names, |inode| content_after_cut(&inode.stored, surviving, &mut dice))
    }

    fn image_of(&self, names: &Tree, mut content_of: impl FnMut(&Inode) -> Vec<u8>) -> Image {
        let mut files = Vec::new();
        let mut dirs = vec![(ROOT, String::new())];
        while let Some((dir, dir_path)) = dirs.pop() {
            for ((_, name), &inode) in names.range((dir, String::new())..(dir + 1, String::new())) {
                let path = format!("{dir_path}/{name}");
                if self.inodes[inode].is_dir() {
                    dirs.push((inode, path));
                } else {
                    files.push((path, content_of(&self.inodes[inode])));
                }
            }
        }
        files.collect_map()
    }

    /// Returns a file system in which all of `image` is synced.
    pub(super) fn from_image(image: &Image, now: Timestamp) -> Self {
        let mut new = Self::new();
        for (path, content) in image {
            let mut inode = ROOT;
            for name in path.split('/').skip(1) {
                new.inodes[inode].stored.is_dir = true;
                inode = *new.names.entry((inode, name.to_owned())).or_insert(new.inodes.len());
                if inode == new.inodes.len() {
                    new.inodes.push(Inode::new(false, now));
                }
            }
            new.inodes[inode].content = content.clone();
            new.inodes[inode].stored.synced = content.clone();
        }
        new.first = new.names.clone();
        new
    }

    pub(super) fn wipe(&mut self) {
        self.names.clear();
        self.restart(|_| Vec::new());
    }

    /// Makes the current names durable, each file with the content that `content_of` returns.
    fn restart(&mut self, mut content_of: impl FnMut(&Node) -> Vec<u8>) {
        self.mounts += 1;
        let reachable = self.below(ROOT);
        self.names.retain(|(dir, _), _| reachable.contains(dir));
        for (number, inode) in self.inodes.iter_mut().enumerate() {
            inode.content = if reachable.contains(&number) { content_of(&inode.stored) } else { Vec::new() };
            inode.unreadable.retain(|at| *at < inode.content.len() as u64);
            inode.has_failed_sync = false;
            inode.stored = Node { is_dir: inode.is_dir(), synced: inode.content.clone(), ..Node::default() };
        }
        (self.first, self.journal, self.durable) = (self.names.clone(), Vec::new(), 0);
        self.unsynced_names.clear();
    }
}
