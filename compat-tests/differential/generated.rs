//! Requests generated from Kafka's schemas for every version of the APIs in `APIS`: with defaults, with each nullable
//! field set to null in turn, and with one and two elements in every list.

use anyhow::Result;
use uuid::Uuid;

use super::client::Client;
use super::requests::topic;
use crate::schema::{Field, FieldType, Schema, Schemas, Value};

/// The topic in the requests, created again if a request has deleted it.
const TOPIC: &str = "sh";

/// The keys of the APIs for which requests are generated.
pub const APIS: &[i16] = &[
    0, 1, 2, 3, 8, 9, 10, 11, 12, 13, 14, 15, 16, 19, 20, 21, 22, 23, 29, 32, 33, 35, 37, 42, 43, 44, 45, 46, 47, 55,
    57, 60, 61, 64, 68, 69, 74, 75, 76, 77, 78, 79, 80, 81, 83, 84, 85, 86, 87, 88, 89, 90, 91, 92, 93, 94,
];

/// Requests that are skipped because other checks cover them, as pairs of API key and label. The label `X null` names
/// the request whose field `X` is null. An empty label skips the whole API. The entries are ApiVersions, Metadata for
/// all topics, and DescribeLogDirs for all topics.
const COVERED_ELSEWHERE: &[(i16, &str)] = &[(18, ""), (3, "Topics null"), (35, "Topics null")];

/// The resource names to put in generated requests.
#[derive(Clone, Copy, Default)]
pub struct Names<'a> {
    /// Topic name and topic id.
    pub topic: (&'a str, Uuid),
    pub group: &'a str,
    pub transactional_id: &'a str,
}

/// Specifies how to fill in the fields of a generated request.
#[derive(Clone, Copy)]
struct Fill<'a> {
    version: i16,
    /// Number of elements in each list.
    elements: usize,
    names: Names<'a>,
    /// The field to set to null, as a path of field names joined by dots; empty for none.
    null: &'a str,
}

pub fn run(client: &mut Client) -> Result<()> {
    for key in APIS.iter().filter(|key| !COVERED_ELSEWHERE.contains(&(**key, ""))) {
        let schema = Schemas::kafka()?.of(*key, "request")?;
        // Send InitProducerId only up to v5: v6 is still unstable, and brokers do not serve it.
        let newest = if *key == 22 { 5 } else { schema.versions.max };
        for version in schema.versions.min..=newest {
            let id = ensure_topic(client)?;
            let plain = Fill { version, elements: 0, names: Names::default(), null: "" };
            let known = Fill { names: Names { topic: (TOPIC, id), ..Names::default() }, ..plain };
            let mut fills = vec![
                ("at its defaults".to_owned(), plain),
                ("one of each".to_owned(), Fill { elements: 1, ..plain }),
                ("one of each, known".to_owned(), Fill { elements: 1, ..known }),
                ("two of each, known".to_owned(), Fill { elements: 2, ..known }),
            ];
            let mut paths = Vec::new();
            nulls(&schema.fields, version, "", &mut paths);
            // Skip null records: Apache Kafka's handler fails on them and never responds.
            paths.retain(|path| {
                !path.ends_with("Records") && !COVERED_ELSEWHERE.contains(&(*key, &format!("{path} null")))
            });
            fills.extend(paths.iter().map(|path| (format!("{path} null"), Fill { elements: 1, null: path, ..known })));
            for (label, fill) in fills {
                // Skip AlterConfigs with a duplicate resource: Apache Kafka never responds to it.
                if *key == 33 && fill.elements == 2 {
                    continue;
                }
                let body = schema.write(&group(&schema.fields, fill, ""), version)?;
                client.send_body(&label, *key, version, &body, |response| {
                    let mut lines = sorted(response).lines();
                    // Ignore the size of the disk and its free space, which depend on the machine.
                    lines.retain(|line| !line.contains("usablebytes: ") && !line.contains("totalbytes: "));
                    lines
                })?;
                // Recreate the topic if DeleteTopics has deleted it.
                if *key == 20 {
                    ensure_topic(client)?;
                }
            }
        }
    }
    Ok(())
}

/// Returns a request with one element in every list, for this topic.
pub fn one_of_each(schema: &Schema, version: i16, topic: (&str, Uuid)) -> Value {
    one_of_each_named(schema, version, Names { topic, ..Names::default() })
}

/// Returns a request with one element in every list, with these names.
pub fn one_of_each_named(schema: &Schema, version: i16, names: Names<'_>) -> Value {
    group(&schema.fields, Fill { version, elements: 1, names, null: "" }, "")
}

/// Returns the id of the topic, which is created if it does not exist.
pub fn ensure_topic(client: &mut Client) -> Result<Uuid> {
    client.settle()?;
    match client.id(TOPIC)? {
        id if id.is_nil() => {
            client.create(&[topic(TOPIC, 1)])?;
            client.id(TOPIC)
        }
        id => Ok(id),
    }
}

/// Collects the paths of all nullable fields.
fn nulls(fields: &[Field], version: i16, path: &str, found: &mut Vec<String>) {
    for field in fields.iter().filter(|field| field.versions.has(version)) {
        let path = format!("{path}{}", field.name);
        if field.nullable.has(version) {
            found.push(path.clone());
        }
        let mut kind = &field.kind;
        while let FieldType::Array(inner) = kind {
            kind = inner;
        }
        if let FieldType::Struct(_, fields) = kind {
            nulls(fields, version, &format!("{path}."), found);
        }
    }
}

/// Builds a struct from the fields that exist in `fill.version`.
fn group(fields: &[Field], fill: Fill<'_>, path: &str) -> Value {
    let present = fields.iter().filter(|field| field.versions.has(fill.version));
    Value::Struct(
        present.map(|field| (field.name.clone(), value(field, fill, &format!("{path}{}", field.name)))).collect(),
    )
}

fn value(field: &Field, fill: Fill<'_>, path: &str) -> Value {
    if path == fill.null {
        return Value::Null;
    }
    match (&field.kind, field.name.as_str()) {
        // Do not leave these fields at 0. With `Acks` 0 there would be no response, with `ReplicaId` 0 the sender would
        // count as a follower, and with `TimeoutMs` 0 the request would time out immediately.
        (_, "Acks" | "ReplicaId") => Value::Int(-1),
        (_, "TimeoutMs") => Value::Int(10_000),
        (FieldType::Text, _) if fill.names.of(field).is_some() => text(field, fill),
        (FieldType::Uuid, "TopicId") => Value::Uuid(fill.names.topic.1),
        (FieldType::Array(kind), _) => {
            Value::Array((0..fill.elements).map(|_| one(kind, field, fill, &format!("{path}."))).collect())
        }
        (FieldType::Struct(_, fields), _) if fill.elements > 0 && !field.nullable.has(fill.version) => {
            group(fields, fill, &format!("{path}."))
        }
        _ => Value::default_of(field, fill.version),
    }
}

fn text(field: &Field, fill: Fill<'_>) -> Value {
    Value::Text(fill.names.of(field).unwrap_or_default().to_owned())
}

impl<'a> Names<'a> {
    /// Returns the name for a field, chosen by the field's `entityType` in the schema.
    fn of(&self, field: &Field) -> Option<&'a str> {
        match field.entity.as_str() {
            "topicName" => Some(self.topic.0),
            "groupId" if !self.group.is_empty() => Some(self.group),
            "transactionalId" if !self.transactional_id.is_empty() => Some(self.transactional_id),
            _ => None,
        }
    }
}

/// Builds one element of a list.
fn one(kind: &FieldType, field: &Field, fill: Fill<'_>, path: &str) -> Value {
    match kind {
        FieldType::Struct(_, fields) => group(fields, fill, path),
        FieldType::Text => text(field, fill),
        _ => Value::Int(0),
    }
}

/// Sorts lists of structures by their contents, ignoring UUIDs. Apache Kafka builds many of these lists from hash maps,
/// so their order is arbitrary.
pub fn sorted(value: Value) -> Value {
    match value {
        Value::Array(values) => {
            let mut values: Vec<Value> = values.into_iter().map(sorted).collect();
            if values.iter().all(|value| matches!(value, Value::Struct(_))) {
                values.sort_by_cached_key(|value| {
                    let is_id = |line: &String| line.split_once(": ").is_some_and(|(_, it)| it.parse::<Uuid>().is_ok());
                    value.lines().into_iter().filter(|line| !is_id(line)).collect::<Vec<_>>()
                });
            }
            Value::Array(values)
        }
        Value::Struct(fields) => Value::Struct(fields.into_iter().map(|(name, value)| (name, sorted(value))).collect()),
        other => other,
    }
}
