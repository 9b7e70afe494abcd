//! The notation in which Kafka's schemas are recorded: a line for each message, and an indented line for each field.
//! A line has a name, a role or a type, and `key=value` words.

use std::fmt::Write;
use std::iter::Peekable;

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value as Json;

use super::read::{Field, FieldType, Schema, Versions};

/// The properties of Kafka's JSON schemas that are recorded, each with its key in the notation.
const PROPERTIES: [(&str, &str); 11] = [
    ("apiKey", "key"),
    ("listeners", "on"),
    ("validVersions", "versions"),
    ("versions", "versions"),
    ("flexibleVersions", "flexible"),
    ("tag", "tag"),
    ("taggedVersions", "tagged"),
    ("nullableVersions", "nullable"),
    ("ignorable", "ignorable"),
    ("default", "default"),
    ("entityType", "entity"),
];

/// Converts one of Kafka's JSON schemas.
pub fn write(schema: &Json) -> Result<String> {
    let mut text = String::new();
    write_node(schema, schema, 0, &mut text)?;
    Ok(text)
}

fn write_node(node: &Json, schema: &Json, depth: usize, text: &mut String) -> Result<()> {
    let (name, kind) = (word(&node["name"]), word(&node["type"]));
    write!(text, "{}{name} {kind}", " ".repeat(depth))?;
    for (property, key) in PROPERTIES {
        let value = word(&node[property]);
        ensure!(!value.contains(char::is_whitespace), "the {property} of {name} has a space");
        if !value.is_empty() {
            write!(text, " {key}={value}")?;
        }
    }
    text.push('\n');
    let mut common = schema["commonStructs"].as_array().into_iter().flatten();
    let definition = common.find(|it| it["name"] == kind.trim_start_matches("[]")).unwrap_or(node);
    let mut fields = definition["fields"].as_array().into_iter().flatten();
    fields.try_for_each(|field| write_node(field, schema, depth + 1, text))
}

fn word(json: &Json) -> String {
    match json {
        Json::Null => String::new(),
        Json::String(text) => text.trim().to_owned(),
        Json::Array(items) => items.iter().map(word).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}

/// Parses schemas.
pub fn read(text: &str) -> Result<Vec<Schema>> {
    let (mut lines, mut schemas) = (text.lines().map(Line).peekable(), Vec::new());
    while let Some(line) = lines.next() {
        let on = |listener: &str| line.value("on").split(',').any(|it| it == listener);
        schemas.push(Schema {
            name: line.word(0).to_owned(),
            key: line.value("key").parse().ok(),
            role: line.word(1).to_owned(),
            on_brokers: on("broker"),
            on_controllers: on("controller"),
            versions: line.versions("versions")?,
            flexible: line.versions("flexible")?,
            fields: fields(&mut lines, 1).with_context(|| line.word(0).to_owned())?,
        });
    }
    Ok(schemas)
}

fn fields<'a>(lines: &mut Peekable<impl Iterator<Item = Line<'a>>>, depth: usize) -> Result<Vec<Field>> {
    let mut found = Vec::new();
    while let Some(line) = lines.next_if(|line| line.0.len() - line.0.trim_start().len() == depth) {
        found.push(Field {
            name: line.word(0).to_owned(),
            kind: kind(line.word(1), fields(lines, depth + 1)?)?,
            // A tagged field may leave out its versions.
            versions: line.versions(if line.value("versions").is_empty() { "tagged" } else { "versions" })?,
            tag: line.value("tag").parse().ok(),
            tagged: line.versions("tagged")?,
            nullable: line.versions("nullable")?,
            ignorable: line.value("ignorable") == "true",
            default: line.value("default").to_owned(),
            entity: line.value("entity").to_owned(),
        });
    }
    Ok(found)
}

fn kind(name: &str, fields: Vec<Field>) -> Result<FieldType> {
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
        array if array.starts_with("[]") => FieldType::Array(Box::new(kind(&array[2..], fields)?)),
        other if fields.is_empty() => bail!("the type {other} is unknown"),
        other => FieldType::Struct(other.to_owned(), fields),
    })
}

struct Line<'a>(&'a str);

impl Line<'_> {
    fn word(&self, at: usize) -> &str {
        self.0.split_whitespace().nth(at).unwrap_or_default()
    }

    fn value(&self, key: &str) -> &str {
        self.0.split(' ').find_map(|word| word.strip_prefix(key)?.strip_prefix('=')).unwrap_or_default()
    }

    fn versions(&self, key: &str) -> Result<Versions> {
        Ok(match self.value(key) {
            "" | "none" => Versions::NONE,
            text => match text.split_once(['+', '-']) {
                Some((min, "")) => Versions { min: min.parse()?, max: i16::MAX },
                Some((min, max)) => Versions { min: min.parse()?, max: max.parse()? },
                None => Versions { min: text.parse()?, max: text.parse()? },
            },
        })
    }
}
