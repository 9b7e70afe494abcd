//! Parses the lines that `ottla consume --json` writes.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use client::producer::NewRecord;
use decoding::{Decoded, Types};
use model::Timestamp;
use model::batch::Header;
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::frame::sides::Side;

/// A record as a line of JSON. The field `value` is required, even if it is null, so that a line that omits it by
/// mistake does not become a tombstone. All other fields are optional.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct JsonLine {
    pub partition: Option<i32>,
    timestamp_ms: Option<i64>,
    key: Option<Field>,
    #[serde(deserialize_with = "Option::deserialize")]
    value: Option<Field>,
    #[serde(default)]
    headers: Vec<JsonHeader>,
    key_type: Option<String>,
    key_branches: Option<BTreeMap<String, String>>,
    value_type: Option<String>,
    value_branches: Option<BTreeMap<String, String>>,
    key_schema_id: Option<IgnoredAny>,
    value_schema_id: Option<IgnoredAny>,
    #[serde(rename = "topic")]
    _topic: Option<IgnoredAny>,
    #[serde(rename = "offset")]
    _offset: Option<IgnoredAny>,
    #[serde(rename = "decoded_key")]
    _decoded_key: Option<IgnoredAny>,
    #[serde(rename = "decoded_value")]
    _decoded_value: Option<IgnoredAny>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct JsonHeader {
    name: String,
    /// The name, if it is not UTF-8.
    raw_name: Option<Field>,
    value: Option<Field>,
}

/// The bytes of a key or value.
#[derive(Debug, Deserialize)]
#[serde(try_from = "Encoded")]
struct Field(Vec<u8>);

#[derive(Deserialize)]
#[serde(untagged, deny_unknown_fields, expecting = r#"a key or value must be a string, null, or {"base64": "..."}"#)]
enum Encoded {
    Text(String),
    Binary { base64: String },
}

impl TryFrom<Encoded> for Field {
    type Error = String;

    fn try_from(encoded: Encoded) -> Result<Self, String> {
        match encoded {
            Encoded::Text(text) => Ok(Self(text.into_bytes())),
            Encoded::Binary { base64 } => {
                STANDARD.decode(base64).map(Self).map_err(|it| format!("invalid base64: {it}"))
            }
        }
    }
}

impl JsonLine {
    /// # Errors
    /// The line is not a record. The message does not say which line.
    pub fn parse(line: &[u8]) -> Result<Self, String> {
        // Serde would also read the fields from an array, by position.
        if !line.trim_ascii_start().starts_with(b"{") {
            return Err("it is not a JSON object".to_owned());
        }
        serde_json::from_slice(line).map_err(|error| error.to_string().replace(" at line 1 column ", " at column "))
    }

    /// Returns true if the key or value was decoded with a schema.
    pub fn has_schema_id(&self, side: Side) -> bool {
        match side {
            Side::Key => self.key_schema_id.is_some(),
            Side::Value => self.value_schema_id.is_some(),
        }
    }

    /// Returns the decoded key or value, if the line has one. It is taken verbatim from `line`, the original text,
    /// because parsing and printing it again could change the digits of numbers.
    pub fn decoded(&self, line: &[u8], side: Side) -> Option<Decoded> {
        let text = decoding::member(str::from_utf8(line).ok()?, &format!("decoded_{}", side.name()))?;
        let (name, branches) = match side {
            Side::Key => (&self.key_type, &self.key_branches),
            Side::Value => (&self.value_type, &self.value_branches),
        };
        let types = Types { name: name.clone(), branches: branches.clone().unwrap_or_default() };
        Some(Decoded { text, types, ..Decoded::default() })
    }

    /// Returns the record, with `headers` before its own.
    pub fn record<'a>(&'a self, mut headers: Vec<Header<'a>>) -> NewRecord<'a> {
        let bytes = |field: &'a Option<Field>| field.as_ref().map(|field| field.0.as_slice());
        let header = |it: &'a JsonHeader| Header {
            key: bytes(&it.raw_name).unwrap_or(it.name.as_bytes()),
            value: bytes(&it.value),
        };
        headers.extend(self.headers.iter().map(header));
        let (partition, timestamp) = (self.partition, self.timestamp_ms.map(Timestamp));
        NewRecord { key: bytes(&self.key), value: bytes(&self.value), headers, partition, timestamp }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_a_record_is_refused_with_its_cause() {
        let cases = [
            (r#"{"key": "k"}"#, "missing field `value`"),
            (r#"{"value": "v", "timestamp": 5}"#, "unknown field `timestamp`"),
            (r#"{"error": {"code": "CONNECTION_FAILED"}}"#, "unknown field `error`"),
            (r#"{"value": {"amount": 5}}"#, "must be a string, null, or"),
            (r#"{"value": {"base64": "AA==", "amount": 5}}"#, "must be a string, null, or"),
            (r#"{"value": {"base64": "!"}}"#, "invalid base64"),
            (r#"{"value": "cut"#, "EOF while parsing a string at column"),
            (r#"[0, 0, "k", "v"]"#, "not a JSON object"),
        ];
        for (line, cause) in cases {
            let error = JsonLine::parse(line.as_bytes()).unwrap_err();
            assert!(error.contains(cause), "{line}: {error}");
        }
    }
}
