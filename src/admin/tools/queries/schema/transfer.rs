//! Takes the schemas of a topic from one registry to another, for `ottla topic copy`, `backup` and `restore`.
//!
//! Unlike `schema import`, this lets the target's registry choose the ids, because it may use the source's ids for
//! other schemas. The caller then rewrites the ids in the values. Keys are the exception: a key's id is among the bytes
//! that choose its partition and that compaction compares, so a key's schema must keep its id.

mod apply;
mod plan;

use std::collections::{BTreeMap, BTreeSet};

use decoding::subject::{referred, split};
use model::ErrorCode;
use serde::{Deserialize, Serialize};
use sorting::Collect as _;

use super::client::{RegistryClient, if_exists};
use super::settings::level_in;
use super::version::{SchemaVersion, VersionKey};
use crate::frame::error::ToolError;
use crate::frame::report::first_few;
pub use apply::AddedSchema;
pub use plan::{Move, Plan};

/// The schemas that the records of a topic name. This type is a part of a backup's manifest.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct UsedIds {
    pub keys: BTreeSet<i32>,
    pub values: BTreeSet<i32>,
    /// The guids in headers. A guid is a digest of its schema, so it is never rewritten.
    pub guids: BTreeSet<String>,
}

/// The schemas that travel with a topic. This type is a part of a backup's manifest.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct TopicSchemas {
    /// The versions of the topic's two subjects, those with other used ids, and all that they refer to.
    versions: Vec<SchemaVersion>,
    /// The compatibility level of each subject.
    levels: BTreeMap<String, String>,
    used: UsedIds,
}

/// Returns true if a subject has versions, even soft-deleted ones. Returns false if the cluster has no registry.
pub async fn has_subject(registry: &RegistryClient, subject: &str) -> Result<bool, ToolError> {
    match registry.numbers(subject).await {
        Ok(_) => Ok(true),
        Err(error) if error.is(ErrorCode::UnsupportedVersion) => Ok(false),
        Err(error) if error.is(ErrorCode::ResourceNotFound) && registry.is_built_in() => Ok(false),
        // A wrong URL also leads to "not found", but then for every request.
        Err(error) if error.is(ErrorCode::ResourceNotFound) => registry.subjects(false).await.map(|_| false),
        Err(error) => Err(error.context(format!("subject {subject}"))),
    }
}

impl TopicSchemas {
    /// Reads the schemas of a topic whose records use the ids `used`.
    pub async fn read(
        registry: &RegistryClient,
        topic: &str,
        used: UsedIds,
        warnings: &mut Vec<String>,
    ) -> Result<Self, ToolError> {
        let mut versions = Vec::new();
        let subjects = own_subjects(topic);
        for (subject, history) in subjects.iter().zip(registry.histories(&[&subjects[0], &subjects[1]]).await?) {
            for version in history {
                // If the subject is an alias, the response names the subject behind it.
                versions.push(SchemaVersion { subject: subject.clone(), ..version });
            }
        }
        let known = versions.iter().map(|version| version.id).collect_set();
        let others = Vec::from_iter(used.keys.union(&used.values).filter(|id| !known.contains(id)).map(|id| (*id, "")));
        let mut unknown = Vec::new();
        for ((id, _), found) in others.iter().zip(registry.with_ids(&others).await?) {
            match in_default_context(found)? {
                Some(version) => versions.push(version),
                None => unknown.push(id),
            }
        }
        if !unknown.is_empty() {
            let ids = first_few(unknown);
            warnings.push(format!("{topic} has schema ids that its registry lacks, and they stay as they are: {ids}"));
        }
        add_references(registry, &mut versions).await?;
        let mut levels = BTreeMap::new();
        let subjects = Vec::from_iter(versions.iter().map(|version| version.subject.as_str()).collect_set());
        for (subject, config) in subjects.iter().zip(registry.effective_configs(&subjects).await?) {
            levels.extend(level_in(&config?).map(|level| ((*subject).to_owned(), level)));
        }
        Ok(Self { versions, levels, used })
    }

    /// Returns the version that stands for an id in a record. Several may have the id: prefer the topic's own `subject`.
    fn with_id(&self, id: i32, subject: &str) -> Option<&SchemaVersion> {
        let candidates =
            self.versions.iter().filter(|version| version.id == id && split(&version.subject).0.is_empty());
        candidates.min_by_key(|version| (version.subject != subject, version.is_deleted))
    }
}

/// Adds the versions that `versions` refer to, directly or not.
async fn add_references(registry: &RegistryClient, versions: &mut Vec<SchemaVersion>) -> Result<(), ToolError> {
    let mut known = BTreeSet::from_iter(versions.iter().map(SchemaVersion::key));
    let mut next = 0;
    while let Some(mut version) = versions.get(next).cloned() {
        for reference in &mut version.references {
            let subject = referred(&version.subject, &reference.subject);
            // A reference to version -1 means the latest, which may be another one in the target.
            if reference.version < 0 {
                reference.version = registry.version(&subject, None).await?.version;
            }
            if known.insert(VersionKey { subject: subject.clone(), version: reference.version }) {
                let found = registry.version(&subject, Some(reference.version)).await?;
                versions.push(SchemaVersion { subject, ..found });
            }
        }
        versions[next] = version;
        next += 1;
    }
    Ok(())
}

/// Returns a version that has an id in the default context.
async fn holder_of(registry: &RegistryClient, id: i32) -> Result<Option<SchemaVersion>, ToolError> {
    in_default_context(registry.with_id(id, "").await)
}

/// Keeps a version that was found by its id only if it is in the default context. A registry may also find the id in
/// another context.
fn in_default_context(found: Result<SchemaVersion, ToolError>) -> Result<Option<SchemaVersion>, ToolError> {
    Ok(if_exists(found)?.filter(|version| split(&version.subject).0.is_empty()))
}

/// Returns the subjects for the keys and for the values of a topic.
fn own_subjects(topic: &str) -> [String; 2] {
    [format!("{topic}-key"), format!("{topic}-value")]
}
