//! Housekeeping records, which keep the compaction of `_schemas` from changing the state.
//!
//! Compaction could do harm in two ways:
//!
//! - After a permanent delete, it removes the last record that mentions an id, so the id could be given out again. We
//!   therefore store the highest ids in a record of their own.
//! - A tombstone removes only the records whose key has exactly the same bytes. If another registry has spelled the
//!   same key differently, the deleted value would stay in the topic. We therefore write a tombstone for each such
//!   spelling.

use serde_json::{Value, json};

use crate::content::int;
use crate::ids::Ids;
use crate::index::Map;
use crate::record::Key;
use crate::{Object, Record, State, Subject};

/// The maximum number of keys whose other spellings are deleted in one batch.
const MAX_LEFTOVERS: usize = 500;

#[derive(Clone, Default)]
pub(crate) struct Upkeep {
    pub(crate) ids: Ids,
    /// The highest ids according to the topic's record of highest ids.
    stored_ids: Map<Subject, i32>,
    /// For each key, the spellings that have a value in the topic and differ from [`Key::encode`]'s.
    spellings: Map<Key, Vec<Vec<u8>>>,
    /// The keys in `spellings` that have been deleted. Their other spellings still need tombstones.
    leftovers: rpds::RedBlackTreeSetSync<Key>,
    /// The versions that a CLEAR_SUBJECT has removed, and that have no tombstone yet.
    cleared: rpds::RedBlackTreeSetSync<Key>,
}

impl Upkeep {
    pub(crate) fn read_highest_ids(&mut self, members: &Object) -> Option<()> {
        self.forget_stored_ids();
        for (name, id) in members.get("highestIds")?.as_object()? {
            let (context, id) = (Subject::of_context(name), int(id)?);
            self.ids.note(&context, id);
            self.stored_ids.insert_mut(context, id);
        }
        Some(())
    }

    pub(crate) fn has_stored_ids(&self) -> bool {
        !self.stored_ids.is_empty()
    }

    pub(crate) fn forget_stored_ids(&mut self) {
        self.stored_ids = Map::default();
    }

    pub(crate) fn only_ids(&self) -> Self {
        Self { ids: self.ids.for_replay(), ..Self::default() }
    }

    pub(crate) fn note_cleared(&mut self, key: Key) {
        self.cleared.insert_mut(key);
    }

    pub(crate) fn note_spelling(&mut self, key: &Key, bytes: &[u8], has_value: bool) {
        self.cleared.remove_mut(key);
        if key.encode() != bytes {
            let mut spellings = self.spellings.get(key).cloned().unwrap_or_default();
            spellings.retain(|spelling| spelling != bytes);
            spellings.extend(has_value.then(|| bytes.to_vec()));
            if spellings.is_empty() {
                self.spellings.remove_mut(key);
            } else {
                self.spellings.insert_mut(key.clone(), spellings);
            }
        }
        if !has_value && self.spellings.contains_key(key) {
            self.leftovers.insert_mut(key.clone());
        } else {
            self.leftovers.remove_mut(key);
        }
    }
}

impl State {
    /// Returns the housekeeping records that are due. No request asks for them, and they do not change any answer.
    pub fn upkeep(&self) -> Vec<Record> {
        let Upkeep { ids, stored_ids, spellings, leftovers, cleared } = &self.upkeep;
        let keys = leftovers.iter().take(MAX_LEFTOVERS).filter_map(|key| spellings.get(key)).flatten();
        let mut records = Vec::from_iter(keys.map(|key| Record { key: key.clone(), value: None }));
        records.extend(cleared.iter().take(MAX_LEFTOVERS).map(Key::tombstone));
        let is_kept =
            |(context, id)| stored_ids.get(context) == Some(id) || self.with_id(context, *id).next().is_some();
        if !ids.ever.iter().all(is_kept) {
            records.push(self.highest_ids());
        }
        records
    }

    /// Returns the record that stores the highest id of each context, so that no id is given out again.
    pub fn highest_ids(&self) -> Record {
        let ids: Value = self.upkeep.ids.ever.iter().map(|(context, id)| (context.context_name(), *id)).collect();
        Key::HighestIds.with(json!({"highestIds": ids}))
    }
}
