//! Kafka's message schemas, and where they come from.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use anyhow::{Context, Result, anyhow};

use super::notation;
use crate::recorded;

/// An inclusive range of versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Versions {
    pub min: i16,
    /// `i16::MAX` for "and all later versions".
    pub max: i16,
}

impl Versions {
    pub const NONE: Self = Self { min: 1, max: 0 };

    pub fn has(self, version: i16) -> bool {
        self.min <= version && version <= self.max
    }
}

/// The schema of a message, or of the key or value of a record.
#[derive(Clone, Debug)]
pub struct Schema {
    pub name: String,
    /// The `apiKey`, if the schema has one.
    pub key: Option<i16>,
    /// `request`, `response`, `metadata`, `coordinator-key`, ...
    pub role: String,
    /// True if brokers serve this API.
    pub on_brokers: bool,
    /// True if controllers serve this API.
    pub on_controllers: bool,
    pub versions: Versions,
    pub flexible: Versions,
    pub fields: Vec<Field>,
}

#[derive(Clone, Debug)]
pub struct Field {
    pub name: String,
    pub kind: FieldType,
    pub versions: Versions,
    pub tag: Option<u32>,
    /// Versions in which the field is tagged.
    pub tagged: Versions,
    pub nullable: Versions,
    pub ignorable: bool,
    /// The default as the schema writes it, empty if it has none.
    pub default: String,
    /// The `entityType`, such as `topicName`, empty if the schema has none.
    pub entity: String,
}

#[derive(Clone, Debug)]
pub enum FieldType {
    Bool,
    /// An integer: its size in bytes, and whether it is signed.
    Int(usize, bool),
    Float,
    Uuid,
    Text,
    Bytes,
    Array(Box<FieldType>),
    Struct(String, Vec<Field>),
}

/// All message schemas of a release of Kafka.
#[derive(Clone, Debug)]
pub struct Schemas(BTreeMap<String, Schema>);

impl Schemas {
    /// The name of the recording.
    pub const RECORDING: &str = "schemas";

    /// Returns the recorded schemas of the Kafka release that Ottla is compared with.
    ///
    /// # Errors
    /// The recording is missing or malformed.
    pub fn kafka() -> Result<&'static Self> {
        static KAFKA: OnceLock<Result<Schemas, String>> = OnceLock::new();
        let load = || {
            let schemas = notation::read(&recorded::read(Self::RECORDING)?)?;
            Ok(Self(schemas.into_iter().map(|schema| (schema.name.clone(), schema)).collect()))
        };
        let schemas = KAFKA.get_or_init(|| load().map_err(|error: anyhow::Error| format!("{error:#}")));
        schemas.as_ref().map_err(|error| anyhow!("{error}"))
    }

    /// Returns the schemas in Kafka's jars, as the text of a recording.
    ///
    /// # Errors
    /// The jars cannot be fetched, or a jar or a schema is malformed.
    pub fn text_from_jars() -> Result<String> {
        let mut schemas = checks::kafka::schemas()?;
        // The records of `__remote_log_metadata` have the same role and keys as the controller's.
        schemas.retain(|it| !it["name"].as_str().is_some_and(|name| name.starts_with("Remote")));
        let schemas = schemas.iter().map(notation::write).collect::<Result<BTreeSet<_>>>()?;
        Ok(schemas.into_iter().collect())
    }

    pub fn get(&self, name: &str) -> Option<&Schema> {
        self.0.get(name)
    }

    pub fn all(&self) -> impl Iterator<Item = &Schema> {
        self.0.values()
    }

    /// Returns the request or the response schema of an API.
    ///
    /// # Errors
    /// The API does not exist.
    pub fn of(&self, key: i16, role: &str) -> Result<&Schema> {
        let found = self.all().find(|schema| schema.role == role && schema.key == Some(key));
        found.with_context(|| format!("API {key} has no {role} schema"))
    }
}
