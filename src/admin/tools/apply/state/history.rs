//! The history of the files that nodes or operators have applied to a cluster.
//!
//! A file has *said* a value if it contained the value. It has *set* the value if the cluster also received it.
//!
//! The history holds only hashes. Release 0.4.0 reads and writes `versions` and `values`, so their meaning must not
//! change.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use sorting::Order as _;

use super::State;

const MAX_VERSIONS: usize = 100;
const MAX_CHANGED_KEYS: usize = 10_000;
const MAX_VALUES_PER_KEY: usize = 20;

/// Stands for the hash of a value that is not set.
pub const UNSET: u64 = 0;
/// A revision that no node ever reaches.
const NEVER: u64 = u64::MAX;

#[derive(Clone, Debug, Default, PartialEq, Hash, Serialize, Deserialize)]
pub struct History {
    /// The hashes of the files that nodes have applied at their start, oldest first. This must stay the first field: a
    /// broker finds out whether the list is empty by comparing the start of the JSON text with
    /// [`config::APPLIED_ONLY_BY_HAND`].
    versions: Vec<u64>,
    /// For each key, the value that a file has said last.
    values: BTreeMap<u64, u64>,
    /// Increases each time a value is replaced.
    #[serde(default)]
    revision: u64,
    /// The earlier values of keys. Has only the keys whose first value was replaced or held back.
    #[serde(default)]
    past: BTreeMap<u64, Past>,
}

#[derive(Clone, Debug, Default, PartialEq, Hash, Serialize, Deserialize)]
struct Past {
    /// The last value from a file that was actually applied to the cluster. Present only if a newer file has a
    /// different value, which was not applied.
    #[serde(skip_serializing_if = "Option::is_none")]
    set: Option<u64>,
    /// The value that a manual run of `ottla apply` has replaced. It is remembered for as long as the files that nodes
    /// apply at their start may still contain it.
    #[serde(skip_serializing_if = "Option::is_none")]
    before_hand: Option<u64>,
    /// The values that commands such as `ottla config set` have replaced. `ottla export` may have copied any of these
    /// values into a file, where it must not count as a new edit.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    before_commands: BTreeSet<u64>,
    /// The earlier values, each with the revision in which it was replaced.
    replaced: BTreeMap<u64, u64>,
}

/// FNV-1a, cut to 48 bits. The result is stored, so it must never change.
pub fn hash<'a>(texts: impl IntoIterator<Item = &'a str>) -> u64 {
    let mut hash: u64 = 0xcbf2_9ce4_8422_2325;
    for text in texts {
        for bytes in [text.as_bytes(), &[0xff]] {
            for byte in bytes {
                hash = (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
            }
        }
    }
    hash >> 16
}

impl History {
    /// Returns the history in which only this file was applied.
    pub fn of(file: &State) -> Self {
        let mut history = Self::default();
        history.set_all(file);
        history.add_version(file.version());
        history
    }

    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Returns the hash of the newest file that a node has applied at its start; `None` if no node has recorded one.
    pub fn newest_version(&self) -> Option<u64> {
        self.versions.last().copied()
    }

    pub fn is_older_version(&self, version: u64) -> bool {
        self.versions.contains(&version) && self.newest_version() != Some(version)
    }

    pub fn add_version(&mut self, version: u64) {
        self.versions.retain(|known| *known != version);
        self.versions.push(version);
        self.versions.drain(..self.versions.len().saturating_sub(MAX_VERSIONS));
    }

    pub fn last_said(&self, key: u64) -> Option<u64> {
        self.values.get(&key).copied()
    }

    pub fn last_set(&self, key: u64) -> Option<u64> {
        self.past.get(&key).and_then(|past| past.set).or(self.last_said(key))
    }

    /// Returns the revision in which a value was replaced, or `None` if no replacement of that value is recorded.
    pub fn replaced_at(&self, key: u64, value: u64) -> Option<u64> {
        self.past.get(&key)?.replaced.get(&value).copied()
    }

    pub fn is_replaced_by_hand(&self, key: u64, value: u64) -> bool {
        self.past.get(&key).is_some_and(|past| past.before_hand == Some(value) || past.before_commands.contains(&value))
    }

    /// Records that a file has said a value, and that the cluster has received it.
    pub fn set(&mut self, key: u64, value: u64) {
        self.say(key, Some(value));
        if let Some(past) = self.past.get_mut(&key) {
            past.set = None;
        }
    }

    /// Records a manual run of `ottla apply`, which says and sets all values of `file`.
    pub fn set_all(&mut self, file: &State) {
        for [entry, key, value] in file.triples() {
            let key = file.hash_of_key(entry, key);
            let value = hash([value]);
            if self.last_said(key) != Some(value) {
                self.note_before_hand(key);
            }
            self.set(key, value);
        }
    }

    fn note_before_hand(&mut self, key: u64) {
        if let Some(old) = self.last_said(key) {
            self.past.entry(key).or_default().before_hand.get_or_insert(old);
        }
    }

    /// Records that a file has another value, or lacks the key, while the cluster keeps its current value.
    pub fn say_without_setting(&mut self, key: u64, value: Option<u64>) {
        let set = self.last_set(key).unwrap_or(UNSET);
        self.say(key, value);
        self.past.entry(key).or_default().set = Some(set);
    }

    /// Records a value of the nodes' newest file, whether or not it is an edit.
    pub fn confirm(&mut self, key: u64, value: u64) {
        if self.is_replaced_by_hand(key, value) && self.last_said(key) != Some(value) {
            return;
        }
        self.values.entry(key).or_insert(value);
        if let Some(past) = self.past.get_mut(&key) {
            past.before_hand = None;
            past.before_commands.clear();
        }
    }

    /// Records that `--prune` has removed a value.
    pub fn prune(&mut self, key: u64, value: u64) {
        self.note_before_hand(key);
        self.values.entry(key).or_insert(value);
        self.say(key, None);
        self.past.entry(key).or_default().set = Some(UNSET);
    }

    /// Records that a command such as `ottla config set` has replaced or removed the value `old`. The command's new
    /// value is not recorded. So a later run of `ottla apply --state` sees that no file has set that value, and treats
    /// it as an operator's choice.
    pub fn replace_by_command(&mut self, key: u64, old: u64) {
        // `old` is recorded so that a file that contains it does not count as edited. If `old` is already the newest
        // value from a file, that holds anyway.
        if self.last_said(key) == Some(old) {
            return;
        }
        self.revision = self.revision.saturating_add(1);
        let past = self.past.entry(key).or_default();
        let replaced_at = past.replaced.entry(old).or_default();
        *replaced_at = self.revision.max(*replaced_at);
        past.before_commands.insert(old);
    }

    /// Keeps a return to this earlier value from counting as a rollback.
    pub fn forbid_rollback(&mut self, key: u64, value: u64) {
        self.past.entry(key).or_default().replaced.insert(value, NEVER);
    }

    pub fn forget(&mut self, key: u64) {
        self.values.remove(&key);
        self.past.remove(&key);
    }

    /// Adds the keys that only `other` has.
    pub fn add_missing(&mut self, other: &Self) {
        for (key, value) in &other.values {
            if self.last_set(*key).is_none() {
                self.values.insert(*key, *value);
            }
        }
        for (key, past) in &other.past {
            self.past.entry(*key).or_insert_with(|| past.clone());
        }
        self.revision = self.revision.max(other.revision);
    }

    /// Forgets the oldest changes beyond the limits.
    pub fn limit(&mut self) {
        for past in self.past.values_mut() {
            keep_newest(&mut past.replaced, MAX_VALUES_PER_KEY, |revision| *revision);
            past.before_commands.retain(|value| past.replaced.contains_key(value));
        }
        keep_newest(&mut self.past, MAX_CHANGED_KEYS, |past| past.replaced.values().copied().max().unwrap_or(0));
    }

    fn say(&mut self, key: u64, value: Option<u64>) {
        let old = match value {
            Some(value) => self.values.insert(key, value),
            None => self.values.remove(&key),
        };
        if let Some(old) = old
            && Some(old) != value
        {
            self.revision = self.revision.saturating_add(1);
            self.past.entry(key).or_default().replaced.insert(old, self.revision);
        }
    }
}

fn keep_newest<T>(map: &mut BTreeMap<u64, T>, count: usize, revision: fn(&T) -> u64) {
    if map.len() <= count {
        return;
    }
    let mut by_age = Vec::from_iter(map.iter().map(|(key, value)| (revision(value), *key)));
    by_age.order();
    for (_, key) in &by_age[..by_age.len() - count] {
        map.remove(key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_can_tell_whether_a_node_has_applied_a_file() {
        let is_by_hand = |it: &History| serde_json::to_string(it).unwrap().starts_with(config::APPLIED_ONLY_BY_HAND);
        let mut history = History::default();
        history.set(1, 2);
        assert!(is_by_hand(&history));
        history.add_version(3);
        assert!(!is_by_hand(&history));
    }

    #[test]
    fn the_oldest_changes_are_forgotten_first() {
        let mut history = History::default();
        let oldest = MAX_CHANGED_KEYS as u64;
        for key in (0..=oldest).rev() {
            history.prune(key, 1);
        }
        for value in 2..=MAX_VALUES_PER_KEY as u64 + 2 {
            history.set(0, value);
        }
        history.limit();
        assert!(history.replaced_at(oldest, 1).is_none() && history.replaced_at(oldest - 1, 1).is_some());
        assert!(history.replaced_at(0, 1).is_none() && history.replaced_at(0, 2).is_some());
    }
}
