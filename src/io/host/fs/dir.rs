//! Directories, small files that are read or written in one call, and disk space.

use std::io::{self, Read as _};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use sorting::Order as _;

use super::{Change, record, reserve, with_path};
use crate::os::{self, Durable};
use crate::task::may_block;

/// One entry of a directory.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DirEntryInfo {
    /// The file name, converted lossily to UTF-8. Use `path` to access the file.
    pub name: String,
    /// The path of the entry.
    pub path: PathBuf,
    /// True if it is a directory, after following a symbolic link.
    pub is_dir: bool,
    /// Its length in bytes; meaningless for a directory.
    pub len: u64,
}

/// The mode of new directories, before the umask is applied. Other accounts get no permissions.
const DIRECTORY_MODE: u32 = 0o770;

/// Creates a directory that is closed to other accounts; does nothing if it exists. Missing parents are created too,
/// and stay as open as the umask allows, because other programs may share them.
pub fn create_dir_all(path: impl AsRef<Path>) -> io::Result<()> {
    let path = path.as_ref();
    reserve::creating(path, 0, || {
        if_simulated!(process => process.files().create_dir_all(path));
        let create = || {
            std::fs::create_dir_all(parent(path))?;
            std::fs::DirBuilder::new().recursive(true).mode(DIRECTORY_MODE).create(path)
        };
        may_block(create).map_err(|e| with_path(path, e))?;
        record(|| Change::Directory(path));
        Ok(())
    })
}

/// Like [`create_dir_all`], and syncs the name of each new directory, which a power failure could otherwise lose.
pub fn create_dir_all_durably(path: impl AsRef<Path>) -> io::Result<()> {
    let path = absolute(path)?;
    let missing: Vec<&Path> = path.ancestors().take_while(|dir| !exists(dir)).collect();
    create_dir_all(&path)?;
    missing.into_iter().filter_map(Path::parent).try_for_each(|parent| match sync_dir(parent) {
        // A directory may be writable without being readable.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        result => result,
    })
}

/// Creates a directory whose parent exists, and closes it to other accounts. Returns false if the directory already
/// exists.
pub fn create_dir(path: impl AsRef<Path>) -> io::Result<bool> {
    let path = path.as_ref();
    reserve::creating(path, 0, || {
        if_simulated!(process => process.files().create_dir(path));
        match may_block(|| std::fs::DirBuilder::new().mode(DIRECTORY_MODE).create(path)) {
            Ok(()) => {
                record(|| Change::Directory(path));
                Ok(true)
            }
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(false),
            Err(error) => Err(with_path(path, error)),
        }
    })
}

/// Creates a hard link. Not every file system supports it.
pub fn hard_link(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    let (from, to) = (from.as_ref(), to.as_ref());
    reserve::creating(to, 0, || {
        if_simulated!(process => process.files().hard_link(from, to));
        may_block(|| std::fs::hard_link(from, to))
            .map_err(|e| io::Error::new(e.kind(), format!("{} -> {}: {e}", from.display(), to.display())))?;
        record(|| Change::Link(from, to));
        Ok(())
    })
}

/// Reads a whole file.
pub fn read(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    let path = path.as_ref();
    super::unreadable::whole(path, || {
        if_simulated!(process => process.files().read(path));
        may_block(|| std::fs::read(path))
    })
}

/// Reads a whole file as text; `InvalidData` if it is not UTF-8.
pub fn read_to_string(path: impl AsRef<Path>) -> io::Result<String> {
    let path = path.as_ref();
    as_text(path, read(path)?)
}

/// The maximum size of a file that configures a node or a client: properties, a JAAS file, a key store or a secret.
pub const MAX_CONFIG_BYTES: u64 = 8 << 20;

/// Reads a file that a user has named as configuration. The name may be wrong, and lead to a log segment or to
/// `/dev/zero`. So the read stops after [`MAX_CONFIG_BYTES`], with the error `FileTooLarge`.
pub fn read_config(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    let path = path.as_ref();
    super::unreadable::whole(path, || {
        if_simulated!(process => process.files().read(path));
        let mut bytes = Vec::new();
        may_block(|| std::fs::File::open(path)?.take(MAX_CONFIG_BYTES + 1).read_to_end(&mut bytes))?;
        if bytes.len() as u64 > MAX_CONFIG_BYTES {
            let reason = format!("the file is larger than {} MiB", MAX_CONFIG_BYTES >> 20);
            return Err(io::Error::new(io::ErrorKind::FileTooLarge, reason));
        }
        Ok(bytes)
    })
}

/// Works like [`read_config`]; `InvalidData` if the file is not UTF-8.
pub fn read_config_to_string(path: impl AsRef<Path>) -> io::Result<String> {
    let path = path.as_ref();
    as_text(path, read_config(path)?)
}

fn as_text(path: &Path, bytes: Vec<u8>) -> io::Result<String> {
    let no_text = |_| io::Error::new(io::ErrorKind::InvalidData, "stream did not contain valid UTF-8");
    String::from_utf8(bytes).map_err(no_text).map_err(|e| with_path(path, e))
}

/// Writes a file so that a crash leaves the old content or the new one, never a mixture
/// (`Utils.atomicMoveWithFallback`): writes `NAME.tmp`, syncs it, renames it, and syncs the directory.
pub fn write_atomically(path: impl AsRef<Path>, bytes: &[u8]) -> io::Result<()> {
    let path = path.as_ref();
    write(path, bytes, true)?;
    sync_dir(parent(path))
}

/// Writes a file as [`write_atomically`] does, but does not sync the directory: a power cut may undo the rename until
/// the directory is synced. If the rename survives, the content is complete.
pub fn write_whole(path: impl AsRef<Path>, bytes: &[u8]) -> io::Result<()> {
    write(path.as_ref(), bytes, true)
}

/// Writes a file as [`write_atomically`] does, but syncs nothing: the replacement is atomic if the process crashes, but
/// a power cut may damage the file until it has been synced.
pub fn replace(path: impl AsRef<Path>, bytes: &[u8]) -> io::Result<()> {
    write(path.as_ref(), bytes, false)
}

fn write(path: &Path, bytes: &[u8], sync: bool) -> io::Result<()> {
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(".tmp");
    let temporary = PathBuf::from(temporary);
    reserve::creating(path, bytes.len() as u64, || write_temporary(&temporary, bytes, sync))?;
    rename(&temporary, path)
}

fn write_temporary(temporary: &Path, bytes: &[u8], sync: bool) -> io::Result<()> {
    if_simulated!(process => process.files().write(temporary, bytes, sync));
    may_block(|| {
        let mut file = std::fs::File::create(temporary)?;
        record(|| Change::Open(temporary, &file));
        record(|| Change::Length(&file, 0));
        io::Write::write_all(&mut file, bytes)?;
        record(|| Change::Write(&file, 0, bytes.to_vec()));
        if sync {
            os::sync(&file, Durable::All)?;
            record(|| Change::Sync(&file));
        }
        Ok(())
    })
    .map_err(|e| with_path(temporary, e))
}

/// Renames a file or directory, replacing an existing file. Durable only after [`sync_dir`] of the parent.
pub fn rename(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    let (from, to) = (from.as_ref(), to.as_ref());
    reserve::creating(to, 0, || {
        if_simulated!(process => process.files().rename(from, to));
        may_block(|| std::fs::rename(from, to))
            .map_err(|e| io::Error::new(e.kind(), format!("{} -> {}: {e}", from.display(), to.display())))?;
        record(|| Change::Rename(from, to));
        Ok(())
    })
}

/// Removes a file; `NotFound` if it does not exist.
pub fn remove_file(path: impl AsRef<Path>) -> io::Result<()> {
    if_simulated!(process => process.files().remove_file(path.as_ref()));
    let path = path.as_ref();
    may_block(|| std::fs::remove_file(path)).map_err(|e| with_path(path, e))?;
    record(|| Change::Remove(path));
    Ok(())
}

/// Removes a directory; fails unless it is empty.
pub fn remove_empty_dir(path: impl AsRef<Path>) -> io::Result<()> {
    if_simulated!(process => process.files().remove_empty_dir(path.as_ref()));
    let path = path.as_ref();
    may_block(|| std::fs::remove_dir(path)).map_err(|e| with_path(path, e))?;
    record(|| Change::Remove(path));
    Ok(())
}

/// Removes a directory with its content; `NotFound` if it does not exist.
pub fn remove_dir_all(path: impl AsRef<Path>) -> io::Result<()> {
    if_simulated!(process => process.files().remove_dir_all(path.as_ref()));
    let path = path.as_ref();
    may_block(|| std::fs::remove_dir_all(path)).map_err(|e| with_path(path, e))?;
    record(|| Change::Remove(path));
    Ok(())
}

/// Returns the entries of a directory, sorted by name. Skips entries that are deleted during the listing.
pub fn list_dir(path: impl AsRef<Path>) -> io::Result<Vec<DirEntryInfo>> {
    if_simulated!(process => process.files().list_dir(path.as_ref()));
    may_block(|| entries_of(path.as_ref()))
}

fn entries_of(path: &Path) -> io::Result<Vec<DirEntryInfo>> {
    let mut entries = Vec::new();
    for entry in std::fs::read_dir(path).map_err(|e| with_path(path, e))? {
        let entry = entry.map_err(|e| with_path(path, e))?;
        let entry_path = entry.path();
        match std::fs::metadata(&entry_path) {
            Ok(meta) => entries.push(DirEntryInfo {
                name: entry.file_name().to_string_lossy().into_owned(),
                path: entry_path,
                is_dir: meta.is_dir(),
                len: meta.len(),
            }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(with_path(&entry_path, error)),
        }
    }
    entries.order();
    Ok(entries)
}

/// Makes creations, renames and removals in a directory durable.
pub fn sync_dir(path: impl AsRef<Path>) -> io::Result<()> {
    if_simulated!(process => process.files().sync_dir(path.as_ref()));
    let path = path.as_ref();
    may_block(|| std::fs::File::open(path).and_then(|dir| os::sync(&dir, Durable::All)))
        .map_err(|e| with_path(path, e))?;
    record(|| Change::SyncDirectory(path));
    Ok(())
}

/// Returns the absolute form of a path, which need not exist.
pub fn absolute(path: impl AsRef<Path>) -> io::Result<PathBuf> {
    if_simulated!(_ => std::path::absolute(Path::new("/").join(path)));
    std::path::absolute(path)
}

/// Returns whether the path exists; false if that cannot be determined.
pub fn exists(path: impl AsRef<Path>) -> bool {
    if_simulated!(process => process.files().exists(path.as_ref()));
    may_block(|| path.as_ref().exists())
}

/// A file's modification time and length, used to detect that it has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileStamp {
    modified: SystemTime,
    len: u64,
}

/// Returns the stamp of a file.
pub fn stamp(path: impl AsRef<Path>) -> io::Result<FileStamp> {
    if_simulated!(process => {
        let (modified, len) = process.files().stat(path.as_ref())?;
        Ok(FileStamp { modified: super::system_time(modified), len })
    });
    let metadata = may_block(|| std::fs::metadata(path))?;
    Ok(FileStamp { modified: metadata.modified()?, len: metadata.len() })
}

/// Returns true if a file is world-readable.
pub fn is_public(path: impl AsRef<Path>) -> bool {
    if_simulated!(_ => false);
    may_block(|| std::fs::metadata(path)).is_ok_and(|metadata| metadata.permissions().mode() & 0o004 != 0)
}

/// Returns true if a directory exists and is on another file system than its parent.
pub fn is_mount_point(path: impl AsRef<Path>) -> bool {
    if_simulated!(_ => false);
    let device = |path: &Path| may_block(|| std::fs::metadata(path)).map(|metadata| metadata.dev());
    matches!((device(path.as_ref()), device(&path.as_ref().join(".."))), (Ok(own), Ok(parent)) if own != parent)
}

/// Returns the number of the file system that has a path.
pub(super) fn device(path: &Path) -> io::Result<u64> {
    if_simulated!(process => process.files().device(path));
    may_block(|| std::fs::metadata(path)).map(|metadata| metadata.dev()).map_err(|e| with_path(path, e))
}

/// Returns the length of a file in bytes.
pub fn metadata_len(path: impl AsRef<Path>) -> io::Result<u64> {
    if_simulated!(process => process.files().stat(path.as_ref()).map(|(_, len)| len));
    let path = path.as_ref();
    may_block(|| std::fs::metadata(path)).map(|m| m.len()).map_err(|e| with_path(path, e))
}

/// Returns the size of the volume that holds a path, and the bytes that an unprivileged user may still write (KIP-827).
pub fn total_and_usable_space(path: impl AsRef<Path>) -> io::Result<(u64, u64)> {
    if_simulated!(process => process.files().total_and_usable_space(path.as_ref()));
    let path = path.as_ref();
    let volume = may_block(|| rustix::fs::statvfs(path)).map_err(|e| with_path(path, e.into()))?;
    Ok((volume.f_blocks.saturating_mul(volume.f_frsize), volume.f_bavail.saturating_mul(volume.f_frsize)))
}

/// Returns the directory that holds a path; the current one for a bare file name.
pub(super) fn parent(path: &Path) -> &Path {
    path.parent().filter(|p| !p.as_os_str().is_empty()).unwrap_or_else(|| Path::new("."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_replaced_atomically() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("checkpoint");
        write_atomically(&path, b"one").unwrap();
        write_atomically(&path, b"two").unwrap();
        assert_eq!(read_to_string(&path).unwrap(), "two");
        let names: Vec<_> = list_dir(dir.path()).unwrap().into_iter().map(|e| (e.name, e.is_dir, e.len)).collect();
        assert_eq!(names, [("checkpoint".to_owned(), false, 3)]);
        assert!(exists(&path) && metadata_len(&path).unwrap() == 3);
        assert_eq!(read(dir.path().join("no")).unwrap_err().kind(), io::ErrorKind::NotFound);
    }

    #[test]
    fn directories_and_hard_links_are_created() {
        let dir = tempfile::tempdir().unwrap();
        let new = dir.path().join("new");
        assert_eq!((create_dir(&new).unwrap(), create_dir(&new).unwrap()), (true, false));
        assert_eq!(create_dir(dir.path().join("no/new")).unwrap_err().kind(), io::ErrorKind::NotFound);
        write_whole(new.join("a"), b"one").unwrap();
        hard_link(new.join("a"), new.join("b")).unwrap();
        remove_file(new.join("a")).unwrap();
        assert_eq!(read_to_string(new.join("b")).unwrap(), "one");
        assert_eq!(hard_link(new.join("a"), new.join("c")).unwrap_err().kind(), io::ErrorKind::NotFound);
    }

    #[test]
    fn total_and_usable_space_are_reported() {
        let (total, usable) = total_and_usable_space("/").unwrap();
        assert!(total > 0 && usable <= total);
        assert_eq!(parent(Path::new("a")), Path::new("."));
    }
}
