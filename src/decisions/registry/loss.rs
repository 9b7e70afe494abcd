//! Detects that `_schemas` was emptied, for example by the loss of its only disk, as opposed to its schemas having been
//! deleted.
//!
//! The records in other topics still carry the ids of their schemas, and an empty registry would give these ids to
//! other schemas. So a broker that finds the topic emptied keeps the schemas that it has read from it, and accepts no
//! change. The operator ends that state by setting the registry's mode, which writes a record that all brokers see.

use crate::settings::IMPORT;
use crate::{Request, State, Subject, Version};

impl State {
    /// Returns true if this state, which was read again from the start of the topic, has no trace of the `former`
    /// state.
    pub fn has_lost(&self, former: &Self) -> bool {
        // A permanent delete of the last schema stores the highest ids. So stored ids show that the schemas were
        // deleted, not lost.
        if former.schema_count() == 0 || self.upkeep.has_stored_ids() || self.has_own_mode() {
            return false;
        }
        !former.all_versions().any(|version| self.has_same(version))
    }

    /// Returns true if a broker may give up the state that it has `kept` since the topic was emptied: the operator has
    /// set the mode, or the schemas are back.
    pub fn supersedes(&self, kept: &Self) -> bool {
        self.has_own_mode() || kept.all_versions().all(|version| self.has_same(version))
    }

    /// Returns true from the time that the operator sets the mode IMPORT on an emptied topic until the import ends. A
    /// schema that is missing during that time may be about to return. Stored ids show that the topic once had schemas
    /// which are gone.
    pub fn is_being_restored(&self) -> bool {
        let is_importing = self.modes.get(&Subject::default()).is_some_and(|mode| mode == IMPORT);
        is_importing && (self.schema_count() == 0 || self.upkeep.has_stored_ids())
    }

    fn has_own_mode(&self) -> bool {
        self.modes.contains_key(&Subject::default())
    }

    fn all_versions(&self) -> impl Iterator<Item = &Version> {
        self.subjects(Subject::default()).flat_map(|subject| self.versions(subject))
    }

    fn has_same(&self, other: &Version) -> bool {
        self.version(&other.subject, other.number).is_some_and(|own| own.id == other.id && own.guid == other.guid)
    }
}

impl Request {
    /// Returns true if this request sets the mode of the default context. That is the only change that is accepted
    /// after the topic was emptied.
    pub fn sets_registry_mode(&self) -> bool {
        let path = Vec::from_iter(self.path.iter().map(String::as_str));
        let scope = match (self.method.as_str(), &path[..]) {
            ("PUT", ["mode"]) => "",
            ("PUT", ["mode", scope]) => scope,
            _ => return false,
        };
        self.subject(scope) == Subject::default()
    }
}
