//! Simulates power cuts for tests: records every change under a directory, then writes a copy of the directory as a
//! power cut would leave it.
//!
//! Call [`Disk::watch`], run the code under test (with [`Disk::cut_in`] to choose the moment), then call
//! [`Disk::leave`] to write out what survives.
//!
//! Each change is also applied to a simulated file system, which decides what survives.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use model::Timestamp;

use super::Change;
use crate::simulation::FileSystem;
pub use crate::simulation::Names;

/// Times of modification are not recorded.
const NO_TIME: Timestamp = Timestamp(0);

/// The watched directories of all tests in this process.
static DISKS: Mutex<Vec<Weak<Disk>>> = Mutex::new(Vec::new());

/// A directory whose changes are recorded until this value is dropped.
#[derive(Debug)]
pub struct Disk {
    root: PathBuf,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// Its root is the watched directory.
    files: FileSystem,
    /// The inodes in `files`, by the real device and inode. Removed files have no entry.
    by_inode: BTreeMap<(u64, u64), usize>,
    changes: u64,
    cut_at: Option<u64>,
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
        let mut state = State { files: FileSystem::new(), by_inode: BTreeMap::new(), changes: 0, cut_at: None };
        state.scan(root, Path::new(""))?;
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
        let mut files = locked(&self.state).files.clone();
        files.lose_power(seed, names);
        let root = files.find(Path::new(""))?;
        write_out(&mut files, root, to)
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

    /// Copies a directory below `root` into the file system, durably.
    fn scan(&mut self, root: &Path, dir: &Path) -> io::Result<()> {
        for entry in super::list_dir(root.join(dir))? {
            let path = dir.join(&entry.name);
            let node = self.files.create(&path, entry.is_dir, NO_TIME)?;
            let meta = std::fs::metadata(&entry.path)?;
            self.by_inode.insert((meta.dev(), meta.ino()), node);
            if entry.is_dir {
                self.scan(root, &path)?;
            } else {
                self.files.write(node, 0, &std::fs::read(&entry.path)?, NO_TIME);
                self.sync(node);
            }
        }
        self.sync(self.files.find(dir)?);
        Ok(())
    }

    fn sync(&mut self, node: usize) {
        self.files.end_sync(self.files.begin_sync(node));
    }

    fn node_of(&self, file: &std::fs::File) -> Option<usize> {
        self.by_inode.get(&inode(file)?).copied()
    }

    /// Records a change. Returns `None` if the change is outside the root, or opens a file that exists.
    fn apply_change(&mut self, root: &Path, change: &Change<'_>) -> Option<()> {
        let below = |path: &Path| path.strip_prefix(root).ok().map(Path::to_owned);
        match change {
            Change::Directory(path) => {
                let mut made = PathBuf::new();
                for part in below(path)?.components() {
                    made.push(part);
                    if self.files.find(&made).is_err() {
                        self.files.create(&made, true, NO_TIME).ok()?;
                    }
                }
            }
            Change::Open(path, file) => {
                let node = self.files.create(&below(path)?, false, NO_TIME).ok()?;
                self.by_inode.insert(inode(file)?, node);
            }
            Change::Write(file, position, bytes) => {
                self.files.write(self.node_of(file)?, *position as usize, bytes, NO_TIME)
            }
            Change::Length(file, len) => self.files.set_len(self.node_of(file)?, *len as usize, NO_TIME),
            Change::Sync(file) => self.sync(self.node_of(file)?),
            Change::SyncDirectory(path) => self.sync(self.files.find(&below(path)?).ok()?),
            Change::Rename(from, to) => self.files.rename(&below(from)?, &below(to)?).ok()?,
            Change::Link(from, to) => self.files.link(&below(from)?, &below(to)?).ok()?,
            Change::Remove(path) => {
                let path = below(path)?;
                // Other files may reuse the real inodes.
                let removed = self.files.below(self.files.find(&path).ok()?);
                self.by_inode.retain(|_, node| !removed.contains(node));
                self.files.remove(&path).ok()?;
            }
        }
        Some(())
    }
}

fn write_out(files: &mut FileSystem, dir: usize, to: &Path) -> io::Result<()> {
    for (name, node) in files.children(dir) {
        let path = to.join(name);
        if files.inode(node).is_dir() {
            std::fs::create_dir(&path)?;
            write_out(files, node, &path)?;
        } else {
            std::fs::write(&path, &files.inode(node).content)?;
        }
    }
    Ok(())
}
