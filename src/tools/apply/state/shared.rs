//! `--shared-state`: the cluster remembers what was applied, so that an edit takes effect once, whichever node has it
//! first.
//!
//! Nodes with older and newer files run side by side during a rollout. So the cluster also remembers the last versions
//! of the file. A return to one of them counts only on a node that has had the newest.
//!
//! Only hashes are stored, among the defaults of all brokers.

use std::collections::BTreeMap;

use client::cluster::Cluster;
use config::APPLIED_PREFIX;
use serde::{Deserialize, Serialize};

use super::State;
use crate::configs::{self, Resource};
use crate::error::ToolError;

/// A config has at most 32,767 bytes.
const PART_BYTES: usize = 32_000;
const MAX_PARTS: usize = 64;
const MAX_VERSIONS: usize = 100;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Shared {
    /// The oldest first.
    versions: Vec<u64>,
    /// The last applied value of each key.
    values: BTreeMap<u64, u64>,
}

/// FNV-1a, cut to 48 bits. The result is stored, so it must never change.
fn hash<'a>(texts: impl IntoIterator<Item = &'a str>) -> u64 {
    let bytes = texts.into_iter().flat_map(|text| text.bytes().chain([0xff]));
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3)) >> 16
}

fn keys() -> Vec<String> {
    (0..MAX_PARTS).map(|part| format!("{APPLIED_PREFIX}{part}")).collect()
}

impl State {
    /// Returns each entry, key and value. An empty key stands for the entry itself.
    fn triples(&self) -> impl Iterator<Item = [&str; 3]> {
        self.entries.iter().flat_map(|(entry, values)| {
            let pairs = values.iter().map(|(key, value)| [entry.as_str(), key, value]);
            pairs.chain(values.is_empty().then_some([entry.as_str(), "", ""]))
        })
    }

    fn version(&self) -> u64 {
        hash(self.triples().flatten())
    }

    /// A topic that was created again has other keys.
    fn hash_of_key(&self, entry: &str, key: &str) -> u64 {
        hash([entry, self.topic_ids.get(entry).map_or("", String::as_str), key])
    }
}

impl Shared {
    pub async fn read(cluster: &mut Cluster) -> Result<Self, ToolError> {
        let keys = keys();
        let names = Vec::from_iter(keys.iter().map(String::as_str));
        let described = configs::describe_all(cluster, &[Resource::broker_defaults()], Some(&names)).await?.concat();
        if described.is_empty() {
            return Ok(Self::default());
        }
        let mut parts = configs::values(described);
        let text = String::from_iter(keys.iter().map_while(|key| parts.remove(key)));
        // Parts of a longer, earlier state may follow.
        Self::deserialize(&mut serde_json::Deserializer::from_str(&text))
            .map_err(|error| ToolError::Usage(format!("{APPLIED_PREFIX}* cannot be read: {error}")))
    }

    pub async fn write(&self, cluster: &mut Cluster) -> Result<(), ToolError> {
        let text = serde_json::to_vec(self).unwrap_or_default();
        if text.len() > MAX_PARTS * PART_BYTES {
            return Err(ToolError::Usage("the file has too many values".to_owned()));
        }
        let parts = text.chunks(PART_BYTES).map(|part| Some(String::from_utf8_lossy(part).into_owned()));
        configs::alter(cluster, &Resource::broker_defaults(), &Vec::from_iter(keys().into_iter().zip(parts)), false)
            .await
    }

    /// Returns true if `file` is not the newest, and no edit either. `own` is what this node has had before.
    fn is_outdated(&self, file: &State, own: Option<&State>) -> bool {
        let Some(newest) = self.versions.last().copied() else { return false };
        let version = file.version();
        let had = own.map(State::version);
        let is_known = had == Some(version) || self.versions.contains(&version);
        is_known && version != newest && had != Some(newest)
    }

    /// Returns what counts as applied already. Where the cluster knows nothing, the node's own state counts.
    pub fn applied(&self, file: &State, own: Option<&State>) -> Option<State> {
        if self.is_outdated(file, own) {
            return Some(file.clone());
        }
        let mut applied = own.cloned();
        applied.iter_mut().for_each(|own| own.forget_recreated(file));
        if self.versions.is_empty() {
            return applied;
        }
        let mut applied = State { is_shared: true, ..applied.unwrap_or_default() };
        for [entry, key, value] in file.triples() {
            let Some(last) = self.values.get(&file.hash_of_key(entry, key)) else { continue };
            let values = applied.entries.entry(entry.to_owned()).or_default();
            if *last == hash([value]) {
                values.insert(key.to_owned(), value.to_owned());
            } else {
                values.remove(key);
            }
        }
        Some(applied)
    }

    /// Returns the state once `file` is applied. It keeps the keys of other files.
    pub fn after(&self, file: &State, own: Option<&State>) -> Self {
        let mut next = self.clone();
        if self.is_outdated(file, own) {
            return next;
        }
        if let Some(own) = own {
            for [entry, key, _] in own.triples() {
                next.values.remove(&own.hash_of_key(entry, key));
            }
        }
        next.values.extend(file.triples().map(|[entry, key, value]| (file.hash_of_key(entry, key), hash([value]))));
        for version in own.into_iter().chain([file]).map(State::version) {
            next.versions.retain(|known| *known != version);
            next.versions.push(version);
        }
        next.versions.drain(..next.versions.len().saturating_sub(MAX_VERSIONS));
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edit_counts_once_in_any_rollout_and_so_does_its_rollback() {
        let mut shared = Shared::default();
        let mut nodes = BTreeMap::new();
        let starts = [
            ("a", "7d", true),
            ("b", "7d", false),
            ("c", "7d", false),
            ("a", "1h", true),
            ("b", "1h", false),
            ("c", "7d", false),
            ("a new disk", "7d", false),
            ("a", "7d", true),
            ("b", "1h", false),
            ("b", "7d", false),
            ("c", "9d", true),
        ];
        for (step, (node, value, is_edit)) in starts.into_iter().enumerate() {
            let file =
                State { entries: [("t".into(), [("k".into(), value.into())].into())].into(), ..State::default() };
            let applied = shared.applied(&file, nodes.get(node)).unwrap_or_default();
            assert_eq!(applied.value("t", "k") != Some(value), is_edit, "step {step}");
            shared = shared.after(&file, nodes.get(node));
            nodes.insert(node, file);
        }
    }
}
