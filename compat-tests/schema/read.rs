//! Parses Kafka's message schemas.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::OnceLock;

use anyhow::{Context, Result, anyhow, bail, ensure};
use serde_json::Value as Json;

use super::jar;
use crate::kit::jars;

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
    /// Returns the schemas of the Kafka release that Ottla is compared with. They are cached after the first call.
    ///
    /// # Errors
    /// Kafka's jars cannot be fetched.
    pub fn kafka() -> Result<&'static Self> {
        static KAFKA: OnceLock<Result<Schemas, String>> = OnceLock::new();
        let load = || Self::load(jars::ensure()?.libs());
        let schemas = KAFKA.get_or_init(|| load().map_err(|error: anyhow::Error| format!("{error:#}")));
        schemas.as_ref().map_err(|error| anyhow!("{error}"))
    }

    /// Reads the schemas from the jars in `libs`.
    ///
    /// # Errors
    /// A jar or a schema is malformed.
    fn load(libs: &Path) -> Result<Self> {
        let mut schemas = BTreeMap::new();
        for entry in std::fs::read_dir(libs)? {
            let path = entry?.path();
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            // Skip the Kafka Streams jars: they define a message that no broker reads.
            let is_relevant = name.starts_with("kafka-") && !name.starts_with("kafka-streams");
            if !(is_relevant && name.ends_with(".jar")) {
                continue;
            }
            for (file, text) in jar::schemas(&path).with_context(|| name.clone())? {
                let schema = schema(&text).with_context(|| file.clone())?;
                schemas.insert(schema.name.clone(), schema);
            }
        }
        ensure!(schemas.len() > 200, "expected over 200 schemas, but found {} in {}", schemas.len(), libs.display());
        Ok(Self(schemas))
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

fn schema(text: &str) -> Result<Schema> {
    let json: Json = serde_json::from_str(&without_comments(text))?;
    let common = json["commonStructs"].as_array().cloned().unwrap_or_default();
    let on = |listener: &str| json["listeners"].as_array().into_iter().flatten().any(|it| it == listener);
    Ok(Schema {
        name: json["name"].as_str().context("the schema has no name")?.to_owned(),
        key: json["apiKey"].as_i64().map(i16::try_from).transpose()?,
        role: json["type"].as_str().unwrap_or_default().to_owned(),
        on_brokers: on("broker"),
        on_controllers: on("controller"),
        versions: versions(&json["validVersions"])?,
        flexible: versions(&json["flexibleVersions"])?,
        fields: fields(&json, &common)?,
    })
}

/// Removes the `//` comments from a schema, so that it is valid JSON.
fn without_comments(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    let (mut quoted, mut commented) = (false, false);
    let mut chars = text.chars().peekable();
    while let Some(character) = chars.next() {
        match character {
            '\n' => commented = false,
            '"' if !commented => quoted = !quoted,
            '/' if !quoted && chars.peek() == Some(&'/') => commented = true,
            _ => {}
        }
        plain.extend(Some(character).filter(|_| !commented));
    }
    plain
}

fn fields(json: &Json, common: &[Json]) -> Result<Vec<Field>> {
    json["fields"].as_array().into_iter().flatten().map(|it| field(it, common)).collect()
}

fn field(json: &Json, common: &[Json]) -> Result<Field> {
    let name = json["name"].as_str().context("a field has no name")?.to_owned();
    let kind = kind(json["type"].as_str().context("a field has no type")?, json, common)
        .with_context(|| format!("in the field {name}"))?;
    Ok(Field {
        versions: versions(&json["versions"])?,
        tag: json["tag"].as_u64().map(u32::try_from).transpose()?,
        tagged: versions(&json["taggedVersions"])?,
        nullable: versions(&json["nullableVersions"])?,
        ignorable: json["ignorable"].as_bool().unwrap_or(false),
        default: match &json["default"] {
            Json::Null => String::new(),
            Json::String(text) => text.clone(),
            other => other.to_string(),
        },
        entity: json["entityType"].as_str().unwrap_or_default().to_owned(),
        name,
        kind,
    })
}

fn kind(name: &str, json: &Json, common: &[Json]) -> Result<FieldType> {
    Ok(match name {
        "bool" => FieldType::Bool,
        "int8" => FieldType::Int(1, true),
        "int16" => FieldType::Int(2, true),
        "uint16" => FieldType::Int(2, false),
        "int32" => FieldType::Int(4, true),
        "uint32" => FieldType::Int(4, false),
        "int64" => FieldType::Int(8, true),
        "float64" => FieldType::Float,
        "uuid" => FieldType::Uuid,
        "string" => FieldType::Text,
        "bytes" | "records" => FieldType::Bytes,
        array if array.starts_with("[]") => FieldType::Array(Box::new(kind(&array[2..], json, common)?)),
        other => {
            let shared = common.iter().find(|it| it["name"].as_str() == Some(other));
            match fields(shared.unwrap_or(json), common)? {
                fields if fields.is_empty() => bail!("the type {other} is unknown"),
                fields => FieldType::Struct(other.to_owned(), fields),
            }
        }
    })
}

fn versions(json: &Json) -> Result<Versions> {
    Ok(match json.as_str().unwrap_or_default() {
        "" | "none" => Versions::NONE,
        text => match text.split_once(['+', '-']) {
            Some((min, "")) => Versions { min: min.parse()?, max: i16::MAX },
            Some((min, max)) => Versions { min: min.parse()?, max: max.parse()? },
            None => Versions { min: text.parse()?, max: text.parse()? },
        },
    })
}
