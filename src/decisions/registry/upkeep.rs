//! The records that keep compaction from changing the state.
//!
//! After a permanent delete, compaction removes the last trace of an id, so the highest ids get a record of their own.
//! And a tombstone removes only the records whose key has the same bytes, so each older spelling gets one too.

use serde_json::{Value, json};

use crate::content::int;
use crate::index::Map;
use crate::record::Key;
use crate::{Object, Record, State, Subject};

/// The number of keys whose older spellings one batch deletes.
const MAX_LEFTOVERS: usize = 500;

#[derive(Clone, Default)]
pub(crate) struct Upkeep {
    /// The highest id that each context has ever had.
    highest_ids: Map<Subject, i32>,
    /// What the topic says of them.
    stored_ids: Map<Subject, i32>,
    /// The spellings, other than [`Key::encode`]'s, that have a value in the topic.
    spellings: Map<Key, Vec<Vec<u8>>>,
    /// The deleted keys among them.
    leftovers: rpds::RedBlackTreeSetSync<Key>,
    /// The versions that a CLEAR_SUBJECT has removed, and that have no tombstone yet.
    cleared: rpds::RedBlackTreeSetSync<Key>,
}

impl Upkeep {
    pub(crate) fn highest_id(&self, context: &Subject) -> i32 {
        self.highest_ids.get(context).copied().unwrap_or(0)
    }

    /// Returns the number of contexts that have ever had an id.
    pub(crate) fn context_count(&self) -> usize {
        self.highest_ids.size()
    }

    pub(crate) fn note_id(&mut self, context: &Subject, id: i32) {
        if id > self.highest_id(context) {
            self.highest_ids.insert_mut(context.clone(), id);
        }
    }

    pub(crate) fn read_highest_ids(&mut self, members: &Object) -> Option<()> {
        self.forget_stored_ids();
        for (name, id) in members.get("highestIds")?.as_object()? {
            let (context, id) = (Subject::of_context(name), int(id)?);
            self.note_id(&context, id);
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
        Self { highest_ids: self.highest_ids.clone(), ..Self::default() }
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
    /// Returns records that are due although no request asks for them. They change no answer.
    pub fn upkeep(&self) -> Vec<Record> {
        let Upkeep { highest_ids, stored_ids, spellings, leftovers, cleared } = &self.upkeep;
        let keys = leftovers.iter().take(MAX_LEFTOVERS).filter_map(|key| spellings.get(key)).flatten();
        let mut records = Vec::from_iter(keys.map(|key| Record { key: key.clone(), value: None }));
        records.extend(cleared.iter().take(MAX_LEFTOVERS).map(Key::tombstone));
        let is_kept =
            |(context, id)| stored_ids.get(context) == Some(id) || self.with_id(context, *id).next().is_some();
        if !highest_ids.iter().all(is_kept) {
            records.push(self.highest_ids());
        }
        records
    }

    /// Returns the record that keeps all ids of this state taken.
    pub fn highest_ids(&self) -> Record {
        let ids: Value = self.upkeep.highest_ids.iter().map(|(context, id)| (context.context_name(), *id)).collect();
        Key::HighestIds.with(json!({"highestIds": ids}))
    }
}
