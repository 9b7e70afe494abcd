//! Generates valid requests from Kafka's schemas. The caller chooses the length of one array in each request, called
//! the "long array".

use uuid::Uuid;

use crate::raw::batch::batch;
use crate::schema::{Field, FieldType, NUMBERED_INT, Schema, Value};

/// The topic used in the generated requests. The test's well-behaved clients use a different topic.
pub const TOPIC: &str = "costly";
/// The group used in the generated requests. It has members and many committed offsets.
pub const GROUP: &str = "costly";
/// Ottla's limit on the number of array elements in a request, minus a few for the arrays that enclose the long array.
const ENTRIES: usize = 250_000 - 10;
const UNKNOWN: &str = "no-such-####";
/// Maximum length of a string in a request.
const MAX_STRING: usize = 32_767;

/// Selects which strings outside the long array are padded to the maximum length. If a request handler copied such a
/// string for each element of the long array, it would need gigabytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LongStrings {
    /// Group ids and transactional ids. Topic names stay valid, so that the broker processes the elements.
    Ids,
    /// Topic names. A padded name is too long to belong to an existing topic.
    TopicNames,
}

impl LongStrings {
    fn includes(self, field: &Field) -> bool {
        let is_selected = match self {
            Self::Ids => field.entity == "groupId" || field.entity == "transactionalId",
            Self::TopicNames => field.entity == "topicName" || field.name == "ResourceName",
        };
        is_selected && matches!(field.kind, FieldType::Text)
    }
}

/// Pads a string to the maximum length.
pub fn padded(text: &str) -> String {
    text.to_owned() + &"x".repeat(MAX_STRING.saturating_sub(text.len()))
}

/// Content of a generated request.
#[derive(Clone, Copy, Debug)]
pub struct Fill<'a> {
    pub version: i16,
    /// The path of the long array (such as `Topics.Partitions`) and its length. Length 0 means the maximum.
    pub many: (&'a str, usize),
    /// If true, each element of the long array refers to a different entity (such as a topic, partition or group), and
    /// most of these do not exist. If false, all elements refer to the same existing entity.
    pub distinct: bool,
    /// Values that override the generated ones, by field path. A path that ends in `[]` sets each element of an array.
    pub sets: &'a [(&'a str, Value)],
    pub long_strings: Option<LongStrings>,
    pub topic_id: Uuid,
}

/// Returns the paths of all arrays in a request of this version.
pub fn arrays(schema: &Schema, version: i16) -> Vec<String> {
    let mut found = Vec::new();
    walk(&schema.fields, version, "", &mut found);
    found
}

/// Returns true if `path` names a field nested in the elements of `array`.
pub fn is_inside(path: &str, array: &str) -> bool {
    path.strip_prefix(array).is_some_and(|rest| rest.starts_with('.'))
}

fn walk(fields: &[Field], version: i16, path: &str, found: &mut Vec<String>) {
    for field in fields.iter().filter(|field| field.versions.has(version) && field.tag.is_none()) {
        let path = format!("{path}{}", field.name);
        if let FieldType::Array(inner) = &field.kind {
            found.push(path.clone());
            if let FieldType::Struct(_, fields) = &**inner {
                walk(fields, version, &format!("{path}."), found);
            }
        }
    }
}

impl Fill<'_> {
    /// Returns the request.
    pub fn request(self, schema: &Schema) -> Value {
        self.group(&schema.fields, "")
    }

    fn group(self, fields: &[Field], path: &str) -> Value {
        let here = || fields.iter().filter(|field| field.versions.has(self.version));
        let has_topic_name = here().any(|field| field.entity == "topicName");
        let is_repeated = is_inside(path, self.many.0);
        let value = |field: &Field| {
            let is_long = !is_repeated && self.long_strings.is_some_and(|it| it.includes(field));
            match self.value(field, &format!("{path}{}", field.name), has_topic_name) {
                Value::Text(text) if is_long => Value::Text(padded(&text)),
                Value::Null if is_long => Value::Text(padded("")),
                value => value,
            }
        };
        Value::Struct(here().map(|field| (field.name.clone(), value(field))).collect())
    }

    fn value(self, field: &Field, path: &str, has_topic_name: bool) -> Value {
        let set = self.sets.iter().find(|(set, _)| *set == path && !self.many.0.starts_with(set));
        if let Some((_, value)) = set {
            return value.clone();
        }
        let default = Value::default_of(field, self.version);
        // If the elements of the long array must differ, give their fields placeholders that the encoder replaces with
        // each element's number.
        let numbered = self.distinct && path.starts_with(self.many.0);
        let text = |known: &str| Value::Text(if numbered { UNKNOWN } else { known }.to_owned());
        match (&field.kind, field.name.as_str()) {
            _ if field.tag.is_some() => default,
            (FieldType::Array(inner), _) => self.array(field, inner, path),
            (_, "Acks" | "ReplicaId" | "SessionEpoch" | "Timestamp" | "ReplicationFactor") => Value::Int(-1),
            (_, "TimeoutMs" | "timeoutMs" | "RebalanceTimeoutMs" | "TransactionTimeoutMs") => Value::Int(1000),
            (_, "MaxBytes" | "PartitionMaxBytes") => Value::Int(1 << 20),
            (_, "NumPartitions") => Value::Int(1),
            (_, "ResourceType") => Value::Int(2),
            (_, "ResourceName") => text(TOPIC),
            (_, "PartitionIndex" | "Partition" | "Index") if numbered => Value::Int(i64::from(NUMBERED_INT)),
            (FieldType::Bool, name) => {
                let requests_more =
                    ["Include", "Require", "Validate", "validate"].iter().any(|it| name.starts_with(it));
                Value::Bool(requests_more)
            }
            (FieldType::Bytes, "Records") => Value::Bytes(batch([&b"costly"[..]], None, 1).unwrap_or_default()),
            (FieldType::Uuid, _) if numbered && !has_topic_name => Value::Uuid(Uuid::from_bytes(*b"####no-such-uuid")),
            (FieldType::Uuid, "TopicId") if !has_topic_name => Value::Uuid(self.topic_id),
            (FieldType::Text, _) if field.entity == "topicName" => text(TOPIC),
            (FieldType::Text, _) if field.entity == "groupId" => text(GROUP),
            (FieldType::Text | FieldType::Struct(..), _) if field.nullable.has(self.version) => Value::Null,
            (FieldType::Text, _) => text("x"),
            (FieldType::Struct(_, fields), _) => self.group(fields, &format!("{path}.")),
            _ => default,
        }
    }

    fn array(self, field: &Field, inner: &FieldType, path: &str) -> Value {
        let (long, length) = self.many;
        let encloses_long_array = is_inside(long, path);
        if path != long && !encloses_long_array {
            return match field.nullable.has(self.version) {
                true => Value::Null,
                // These arrays stay empty, because a generated element would make the request invalid.
                false if ["Assignments", "Configs", "ForgottenTopicsData"].contains(&field.name.as_str()) => {
                    Value::Array(Vec::new())
                }
                false => Value::Array(vec![self.element(field, inner, path)]),
            };
        }
        let element = self.element(field, inner, path);
        if encloses_long_array {
            return Value::Array(vec![element]);
        }
        let most = ENTRIES / (1 + entries(&element));
        Value::Repeated(Box::new(element), if length == 0 { most } else { length })
    }

    fn element(self, field: &Field, inner: &FieldType, path: &str) -> Value {
        if let Some((_, value)) = self.sets.iter().find(|(set, _)| set.strip_suffix("[]") == Some(path)) {
            return value.clone();
        }
        let numbered = self.distinct && path.starts_with(self.many.0);
        match inner {
            FieldType::Struct(_, fields) => self.group(fields, &format!("{path}.")),
            FieldType::Text if numbered => Value::Text(UNKNOWN.to_owned()),
            FieldType::Text if field.entity == "topicName" => Value::Text(TOPIC.to_owned()),
            FieldType::Text => Value::Text(GROUP.to_owned()),
            FieldType::Uuid if numbered => Value::Uuid(Uuid::from_bytes(*b"####no-such-uuid")),
            FieldType::Uuid => Value::Uuid(self.topic_id),
            _ if numbered => Value::Int(i64::from(NUMBERED_INT)),
            _ => Value::Int(0),
        }
    }
}

/// Returns the number of elements in all arrays of a value.
fn entries(value: &Value) -> usize {
    match value {
        Value::Array(values) => values.iter().map(|value| 1 + entries(value)).sum(),
        Value::Repeated(one, count) => count * (1 + entries(one)),
        Value::Struct(fields) => fields.iter().map(|(_, value)| entries(value)).sum(),
        _ => 0,
    }
}
