//! Keeps a node from starting a second metadata log.
//!
//! The log is in the first of `log.dirs`, or in `metadata.log.dir`. If a change of either setting leaves the log behind
//! in its old directory, or the log's disk is not mounted, the node would wrongly conclude that its metadata is empty.

use std::path::{Path, PathBuf};

use anyhow::bail;
use config::NodeConfig;
use quorum::METADATA_DIR;
use quorum::recovery::{ignored_path, is_newer_copy};
use storage::manager::LogManager;
use storage::meta_properties::{FILE_NAME, MetaProperties};

/// Fails if the metadata log is not in `dir`, where the configuration expects it. Blocks on the disk.
pub(super) fn check(config: &NodeConfig, dir: &Path, log_dirs: &[PathBuf]) -> anyhow::Result<()> {
    let expected = dir.join(METADATA_DIR);
    for found in other_logs(dir, log_dirs.iter().map(PathBuf::as_path)) {
        if !host::fs::exists(&expected) || !is_newer_copy(&expected, &found)? {
            bail!(left_behind(config, dir, &found));
        }
    }
    if !matches!(MetaProperties::read(dir), Ok(None)) {
        return Ok(());
    }
    let formatted = log_dirs.iter().find_map(|other| Some((other, MetaProperties::read(other).ok()??)));
    let Some((other, meta)) = formatted else { return Ok(()) };
    if !host::fs::exists(&expected) {
        bail!(
            "{} is not formatted, although it is for the metadata log and {} is formatted: mount its disk, or correct \
             the path. Only if the disk is new, run `ottla format --ignore-formatted --cluster-id={}` with this node's \
             --config",
            dir.display(),
            other.display(),
            meta.cluster_id
        );
    }
    // `dir` is not formatted, but has the metadata log, so the operator must have moved the log here. The directory
    // therefore cannot be the empty mount point of a missing disk, and is safe to format.
    if meta.node_id == config.node_id {
        MetaProperties { directory_id: Some(host::random::uuid()), ..meta }.write(dir, host::clock::now())?;
        tracing::info!(dir = %dir.display(), "formatted the directory that the metadata log was moved to");
    }
    Ok(())
}

/// Renames any metadata log in a directory other than `dir`, so that it is ignored. [`check`] has already made sure
/// that such a log is older than the one in `dir`. `logs` holds the locks on those directories.
pub(super) fn set_older_logs_aside(dir: &Path, logs: &LogManager) -> anyhow::Result<()> {
    let online = logs.dirs().filter(|other| other.is_online());
    for found in other_logs(dir, online.map(|other| other.path())) {
        let Some(parent) = found.parent() else { continue };
        let to = ignored_path(parent);
        host::fs::rename(&found, &to)?;
        host::fs::sync_dir(parent)?;
        tracing::warn!(to = %to.display(), "marked an older metadata log as stray");
    }
    Ok(())
}

fn other_logs<'a>(dir: &Path, log_dirs: impl Iterator<Item = &'a Path>) -> Vec<PathBuf> {
    // A link, or a path with `..`, may lead to the same directory.
    let id_of = |dir: &Path| MetaProperties::read(dir).ok()??.directory_id;
    let identity = |dir: &Path| host::fs::file_identity(&dir.join(METADATA_DIR));
    let is_same = |other: &Path| {
        other == dir
            || id_of(other).is_some_and(|id| Some(id) == id_of(dir))
            || identity(other).is_some_and(|it| Some(it) == identity(dir))
    };
    let others = log_dirs.filter(|other| host::fs::exists(other.join(METADATA_DIR)) && !is_same(other));
    others.map(|other| other.join(METADATA_DIR)).collect()
}

fn left_behind(config: &NodeConfig, dir: &Path, found: &Path) -> String {
    let expected = dir.join(METADATA_DIR);
    let old_dir = found.parent().unwrap_or(found);
    let mut steps = Vec::new();
    if host::fs::exists(&expected) {
        steps.push(format!("mv {} {}", quoted(&expected), quoted(&ignored_path(dir))));
    } else if !host::fs::exists(dir) {
        steps.push(format!("mkdir -p {}", quoted(dir)));
    }
    steps.push(format!("mv {} {}/", quoted(found), quoted(dir)));
    if config.is_controller && config.voters.is_empty() {
        steps.extend(steps_to_move_id(old_dir, dir));
    }
    let (found, dir, old_dir) = (found.display(), dir.display(), old_dir.display());
    format!(
        "the metadata log is in {found}, but the configuration expects it in {dir}: set metadata.log.dir={old_dir}, or \
         move the log with `{}`",
        steps.join(" && ")
    )
}

/// Returns the shell commands that move a directory id. A dynamic quorum knows a voter by the id of its metadata
/// directory, so that id has to move with the log.
fn steps_to_move_id(from: &Path, to: &Path) -> Vec<String> {
    let (old, new) = (quoted(&from.join(FILE_NAME)), quoted(&to.join(FILE_NAME)));
    if host::fs::exists(to.join(FILE_NAME)) {
        let spare = quoted(&from.join("meta.properties.other"));
        vec![format!("mv {new} {spare}"), format!("mv {old} {new}"), format!("mv {spare} {old}")]
    } else {
        // Leave the old directory without an id. The next start gives it a new id.
        vec![format!("mv {old} {new}"), format!("grep -v ^directory.id= {new} > {old}")]
    }
}

/// Returns a path as one word for a shell.
pub(super) fn quoted(path: &Path) -> String {
    let text = path.display().to_string();
    if text.chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c)) {
        return text;
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}
