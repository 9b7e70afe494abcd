//! Reads what a node's directories hold. Takes no lock, and changes nothing.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::path::{Path, PathBuf};

use host::fs::file_identity;
use model::{DirectoryId, TopicPartition};

use crate::dirs::{FORMAT_MARK, GIVEN_UP_FILE, METADATA_DIR};
use crate::manager::names::{self, DirKind};
use crate::manager::{Directory, LogManager, LogManagerConfig};
use crate::meta_properties::{self, MetaProperties, MetaPropertiesError};

/// The search for data lists at most this many folders, because a log directory may be the root of a whole file system.
const MAX_SEARCHED_FOLDERS: usize = 1_000;

/// What a node's directories hold.
#[derive(Debug)]
pub struct Survey {
    pub(super) log_dirs: Vec<Found>,
    /// The directory for the metadata log. It may be one of `log_dirs` too.
    pub(super) metadata_dir: Found,
    /// The other directories that have a metadata log, each with true if the log in `metadata_dir` is newer.
    pub(super) other_metadata_logs: Vec<(Found, bool)>,
}

/// A directory. It is displayed as its path.
#[derive(Clone, Debug)]
pub(super) struct Found {
    pub(super) path: PathBuf,
    pub(super) state: State,
    pub(super) has_metadata_folder: bool,
    pub(super) is_from_zookeeper: bool,
}

#[derive(Clone, Debug)]
pub(super) enum State {
    Formatted(MetaProperties),
    /// Reading `meta.properties` has failed with this error.
    Unreadable(String),
    /// `meta.properties` cannot be parsed, for this reason.
    Invalid(String),
    /// The directory is absent, or has nothing that concerns a broker.
    Empty,
    /// It is unformatted, but the folder with this relative path has a log segment or a `meta.properties`.
    WithData(PathBuf),
    /// It is unformatted and has no data, but this folder is named like a partition.
    WithNamesake(String),
}

impl Survey {
    /// Reads the directories. `is_newer` returns true if the first of two metadata logs is the newer one.
    pub fn read<E>(config: &LogManagerConfig, is_newer: fn(&Path, &Path) -> Result<bool, E>) -> Result<Self, E> {
        let log_dirs = Vec::from_iter(config.log_dirs.iter().map(|path| Found::read(path)));
        let listed = log_dirs.iter().find(|dir| dir.path == config.metadata_dir);
        let own = listed.cloned().unwrap_or_else(|| Found::read(&config.metadata_dir));
        let mut other_metadata_logs = Vec::new();
        for other in log_dirs.iter().filter(|dir| dir.has_metadata_folder && dir.path != own.path) {
            let (ours, theirs) = (own.path.join(METADATA_DIR), other.path.join(METADATA_DIR));
            // A link, or a path with `..`, may lead to the same directory.
            let is_same_folder = file_identity(&ours).is_some_and(|it| Some(it) == file_identity(&theirs));
            if !is_same_folder && !other.has_id_of(&own) {
                other_metadata_logs.push((other.clone(), own.has_metadata_folder && is_newer(&ours, &theirs)?));
            }
        }
        Ok(Self { log_dirs, metadata_dir: own, other_metadata_logs })
    }

    /// Returns true if no directory is formatted.
    pub fn is_unformatted(&self) -> bool {
        self.all().all(Found::is_unformatted)
    }

    /// Returns all directories. The metadata directory comes last, even if it is also among the log directories.
    pub(super) fn all(&self) -> impl Iterator<Item = &Found> {
        self.log_dirs.iter().chain([&self.metadata_dir])
    }
}

impl Found {
    fn read(path: &Path) -> Self {
        let state = match MetaProperties::read(path) {
            Ok(Some(meta)) => State::Formatted(meta),
            Ok(None) => search(path),
            Err(MetaPropertiesError::Io(error)) => State::Unreadable(error.to_string()),
            Err(error) => State::Invalid(error.to_string()),
        };
        let has_metadata_folder = host::fs::exists(path.join(METADATA_DIR));
        let is_from_zookeeper = MetaProperties::is_from_zookeeper(path);
        Self { path: path.to_owned(), state, has_metadata_folder, is_from_zookeeper }
    }

    pub(super) fn meta(&self) -> Option<&MetaProperties> {
        if let State::Formatted(meta) = &self.state { Some(meta) } else { None }
    }

    pub(super) fn is_unformatted(&self) -> bool {
        matches!(self.state, State::Empty | State::WithData(_) | State::WithNamesake(_))
    }

    pub(super) fn has_id_of(&self, other: &Self) -> bool {
        let id = |dir: &Self| dir.meta()?.directory_id;
        id(self).is_some() && id(self) == id(other)
    }
}

impl fmt::Display for Found {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.path.display())
    }
}

/// Searches an unformatted directory for data: first its metadata folder, and then the nearest folders.
fn search(dir: &Path) -> State {
    let is_data = |name: &str| name == meta_properties::FILE_NAME || (name.starts_with('0') && name.ends_with(".log"));
    let mut folders = VecDeque::from([PathBuf::from(METADATA_DIR), PathBuf::new()]);
    for _ in 0..MAX_SEARCHED_FOLDERS {
        let Some(folder) = folders.pop_front() else { break };
        for entry in host::fs::list_dir(dir.join(&folder)).unwrap_or_default() {
            // Skip hidden folders. File servers show a volume's snapshots in one, even after the volume was emptied.
            if entry.is_dir && !entry.name.starts_with('.') && entry.name != "lost+found" {
                folders.push_back(folder.join(entry.name));
            } else if !entry.is_dir && is_data(&entry.name) && folder != Path::new("") {
                return State::WithData(folder);
            }
        }
    }
    // Allow the metadata folder, which an interrupted format leaves behind without a segment.
    let mut entries = host::fs::list_dir(dir).unwrap_or_default().into_iter();
    let namesake = entries.find(|it| it.is_dir && it.name != METADATA_DIR && names::is_log_name(&it.name));
    namesake.map_or(State::Empty, |entry| State::WithNamesake(entry.name))
}

/// What the log directories hold, and what the metadata expects in them.
#[derive(Debug, Default)]
pub struct ReplicaSurvey {
    pub(super) disks: Vec<Disk>,
    /// The directory that the metadata assigns to each replica of this broker.
    pub(super) assigned: BTreeMap<TopicPartition, DirectoryId>,
    /// `ottla.lost.log.dir.ids`.
    pub(super) lost_ids: Vec<DirectoryId>,
}

/// A log directory.
#[derive(Debug, Default)]
pub(super) struct Disk {
    pub(super) id: DirectoryId,
    pub(super) is_offline: bool,
    pub(super) is_unformatted: bool,
    /// True if it has the [`FORMAT_MARK`].
    pub(super) is_marked: bool,
    /// The ids in its [`GIVEN_UP_FILE`]; `None` if it has no such file.
    pub(super) given_up: Option<Vec<DirectoryId>>,
    pub(super) logs: BTreeSet<TopicPartition>,
    pub(super) future_logs: BTreeSet<TopicPartition>,
}

impl LogManager {
    /// Reads the log directories. `assigned` has the directory that the metadata assigns to each replica.
    pub fn survey_replicas(&self, assigned: BTreeMap<TopicPartition, DirectoryId>) -> ReplicaSurvey {
        let disks = self.dirs.iter().map(Disk::read).collect();
        ReplicaSurvey { disks, assigned, lost_ids: self.config.lost_dir_ids.clone() }
    }
}

impl Disk {
    fn read(Directory { dir, was_unformatted, .. }: &Directory) -> Self {
        let mut disk = Self { id: dir.id(), is_unformatted: *was_unformatted, ..Self::default() };
        let listed = if dir.is_online() { dir.watch(host::fs::list_dir(dir.path())).ok() } else { None };
        for entry in listed.into_iter().flatten().filter(|entry| entry.is_dir) {
            match names::parse(&entry.name) {
                DirKind::Current(at) => disk.logs.insert(at),
                DirKind::Future(at) => disk.future_logs.insert(at),
                _ => continue,
            };
        }
        disk.is_offline = !dir.is_online();
        if let Ok(text) = host::fs::read_to_string(dir.path().join(GIVEN_UP_FILE)) {
            disk.is_marked = text == FORMAT_MARK;
            disk.given_up = Some(text.lines().filter_map(|line| line.parse().ok()).collect());
        }
        disk
    }
}
