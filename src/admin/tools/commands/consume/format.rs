//! Writes records as text or JSON lines.

use std::collections::BTreeMap;

use bytes::Bytes;
use client::consumer::ConsumedRecord;
use decoding::{Decoded, SchemaId};
use model::batch::Header;
use serde::Serialize;

use super::search::{FoundHeader, FoundRecord};
use crate::frame::escapes::unescape;
use crate::frame::json_bytes::JsonBytes;
use crate::frame::printable::printable_lines;
use crate::frame::sides::{Decoders, Side};

/// The text for each record.
#[derive(Clone, Debug)]
pub struct Format(Vec<Part>);

/// How the placeholders of a format are filled in.
#[derive(Debug, Default)]
pub struct Style {
    /// True if the output goes to a terminal. Control characters are then escaped, so that producers cannot control it.
    pub is_terminal: bool,
    pub null_marker: Option<String>,
}

impl Style {
    /// Returns the text for a null. Scripts get `null`, as from Kafka's console consumer.
    fn null(&self, part: &Part) -> &[u8] {
        match &self.null_marker {
            Some(marker) => marker.as_bytes(),
            None if !self.is_terminal => b"null",
            None if *part == Part::Value => b"<tombstone>",
            None => b"<null>",
        }
    }
}

/// A literal or placeholder in a format string.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Part {
    Literal(Bytes),
    Topic,
    Partition,
    Offset,
    Timestamp,
    Key,
    Value,
    Headers,
}

/// A record in JSON.
#[derive(Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct JsonRecord<'a> {
    topic: &'a str,
    partition: i32,
    offset: i64,
    timestamp_ms: i64,
    key: Option<JsonBytes>,
    value: Option<JsonBytes>,
    headers: Vec<JsonHeader>,
    /// The id or the guid of the schema that the key was decoded with.
    #[serde(skip_serializing_if = "Option::is_none")]
    key_schema_id: Option<JsonSchemaId>,
    /// The key's Avro type or Protobuf message.
    #[serde(skip_serializing_if = "Option::is_none")]
    key_type: Option<String>,
    /// The branches that the Avro unions nested in the key use, keyed by JSON pointer. A union is left out if its value
    /// is null, or if it has only one type besides null.
    #[serde(skip_serializing_if = "Option::is_none")]
    key_branches: Option<BTreeMap<String, String>>,
    /// The id or the guid of the schema that the value was decoded with.
    #[serde(skip_serializing_if = "Option::is_none")]
    value_schema_id: Option<JsonSchemaId>,
    /// The value's Avro type or Protobuf message.
    #[serde(skip_serializing_if = "Option::is_none")]
    value_type: Option<String>,
    /// The branches that the Avro unions nested in the value use, keyed by JSON pointer. A union is left out if its
    /// value is null, or if it has only one type besides null.
    #[serde(skip_serializing_if = "Option::is_none")]
    value_branches: Option<BTreeMap<String, String>>,
    // `decoded_key` and `decoded_value` are declared only so that they appear in the JSON schema of the output. `write`
    // inserts their values as text, to keep the digits of numbers and the order of fields.
    /// The decoded key; present if it was decoded with a schema or with `--key-as`.
    #[serde(skip_serializing_if = "Option::is_none")]
    decoded_key: Option<serde_json::Value>,
    /// The decoded value; present if it was decoded with a schema or with `--value-as`.
    #[serde(skip_serializing_if = "Option::is_none")]
    decoded_value: Option<serde_json::Value>,
}

/// How a record identifies its schema: by a numeric id, or by a GUID.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
enum JsonSchemaId {
    Number(i32),
    Guid(String),
}

impl From<SchemaId> for JsonSchemaId {
    fn from(id: SchemaId) -> Self {
        match id {
            SchemaId::Number(number) => Self::Number(number),
            SchemaId::Guid(_) => Self::Guid(id.to_string()),
        }
    }
}

/// A header in JSON.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct JsonHeader {
    name: String,
    /// The bytes of the name, if they are not UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    raw_name: Option<JsonBytes>,
    value: Option<JsonBytes>,
}

impl std::str::FromStr for Format {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut parts = Vec::new();
        let mut pieces = text.split('%');
        parts.push(Part::Literal(unescape(pieces.next().unwrap_or_default())?));
        while let Some(piece) = pieces.next() {
            let mut rest = piece.chars();
            let part = match rest.next() {
                Some('t') => Part::Topic,
                Some('p') => Part::Partition,
                Some('o') => Part::Offset,
                Some('T') => Part::Timestamp,
                Some('k') => Part::Key,
                Some('v') => Part::Value,
                Some('h') => Part::Headers,
                // An empty piece means `%%`, a literal percent sign. The next piece is plain text.
                None => {
                    parts.push(Part::Literal(Bytes::from_static(b"%")));
                    parts.push(Part::Literal(unescape(pieces.next().ok_or("the format ends with a lone %")?)?));
                    continue;
                }
                Some(other) => return Err(format!("unknown placeholder %{other}")),
            };
            parts.extend([part, Part::Literal(unescape(rest.as_str())?)]);
        }
        parts.retain(|part| *part != Part::Literal(Bytes::new()));
        Ok(Self(parts))
    }
}

impl Format {
    /// Appends a record to `out`. `decoded` has the texts to print instead of the stored key and value.
    pub fn write(&self, record: ConsumedRecord<'_>, decoded: &[Option<Decoded>; 2], style: &Style, out: &mut Vec<u8>) {
        let [key, value] = decoded.each_ref().map(|side| side.as_ref().map(|decoded| decoded.text.as_bytes()));
        for part in &self.0 {
            let start = out.len();
            match part {
                Part::Literal(text) => out.extend_from_slice(text),
                Part::Topic => out.extend_from_slice(record.topic.as_bytes()),
                Part::Partition => out.extend(record.partition.to_string().into_bytes()),
                Part::Offset => out.extend(record.offset.to_string().into_bytes()),
                Part::Timestamp => out.extend(record.timestamp.to_string().into_bytes()),
                Part::Key => out.extend_from_slice(key.or(record.record.key).unwrap_or(style.null(part))),
                Part::Value => out.extend_from_slice(value.or(record.record.value).unwrap_or(style.null(part))),
                Part::Headers => {
                    for (index, header) in record.record.headers.iter().enumerate() {
                        let comma: &[u8] = if index == 0 { b"" } else { b"," };
                        out.extend([comma, header.key, b":", header.value.unwrap_or(style.null(part))].concat());
                    }
                }
            }
            if style.is_terminal && !matches!(part, Part::Literal(_)) {
                let raw = out.split_off(start);
                out.extend(printable_lines(&raw).into_bytes());
            }
        }
    }
}

impl From<Header<'_>> for JsonHeader {
    fn from(header: Header<'_>) -> Self {
        Self {
            name: String::from_utf8_lossy(header.key).into_owned(),
            raw_name: std::str::from_utf8(header.key).is_err().then(|| header.key.into()),
            value: header.value.map(JsonBytes::from),
        }
    }
}

impl<'a> JsonRecord<'a> {
    pub fn consumed(record: &ConsumedRecord<'a>) -> Self {
        Self {
            topic: record.topic,
            partition: record.partition,
            offset: record.offset,
            timestamp_ms: record.timestamp,
            key: record.record.key.map(JsonBytes::from),
            value: record.record.value.map(JsonBytes::from),
            headers: record.record.headers.iter().map(JsonHeader::from).collect(),
            ..Self::default()
        }
    }

    pub fn found(topic: &'a str, record: &FoundRecord) -> Self {
        Self {
            topic,
            partition: record.partition,
            offset: record.offset,
            timestamp_ms: record.timestamp_ms,
            key: record.key.as_deref().map(JsonBytes::from),
            value: record.value.as_deref().map(JsonBytes::from),
            headers: record.headers.iter().map(FoundHeader::borrowed).map(JsonHeader::from).collect(),
            ..Self::default()
        }
    }

    /// Appends the record as one line, with what `decoders` made of its key and value.
    pub fn write(mut self, decoders: Decoders, mut decoded: [Option<Decoded>; 2], out: &mut Vec<u8>) {
        let [key, value] = decoded.each_mut().map(|side| {
            let Some(Decoded { schema_id, types, .. }) = side else { return (None, None, None) };
            let branches = Some(std::mem::take(&mut types.branches)).filter(|branches| !branches.is_empty());
            (schema_id.map(JsonSchemaId::from), types.name.take(), branches)
        });
        (self.key_schema_id, self.key_type, self.key_branches) = key;
        (self.value_schema_id, self.value_type, self.value_branches) = value;
        // Ignore the error case: serialization cannot fail, because all map keys are strings.
        out.extend(serde_json::to_vec(&self).unwrap_or_default());
        out.pop();
        for (side, text) in Side::BOTH.into_iter().zip(decoded) {
            let Some(Decoded { text, .. }) = text else { continue };
            let json = if decoders.of(side).yields_json() { text } else { serde_json::Value::from(text).to_string() };
            out.extend(format!(r#","decoded_{}":{json}"#, side.name()).into_bytes());
        }
        out.extend(b"}\n");
    }
}

#[cfg(test)]
mod tests {
    use model::Timestamp;
    use model::batch::{Batch, BatchBuilder, BatchSettings, payload};

    use super::*;

    fn written(format: Option<(&Format, &Style)>, key: Option<&[u8]>, value: Option<&[u8]>) -> String {
        let mut builder = BatchBuilder::new(BatchSettings::default());
        builder.append(
            key,
            value,
            &[Header { key: b"a", value: Some(b"1") }, Header { key: b"b", value: None }],
            Timestamp(9),
        );
        let batch = builder.build().unwrap();
        let payload = payload(&Batch::first(&batch).unwrap(), 1_000).unwrap();
        let record = payload.records().next().unwrap().unwrap();
        let mut out = Vec::new();
        let record =
            ConsumedRecord { topic: "orders", partition: 2, offset: 7, timestamp: 9, is_transactional: false, record };
        match format {
            Some((format, style)) => format.write(record, &[None, None], style, &mut out),
            None => JsonRecord::consumed(&record).write(Decoders::default(), [None, None], &mut out),
        }
        String::from_utf8_lossy(&out).into_owned()
    }

    #[test]
    fn placeholders_and_escapes_are_expanded() {
        let format = r"%t-%p@%o\t%T %k=%v [%h] 100%%\n".parse().unwrap();
        assert_eq!(
            written(Some((&format, &Style::default())), Some(b"k"), None),
            "orders-2@7\t9 k=null [a:1,b:null] 100%\n"
        );
        assert!("%x".parse::<Format>().is_err());
        assert!("%".parse::<Format>().is_err());
    }

    #[test]
    fn a_terminal_tells_nulls_from_the_text_null() {
        let (format, style) = ("%k %v".parse().unwrap(), Style { is_terminal: true, null_marker: None });
        assert_eq!(written(Some((&format, &style)), Some(b"null"), None), "null <tombstone>");
        assert_eq!(written(Some((&format, &style)), None, Some(b"null")), "<null> null");
    }

    #[test]
    fn binary_data_is_base64_in_json() {
        let expected = r#"{"topic":"orders","partition":2,"offset":7,"timestamp_ms":9,"key":{"base64":"/w=="},"#
            .to_owned()
            + r#""value":"é","headers":[{"name":"a","value":"1"},{"name":"b","value":null}]}"#
            + "\n";
        assert_eq!(written(None, Some(&[0xff]), Some("é".as_bytes())), expected);
    }
}
