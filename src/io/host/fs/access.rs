//! The permissions of *other accounts*: those that neither own a file nor are in its group.

use std::fs::{Metadata, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use rustix::process::{getegid, geteuid, getgroups};

use super::with_path;
use crate::task::may_block;

const OTHERS: u32 = 0o007;
const GROUP: u32 = 0o070;
const SETGID: u32 = 0o2000;

/// Returns true if a path exists, and other accounts have a permission on it.
pub fn is_open_to_others(path: impl AsRef<Path>) -> bool {
    if_simulated!(_ => false);
    may_block(|| std::fs::metadata(path)).is_ok_and(|metadata| metadata.mode() & OTHERS != 0)
}

/// Returns true for a directory that all accounts need, such as `/tmp`. Closing it would break the machine.
pub fn is_shared(path: impl AsRef<Path>) -> bool {
    if_simulated!(_ => false);
    let real = |path: &Path| may_block(|| std::fs::canonicalize(path)).ok();
    let Some(path) = real(path.as_ref()) else { return false };
    ["/", "/tmp", "/var/tmp", "/dev/shm"].iter().any(|shared| real(shared.as_ref()).as_ref() == Some(&path))
}

/// Removes the permissions of other accounts, and keeps all other bits of the mode. Some file systems accept the call
/// and change nothing.
pub fn close_to_others(path: impl AsRef<Path>) -> io::Result<()> {
    if_simulated!(_ => Ok(()));
    let path = path.as_ref();
    let close = || {
        let metadata = std::fs::metadata(path)?;
        let mode = metadata.mode();
        if mode & OTHERS == 0 {
            return Ok(());
        }
        // The kernel drops setgid if the caller is not in the group. New files would then be closed to that group.
        if mode & SETGID != 0 && !geteuid().is_root() && !is_in_group(&metadata) {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        std::fs::set_permissions(path, Permissions::from_mode(mode & !OTHERS))
    };
    may_block(close).map_err(|error| with_path(path, error))
}

/// Returns this process's user id if it may use a directory only as one of the other accounts. Closing the directory
/// would then lock this process out.
pub fn stranger_id(path: impl AsRef<Path>) -> Option<u32> {
    if_simulated!(_ => None);
    let metadata = may_block(|| std::fs::metadata(path)).ok()?;
    let user = geteuid();
    let has_access_by_group = is_in_group(&metadata) && metadata.mode() & GROUP == GROUP;
    if user.is_root() || metadata.uid() == user.as_raw() || has_access_by_group {
        return None;
    }
    Some(user.as_raw())
}

fn is_in_group(metadata: &Metadata) -> bool {
    let mut groups = getgroups().unwrap_or_default();
    groups.push(getegid());
    groups.iter().any(|group| group.as_raw() == metadata.gid())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fs::{create_dir, create_dir_all};

    #[test]
    fn only_the_permissions_of_others_are_removed() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::set_permissions(&dir, Permissions::from_mode(0o2775)).unwrap();
        assert!(is_open_to_others(&dir));
        close_to_others(&dir).unwrap();
        assert_eq!(std::fs::metadata(&dir).unwrap().mode() & 0o7777, 0o2770);
        assert_eq!((is_open_to_others(&dir), stranger_id(&dir)), (false, None));
        assert!(!is_shared(&dir) && is_shared("/tmp/../tmp"));
    }

    #[test]
    fn new_directories_are_closed_and_their_parents_follow_the_umask() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name);
        create_dir(path("one")).unwrap();
        create_dir_all(path("parent/two")).unwrap();
        std::fs::create_dir(path("usual")).unwrap();
        assert!(!is_open_to_others(path("one")) && !is_open_to_others(path("parent/two")));
        assert_eq!(is_open_to_others(path("parent")), is_open_to_others(path("usual")));
    }
}
