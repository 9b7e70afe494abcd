//! Founds a cluster of one node in directories that are new.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::bail;
use config::NodeConfig;
use quorum::METADATA_DIR;
use storage::manager::is_log_name;
use storage::meta_properties::{self, MetaProperties};

use super::{FormatOptions, absolute, company, format, paths};

/// The search for data lists at most this many folders, the nearest first. The limit is needed because a log directory
/// may be the root of a whole file system.
const MAX_SEARCHED_FOLDERS: usize = 1_000;

/// Kafka's default log directory, and the one in its sample configuration. A reboot may empty them, and so does each
/// restart under systemd's `PrivateTmp`. A node that formatted them by itself would then start anew, and look healthy.
const STOCK_DIRS: [&str; 2] = ["/tmp/kafka-logs", "/tmp/kraft-combined-logs"];

/// Formats the directories for a new cluster of one node, unless one of them is formatted.
pub(super) async fn format_if_new(config: Arc<NodeConfig>) -> anyhow::Result<()> {
    let checked = config.clone();
    let check = move || -> anyhow::Result<bool> {
        let is_new = all_dirs(&checked)?.iter().all(|dir| matches!(MetaProperties::read(dir), Ok(None)));
        if is_new {
            check_holds_no_data(&checked)?;
        }
        check_stock_dirs_are_formatted(&checked)?;
        Ok(is_new)
    };
    if !host::task::blocking(check).await?? {
        return Ok(());
    }
    let metadata_dir = absolute(&config.metadata_log_dir)?;
    let standalone = config.voters.is_empty();
    if let Some(sign) = company::sign_of_company(&config).await {
        let or_standalone =
            if standalone && config.is_controller { ", with --standalone only if the cluster is new" } else { "" };
        bail!(
            "{} is not formatted, and {sign}: run `ottla format` with the cluster's id first{or_standalone}. If this \
             node has had data, check before that its disk is mounted",
            metadata_dir.display()
        );
    }
    let cluster_id = host::random::uuid().to_string();
    let (id, options) = (cluster_id.clone(), FormatOptions { standalone, ..Default::default() });
    host::task::blocking(move || format(&config, &id, options)).await??;
    tracing::info!(
        "founded the new cluster {cluster_id}, because {} was empty; if this node has had data, stop it, and check \
         log.dirs and the mounts",
        metadata_dir.display()
    );
    Ok(())
}

/// Checks that a node whose directories are all unformatted may format them automatically. Blocks on the disk.
///
/// # Errors
/// A directory has Kafka data somewhere below it. Or it has a folder that is named like a partition, which a broker
/// would take for a stray log and rename.
pub fn check_holds_no_data(config: &NodeConfig) -> anyhow::Result<()> {
    for dir in all_dirs(config)? {
        if let Some(found) = find_data(&dir) {
            bail!(
                "{} is not formatted, but {} has data of an earlier cluster: correct log.dirs, or choose an empty \
                 directory. If only meta.properties is lost, run `ottla format` with the cluster's id",
                dir.display(),
                found.display()
            );
        }
        let entries = host::fs::list_dir(&dir).unwrap_or_default();
        // Allow the metadata folder, which an interrupted format leaves behind without a segment.
        if let Some(found) = entries.iter().find(|it| it.is_dir && it.name != METADATA_DIR && is_log_name(&it.name)) {
            bail!(
                "{} is not formatted, and a broker would take {} for a partition: correct log.dirs, or choose an empty \
                 directory",
                dir.display(),
                found.path.display()
            );
        }
    }
    Ok(())
}

/// Refuses to go on if the node would format one of the [`STOCK_DIRS`] by itself. `ottla container` may format them, as
/// Kafka's images do.
fn check_stock_dirs_are_formatted(config: &NodeConfig) -> anyhow::Result<()> {
    if config.may_format_all_log_dirs {
        return Ok(());
    }
    for dir in all_dirs(config)? {
        let is_stock = STOCK_DIRS.iter().any(|stock| dir == Path::new(stock));
        if is_stock && matches!(MetaProperties::read(&dir), Ok(None)) {
            bail!(
                "{} is not formatted, and /tmp may be emptied at any restart: set log.dirs to a directory that lasts. \
                 To keep the data in /tmp anyway, run `ottla format` first",
                dir.display()
            );
        }
    }
    Ok(())
}

pub(super) fn all_dirs(config: &NodeConfig) -> anyhow::Result<Vec<PathBuf>> {
    let mut dirs = paths(config)?;
    let metadata_dir = absolute(&config.metadata_log_dir)?;
    if !dirs.contains(&metadata_dir) {
        dirs.push(metadata_dir);
    }
    Ok(dirs)
}

/// Returns the nearest folder below `dir` that has a `meta.properties` or a log segment.
fn find_data(dir: &Path) -> Option<PathBuf> {
    let is_segment = |name: &str| name.ends_with(".log") && name.starts_with('0');
    let mut folders = VecDeque::from([dir.to_owned()]);
    for _ in 0..MAX_SEARCHED_FOLDERS {
        let folder = folders.pop_front()?;
        for entry in host::fs::list_dir(&folder).unwrap_or_default() {
            if entry.is_dir {
                // Skip hidden folders. File servers show a volume's snapshots in a hidden folder, even after the volume
                // was emptied.
                if !entry.name.starts_with('.') && entry.name != "lost+found" {
                    folders.push_back(entry.path);
                }
            } else if folder != dir && (entry.name == meta_properties::FILE_NAME || is_segment(&entry.name)) {
                return Some(folder);
            }
        }
    }
    None
}
