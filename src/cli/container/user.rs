//! Gives up root in the image `ottla`.
//!
//! With a `USER` instruction in the image, the node could not use a volume whose files belong to root. So the image
//! starts as root. The node switches to the user in OTTLA_USER if all its data belongs to that user, which is the case
//! for a new volume.

use std::os::unix::fs::MetadataExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use anyhow::{Context, Result};
use config::NodeConfig;

const VARIABLE: &str = "OTTLA_USER";

/// Restarts this program as the user in OTTLA_USER, in the same process. Returns only if the user stays the same.
///
/// # Errors
/// The variable is not a number.
pub fn leave_root(config: &NodeConfig) -> Result<()> {
    let Some(text) = env::var(VARIABLE).ok().filter(|text| !text.is_empty()) else { return Ok(()) };
    let user: u32 = text.parse().with_context(|| format!("{VARIABLE}={text} is not a numeric user id"))?;
    let is_root = fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0);
    if user == 0 || !is_root {
        return Ok(());
    }
    for dir in config.log_dirs.iter().chain([&config.metadata_log_dir]) {
        let dir = host::fs::absolute(dir)?;
        let existing = dir.ancestors().find_map(|path| path.canonicalize().ok()).unwrap_or(dir);
        if let Some(path) = foreign_file(&existing, user) {
            tracing::info!("running as root, because {} does not belong to user {user}", path.display());
            return Ok(());
        }
    }
    tracing::info!("running as user {user}; {VARIABLE}=0 keeps root");
    let mut again = Command::new(env::current_exe()?);
    let error = again.args(env::args_os().skip(1)).env_remove(VARIABLE).uid(user).gid(user).exec();
    tracing::warn!("running as root, because the user cannot be changed ({error}): start the container as {user}");
    Ok(())
}

/// Returns a path, at or below `path`, that is not known to belong to `user`.
fn foreign_file(path: &Path, user: u32) -> Option<PathBuf> {
    match fs::metadata(path) {
        Ok(found) if found.uid() == user && !found.is_dir() => None,
        Ok(found) if found.uid() == user => {
            let Ok(entries) = fs::read_dir(path) else { return Some(path.to_owned()) };
            entries.flatten().find_map(|entry| foreign_file(&entry.path(), user))
        }
        _ => Some(path.to_owned()),
    }
}
