//! The versions of a subject, and `ottla schema get`.

use decoding::subject::{escaped, referred};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Value, json};
use sorting::Order as _;

use super::client::{RegistryClient, if_exists};
use crate::error::ToolError;
use crate::printable::printable_json;
use crate::report::Report;

/// JSON that would be longer than this with indentation stays on one line.
const MAX_INDENTED_BYTES: usize = 4 << 20;

/// The options of `ottla schema get`.
#[derive(Debug, clap::Args)]
pub struct GetArgs {
    /// The subject, such as orders-value, or :.CONTEXT:orders-value.
    #[arg(required_unless_present = "id")]
    subject: Option<String>,
    /// The version, which may be soft-deleted; the latest by default.
    #[arg(long, value_name = "NUMBER", value_parser = number)]
    version: Option<i32>,
    /// Looks the schema up by its schema id. If a subject is given too, it only selects the context.
    #[arg(long, conflicts_with = "version", value_parser = number)]
    id: Option<i32>,
}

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
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub struct VersionKey {
    subject: String,
    version: i32,
}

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

    pub(super) fn name(&self) -> String {
        format!("{} version {}", self.subject, self.version)
    }

    pub(super) fn key(&self) -> VersionKey {
        VersionKey { subject: self.subject.clone(), version: self.version }
    }

    pub(super) fn referred(&self) -> impl Iterator<Item = VersionKey> {
        self.references
            .iter()
            .map(|to| VersionKey { subject: referred(&self.subject, &to.subject), version: to.version })
    }

    /// Returns the body of a request with this schema.
    pub(super) fn content(&self) -> Value {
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
        let version = number.map_or("latest".to_owned(), |number| format!("{number}?deleted=true"));
        self.get(&format!("{}/versions/{version}", path(subject))).await
    }

    /// Returns the numbers of the versions that are not deleted, and of those that are soft-deleted.
    pub(super) async fn numbers(&self, subject: &str) -> Result<(Vec<i32>, Vec<i32>), ToolError> {
        let mut all: Vec<i32> = self.get(&format!("{}/versions?deleted=true", path(subject))).await?;
        all.order();
        let live = if_exists(self.get(&format!("{}/versions", path(subject))).await)?;
        let live: std::collections::BTreeSet<i32> = live.unwrap_or_default();
        Ok(all.into_iter().partition(|number| live.contains(number)))
    }

    /// Returns one of the versions with an id, in the context of `subject`.
    pub(super) async fn with_id(&self, id: i32, subject: &str) -> Result<SchemaVersion, ToolError> {
        let context = if subject.is_empty() { String::new() } else { format!("&subject={}", escaped(subject)) };
        let all: Vec<VersionKey> = self.get(&format!("/schemas/ids/{id}/versions?deleted=true{context}")).await?;
        let unused = || ToolError::kafka(model::ErrorCode::ResourceNotFound, format!("no subject has the id {id}"));
        let first = all.first().ok_or_else(unused)?;
        self.version(&first.subject, Some(first.version)).await
    }
}

pub async fn get(registry: &RegistryClient, args: &GetArgs) -> Result<Report, ToolError> {
    let subject = args.subject.as_deref().unwrap_or_default();
    let version = match args.id {
        Some(id) => registry.with_id(id, subject).await?,
        None => registry.version(subject, args.version).await?,
    };
    Ok(Report::new(version.text(), &version))
}
