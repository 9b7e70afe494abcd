//! Deletes the `*.aside` files, in which a log keeps damaged or dropped records. A file is deleted when it is too old,
//! when these files take too much space in total, or when the disk needs the space. While a file's log is still
//! damaged, only the limit on the total size can apply to it.

use std::sync::Arc;

use host::clock::now;
use sorting::Order as _;
use storage::dirs::LogDir;
use storage::log::{CleanError, Log, SetAside};
use tracing::{debug, info};

use super::{Healing, on_disk};

/// A file that was set aside.
struct Kept {
    file: SetAside,
    log: Arc<Log>,
    /// True if the file's log is still damaged. The file may then be the only remaining copy of the records in it.
    is_needed: bool,
}

impl Healing {
    pub(super) async fn tidy(self: &Arc<Self>, dir: &Arc<LogDir>) {
        let this = self.clone();
        let dir = dir.clone();
        if let Err(error) = on_disk(move || this.remove_files_set_aside(&dir)).await {
            debug!(%error, "the files that were set aside stay until the next round");
        }
    }

    fn remove_files_set_aside(&self, dir: &LogDir) -> Result<(), CleanError> {
        let config = self.metadata.config();
        let files = self.files_set_aside(dir);
        let mut total_bytes: u64 = files.iter().map(|kept| kept.file.size).sum();
        let mut lacking_bytes = dir.disk().volume.lacking_bytes();
        for Kept { file, log, is_needed } in files {
            let is_old = now().ms_since(file.since) > config.healing.set_aside_retention_ms;
            let is_surplus = total_bytes > config.healing.set_aside_retention_bytes.unsigned_abs();
            let must_go = if is_needed {
                // Keep a file that was set aside because of a read error. The error may be temporary, and the repair
                // can then still take the records from this file.
                is_surplus && !file.was_unreadable()
            } else {
                is_surplus || is_old || lacking_bytes > 0
            };
            if must_go {
                log.repair().remove_set_aside(&file)?;
                info!(path = %log.dir().join(&file.name).display(), "removed a file that was set aside");
                total_bytes -= file.size;
                lacking_bytes = lacking_bytes.saturating_sub(file.size);
            }
        }
        Ok(())
    }

    /// Returns the `*.aside` files in the order in which they may be deleted. The files of logs that are still damaged
    /// come last, because they may still be needed. Apart from that, the oldest files come first.
    fn files_set_aside(&self, dir: &LogDir) -> Vec<Kept> {
        let mut files = Vec::new();
        for partition in self.replicas_in(dir) {
            let log = partition.log();
            for file in log.repair().all_files_set_aside() {
                files.push(Kept { file, log: log.clone(), is_needed: log.repair().has_damage() });
            }
        }
        files.order_by_key(|kept| (kept.is_needed, kept.file.since));
        files
    }
}
