//! Decides which values of its file a *start* applies. A start is one run of `ottla apply --state`, as a node makes
//! when it starts. Does no I/O.
//!
//! A start must never delete records that an operator wants to keep. Yet its file may be of any age, and anybody may
//! have changed the cluster since the file was written. So a start applies only *edits*, the values that the file has
//! changed, and it makes a topic keep fewer records only if both of these hold:
//!
//! 1. The edit is new to the cluster. Otherwise it may have been applied before, and then reverted on purpose.
//! 2. The cluster has the value that a file has set last, or no value if no file has set one. Otherwise an operator has
//!    chosen the present value, perhaps after the edit was written.
//!
//! An allow ACL is added only the first time that a file has it. If the cluster lacks it later, someone has revoked it.
//!
//! To tell an edit from an old value, each node keeps its own last file in a `State`, and the `History` has what the
//! files of all nodes contained. A file has *said* a value if it contained the value, and has *set* it if the cluster
//! also received it.
//!
//! # Example
//!
//! Nodes 1, 2 and 3 run with `--shared-state`. All have started with file A, in which the topic `orders` has a
//! retention of 7 days.
//!
//! 1. At 9:00, node 1 restarts with file B, which says 1 day. No file has said that before (`Edit::First`), and the
//!    cluster still has the 7 days that A set. Both conditions hold, so the retention becomes 1 day.
//! 2. At 10:00, an operator raises it to 30 days with `ottla config set`.
//! 3. At 11:00, node 2 restarts with B. The value differs from that of node 2's last file, but the history shows that a
//!    file has said it last, so it is no edit (`Edit::None`). The 30 days stay, with a warning.
//! 4. At 12:00, node 3 restarts, still with A. Its file has not changed, so the 30 days stay again.
//! 5. At 13:00, node 1 restarts with file C, which says 2 days. This edit is new, but the cluster has 30 days, not the
//!    1 day that a file has set last. The second condition fails, so the 30 days stay, and the warning asks the
//!    operator to apply the file by hand (`Reason::MayDelete`).
//!
//! If node 1 had instead gone back to A at 9:30, that would have been a new edit too (`Edit::Rollback`), and the
//! retention would have returned to 7 days.

use std::collections::{BTreeMap, BTreeSet};

use sorting::Collect as _;

use super::history::{History, UNSET, hash};
use super::{RULE, State};
use crate::apply::current::OwnConfigs;
use crate::apply::keys;
use crate::configs::{Configs, Resource};

/// Whether a value of the file is an edit, and whether the cluster has seen it before.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Edit {
    /// The value does not count as an edit of the file, for one of these reasons: this node's previous file had it too,
    /// it is already the newest value from any node's file, a manual run of `ottla apply` has replaced it, or the whole
    /// file is known to be outdated.
    None,
    /// A file has said the value before. This node may only be late in getting that file.
    Repeated,
    /// A deliberate return to an earlier value, as when the file's retention goes from 7 days to 1 day and back to 7.
    /// It is recognized by two facts: this node's previous file had the newest value (1 day), and no file has had the
    /// earlier value (7 days) since this node last started.
    Rollback,
    /// No file has said the value before.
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
    /// A topic will keep fewer records, but has none that would be deleted yet.
    Later,
    /// Records would be deleted now, or it cannot be found out whether they would.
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
    /// The cluster's history, if nodes record their starts in the cluster. Otherwise this node's own history.
    history: History,
    /// The cluster's history, if `history` is this node's own. Otherwise empty.
    by_others: History,
    /// True if we know which files were applied at all earlier starts of nodes. False if this node has no record of its
    /// own last start, because its file may then be of any age. Also false if other nodes may have applied files
    /// without recording them.
    knows_all_starts: bool,
    is_older_version: bool,
    /// True if this file is old: it has been applied before, and a newer file has been applied since. The exception is
    /// a node that applied the newest file at its own last start. For that node, a return to an old file is a
    /// deliberate rollback, so this is false.
    is_outdated: bool,
    /// The keys whose values are not applied.
    held: BTreeSet<u64>,
    /// The retention keys whose values an operator has changed by other means than a file.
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

    /// Returns a value from the file that this node applied last. Returns `None` if the topic has since been deleted
    /// and created again, because that file was never applied to the new topic.
    fn own_value(&self, entry: &str, key: &str) -> Option<&str> {
        let own = self.own.as_ref()?;
        if own.topic_ids.get(entry) != self.file.topic_ids.get(entry) {
            return None;
        }
        own.value(entry, key)
    }

    /// Returns true if, for this key, this node's last file agrees with what any file has said last.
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
        // `is_outdated` can mislead if the nodes apply different files, each with its own topics. When another node's
        // file is the newest, this file looks outdated. So if this node's previous file had the key's newest value, a
        // change of that value counts as an edit anyway.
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

    /// Returns the edits of retention settings for which the caller must forecast which records they would delete. The
    /// caller passes the result to [`Start::hold_configs`], as a [`Loss`]. Returns no edits if they may be applied
    /// whatever they delete.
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
        // If we do not know all the files that were applied earlier, the edit may look new although it was applied
        // before and then reverted. Allow it anyway if the key has no value yet, and no records would be deleted now.
        // An example is a topic that a client has created just before the node's first start.
        self.knows_all_starts || (old.is_none() && loss != Loss::Now)
    }

    fn may_weaken(&self, entry: &str, key: &str) -> bool {
        self.knows_all_starts && self.edit(entry, key).is_new()
    }

    /// Returns the keys of an existing resource that keep their value, although the file has another.
    pub fn hold_configs(&mut self, resource: &Resource, present: &OwnConfigs, loss: Loss) -> BTreeMap<String, Reason> {
        let entry = resource.to_string();
        let retention = self.edits_of_retention(resource, present);
        // Apply all edits of the retention settings, or none. Applying only some could delete records that the complete
        // new settings would keep.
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

    /// Decides whether to add an ACL that is in the file but not in the cluster. Returns the reason to leave it out, or
    /// `None` to add it. An allow ACL is added only if no file has had it before. A deny ACL is also added if an edit
    /// puts it back into the file, because a deny ACL grants no access.
    pub fn hold_acl(&self, entry: &str, denies: bool) -> Option<Reason> {
        match self.edit(entry, "") {
            Edit::None => Some(Reason::NotEdited),
            Edit::Repeated | Edit::Rollback if !denies => Some(Reason::Revoked),
            _ => None,
        }
    }

    /// Decides whether to replace the cluster's rule, `stored`, with the different rule in the file. Returns the reason
    /// to keep `stored`, or `None` to replace it.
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

    /// Returns this node's new state and the new history, to be stored once the file is applied. `topic_ids` includes
    /// the ids of the topics that this run has created.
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
        // Keep a node that receives its files late from undoing an operator's change. Suppose that the newest file says
        // 1 day, an operator has since set 30 days, and this node starts with an older file. When the node later gets
        // the newest file, the return to 1 day would look like a deliberate rollback. Forbid that rollback.
        if self.overridden.contains(&id)
            && !(self.was_up_to_date(entry, key) && self.edit(entry, key).is_new())
            && let Some(overridden) = self.history.last_said(id)
        {
            history.forbid_rollback(id, overridden);
        }
    }

    /// Records `state` as the newest version of the file. Keys that only other files have stay in the history.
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
