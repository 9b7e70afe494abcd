//! Closes a node's directories to the other accounts of the machine. The owner and the group keep their permissions.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use config::NodeConfig;
use host::task::Worker;
use host::troubles::Trouble;
use quorum::{BOOTSTRAP_FILE, METADATA_DIR};
use storage::manager::is_log_name;
use storage::manager::start::quoted;

use super::manager_config;

/// How often we look whether the operator has closed a directory.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Closes the log directories and the directory of the metadata. Returns those that stay open, each with what the
/// operator can do about it. Blocks on the disk.
pub(super) fn close(config: &NodeConfig) -> anyhow::Result<Vec<(PathBuf, String)>> {
    let mut open = Vec::new();
    for dir in manager_config(config)?.all_dirs() {
        // Ignore the errors here: only the outcome counts, and a failed disk is reported elsewhere.
        if !host::fs::is_shared(&dir) {
            let _ = host::fs::close_to_others(&dir);
        }
        let _ = host::fs::close_to_others(dir.join(METADATA_DIR));
        if host::fs::is_open_to_others(&dir) {
            close_content(&dir);
            let remedy = remedy(&dir);
            open.push((dir, remedy));
        }
    }
    Ok(open)
}

/// Calls [`close`]. If directories stay open, starts a task that reports them to health until they are closed.
pub async fn close_and_watch(config: Arc<NodeConfig>) -> anyhow::Result<Option<Worker>> {
    let open = host::task::blocking(move || close(&config)).await??;
    if open.is_empty() {
        return Ok(None);
    }
    for (dir, remedy) in &open {
        tracing::warn!("other accounts can enter {}: {remedy}", dir.display());
    }
    Ok(Some(Worker::restarted("open directories", move |_| watch(open.clone()))))
}

async fn watch(open: Vec<(PathBuf, String)>) {
    let mut reported = Vec::new();
    for (dir, remedy) in open {
        reported.push((Trouble::OpenDirectory.hold(dir.display(), remedy), dir));
    }
    loop {
        host::task::sleep(CHECK_INTERVAL).await;
        reported.retain(|(_, dir)| host::fs::is_open_to_others(dir));
    }
}

/// Closes the partitions in a directory that stays open, and the file with the first SCRAM credentials. New folders
/// need no such step, because `host::fs` creates them closed.
fn close_content(dir: &Path) {
    for entry in host::fs::list_dir(dir).unwrap_or_default() {
        let has_records = entry.is_dir && (is_log_name(&entry.name) || entry.name.ends_with("-stray"));
        if has_records || entry.name == BOOTSTRAP_FILE {
            // The directory is reported as open in any case.
            let _ = host::fs::close_to_others(&entry.path);
        }
    }
}

fn remedy(dir: &Path) -> String {
    if host::fs::is_shared(dir) {
        return "all accounts need it, so move the data into a directory of its own".to_owned();
    }
    let path = quoted(dir);
    match host::fs::stranger_id(dir) {
        Some(user) => format!("run `chown {user} {path} && chmod o-rwx {path}`"),
        None => format!("run `chmod o-rwx {path}`"),
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_directory_that_stays_open_has_closed_partitions_and_is_reported_until_it_is_closed() {
        let dir = tempfile::tempdir().unwrap();
        let paths = ["", "orders-0", "old-0.id-stray", "foreign", BOOTSTRAP_FILE].map(|name| dir.path().join(name));
        for path in &paths {
            fs::create_dir_all(path).unwrap();
            fs::set_permissions(path, Permissions::from_mode(0o755)).unwrap();
        }
        close_content(dir.path());
        assert_eq!(paths.map(host::fs::is_open_to_others), [true, false, false, true, false]);

        let subject = dir.path().display().to_string();
        let reported = || host::troubles::lasting().into_iter().find(|it| it.subject == subject).map(|it| it.cause);
        let open = vec![(dir.path().to_owned(), remedy(dir.path()))];
        let watcher = Worker::restarted("open directories", move |_| watch(open.clone()));
        host::task::sleep(CHECK_INTERVAL * 2).await;
        assert_eq!(reported(), Some(format!("run `chmod o-rwx {subject}`")));
        host::fs::close_to_others(dir.path()).unwrap();
        host::task::sleep(CHECK_INTERVAL * 2).await;
        assert_eq!(reported(), None);
        watcher.cancel().await;
    }
}
