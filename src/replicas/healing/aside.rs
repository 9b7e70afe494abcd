//! Removes the files that were set aside when they are too old, too many, or in the way.

use std::sync::Arc;

use host::clock::now;
use storage::dirs::LogDir;
use tracing::{debug, info};

use super::{Healing, on_disk};

impl Healing {
    pub(super) async fn tidy(self: &Arc<Self>, dir: &Arc<LogDir>) {
        let (this, dir) = (self.clone(), dir.clone());
        let tidied = on_disk(move || {
            let config = this.metadata.config();
            let mut lacking = dir.disk().volume.lacking_bytes();
            let mut files = Vec::new();
            for log in this.replicas_in(&dir).iter().map(|partition| partition.log()) {
                files.extend(log.files_set_aside().into_iter().map(|file| (log.has_damage(), file, log.clone())));
            }
            // A file of a log that is still damaged may be all that is left of its records.
            files.sort_by_key(|(is_needed, file, _)| (*is_needed, file.since));
            let mut size: u64 = files.iter().map(|(_, file, _)| file.size).sum();
            for (is_needed, file, log) in files {
                if is_needed && file.was_unreadable() {
                    continue;
                }
                let is_old = now().ms_since(file.since) > config.healing.set_aside_retention_ms;
                let is_surplus = size > config.healing.set_aside_retention_bytes.unsigned_abs();
                if is_surplus || (!is_needed && (is_old || lacking > 0)) {
                    log.remove_set_aside(&file)?;
                    info!(path = %log.dir().join(&file.name).display(), "removed a file that was set aside");
                    size -= file.size;
                    lacking = lacking.saturating_sub(file.size);
                }
            }
            Ok(())
        });
        if let Err(error) = tidied.await {
            debug!(%error, "the files that were set aside stay until the next round");
        }
    }
}
