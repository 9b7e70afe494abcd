//! Saves the node's recent audit lines in a file, so that `ottla audit` still has them after a restart.
//!
//! The saved lines are always restored. But the list counts as complete across a restart only if the node has saved it
//! while it stopped, and nothing has run in its directory since. Any run, also of Apache Kafka or of an earlier release,
//! appends to the metadata log. So the last save notes where that log ends, and the next start compares it.

use std::path::PathBuf;
use std::time::Duration;

use config::NodeConfig;
use host::task::Worker;
use requests::audit::{self, SavedAudit};
use storage::dirs::METADATA_DIR;

use crate::state_file::StateFile;

const FILE: &str = "ottla-audit";
/// The shortest time between two saves.
const PAUSE: Duration = Duration::from_secs(2);
/// How long refusals and changes that may be routine wait for a save. Clients can cause them all day.
const INTERVAL: Duration = Duration::from_secs(60);

wire::schema! {
    /// The content of the file.
    message Content versions 0-0, flexible 0+ {
        audit: SavedAudit, 0+;
        /// The name and the size of the metadata log's newest segment when the node had stopped; `None` if the node was running.
        metadata_end: Option<String>, 0+;
    }
}

pub struct AuditFile {
    file: StateFile,
    metadata_log: PathBuf,
    saving: Worker,
}

impl AuditFile {
    /// Restores the saved lines, and starts to save new ones. Call it before the metadata log is opened.
    pub async fn open(config: &NodeConfig, cluster_id: &str) -> Self {
        let file = StateFile::new(config, cluster_id, FILE);
        let metadata_log = PathBuf::from(&config.metadata_log_dir).join(METADATA_DIR);
        if let Some(content) = file.read::<Content>().await {
            let end = newest_segment(metadata_log.clone()).await;
            let has_gap = end.is_none() || end != content.metadata_end;
            audit::restore(&content.audit, has_gap);
        }
        let saved_in = file.clone();
        let saving = Worker::restarted("audit file", move |stop| keep_saving(saved_in.clone(), stop));
        Self { file, metadata_log, saving }
    }

    /// Saves the lines for the last time. Call it after the metadata log is closed.
    pub async fn close(self) {
        self.saving.stop().await;
        save(&self.file, newest_segment(self.metadata_log).await).await;
    }
}

async fn keep_saving(file: StateFile, stop: host::task::StopSignal) {
    let mut saved_additions = 0;
    loop {
        tokio::select! {
            biased;
            () = stop.wait() => return,
            _ = host::task::timeout(INTERVAL, audit::until_changed()) => {}
        }
        let additions = audit::additions();
        if additions == saved_additions {
            continue;
        }
        if save(&file, None).await {
            saved_additions = additions;
        }
        stop.sleep(PAUSE).await;
    }
}

async fn save(file: &StateFile, metadata_end: Option<String>) -> bool {
    file.write(|| Content { audit: audit::to_save(), metadata_end, ..Content::default() }).await
}

/// Returns the name and the size of the newest segment of a log.
async fn newest_segment(log: PathBuf) -> Option<String> {
    let files = host::task::blocking(move || host::fs::list_dir(log)).await.ok()?.ok()?;
    let newest = files.iter().rfind(|file| file.name.ends_with(".log"))?;
    Some(format!("{} {}", newest.name, newest.len))
}
