//! `ottla apply --state`: applies only what was edited in a file, and keeps changes that were made by other means.
//!
//! A node's [`State`] records the file that the node applied last, and the [`history`] records the values that the
//! files of all nodes have contained. From both, [`start`] decides which values are applied, and [`filter`] takes the
//! other values out of the file. A missing topic is always created.
//!
//! The module comment of `state/start.rs` has the rules, and a worked example with three nodes.

pub mod commands;
mod filter;
mod history;
mod shared;
mod start;
pub mod store;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;

use client::cluster::Cluster;
use client::leaders;
use serde::{Deserialize, Serialize};
use sorting::Collect as _;

use super::file::File;
use crate::configs::{Configs, Resource};
use crate::error::ToolError;
use crate::report::note;
use crate::{acl, quota};
use history::{History, hash};

/// The key for the text of a rule.
const RULE: &str = "rule";

/// The values that a file contained when it was applied to a cluster.
#[derive(Clone, Debug, Default, PartialEq, Hash, Serialize, Deserialize)]
pub struct State {
    cluster_id: String,
    /// The values of each entry, keyed by the name under which the command's output shows the entry.
    entries: BTreeMap<String, Configs>,
    /// The ids of the file's topics, by the names of their entries.
    #[serde(default)]
    topic_ids: BTreeMap<String, String>,
    /// The revision of the history after the run.
    #[serde(default)]
    revision: u64,
    /// The history, if it is kept in this file. `None` if the cluster keeps it.
    #[serde(skip_serializing_if = "Option::is_none")]
    history: Option<History>,
}

impl State {
    pub fn of(file: &File) -> Self {
        let mut entries = BTreeMap::new();
        for (resource, declared) in &file.resources {
            let values = declared.configs.iter().map(|(key, (_, value))| (key.clone(), value.clone()));
            entries.insert(resource.to_string(), values.collect_map());
        }
        for (entity, (_, limits)) in &file.quotas {
            let values = limits.iter().map(|(key, limit)| (key.clone(), limit.to_string()));
            entries.insert(quota_name(entity), values.collect_map());
        }
        entries.extend(file.acls.keys().map(|acl| (acl_name(acl), Configs::new())));
        for (name, (_, rule)) in &file.rules {
            entries.insert(rule_name(name), [(RULE.to_owned(), rule.to_string())].collect_map());
        }
        Self { entries, ..Self::default() }
    }

    /// Notes the ids that the file's topics have now.
    pub async fn read_topic_ids(&mut self, cluster: &mut Cluster) -> Result<(), ToolError> {
        for topic in leaders::topics(cluster, &[]).await? {
            let entry = Resource::topic(leaders::name(&topic).as_ref()).to_string();
            if self.entries.contains_key(&entry) {
                self.topic_ids.insert(entry, topic.topic_id.to_string());
            }
        }
        Ok(())
    }

    /// Fills in the topic ids that this state lacks, from the ids in `present`. This assumes that those topics have not
    /// been deleted and created again since the state was written.
    fn add_missing_topic_ids(&mut self, present: &Self) {
        for (entry, id) in &present.topic_ids {
            self.topic_ids.entry(entry.clone()).or_insert_with(|| id.clone());
        }
    }

    /// Returns the state of the last run against the same cluster, if any.
    pub fn previous(&self, path: &Path) -> Option<Self> {
        let parsed = match host::fs::read(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return None,
            Err(error) => Err(error.to_string()),
            Ok(bytes) => serde_json::from_slice::<Self>(&bytes).map_err(|error| error.to_string()),
        };
        match parsed {
            Ok(previous) if previous.cluster_id == self.cluster_id => Some(previous),
            Ok(_) => None,
            Err(reason) => {
                note(format!("warning: {} is ignored, as it cannot be read: {reason}", path.display()));
                None
            }
        }
    }

    /// Writes the state to `path`. A failure is only a warning, because a node must be able to start on a full disk.
    pub fn write(&self, path: &Path) {
        if let Err(error) = host::fs::write_atomically(path, &serde_json::to_vec_pretty(self).unwrap_or_default()) {
            note(format!(
                "warning: {} cannot be written, so the next run repeats these edits: {error}",
                path.display()
            ));
        }
    }

    /// Returns an `[entry, key, value]` triple for each value in the file. An entry without values, such as an ACL,
    /// yields one triple with an empty key and value.
    fn triples(&self) -> impl Iterator<Item = [&str; 3]> {
        self.entries.iter().flat_map(|(entry, values)| {
            let pairs = values.iter().map(|(key, value)| [entry.as_str(), key, value]);
            pairs.chain(values.is_empty().then_some([entry.as_str(), "", ""]))
        })
    }

    fn value(&self, entry: &str, key: &str) -> Option<&str> {
        let values = self.entries.get(entry)?;
        if values.is_empty() && key.is_empty() {
            return Some("");
        }
        values.get(key).map(String::as_str)
    }

    fn version(&self) -> u64 {
        hash(self.triples().flatten())
    }

    /// Returns the hash that identifies a key of an entry. The hash includes the topic id, so a topic that was deleted
    /// and created again has different hashes.
    fn hash_of_key(&self, entry: &str, key: &str) -> u64 {
        hash([entry, self.topic_ids.get(entry).map_or("", String::as_str), key])
    }
}

fn quota_name(entity: &quota::Entity) -> String {
    format!("quotas of {}", quota::describe(entity))
}

fn acl_name(acl: &model::acl::Acl) -> String {
    format!("acl {}", acl::describe(acl))
}

fn rule_name(name: &str) -> String {
    format!("rule {name}")
}
