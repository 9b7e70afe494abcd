//! Lists the logs on disk before they are loaded.

use std::path::PathBuf;

use model::{CLUSTER_METADATA, TopicId};

use super::LogManager;
use super::names::{self, DirKind};
use crate::log;

impl LogManager {
    /// Returns the directories of the current and future logs in the online log directories, with their topic ids. An
    /// id that is missing or cannot be read is `None`. Changes nothing on disk.
    pub fn logs_on_disk(&self) -> Vec<(PathBuf, Option<TopicId>)> {
        let online = self.dirs().filter(|dir| dir.is_online());
        let entries = online.flat_map(|dir| dir.watch(host::fs::list_dir(dir.path())).unwrap_or_default());
        let logs = entries.filter(|entry| match names::parse(&entry.name) {
            DirKind::Current(at) | DirKind::Future(at) => entry.is_dir && at.topic.as_str() != CLUSTER_METADATA,
            DirKind::Deleted | DirKind::Stray | DirKind::Foreign => false,
        });
        logs.map(|entry| (entry.path.clone(), log::read_topic_id(&entry.path).ok().flatten())).collect()
    }
}
