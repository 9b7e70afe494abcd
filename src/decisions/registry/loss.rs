//! Tells a topic that was emptied, as by the loss of its only disk, from one whose schemas were deleted.
//!
//! Records keep the ids of their schemas. So a broker that has read schemas from the topic keeps them when it finds it
//! emptied, and takes no change: an empty registry would give their ids to other schemas. The operator ends that by
//! setting the registry's mode, which is a record that all brokers see.

use crate::settings::IMPORT;
use crate::{Request, State, Subject, Version};

impl State {
    /// Returns true if this state, which was read anew from the start of the topic, has no trace of `former`.
    pub fn has_lost(&self, former: &Self) -> bool {
        // A permanent delete of the last schema stores the highest ids.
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

    /// Returns true between the operator's setting of the mode IMPORT on an emptied topic and the end of the import. A
    /// schema that is missing then may be about to return. Stored ids show that the topic has had schemas which are gone.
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
    /// Returns true if this sets the mode of the default context, which is the one change that an emptied topic takes.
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
