//! Simulates power cuts for tests: records every change under a directory, then writes a copy of the directory as a
//! power cut would leave it.
//!
//! Call [`Disk::watch`], run the code under test (with [`Disk::cut_in`] to choose the moment), then call
//! [`Disk::leave`] to write out what survives.
//!
//! The model is a journaling file system that journals only metadata, like ext4 (`data=ordered`) and xfs:
//!
//! - Creations, removals, renames and truncations are recorded in order in a single journal. A power cut preserves a
//!   random prefix of the journal that includes all synced entries.
//! - Each page of unsynced data may survive or be lost. A file may end anywhere between its old and its new
//!   length, with zeros where pages are missing. File lengths are journaled too. So if a journal entry is lost, files
//!   also lose whatever they grew by after that entry.
//! - POSIX guarantees that a new name is durable only after its directory was synced. With [`Names::Posix`], a new name
//!   in an unsynced directory may therefore be lost even if later changes survive.

pub(crate) mod content;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use super::Change;
use content::{Data, Dice, Node};

/// The watched directories of all tests in this process.
static DISKS: Mutex<Vec<Weak<Disk>>> = Mutex::new(Vec::new());

/// The rule for which newly created file names survive a power cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Names {
    /// All names created up to some point in time, as with the journals of ext4 and xfs.
    Journaled,
    /// Like [`Names::Journaled`], but any name created since the last sync of its directory may also be lost.
    Posix,
}

/// A directory whose changes are recorded until this value is dropped.
#[derive(Debug)]
pub struct Disk {
    root: PathBuf,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    nodes: Vec<Node>,
    /// Indexes into `nodes` by device and inode number. Removed files have no entry.
    by_inode: BTreeMap<(u64, u64), usize>,
    /// The current directory tree.
    names: Tree,
    /// The directory tree before the first journal entry.
    first: Tree,
    journal: Vec<Entry>,
    /// Number of journal entries that are durable.
    durable: usize,
    /// Names that were created since the last sync of their directory.
    unsynced_names: BTreeSet<(usize, String)>,
    changes: u64,
    cut_at: Option<u64>,
}

/// Maps a parent directory and a name to a file or directory. The numbers are indexes into `State::nodes`; 0 is the
/// root.
pub(crate) type Tree = BTreeMap<(usize, String), usize>;

#[derive(Debug)]
pub(crate) enum Entry {
    Link(usize, String, usize),
    Unlink(usize, String),
    Rename((usize, String), (usize, String)),
    /// A file was truncated. The new length is recorded in the file's [`Node`].
    Truncate,
}

/// Records a change, if it lies below a watched directory.
pub(super) fn record(change: Change<'_>) {
    let disks: Vec<Arc<Disk>> = locked(&DISKS).iter().filter_map(Weak::upgrade).collect();
    for disk in disks {
        disk.record(&change);
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn inode(file: &std::fs::File) -> Option<(u64, u64)> {
    file.metadata().ok().map(|meta| (meta.dev(), meta.ino()))
}

impl Disk {
    /// Records all changes below `root` from now on. Existing content counts as durable.
    pub fn watch(root: &Path) -> io::Result<Arc<Self>> {
        let mut state = State { nodes: vec![Node { is_dir: true, ..Node::default() }], ..State::default() };
        state.scan(root, 0)?;
        state.first = state.names.clone();
        let disk = Arc::new(Self { root: root.to_owned(), state: Mutex::new(state) });
        let mut disks = locked(&DISKS);
        disks.retain(|disk| disk.strong_count() > 0);
        disks.push(Arc::downgrade(&disk));
        Ok(disk)
    }

    /// Cuts the power after `count` more changes; later changes are not recorded.
    pub fn cut_in(&self, count: u64) {
        let mut state = locked(&self.state);
        state.cut_at = Some(state.changes + count);
    }

    /// Returns whether the power was cut.
    pub fn is_cut(&self) -> bool {
        locked(&self.state).is_cut()
    }

    /// Writes the state after a power cut into the empty directory `to`. The cut happens now, or at the moment chosen
    /// by [`Disk::cut_in`]. The seed decides which unsynced changes survive.
    pub fn leave(&self, to: &Path, names: Names, seed: u64) -> io::Result<()> {
        let state = locked(&self.state);
        let mut dice = Dice::new(seed);
        let surviving = dice.surviving(state.durable, state.journal.len());
        let mut tree = state.first.clone();
        for entry in &state.journal[..surviving] {
            entry.apply(&mut tree);
        }
        if names == Names::Posix {
            tree.retain(|name, _| !state.unsynced_names.contains(name) || dice.below(2) == 0);
        }
        state.write_out(&tree, 0, to, surviving, &mut dice)
    }

    fn record(&self, change: &Change<'_>) {
        let mut state = locked(&self.state);
        if !state.is_cut() && state.apply_change(&self.root, change).is_some() {
            state.changes += 1;
        }
    }
}

impl State {
    fn is_cut(&self) -> bool {
        self.cut_at.is_some_and(|at| self.changes >= at)
    }

    fn scan(&mut self, dir: &Path, parent: usize) -> io::Result<()> {
        for entry in super::list_dir(dir)? {
            let synced = if entry.is_dir { Vec::new() } else { std::fs::read(&entry.path)? };
            let meta = std::fs::metadata(&entry.path)?;
            let node = self.nodes.len();
            self.nodes.push(Node { is_dir: entry.is_dir, len: synced.len(), synced, since: Vec::new() });
            self.by_inode.insert((meta.dev(), meta.ino()), node);
            self.names.insert((parent, entry.name), node);
            if entry.is_dir {
                self.scan(&entry.path, node)?;
            }
        }
        Ok(())
    }

    fn journal(&mut self, entry: Entry) {
        entry.apply(&mut self.names);
        self.journal.push(entry);
    }

    /// Returns the parent directory's node and the file name of a path; `None` outside of the root.
    fn place(&self, root: &Path, path: &Path) -> Option<(usize, String)> {
        let mut names: Vec<String> = Vec::new();
        for part in path.strip_prefix(root).ok()?.components() {
            let Component::Normal(name) = part else { return None };
            names.push(name.to_string_lossy().into_owned());
        }
        let name = names.pop()?;
        let dir = names.into_iter().try_fold(0, |dir, name| self.names.get(&(dir, name)).copied())?;
        Some((dir, name))
    }

    /// Returns the node of a directory, or of the root itself.
    fn directory(&self, root: &Path, path: &Path) -> Option<usize> {
        if path == root { Some(0) } else { self.names.get(&self.place(root, path)?).copied() }
    }

    fn create(&mut self, place: (usize, String), is_dir: bool) -> usize {
        let node = self.nodes.len();
        self.nodes.push(Node { is_dir, ..Node::default() });
        self.unsynced_names.insert(place.clone());
        self.journal(Entry::Link(place.0, place.1, node));
        node
    }

    /// Records a change. Returns `None` if the change is outside the root or has no effect.
    fn apply_change(&mut self, root: &Path, change: &Change<'_>) -> Option<()> {
        match change {
            Change::Directory(path) => {
                let below = path.strip_prefix(root).ok()?;
                let mut made = root.to_owned();
                for part in below.components() {
                    made.push(part);
                    let place = self.place(root, &made)?;
                    if !self.names.contains_key(&place) {
                        self.create(place, true);
                    }
                }
            }
            Change::Open(path, file) => {
                let place = self.place(root, path)?;
                if self.names.contains_key(&place) {
                    return None;
                }
                let node = self.create(place, false);
                self.by_inode.insert(inode(file)?, node);
            }
            Change::Write(file, position, bytes) => {
                let (journal_len, node) = (self.journal.len(), *self.by_inode.get(&inode(file)?)?);
                let node = self.nodes.get_mut(node)?;
                let position = usize::try_from(*position).ok()?;
                node.len = node.len.max(position + bytes.len());
                node.since.push((journal_len, Data::Write(position, bytes.clone())));
            }
            Change::Length(file, len) => {
                let (journal_len, node) = (self.journal.len(), *self.by_inode.get(&inode(file)?)?);
                let (node, len) = (self.nodes.get_mut(node)?, usize::try_from(*len).ok()?);
                let old = std::mem::replace(&mut node.len, len);
                match len.checked_sub(old) {
                    Some(0) => return None,
                    Some(more) => node.since.push((journal_len, Data::Write(old, vec![0; more]))),
                    None => {
                        node.since.push((journal_len, Data::Truncate(len)));
                        self.journal(Entry::Truncate);
                    }
                }
            }
            Change::Sync(file) => {
                let node = *self.by_inode.get(&inode(file)?)?;
                self.durable = self.durable.max(self.nodes.get_mut(node)?.sync());
            }
            Change::Rename(from, to) => {
                let (from, to) = (self.place(root, from)?, self.place(root, to)?);
                self.unsynced_names.remove(&from);
                self.unsynced_names.remove(&to);
                self.journal(Entry::Rename(from, to));
            }
            Change::Link(from, to) => {
                let node = *self.names.get(&self.place(root, from)?)?;
                let to = self.place(root, to)?;
                self.unsynced_names.insert(to.clone());
                self.journal(Entry::Link(to.0, to.1, node));
            }
            Change::Remove(path) => {
                let place = self.place(root, path)?;
                let node = *self.names.get(&place)?;
                self.unlink(place, node);
            }
            Change::SyncDirectory(path) => {
                let dir = self.directory(root, path)?;
                self.unsynced_names.retain(|(parent, _)| *parent != dir);
                let last = self.journal.iter().rposition(|entry| entry.is_in(dir));
                self.durable = self.durable.max(last.map_or(0, |last| last + 1));
            }
        }
        Some(())
    }

    /// Removes a name recursively, children first.
    fn unlink(&mut self, place: (usize, String), node: usize) {
        let below: Vec<_> = self.names.range((node, String::new())..(node + 1, String::new())).collect();
        let below: Vec<_> = below.into_iter().map(|(place, node)| (place.clone(), *node)).collect();
        for (place, node) in below {
            self.unlink(place, node);
        }
        // Forget the inode, because another file may reuse it.
        self.by_inode.retain(|_, other| *other != node);
        self.unsynced_names.remove(&place);
        self.journal(Entry::Unlink(place.0, place.1));
    }

    fn write_out(&self, tree: &Tree, dir: usize, to: &Path, surviving: usize, dice: &mut Dice) -> io::Result<()> {
        for ((_, name), id) in tree.range((dir, String::new())..(dir + 1, String::new())) {
            let Some(node) = self.nodes.get(*id) else { continue };
            let path = to.join(name);
            if node.is_dir {
                std::fs::create_dir(&path)?;
                self.write_out(tree, *id, &path, surviving, dice)?;
            } else {
                std::fs::write(&path, node.leave(surviving, dice))?;
            }
        }
        Ok(())
    }
}

impl Entry {
    pub(crate) fn apply(&self, tree: &mut Tree) {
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

    pub(crate) fn is_in(&self, directory: usize) -> bool {
        match self {
            Self::Link(dir, ..) | Self::Unlink(dir, _) => *dir == directory,
            Self::Rename((from, _), (to, _)) => [*from, *to].contains(&directory),
            Self::Truncate => false,
        }
    }
}
