//! Parses Kafka's JSON schemas (`MessageSpec`, `FieldSpec`). Reads no `about` text, and refuses what the generated code
//! cannot express.

use std::collections::BTreeMap;
use std::fmt;

use anyhow::{Context, Result, bail, ensure};
use heck::ToSnakeCase;
use serde_json::Value as Json;

/// An inclusive range of versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Versions {
    pub min: i16,
    /// `i16::MAX` if the range is open-ended.
    pub max: i16,
}

impl Versions {
    /// Parses `3`, `3-5` or `3+`. Returns `None` for `none`, and if the property is absent.
    fn parse(json: &Json) -> Result<Option<Self>> {
        let text = word(json);
        let (min, max) = match text.split_once(['+', '-']) {
            None if text.is_empty() || text == "none" => return Ok(None),
            None => (text.parse()?, text.parse()?),
            Some((min, "")) => (min.parse()?, i16::MAX),
            Some((min, max)) => (min.parse()?, max.parse()?),
        };
        Ok(Some(Self { min, max }))
    }

    fn and(self, other: Self) -> Option<Self> {
        Some(Self { min: self.min.max(other.min), max: self.max.min(other.max) }).filter(|it| it.min <= it.max)
    }
}

impl fmt::Display for Versions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.max == i16::MAX { write!(f, "{}+", self.min) } else { write!(f, "{}-{}", self.min, self.max) }
    }
}

/// A request, a response or a record.
pub struct Message {
    pub name: String,
    pub key: Option<i16>,
    pub versions: Versions,
    /// The first flexible version (KIP-482).
    pub flexible: Option<i16>,
    pub fields: Vec<Field>,
}

pub struct Field {
    /// The name in snake case.
    pub name: String,
    /// The type without `[]`: a primitive type such as `int32`, or the name of a structure.
    pub kind: String,
    pub is_array: bool,
    /// The fields, if the type is a structure.
    pub fields: Option<Vec<Field>>,
    pub versions: Versions,
    pub tag: Option<u32>,
    /// The first version in which the field may be null.
    pub nullable: Option<i16>,
    pub is_ignorable: bool,
    /// The default as the schema writes it; empty if it has none.
    pub default: String,
    /// The `entityType`; empty if it has none.
    pub entity: String,
}

/// The JSON schemas by name.
pub struct Schemas(BTreeMap<String, Json>);

impl Schemas {
    pub fn new(schemas: Vec<Json>) -> Self {
        Self(schemas.into_iter().map(|json| (word(&json["name"]), json)).collect())
    }

    /// Returns the names of the requests that have a valid version.
    pub fn requests(&self) -> impl Iterator<Item = &str> {
        let requests = self.0.iter().filter(|(_, json)| json["type"] == "request" && json["validVersions"] != "none");
        requests.map(|(name, _)| name.as_str())
    }

    /// Returns what the header of a message depends on: its API key, and its first flexible version.
    pub fn header(&self, name: &str) -> Result<(Option<i16>, Option<i16>)> {
        let json = self.json(name)?;
        Ok((number(&json["apiKey"])?, Versions::parse(&json["flexibleVersions"])?.map(|it| it.min)))
    }

    /// Returns a message in its valid versions, without the fields that none of these has.
    pub fn get(&self, name: &str) -> Result<Message> {
        message(self.json(name)?).with_context(|| name.to_owned())
    }

    fn json(&self, name: &str) -> Result<&Json> {
        self.0.get(name).with_context(|| format!("Apache Kafka has no schema {name}"))
    }
}

fn message(json: &Json) -> Result<Message> {
    let versions = Versions::parse(&json["validVersions"])?.context("there is no valid version")?;
    Ok(Message {
        name: word(&json["name"]),
        key: number(&json["apiKey"])?,
        versions,
        flexible: Versions::parse(&json["flexibleVersions"])?.map(|it| it.min),
        fields: fields(json, json, versions)?,
    })
}

/// Parses the fields of `structure`, which is encoded in the versions `within`.
fn fields(structure: &Json, schema: &Json, within: Versions) -> Result<Vec<Field>> {
    let fields = structure["fields"].as_array().into_iter().flatten();
    fields.filter_map(|json| field(json, schema, within).with_context(|| word(&json["name"])).transpose()).collect()
}

fn field(json: &Json, schema: &Json, within: Versions) -> Result<Option<Field>> {
    let tagged = Versions::parse(&json["taggedVersions"])?;
    // A tagged field may leave out its versions.
    let versions = Versions::parse(&json["versions"])?.or(tagged).context("the field has no versions")?;
    let Some(within) = versions.and(within) else { return Ok(None) };
    ensure!(json["flexibleVersions"].is_null(), "a field with its own flexibleVersions is not supported");
    let is_always_tagged = tagged.and_then(|it| it.and(within)) == Some(within);
    let tag = number(&json["tag"])?;
    ensure!(tag.is_none() || is_always_tagged, "a field that is tagged in only some versions is not supported");
    let nullable = Versions::parse(&json["nullableVersions"])?.filter(|it| it.and(within).is_some());
    ensure!(nullable.is_none_or(|it| it.max >= within.max), "a field that stops being nullable is not supported");

    let kind = word(&json["type"]);
    let (is_array, kind) = (kind.starts_with("[]"), kind.trim_start_matches("[]").to_owned());
    let common = schema["commonStructs"].as_array().into_iter().flatten().find(|it| it["name"] == kind);
    let structure = if json["fields"].is_array() { Some(json) } else { common };
    Ok(Some(Field {
        name: word(&json["name"]).to_snake_case(),
        fields: structure.map(|it| fields(it, schema, within)).transpose()?,
        kind,
        is_array,
        versions,
        tag,
        nullable: nullable.map(|it| it.min),
        is_ignorable: word(&json["ignorable"]) == "true",
        default: word(&json["default"]),
        entity: word(&json["entityType"]),
    }))
}

/// Returns a primitive type's name in Rust, and in the notation of `shapes!`, which knows only sizes.
pub fn primitive(kind: &str) -> Result<(&'static str, &'static str)> {
    Ok(match kind {
        "bool" => ("bool", "int8"),
        "int8" => ("i8", "int8"),
        "int16" => ("i16", "int16"),
        "uint16" => ("u16", "int16"),
        "int32" => ("i32", "int32"),
        "uint32" => ("u32", "int32"),
        "int64" => ("i64", "int64"),
        "float64" => ("f64", "int64"),
        "uuid" => ("Uuid", "uuid"),
        "string" => ("String", "string"),
        "bytes" => ("Bytes", "bytes"),
        "records" => ("Bytes", "records"),
        other => bail!("the type {other} is unknown"),
    })
}

/// Returns a property as text. The schemas write numbers and booleans both with and without quotes.
fn word(json: &Json) -> String {
    match json {
        Json::Null => String::new(),
        Json::String(text) => text.trim().to_owned(),
        other => other.to_string(),
    }
}

fn number<T: std::str::FromStr<Err = std::num::ParseIntError>>(json: &Json) -> Result<Option<T>> {
    Ok(if json.is_null() { None } else { Some(word(json).parse()?) })
}
