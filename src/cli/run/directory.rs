//! The temporary directory of `ottla run`. Each process that uses the directory locks a file directly inside it, so the
//! directory can be removed when all those locks are free.

use std::fs::{DirBuilder, File};
use std::io::{self, Write as _};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

const PREFIX: &str = "ottla-run-";
/// The file that `ottla run` itself locks. The process id is written into it only after it is locked. So if the file is
/// empty and unlocked, the run may be just starting, and the directory must not be removed.
const OWNER: &str = "owner";

/// Returns a path that does not exist.
pub(super) fn new_path() -> io::Result<PathBuf> {
    let parent = host::fs::absolute(std::env::temp_dir())?;
    // `log.dirs` is text, and a list with commas.
    if parent.to_str().is_none_or(|text| text.contains(',')) {
        return Err(io::Error::other(format!("TMPDIR must be UTF-8 without a comma: {}", parent.display())));
    }
    Ok(parent.join(format!("{PREFIX}{:016x}", u64::from_le_bytes(host::random::bytes()))))
}

/// Creates the directory, for this user only. It is in use until the returned file is closed.
pub(super) fn create(path: &Path) -> io::Result<File> {
    DirBuilder::new().mode(0o700).create(path)?;
    let mut owner = locked(&path.join(OWNER))?;
    writeln!(owner, "{}", std::process::id())?;
    Ok(owner)
}

/// Opens a file at the top of the directory for appending, and locks it. A process that inherits the file holds the
/// lock too.
pub(super) fn locked(path: &Path) -> io::Result<File> {
    let file = File::options().create(true).append(true).open(path)?;
    file.lock_shared()?;
    Ok(file)
}

/// Copies the logs that exist into a new folder in `parent`, for this user only, and returns its path.
pub(super) fn keep_logs<'a>(logs: impl Iterator<Item = &'a Path>, parent: &Path) -> io::Result<PathBuf> {
    let folder = parent.join(format!("ottla-logs-{:016x}", u64::from_le_bytes(host::random::bytes())));
    DirBuilder::new().mode(0o700).create(&folder)?;
    for log in logs.filter(|log| log.exists()) {
        std::fs::copy(log, folder.join(log.file_name().unwrap_or_default()))?;
    }
    Ok(folder)
}

/// Waits until no process uses the directory, and removes it.
pub(super) fn remove(path: &Path) -> io::Result<()> {
    if !has_prefix(path) {
        return Err(io::Error::other(format!("{} is no directory of `ottla run`", path.display())));
    }
    if !host::fs::exists(path) {
        return Ok(());
    }
    let _locks = lock_all(path, File::lock)?;
    host::fs::remove_dir_all(path)
}

/// Removes this user's directories from earlier runs that no process uses any more. Such a directory is left behind if
/// all processes of a run are killed at once, including the one that cleans up (the janitor).
pub(super) fn remove_abandoned() {
    let entries = std::fs::read_dir(std::env::temp_dir()).into_iter().flatten().flatten();
    for entry in entries.filter(|entry| has_prefix(&entry.path())) {
        let path = entry.path();
        let is_directory = entry.file_type().is_ok_and(|kind| kind.is_dir());
        let was_locked = host::fs::metadata_len(path.join(OWNER)).is_ok_and(|len| len > 0);
        if is_directory
            && was_locked
            && let Ok(_locks) = lock_all(&path, |file| Ok(file.try_lock()?))
        {
            // Ignore a failure: the next run tries again.
            let _ = host::fs::remove_dir_all(&path);
        }
    }
}

fn has_prefix(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(PREFIX))
}

fn lock_all(path: &Path, lock: impl Fn(&File) -> io::Result<()>) -> io::Result<Vec<File>> {
    let mut locks = Vec::new();
    for entry in std::fs::read_dir(path)? {
        let entry = entry?;
        if entry.file_type()?.is_file() {
            let file = File::open(entry.path())?;
            lock(&file)?;
            locks.push(file);
        }
    }
    Ok(locks)
}
