//! The state that results from replaying the records of `_schemas`. Schemas are not parsed or validated here: whatever
//! was stored is served.

use std::sync::Arc;

use serde_json::Value;

use crate::content::int;
use crate::index::{Index, Map};
use crate::memory::{setting_bytes, version_bytes};
use crate::record::{Key, salvage_id};
use crate::upkeep::Upkeep;
use crate::{Guid, Object, Subject, Version};

type Place = (Subject, i32);

/// The state of a registry. Clones are cheap.
#[derive(Clone, Default)]
pub struct State {
    by_subject: Index<Subject, i32>,
    /// In the keys of this index and the next, the `Subject` is a context.
    by_id: Index<(i32, Subject), Place>,
    by_guid: Index<(Guid, Subject), (i32, Place)>,
    referrers: Index<Place, Place>,
    pub(crate) configs: Map<Subject, Object>,
    pub(crate) modes: Map<Subject, String>,
    /// All contexts except the default context.
    pub(crate) contexts: rpds::RedBlackTreeSetSync<Subject>,
    /// For each subject, the highest version number whose record cannot be read. New versions get higher numbers, so
    /// that they do not overwrite that record.
    pub(crate) unreadable: Map<Subject, i32>,
    pub(crate) upkeep: Upkeep,
    /// About how much memory the versions and the settings take.
    pub(crate) bytes: usize,
}

impl State {
    /// Applies a record. Returns false if the record cannot be read. Even then, any id that the record may hold is
    /// marked as taken.
    pub fn replay(&mut self, key_bytes: &[u8], value: Option<&[u8]>, timestamp: i64) -> bool {
        let Some(key) = Key::decode(key_bytes) else {
            self.upkeep.ids.note(&Subject::default(), value.and_then(salvage_id).unwrap_or(0));
            return false;
        };
        if key == Key::Other {
            return true;
        }
        self.upkeep.note_spelling(&key, key_bytes, value.is_some());
        let Some(value) = value else {
            self.remove(&key);
            return true;
        };
        let is_read = serde_json::from_slice(value).is_ok_and(|members| self.put(&key, members, timestamp).is_some());
        if let (false, Key::Schema(subject, number)) = (is_read, &key) {
            self.unreadable.insert_mut(subject.clone(), *self.unreadable.get(subject).unwrap_or(number).max(number));
            let context = subject.context();
            let id = salvage_id(value).unwrap_or(self.upkeep.ids.highest(&context).saturating_add(1));
            self.upkeep.ids.note(&context, id);
        }
        is_read
    }

    fn put(&mut self, key: &Key, mut members: Object, timestamp: i64) -> Option<()> {
        match key {
            Key::Schema(subject, number) => self.insert(Version::decode(subject.clone(), *number, members, timestamp)?),
            Key::Config(scope) => {
                members
                    .retain(|name, member| !["subject", "offset", "ts"].contains(&name.as_str()) && !member.is_null());
                self.remove(key);
                self.bytes += setting_bytes(scope, Some(&members));
                self.configs.insert_mut(scope.clone(), members);
            }
            Key::Mode(scope) => {
                let mode = members.get("mode").and_then(Value::as_str)?;
                self.remove(key);
                self.bytes += setting_bytes(scope, None);
                self.modes.insert_mut(scope.clone(), mode.into());
            }
            Key::Context(context) => self.add_context(context),
            Key::DeleteSubject(subject) => {
                let last = int(members.get("version")?)?;
                for version in self.clone().live(subject).take_while(|version| version.number <= last) {
                    self.insert(Version { is_deleted: true, ..version.clone() });
                }
            }
            Key::ClearSubject(scope) => {
                for version in self.clone().versions_under(scope).filter(|version| version.is_deleted) {
                    self.remove(&version.key());
                    self.upkeep.note_cleared(version.key());
                }
            }
            Key::HighestIds => self.upkeep.read_highest_ids(&members)?,
            Key::Other => {}
        }
        Some(())
    }

    fn remove(&mut self, key: &Key) {
        match key {
            Key::Schema(subject, number) => {
                if let Some(version) = self.by_subject.get(subject, number).cloned() {
                    self.bytes -= version_bytes(&version);
                    self.index(&version, None);
                }
            }
            Key::Config(scope) => {
                if let Some(config) = self.configs.get(scope) {
                    self.bytes -= setting_bytes(scope, Some(config));
                    self.configs.remove_mut(scope);
                }
            }
            Key::Mode(scope) => {
                if self.modes.remove_mut(scope) {
                    self.bytes -= setting_bytes(scope, None);
                }
            }
            Key::Context(context) => _ = self.contexts.remove_mut(context),
            Key::HighestIds => self.upkeep.forget_stored_ids(),
            Key::DeleteSubject(_) | Key::ClearSubject(_) | Key::Other => {}
        }
    }

    fn insert(&mut self, version: Version) {
        let (context, version) = (version.subject.context(), Arc::new(version));
        self.remove(&version.key());
        self.add_context(&context);
        self.upkeep.ids.note(&context, version.id);
        self.bytes += version_bytes(&version);
        self.index(&version, Some(&version));
    }

    fn add_context(&mut self, context: &Subject) {
        if !context.is_in_default_context() {
            self.contexts.insert_mut(context.clone());
        }
    }

    fn index(&mut self, version: &Version, entry: Option<&Arc<Version>>) {
        let (context, place) = (version.subject.context(), (version.subject.clone(), version.number));
        for reference in &version.content.references {
            self.referrers.set((context.sibling(&reference.subject), reference.version), place.clone(), entry);
        }
        self.by_subject.set(version.subject.clone(), version.number, entry);
        self.by_id.set((version.id, context.clone()), place.clone(), entry);
        self.by_guid.set((version.guid, context), (version.id, place), entry);
    }

    /// Returns an empty state in which all ids of this state remain taken. It is used to replay a log that has lost
    /// records.
    pub fn emptied(&self) -> Self {
        Self { upkeep: self.upkeep.only_ids(), ..Self::default() }
    }

    /// Returns the number of subjects, including soft-deleted ones.
    pub fn subject_count(&self) -> usize {
        self.by_subject.len()
    }

    /// Returns the number of ids that have a schema.
    pub fn schema_count(&self) -> usize {
        self.by_id.len()
    }

    /// Returns a version, even if it is soft-deleted.
    pub fn version(&self, subject: &Subject, number: i32) -> Option<&Version> {
        self.by_subject.get(subject, &number).map(Arc::as_ref)
    }

    /// Returns the versions of a subject in order, including soft-deleted ones.
    pub fn versions<'a>(&'a self, subject: &Subject) -> impl DoubleEndedIterator<Item = &'a Version> + use<'a> {
        self.by_subject.all(subject)
    }

    /// Returns the versions of a subject that are not deleted.
    pub fn live<'a>(&'a self, subject: &Subject) -> impl DoubleEndedIterator<Item = &'a Version> + use<'a> {
        self.versions(subject).filter(|version| !version.is_deleted)
    }

    /// Returns the versions in a context that have this id.
    pub fn with_id<'a>(&'a self, context: &Subject, id: i32) -> impl Iterator<Item = &'a Version> + use<'a> {
        self.by_id.all(&(id, context.clone()))
    }

    pub(crate) fn with_id_anywhere(&self, id: i32) -> impl Iterator<Item = &Version> {
        let keys = self.by_id.keys_from((id, Subject::default())).take_while(move |key| key.0 == id);
        keys.flat_map(|key| self.by_id.all(key))
    }

    /// Returns the versions in all contexts that have this guid, starting with the default context.
    pub fn with_guid(&self, guid: Guid) -> impl Iterator<Item = &Version> {
        let keys = self.by_guid.keys_from((guid, Subject::default())).take_while(move |key| key.0 == guid);
        keys.flat_map(|key| self.by_guid.all(key))
    }

    /// Returns the versions in a context that have this guid, the highest id first.
    pub(crate) fn with_guid_in<'a>(
        &'a self,
        context: Subject,
        guid: Guid,
    ) -> impl Iterator<Item = &'a Version> + use<'a> {
        self.by_guid.all(&(guid, context)).rev()
    }

    pub(crate) fn referrers<'a>(&'a self, version: &Version) -> impl Iterator<Item = &'a Version> + use<'a> {
        self.referrers.all(&(version.subject.clone(), version.number))
    }

    /// Returns the subjects whose full names begin with `prefix`.
    pub fn subjects(&self, prefix: Subject) -> impl Iterator<Item = &Subject> {
        self.by_subject
            .keys_from(prefix.clone())
            .take_while(move |subject| subject.as_str().starts_with(prefix.as_str()))
    }

    /// Returns the versions of a subject, a context or the global context.
    pub(crate) fn versions_under(&self, scope: &Subject) -> impl Iterator<Item = &Version> {
        let prefix = if *scope == Subject::global() { Subject::default() } else { scope.clone() };
        self.subjects(prefix).filter(|subject| scope.covers(subject)).flat_map(|subject| self.versions(subject))
    }

    /// Returns the subject that `subject` is an alias of, or else `subject`.
    pub fn unaliased(&self, subject: Subject) -> Subject {
        match self.configs.get(&subject).and_then(|config| config.get("alias")?.as_str()) {
            None | Some("") => subject,
            Some(target) => subject.sibling(target),
        }
    }
}
