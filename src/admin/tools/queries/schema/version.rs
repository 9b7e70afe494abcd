//! The versions of a subject.

use std::collections::BTreeSet;

use decoding::subject::{escaped, referred};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Value, json};

use super::client::{Each, RegistryClient, if_exists, only};
use crate::frame::error::ToolError;
use crate::frame::printable::printable_json;

/// JSON that would be longer than this with indentation stays on one line.
const MAX_INDENTED_BYTES: usize = 4 << 20;

/// Apicurio lists only this many versions of a subject, whatever `offset` and `limit` say.
const APICURIO_MAX_VERSIONS: usize = 500;

/// A version of a subject.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SchemaVersion {
    /// The subject, with its context.
    pub subject: String,
    /// The number of the version.
    pub version: i32,
    /// The schema id, by which records refer to the schema.
    pub id: i32,
    /// AVRO, PROTOBUF or JSON.
    #[serde(alias = "schemaType", default = "avro")]
    pub schema_type: String,
    /// The text, as the registry stores it.
    pub schema: String,
    /// The schemas that it uses.
    #[serde(default, deserialize_with = "list_or_null")]
    pub references: Vec<SchemaReference>,
    /// Its metadata, as in the registry's API.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Value>,
    /// Its rules, as in the registry's API.
    #[serde(alias = "ruleSet", skip_serializing_if = "Option::is_none")]
    pub rule_set: Option<Value>,
    /// True if it is soft-deleted.
    #[serde(alias = "deleted", default)]
    pub is_deleted: bool,
}

/// A reference from a schema to a version of another subject.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SchemaReference {
    /// The name of the Avro type, the path of the Protobuf import, or the URI in a `$ref`.
    pub name: String,
    /// The referenced subject. Without a context prefix, it is in the same context as the schema that refers to it.
    pub subject: String,
    /// The number of the version.
    pub version: i32,
}

/// Names a version.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub struct VersionKey {
    pub subject: String,
    pub version: i32,
}

/// The numbers of a subject's versions that are not deleted, and of those that are soft-deleted. Both are sorted.
pub type Numbers = (Vec<i32>, Vec<i32>);

fn avro() -> String {
    "AVRO".to_owned()
}

fn list_or_null<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<SchemaReference>, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

/// Parses a version or an id.
pub fn number(text: &str) -> Result<i32, &'static str> {
    text.parse().ok().filter(|number| *number > 0).ok_or("it must be a number from 1 on")
}

/// Returns the path of a subject in the API.
pub fn path(subject: &str) -> String {
    format!("/subjects/{}", escaped(subject))
}

/// Returns the target of a request for a version, even a soft-deleted one; by default the latest that is not deleted.
pub fn version_path(subject: &str, number: Option<i32>) -> String {
    let version = number.map_or("latest".to_owned(), |number| format!("{number}?deleted=true"));
    format!("{}/versions/{version}", path(subject))
}

impl SchemaVersion {
    /// Returns the schema with a line for each of its parts.
    pub fn text(&self) -> String {
        if self.schema_type == "PROTOBUF" { self.schema.replace("\r\n", "\n") } else { indented(&self.schema) }
    }

    /// Returns the metadata and the rules that it has, each with a title.
    pub fn attachments(&self) -> impl Iterator<Item = (&'static str, String)> {
        let both = [("Metadata", &self.metadata), ("Rules", &self.rule_set)].into_iter();
        both.filter_map(|(title, json)| Some((title, indented(&json.as_ref()?.to_string()))))
    }

    pub(crate) fn name(&self) -> String {
        format!("{} version {}", self.subject, self.version)
    }

    pub(crate) fn key(&self) -> VersionKey {
        VersionKey { subject: self.subject.clone(), version: self.version }
    }

    pub(crate) fn referred(&self) -> impl Iterator<Item = VersionKey> {
        self.references
            .iter()
            .map(|to| VersionKey { subject: referred(&self.subject, &to.subject), version: to.version })
    }

    /// Returns the body of a request with this schema.
    pub(crate) fn content(&self) -> Value {
        let mut body = json!({"schemaType": self.schema_type, "schema": self.schema, "references": self.references});
        for (name, value) in [("metadata", &self.metadata), ("ruleSet", &self.rule_set)] {
            if let Some(value) = value {
                body[name] = value.clone();
            }
        }
        body
    }
}

fn indented(json: &str) -> String {
    printable_json(decoding::indented(json, MAX_INDENTED_BYTES).as_deref().unwrap_or(json))
}

impl RegistryClient {
    /// Returns a version, even a soft-deleted one; by default the latest that is not deleted.
    ///
    /// # Errors
    /// The version does not exist, or the request fails.
    pub async fn version(&self, subject: &str, number: Option<i32>) -> Result<SchemaVersion, ToolError> {
        self.get(&version_path(subject, number)).await
    }

    pub(crate) async fn numbers(&self, subject: &str) -> Result<Numbers, ToolError> {
        only(self.numbers_of(&[subject]).await?)
    }

    pub(crate) async fn numbers_of(&self, subjects: &[&str]) -> Result<Each<Numbers>, ToolError> {
        let mut targets = Vec::new();
        for subject in subjects {
            targets.push(format!("{}/versions?deleted=true", path(subject)));
            targets.push(format!("{}/versions", path(subject)));
        }
        let mut lists = self.get_all::<BTreeSet<i32>>(targets).await?.into_iter();
        let mut results = Vec::new();
        while let (Some(all), Some(live)) = (lists.next(), lists.next()) {
            results.push(all.and_then(|all| {
                let live = if_exists(live)?.unwrap_or_default();
                Ok(all.into_iter().partition(|number| live.contains(number)))
            }));
        }
        for (subject, numbers) in subjects.iter().zip(&mut results) {
            if let Ok(numbers) = numbers {
                self.add_unlisted(subject, numbers).await?;
            }
        }
        Ok(results)
    }

    /// If the list of a subject's versions may have been cut, asks for the later versions one by one.
    async fn add_unlisted(&self, subject: &str, (live, deleted): &mut Numbers) -> Result<(), ToolError> {
        if self.is_built_in() || live.len() + deleted.len() != APICURIO_MAX_VERSIONS {
            return Ok(());
        }
        let latest = if_exists(self.version(subject, None).await)?.map_or(0, |latest| latest.version);
        let last_listed = live.last().max(deleted.last()).copied().unwrap_or_default();
        for number in last_listed.saturating_add(1)..i32::MAX {
            let unless_deleted = format!("{}/versions/{number}", path(subject));
            if if_exists(self.send("GET", &unless_deleted, None).await)?.is_some() {
                live.push(number);
            } else if if_exists(self.version(subject, Some(number)).await)?.is_some() {
                deleted.push(number);
            } else if number > latest {
                break;
            }
        }
        Ok(())
    }

    /// Returns all versions of each subject, the soft-deleted ones last. For an alias, these are the versions of the
    /// subject behind it. A subject that does not exist has none.
    pub(crate) async fn histories(&self, subjects: &[&str]) -> Result<Vec<Vec<SchemaVersion>>, ToolError> {
        let mut targets = Vec::new();
        let mut places = Vec::new();
        for (index, numbers) in self.numbers_of(subjects).await?.into_iter().enumerate() {
            let (live, deleted) = if_exists(numbers)?.unwrap_or_default();
            for (numbers, is_deleted) in [(live, false), (deleted, true)] {
                for number in numbers {
                    targets.push(version_path(subjects[index], Some(number)));
                    places.push((index, is_deleted));
                }
            }
        }
        let mut histories = vec![Vec::new(); subjects.len()];
        for ((index, is_deleted), version) in places.into_iter().zip(self.get_all(targets).await?) {
            histories[index].push(SchemaVersion { is_deleted, ..version? });
        }
        Ok(histories)
    }

    /// Returns one of the versions with an id, in the context of `subject`.
    pub(crate) async fn with_id(&self, id: i32, subject: &str) -> Result<SchemaVersion, ToolError> {
        only(self.with_ids(&[(id, subject)]).await?)
    }

    /// Works like [`Self::with_id`] for many ids.
    pub(crate) async fn with_ids(&self, ids: &[(i32, &str)]) -> Result<Each<SchemaVersion>, ToolError> {
        let mut targets = Vec::new();
        for (id, subject) in ids {
            let context = if subject.is_empty() { String::new() } else { format!("&subject={}", escaped(subject)) };
            targets.push(format!("/schemas/ids/{id}/versions?deleted=true{context}"));
        }
        let mut firsts = Vec::new();
        for ((id, _), all) in ids.iter().zip(self.get_all::<Vec<VersionKey>>(targets).await?) {
            firsts.push(all.and_then(|all| match all.first() {
                Some(first) => Ok(version_path(&first.subject, Some(first.version))),
                None => {
                    Err(ToolError::kafka(model::ErrorCode::ResourceNotFound, format!("no subject has the id {id}")))
                }
            }));
        }
        self.get_next(firsts).await
    }
}
