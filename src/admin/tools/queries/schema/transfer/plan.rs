//! Finds the schemas that the target's registry lacks, and refuses before anything is written if they cannot be added.

use std::collections::{BTreeMap, BTreeSet};

use model::ErrorCode;
use serde_json::Value;

use super::{TopicSchemas, holder_of, own_subjects};
use crate::frame::error::ToolError;
use crate::queries::schema::client::{RegistryClient, if_exists};
use crate::queries::schema::version::{SchemaVersion, VersionKey, path};

/// The schemas of a topic, with its names in the source and in the target.
pub struct Move<'a> {
    pub schemas: &'a TopicSchemas,
    pub source: &'a str,
    pub target: &'a str,
}

/// What must be registered in the target.
#[derive(Default)]
pub struct Plan {
    /// The versions to add, in order.
    pub(super) steps: Vec<Step>,
    /// Where the source's versions are in the target, as far as that is known yet.
    pub(super) places: BTreeMap<VersionKey, Place>,
    /// The target's subjects that have no versions yet, each with its compatibility level in the source.
    pub(super) new_subjects: BTreeMap<String, Option<String>>,
    /// The guids that the records name, and that the target does not have yet.
    pub(super) missing_guids: BTreeSet<String>,
    /// The names of the topics' own subjects in the target.
    renames: BTreeMap<String, String>,
}

pub(super) struct Step {
    pub version: SchemaVersion,
    /// The subject in the target.
    pub subject: String,
    /// True if the version is imported with its id. Otherwise the registry chooses the id.
    pub is_import: bool,
    /// True if keys use the id.
    pub is_for_keys: bool,
}

/// The id and the number of a version in the target.
#[derive(Clone, Copy)]
pub(super) struct Place {
    pub id: i32,
    pub version: i32,
}

/// The versions that the target must have.
#[derive(Default)]
struct Wanted<'a> {
    versions: BTreeMap<VersionKey, &'a SchemaVersion>,
    /// Those whose ids are in keys.
    in_keys: BTreeSet<VersionKey>,
    /// Those that may have to be registered before a key's schema, and could take its id away.
    before_keys: BTreeSet<VersionKey>,
}

impl Plan {
    /// Compares the schemas with the target's registry. Without `may_add_versions`, existing subjects stay as they are.
    pub async fn new(registry: &RegistryClient, moves: &[Move<'_>], may_add_versions: bool) -> Result<Self, ToolError> {
        let mut plan = Self::default();
        for topic in moves {
            plan.renames.extend(own_subjects(topic.source).into_iter().zip(own_subjects(topic.target)));
        }
        let mut wanted = Wanted::default();
        for topic in moves {
            plan.survey(registry, topic, &mut wanted).await?;
        }
        let mut must_import = false;
        for version in wanted.in_order()? {
            let key = version.key();
            let subject = plan.subject_of(&version.subject);
            let is_for_keys = wanted.in_keys.contains(&key);
            let is_new = plan.new_subjects.contains_key(&subject);
            // A subject whose versions are all soft-deleted gets them back.
            if let Some(place) = plan.look_up(registry, version, &subject, !is_new || version.is_deleted).await? {
                if is_for_keys && place.id != version.id {
                    return Err(cannot_keep_id(version, &format!("the target has it with the id {}", place.id)));
                }
                plan.places.insert(key, place);
                continue;
            }
            let mut is_id_free = false;
            if wanted.before_keys.contains(&key) {
                let holder = holder_of(registry, version.id).await?;
                is_id_free = holder.is_none();
                if let Some(holder) = holder
                    && is_for_keys
                {
                    let place = plan.look_up(registry, version, &holder.subject, true).await?;
                    if place.is_none_or(|place| place.id != version.id) {
                        return Err(cannot_keep_id(version, &format!("the target uses that id for {}", holder.name())));
                    }
                }
            }
            if !is_new && !may_add_versions {
                let message = format!(
                    "the records need {}, which the target's subject {subject} lacks. To make it the latest version \
                     there, add --add-versions",
                    version.name()
                );
                return Err(ToolError::kafka(ErrorCode::InvalidRequest, message));
            }
            must_import |= is_for_keys && is_id_free;
            plan.steps.push(Step { version: version.clone(), subject, is_import: is_id_free, is_for_keys });
        }
        // An import needs more rights than a registration, so use it only if a key's schema depends on it.
        for step in &mut plan.steps {
            step.is_import &= must_import;
        }
        Ok(plan)
    }

    /// Finds out which subjects of a topic are new in the target, and adds the versions that the target must have.
    async fn survey<'a>(
        &mut self,
        registry: &RegistryClient,
        topic: &Move<'a>,
        wanted: &mut Wanted<'a>,
    ) -> Result<(), ToolError> {
        let schemas = topic.schemas;
        for source_subject in BTreeSet::from_iter(schemas.versions.iter().map(|version| &version.subject)) {
            let subject = self.subject_of(source_subject);
            let (live, _) = if_exists(registry.numbers(&subject).await)?.unwrap_or_default();
            if live.is_empty() {
                self.new_subjects.insert(subject, schemas.levels.get(source_subject).cloned());
            }
        }
        let mut lacks_guid = false;
        for guid in &schemas.used.guids {
            if !has_guid(registry, guid).await? {
                lacks_guid = true;
                self.missing_guids.insert(guid.clone());
            }
        }
        let [key_subject, value_subject] = own_subjects(topic.source);
        for version in &schemas.versions {
            let is_own = version.subject == key_subject || version.subject == value_subject;
            let is_history = !version.is_deleted && self.new_subjects.contains_key(&self.subject_of(&version.subject));
            if is_own && (is_history || lacks_guid) {
                wanted.add(schemas, version, version.subject == key_subject);
            }
        }
        for version in schemas.used.keys.iter().filter_map(|id| schemas.with_id(*id, &key_subject)) {
            wanted.in_keys.insert(version.key());
            wanted.add(schemas, version, true);
        }
        for version in schemas.used.values.iter().filter_map(|id| schemas.with_id(*id, &value_subject)) {
            wanted.add(schemas, version, false);
        }
        Ok(())
    }

    /// Returns the schema ids in the values of a topic that are different in the target. Call it after `apply`.
    pub fn new_ids(&self, topic: &str, schemas: &TopicSchemas) -> BTreeMap<i32, i32> {
        let [_, subject] = own_subjects(topic);
        let mut new_ids = BTreeMap::new();
        for version in schemas.used.values.iter().filter_map(|id| schemas.with_id(*id, &subject)) {
            let place = self.places[&version.key()];
            if place.id != version.id {
                new_ids.insert(version.id, place.id);
            }
        }
        new_ids
    }

    fn subject_of(&self, source_subject: &str) -> String {
        self.renames.get(source_subject).map_or(source_subject, String::as_str).to_owned()
    }

    /// Returns the body of a request with a schema whose references lead to the target's versions. Returns `None` if
    /// the target lacks one of those.
    pub(super) fn content(&self, version: &SchemaVersion) -> Option<Value> {
        let mut translated = version.clone();
        for (reference, key) in translated.references.iter_mut().zip(version.referred()) {
            reference.version = self.places.get(&key)?.version;
            reference.subject = self.subject_of(&reference.subject);
        }
        Some(translated.content())
    }

    /// Returns the version of the target's `subject` that has the same schema as `version`.
    pub(super) async fn look_up(
        &self,
        registry: &RegistryClient,
        version: &SchemaVersion,
        subject: &str,
        with_deleted: bool,
    ) -> Result<Option<Place>, ToolError> {
        let Some(content) = self.content(version) else { return Ok(None) };
        match registry.post::<SchemaVersion>(&format!("{}?deleted={with_deleted}", path(subject)), &content).await {
            // A look-up also searches subjects of the same name in other contexts.
            Ok(found) if found.subject != subject => Ok(None),
            Ok(found) => Ok(Some(Place { id: found.id, version: found.version })),
            Err(error) if error.is(ErrorCode::ResourceNotFound) => Ok(None),
            Err(error) => Err(error.context(version.name())),
        }
    }
}

impl<'a> Wanted<'a> {
    /// Adds a version and all that it refers to.
    fn add(&mut self, schemas: &'a TopicSchemas, version: &'a SchemaVersion, is_before_keys: bool) {
        let mut pending = vec![version];
        while let Some(version) = pending.pop() {
            let is_added = self.versions.insert(version.key(), version).is_none();
            let is_marked = is_before_keys && self.before_keys.insert(version.key());
            if is_added || is_marked {
                let references = Vec::from_iter(version.referred());
                pending.extend(schemas.versions.iter().filter(|other| references.contains(&other.key())));
            }
        }
    }

    /// Orders the versions so that each follows its references and the earlier versions of its subject. The schemas of
    /// keys come as early as they can, before other schemas take their ids.
    fn in_order(&self) -> Result<Vec<&'a SchemaVersion>, ToolError> {
        let mut pending = self.versions.clone();
        let mut ordered = Vec::new();
        while let Some(first) = pending.values().next() {
            let is_ready = |key: &&VersionKey| {
                let has_earlier = pending.range(..*key).next_back().is_some_and(|(it, _)| it.subject == key.subject);
                !has_earlier && pending[*key].referred().all(|reference| !pending.contains_key(&reference))
            };
            let Some(next) = pending.keys().filter(is_ready).min_by_key(|key| !self.before_keys.contains(*key)) else {
                return Err(ToolError::Usage(format!("the references of {} lead into a circle", first.name())));
            };
            let next = next.clone();
            ordered.extend(pending.remove(&next));
        }
        Ok(ordered)
    }
}

pub(super) async fn has_guid(registry: &RegistryClient, guid: &str) -> Result<bool, ToolError> {
    let target = format!("/schemas/guids/{}", decoding::subject::escaped(guid));
    Ok(if_exists(registry.get::<Value>(&target).await)?.is_some())
}

pub(super) fn cannot_keep_id(version: &SchemaVersion, reason: &str) -> ToolError {
    let message = format!(
        "the keys use {} with the id {}, but {reason}. Keys cannot get another id, because their bytes choose their \
         partition: use a registry in which that id is free",
        version.name(),
        version.id
    );
    ToolError::kafka(ErrorCode::DuplicateResource, message)
}
