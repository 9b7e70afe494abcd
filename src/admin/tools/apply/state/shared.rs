//! `--shared-state`: the cluster remembers what was applied, so that an edit takes effect once, whichever node has it
//! first.
//!
//! Nodes with older and newer files run side by side during a rollout. So the cluster also remembers the last versions
//! of the file. A return to one of them counts only on a node that has had the newest.
//!
//! Only hashes are stored, among the defaults of all brokers.

use std::collections::{BTreeMap, BTreeSet};

use client::cluster::Cluster;
use config::APPLIED_PREFIX;
use serde::{Deserialize, Serialize};
use sorting::Collect as _;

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

    /// Returns true if a key's last value on this node is also the last that any node has applied.
    fn agrees(&self, file: &State, own: &State, entry: &str, key: &str) -> bool {
        let last = self.values.get(&file.hash_of_key(entry, key)).copied();
        !self.versions.is_empty() && last == own.value(entry, key).map(|value| hash([value]))
    }

    /// Returns the entries, keys and values that are new both to this node and to the cluster.
    fn edits<'a>(&self, file: &'a State, own: Option<&State>) -> BTreeSet<[&'a str; 3]> {
        let is_outdated = self.is_outdated(file, own);
        let had = own.iter().flat_map(|own| own.triples()).collect_set();
        let is_edit = |&[entry, key, value]: &[&str; 3]| {
            let is_applied = self.values.get(&file.hash_of_key(entry, key)) == Some(&hash([value]));
            let is_rollback =
                own.is_some_and(|own| own.value(entry, key).is_some() && self.agrees(file, own, entry, key));
            !is_applied && !had.contains(&[entry, key, value]) && (!is_outdated || is_rollback)
        };
        file.triples().filter(is_edit).collect_set()
    }

    /// Returns what counts as applied already.
    pub fn applied(&self, file: &State, own: Option<&State>) -> State {
        let edits = self.edits(file, own);
        let mut applied = own.cloned().unwrap_or_default();
        for [entry, key, value] in file.triples().filter(|triple| !edits.contains(triple)) {
            applied.entries.entry(entry.to_owned()).or_default().insert(key.to_owned(), value.to_owned());
        }
        let new = edits.into_iter().filter(|[entry, key, _]| own.is_some_and(|own| self.agrees(file, own, entry, key)));
        let new_edits = Some(new.map(|[entry, key, _]| (entry.to_owned(), key.to_owned())).collect_set());
        State { new_edits, is_of_new_node: own.is_none(), ..applied }
    }

    /// Returns the state once `file` is applied. It keeps the keys of other files.
    pub fn after(&self, file: &State, own: Option<&State>) -> Self {
        let mut next = self.clone();
        let edits = self.edits(file, own);
        if edits.is_empty() && self.is_outdated(file, own) {
            return next;
        }
        let kept = file.triples().map(|[entry, key, _]| file.hash_of_key(entry, key)).collect_set();
        let had = own.iter().flat_map(|own| own.triples().map(|[entry, key, _]| own.hash_of_key(entry, key)));
        for removed in had.filter(|key| !kept.contains(key)) {
            next.values.remove(&removed);
        }
        for [entry, key, value] in file.triples() {
            let last = next.values.entry(file.hash_of_key(entry, key)).or_insert(hash([value]));
            if edits.contains(&[entry, key, value]) {
                *last = hash([value]);
            }
        }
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

    fn file(topics: &[(&str, &str)]) -> State {
        let entry = |&(topic, value): &(&str, &str)| (topic.into(), [("k".into(), value.into())].into());
        State { entries: topics.iter().map(entry).collect_map(), ..State::default() }
    }

    #[test]
    fn only_a_node_that_has_had_the_last_value_is_sure_of_an_edit() {
        let [week, hour, day] = ["7d", "1h", "1d"].map(|value| file(&[("t", value)]));
        let is_sure = |shared: &Shared, own| shared.applied(&hour, own).is_newer("t", "k", true, false);
        let shared = Shared::default().after(&week, None);
        assert!(is_sure(&shared, Some(&week)));
        assert!(!is_sure(&shared, None) && !is_sure(&shared, Some(&day)) && !is_sure(&Shared::default(), Some(&week)));
        let with_more = file(&[("t", "1h"), ("other", "1d")]);
        assert_eq!(shared.applied(&with_more, Some(&hour)).value("t", "k"), Some("1h"), "the node has had it");
        let shared = shared.after(&hour, Some(&week)).after(&file(&[("other", "1d")]), None);
        assert_eq!(shared.applied(&week, Some(&hour)).value("t", "k"), Some("1h"), "another file hides no rollback");
    }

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
            let file = file(&[("t", value)]);
            let applied = shared.applied(&file, nodes.get(node));
            assert_eq!(applied.value("t", "k") != Some(value), is_edit, "step {step}");
            shared = shared.after(&file, nodes.get(node));
            nodes.insert(node, file);
        }
    }
}
