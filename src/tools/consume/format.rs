//! Writes records as text or JSON lines.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use client::consumer::ConsumedRecord;
use schemars::JsonSchema;
use serde::Serialize;

use super::decoder::Decoder;
use crate::escapes::unescape;
use crate::printable::printable_lines;
use crate::report::Report;

/// How to print a record.
#[derive(Clone, Debug)]
pub enum Format {
    Text(Vec<Part>),
    /// Like `Text`, but what producers wrote cannot control the terminal.
    Terminal(Vec<Part>),
    /// One JSON object per line.
    Json,
    /// Another format, with the keys and values that name a schema as JSON.
    Decoded(Box<Self>, Arc<Decoder>),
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
#[derive(Debug, Serialize, JsonSchema)]
pub struct JsonRecord<'a> {
    topic: &'a str,
    partition: i32,
    offset: i64,
    timestamp_ms: i64,
    key: Option<JsonBytes>,
    value: Option<JsonBytes>,
    headers: Vec<JsonHeader>,
    // These two only describe the output. `Format::write` inserts them as text, to keep their digits and their order.
    /// The key as its schema describes it, with `--schema-registry`.
    #[serde(skip_serializing_if = "Option::is_none")]
    decoded_key: Option<serde_json::Value>,
    /// The value as its schema describes it, with `--schema-registry`.
    #[serde(skip_serializing_if = "Option::is_none")]
    decoded_value: Option<serde_json::Value>,
}

/// A header in JSON.
#[derive(Debug, Serialize, JsonSchema)]
struct JsonHeader {
    name: String,
    /// The bytes of the name, if they are not UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    raw_name: Option<JsonBytes>,
    value: Option<JsonBytes>,
}

/// Bytes in JSON: a string if they are valid UTF-8, otherwise an object with a `base64` field.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(untagged)]
pub enum JsonBytes {
    Text(String),
    Binary { base64: String },
}

impl From<&[u8]> for JsonBytes {
    fn from(bytes: &[u8]) -> Self {
        match std::str::from_utf8(bytes) {
            Ok(text) => Self::Text(text.to_owned()),
            Err(_) => Self::Binary { base64: STANDARD.encode(bytes) },
        }
    }
}

impl std::fmt::Display for JsonBytes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Text(text) => write!(f, "{text:?}"),
            Self::Binary { base64 } => write!(f, "base64:{base64}"),
        }
    }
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
        Ok(Self::Text(parts))
    }
}

impl Format {
    /// Makes the format decode records with the schema registry at this URL, if there is one.
    pub fn decoding(self, url: Option<String>) -> Self {
        match url {
            Some(url) => Self::Decoded(Box::new(self), Arc::new(Decoder::new(url))),
            None => self,
        }
    }

    /// Returns the report of a command that has printed its records. It has failed if some could not be decoded.
    pub fn report(&self) -> Report {
        Report::printed().failed_if(matches!(self, Self::Decoded(_, decoder) if decoder.has_failed()))
    }

    /// Appends a record to `out`. A null key or value is written as `null`, as in Kafka's console consumer.
    pub fn write(&self, record: ConsumedRecord<'_>, out: &mut Vec<u8>) {
        self.write_decoded(record, &[None, None], out);
    }

    fn write_decoded(&self, record: ConsumedRecord<'_>, decoded: &[Option<String>; 2], out: &mut Vec<u8>) {
        let [key, value] = decoded.each_ref().map(|json| json.as_deref().map(str::as_bytes));
        let parts = match self {
            Self::Decoded(format, decoder) => return format.write_decoded(record, &decoder.decode(&record), out),
            Self::Text(parts) | Self::Terminal(parts) => parts,
            Self::Json => {
                // Ignore the error case: serialization cannot fail, because all map keys are strings.
                out.extend(serde_json::to_vec(&json(&record)).unwrap_or_default());
                out.pop();
                for (name, json) in [(&br#","decoded_key":"#[..], key), (br#","decoded_value":"#, value)] {
                    json.into_iter().for_each(|json| out.extend([name, json].concat()));
                }
                return out.extend(b"}\n");
            }
        };
        for part in parts {
            let start = out.len();
            match part {
                Part::Literal(text) => out.extend_from_slice(text),
                Part::Topic => out.extend_from_slice(record.topic.as_bytes()),
                Part::Partition => out.extend(record.partition.to_string().into_bytes()),
                Part::Offset => out.extend(record.offset.to_string().into_bytes()),
                Part::Timestamp => out.extend(record.timestamp.to_string().into_bytes()),
                Part::Key => out.extend_from_slice(key.or(record.record.key).unwrap_or(b"null")),
                Part::Value => out.extend_from_slice(value.or(record.record.value).unwrap_or(b"null")),
                Part::Headers => {
                    for (index, header) in record.record.headers.iter().enumerate() {
                        let comma: &[u8] = if index == 0 { b"" } else { b"," };
                        out.extend([comma, header.key, b":", header.value.unwrap_or(b"null")].concat());
                    }
                }
            }
            if matches!(self, Self::Terminal(_)) && !matches!(part, Part::Literal(_)) {
                let raw = out.split_off(start);
                out.extend(printable_lines(&raw).into_bytes());
            }
        }
    }
}

fn json<'a>(record: &ConsumedRecord<'a>) -> JsonRecord<'a> {
    let headers = record.record.headers.iter().map(|header| JsonHeader {
        name: String::from_utf8_lossy(header.key).into_owned(),
        raw_name: std::str::from_utf8(header.key).is_err().then(|| header.key.into()),
        value: header.value.map(JsonBytes::from),
    });
    JsonRecord {
        topic: record.topic,
        partition: record.partition,
        offset: record.offset,
        timestamp_ms: record.timestamp,
        key: record.record.key.map(JsonBytes::from),
        value: record.record.value.map(JsonBytes::from),
        headers: headers.collect(),
        decoded_key: None,
        decoded_value: None,
    }
}

#[cfg(test)]
mod tests {
    use model::Timestamp;
    use model::batch::{Batch, BatchBuilder, BatchSettings, Header, payload};

    use super::*;

    fn written(format: &Format, key: Option<&[u8]>, value: Option<&[u8]>) -> String {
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
        format.write(ConsumedRecord { topic: "orders", partition: 2, offset: 7, timestamp: 9, record }, &mut out);
        String::from_utf8_lossy(&out).into_owned()
    }

    #[test]
    fn placeholders_and_escapes_are_expanded() {
        let format = r"%t-%p@%o\t%T %k=%v [%h] 100%%\n".parse().unwrap();
        assert_eq!(written(&format, Some(b"k"), None), "orders-2@7\t9 k=null [a:1,b:null] 100%\n");
        assert!("%x".parse::<Format>().is_err());
        assert!("%".parse::<Format>().is_err());
    }

    #[test]
    fn binary_data_is_base64_in_json() {
        let expected = r#"{"topic":"orders","partition":2,"offset":7,"timestamp_ms":9,"key":{"base64":"/w=="},"#
            .to_owned()
            + r#""value":"é","headers":[{"name":"a","value":"1"},{"name":"b","value":null}]}"#
            + "\n";
        assert_eq!(written(&Format::Json, Some(&[0xff]), Some("é".as_bytes())), expected);
    }
}
