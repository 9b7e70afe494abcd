//! Decides which values of its file a start applies. Does no I/O.
//!
//! A start must never delete records that an operator wants to keep. Its file may be of any age, and anybody may have
//! changed the cluster. So it makes a topic keep less only if both of these hold:
//!
//! 1. The edit is new to the cluster. Otherwise it may have been applied, and then reverted.
//! 2. The cluster has the value that a file has set last, or none if no file has set one. Otherwise an operator has
//!    chosen that value, perhaps after the edit was written.
//!
//! An ACL that allows is added only the first time that a file has it. If it is missing later, it was revoked.

use std::collections::{BTreeMap, BTreeSet};

use sorting::Collect as _;

use super::history::{History, UNSET, hash};
use super::{RULE, State};
use crate::apply::current::OwnConfigs;
use crate::apply::keys;
use crate::configs::{Configs, Resource};

/// What a value of the file is to the cluster.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Edit {
    /// This node or the cluster had it last, or the file is known to be outdated.
    None,
    /// A file has had it before, and this node may only be late.
    Repeated,
    /// A file has had it before, but not since this node's last start, which had the newest value.
    Rollback,
    /// No file has had it.
    First,
}

impl Edit {
    fn is_new(self) -> bool {
        matches!(self, Self::First | Self::Rollback)
    }
}

/// Why a value of the file is not applied.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Reason {
    NotEdited,
    MayDelete,
    MayWeaken,
    Revoked,
}

/// What edits do to the records of topics.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Loss {
    None,
    /// A topic keeps less, but has nothing to lose yet.
    Later,
    /// Also if that cannot be found out.
    Now,
}

/// Who else may apply the file.
#[derive(Clone, Copy, Debug, PartialEq, Hash)]
pub enum Sharing {
    /// `--state` alone, which is for one machine.
    Off,
    OneBroker,
    SeveralBrokers,
}

/// One run with `--state`.
pub struct Start {
    file: State,
    /// The file of this node's last start.
    own: Option<State>,
    /// The cluster's, if nodes record their starts there; otherwise this node's.
    history: History,
    /// What the cluster has recorded, if `history` is this node's.
    by_others: History,
    /// False if the file may be of any age, or other nodes may have applied files without a record.
    knows_all_starts: bool,
    is_older_version: bool,
    /// True if the file is not the newest, and this node is not rolling back from the newest.
    is_outdated: bool,
    /// The keys whose values are not applied.
    held: BTreeSet<u64>,
    /// The keys of retention that an operator has changed.
    overridden: BTreeSet<u64>,
}

impl Start {
    pub fn new(file: State, mut own: Option<State>, of_cluster: History, sharing: Sharing) -> Self {
        if let Some(own) = &mut own {
            own.add_missing_topic_ids(&file);
        }
        let is_shared = sharing != Sharing::Off && of_cluster.newest_version().is_some();
        let knows_all_starts = own.is_some() && (is_shared || sharing != Sharing::SeveralBrokers);
        let mut history = of_cluster;
        let mut by_others = History::default();
        if !is_shared {
            by_others = std::mem::take(&mut history);
            if let Some(own) = &mut own {
                history = own.history.take().unwrap_or_else(|| History::of(own));
            }
            if sharing != Sharing::Off {
                history.add_missing(&by_others);
            }
        }
        let version = file.version();
        let own_version = own.as_ref().map(State::version);
        let is_older_version = history.is_older_version(version);
        let is_known = is_older_version || own_version == Some(version);
        let is_outdated = is_known && own_version != history.newest_version();
        Self {
            file,
            own,
            history,
            by_others,
            knows_all_starts,
            is_older_version,
            is_outdated,
            held: BTreeSet::new(),
            overridden: BTreeSet::new(),
        }
    }

    /// Returns a value of this node's last file. That was never applied to a topic which was created again since.
    fn own_value(&self, entry: &str, key: &str) -> Option<&str> {
        let own = self.own.as_ref()?;
        if own.topic_ids.get(entry) != self.file.topic_ids.get(entry) {
            return None;
        }
        own.value(entry, key)
    }

    /// Returns true if this node's last file has said what the last of all files has.
    fn was_up_to_date(&self, entry: &str, key: &str) -> bool {
        let own = self.own_value(entry, key).map(|value| hash([value]));
        self.own.is_some() && own == self.history.last_said(self.file.hash_of_key(entry, key))
    }

    fn edit(&self, entry: &str, key: &str) -> Edit {
        let Some(text) = self.file.value(entry, key) else { return Edit::None };
        let own = self.own_value(entry, key);
        if own == Some(text) {
            return Edit::None;
        }
        let id = self.file.hash_of_key(entry, key);
        let value = hash([text]);
        if self.history.last_said(id) == Some(value) {
            return Edit::None;
        }
        let was_up_to_date = self.was_up_to_date(entry, key);
        // The newest version may be that of another file, which must not hide a rollback of this one.
        let leaves_newest_value = own.is_some() && was_up_to_date;
        if self.is_outdated && !leaves_newest_value {
            return Edit::None;
        }
        if self.by_others.last_said(id) == Some(value) {
            return Edit::Repeated;
        }
        let replaced_at = self.history.replaced_at(id, value);
        if replaced_at.is_none() && !self.is_older_version && self.by_others.replaced_at(id, value).is_none() {
            return Edit::First;
        }
        let last_start = self.own.as_ref().map(|own| own.revision);
        if was_up_to_date && replaced_at <= last_start {
            Edit::Rollback
        } else if self.history.is_replaced_by_hand(id, value) {
            Edit::None
        } else {
            Edit::Repeated
        }
    }

    pub fn is_edited(&self, entry: &str, key: &str) -> bool {
        self.edit(entry, key) != Edit::None
    }

    /// Returns true if the cluster has the value that a file has set last, or has said last.
    fn is_untouched(&self, resource: &Resource, key: &str, present: &OwnConfigs) -> bool {
        let entry = resource.to_string();
        let id = self.file.hash_of_key(&entry, key);
        let own = self.own_value(&entry, key);
        let set = self.history.last_set(id).or(own.map(|own| hash([own]))).unwrap_or(UNSET);
        let is_last = |text: &str| hash([text]) == set || Some(hash([text])) == self.history.last_said(id);
        match present.get(key) {
            None => set == UNSET,
            Some(None) => false,
            // A broker may spell a value in another way than the file.
            Some(Some(text)) => {
                is_last(text) || own.is_some_and(|own| is_last(own) && keys::is_same(resource, key, own, text))
            }
        }
    }

    /// Returns the file's values that the cluster lacks.
    fn differences(&self, resource: &Resource, present: &OwnConfigs) -> Configs {
        let mut wanted = self.file.entries.get(&resource.to_string()).cloned().unwrap_or_default();
        wanted.retain(|key, value| match present.get(key) {
            Some(Some(present)) => !keys::is_same(resource, key, present, value),
            _ => true,
        });
        wanted
    }

    /// Returns the edits whose [`Loss`] must be known for [`Start::hold_configs`]; none if any loss is allowed.
    pub fn edits_to_forecast(&self, resource: &Resource, present: &OwnConfigs) -> Configs {
        let edits = self.edits_of_retention(resource, present);
        let is_safe = edits.iter().all(|(key, new)| self.may_change_retention(resource, key, new, present, Loss::Now));
        if is_safe { Configs::new() } else { edits }
    }

    fn edits_of_retention(&self, resource: &Resource, present: &OwnConfigs) -> Configs {
        let mut edits = self.differences(resource, present);
        edits.retain(|key, _| self.is_edited(&resource.to_string(), key) && keys::decides_retention(key));
        edits
    }

    fn may_change_retention(
        &self,
        resource: &Resource,
        key: &str,
        new: &str,
        present: &OwnConfigs,
        loss: Loss,
    ) -> bool {
        let old = present.get(key).and_then(Option::as_deref);
        if loss == Loss::None && !keys::may_lower_limit(key, old, new) {
            return true;
        }
        let is_new = self.edit(&resource.to_string(), key).is_new();
        let is_untouched = self.is_untouched(resource, key, present);
        if !is_new || !is_untouched {
            return false;
        }
        // Without a record of all starts, the edit only seems new. That is enough for a topic that a client has created
        // just before the first start.
        self.knows_all_starts || (old.is_none() && loss != Loss::Now)
    }

    fn may_weaken(&self, entry: &str, key: &str) -> bool {
        self.knows_all_starts && self.edit(entry, key).is_new()
    }

    /// Returns the keys of an existing resource that keep their value, although the file has another.
    pub fn hold_configs(&mut self, resource: &Resource, present: &OwnConfigs, loss: Loss) -> BTreeMap<String, Reason> {
        let entry = resource.to_string();
        let retention = self.edits_of_retention(resource, present);
        // A part of a new retention may delete what the whole keeps, so all of it is applied, or none.
        let is_safe = retention.iter().all(|(key, new)| self.may_change_retention(resource, key, new, present, loss));
        let mut held = BTreeMap::new();
        for (key, new) in self.differences(resource, present) {
            let old = present.get(&key).and_then(Option::as_deref);
            let reason = if !self.is_edited(&entry, &key) {
                Reason::NotEdited
            } else if !is_safe && retention.contains_key(&key) {
                Reason::MayDelete
            } else if keys::lowers_min_isr(&key, old, &new) && !self.may_weaken(&entry, &key) {
                Reason::MayWeaken
            } else {
                continue;
            };
            self.held.insert(self.file.hash_of_key(&entry, &key));
            held.insert(key, reason);
        }
        for key in self.file.entries.get(&entry).into_iter().flat_map(Configs::keys) {
            if keys::decides_retention(key) && !self.is_untouched(resource, key, present) {
                self.overridden.insert(self.file.hash_of_key(&entry, key));
            }
        }
        held
    }

    /// Returns why an ACL that the cluster lacks is not added. One that denies exposes nothing if it comes back.
    pub fn hold_acl(&self, entry: &str, denies: bool) -> Option<Reason> {
        match self.edit(entry, "") {
            Edit::None => Some(Reason::NotEdited),
            Edit::Repeated | Edit::Rollback if !denies => Some(Reason::Revoked),
            _ => None,
        }
    }

    /// Returns why a rule keeps the text `stored`, although the file has another.
    pub fn hold_rule(&mut self, entry: &str, stored: Option<&str>) -> Option<Reason> {
        if !self.is_edited(entry, RULE) {
            return Some(Reason::NotEdited);
        }
        if stored.is_none() || stored == self.own_value(entry, RULE) || self.may_weaken(entry, RULE) {
            return None;
        }
        self.held.insert(self.file.hash_of_key(entry, RULE));
        Some(Reason::MayWeaken)
    }

    /// Returns the node's state and the history once the file is applied. `topic_ids` has those of the new topics too.
    pub fn finish(self, topic_ids: BTreeMap<String, String>) -> (State, History) {
        let mut history = self.history.clone();
        let mut state = self.file.clone();
        for (entry, id) in topic_ids {
            state.topic_ids.entry(entry).or_insert(id);
        }
        let mut is_newest = !self.is_outdated;
        for [entry, key, value] in state.triples() {
            let is_created = state.topic_ids.get(entry) != self.file.topic_ids.get(entry);
            if is_created {
                history.set(state.hash_of_key(entry, key), hash([value]));
            } else if self.is_edited(entry, key) {
                self.record_edit(&mut history, entry, key, hash([value]));
                is_newest = true;
            }
        }
        if is_newest {
            self.record_version(&mut history, &state);
        }
        history.limit();
        state.revision = history.revision();
        (state, history)
    }

    fn record_edit(&self, history: &mut History, entry: &str, key: &str, value: u64) {
        let id = self.file.hash_of_key(entry, key);
        if self.held.contains(&id) {
            history.say_without_setting(id, Some(value));
        } else {
            history.set(id, value);
        }
        // A late node goes on to the value that the operator has overridden, which must not pass for a rollback.
        if self.overridden.contains(&id)
            && !(self.was_up_to_date(entry, key) && self.edit(entry, key).is_new())
            && let Some(overridden) = self.history.last_said(id)
        {
            history.forbid_rollback(id, overridden);
        }
    }

    /// Makes `state` the newest version. The keys of other files stay.
    fn record_version(&self, history: &mut History, state: &State) {
        let values = state.triples().map(|[entry, key, value]| (state.hash_of_key(entry, key), value)).collect_map();
        if let Some(own) = &self.own {
            for [entry, key, _] in own.triples() {
                let id = own.hash_of_key(entry, key);
                let topic_id = state.topic_ids.get(entry);
                if topic_id.is_some() && topic_id != own.topic_ids.get(entry) {
                    history.forget(id);
                } else if !values.contains_key(&id) {
                    history.say_without_setting(id, None);
                }
            }
            history.add_version(own.version());
        }
        for (id, value) in values {
            history.confirm(id, hash([value]));
        }
        history.add_version(state.version());
    }
}
