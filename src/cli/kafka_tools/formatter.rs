//! The output of `kafka-console-consumer` (`DefaultMessageFormatter`).

use anyhow::{Result, ensure};
use client::consumer::ConsumedRecord;

use super::properties::Properties;

#[derive(Clone, Copy)]
enum Field {
    Timestamp,
    Partition,
    Offset,
    Headers,
    Key,
    Value,
}

/// The fields to print, and what stands between them.
pub struct Formatter {
    fields: Vec<Field>,
    separator: String,
    line_separator: String,
    null: String,
    /// The topic's `message.timestamp.type`.
    pub timestamp_type: String,
}

impl Formatter {
    pub fn new(mut properties: Properties) -> Result<Self> {
        let mut fields = Vec::new();
        for (key, field) in [
            ("print.timestamp", Field::Timestamp),
            ("print.partition", Field::Partition),
            ("print.offset", Field::Offset),
            ("print.headers", Field::Headers),
            ("print.key", Field::Key),
            ("print.value", Field::Value),
        ] {
            if properties.take_flag(key, matches!(field, Field::Value)) {
                fields.push(field);
            }
        }
        for class in ["key.deserializer", "value.deserializer"].into_iter().filter_map(|key| properties.take(key)) {
            ensure!(class.ends_with(".StringDeserializer"), "{class} is not supported; see `ottla consume --help`");
        }
        let mut text = |key, default: &str| properties.take(key).unwrap_or_else(|| default.to_owned());
        let formatter = Self {
            fields,
            separator: text("key.separator", "\t"),
            line_separator: text("line.separator", "\n"),
            null: text("null.literal", "null"),
            timestamp_type: "CreateTime".to_owned(),
        };
        properties.finish("consume")?;
        Ok(formatter)
    }

    pub fn prints_timestamps(&self) -> bool {
        matches!(self.fields.first(), Some(Field::Timestamp))
    }

    /// Appends a record to `out`. For a terminal, its control characters are escaped.
    pub fn write(&self, record: &ConsumedRecord<'_>, is_terminal: bool, out: &mut Vec<u8>) {
        for (index, field) in self.fields.iter().enumerate() {
            if index > 0 {
                out.extend(self.separator.bytes());
            }
            let bytes = self.field(*field, record);
            out.extend(if is_terminal {
                tools::printable(&String::from_utf8_lossy(&bytes)).into_bytes()
            } else {
                bytes
            });
        }
        out.extend(self.line_separator.bytes());
    }

    fn field(&self, field: Field, record: &ConsumedRecord<'_>) -> Vec<u8> {
        let null = self.null.as_bytes();
        match field {
            Field::Timestamp => format!("{}:{}", self.timestamp_type, record.timestamp).into_bytes(),
            Field::Partition => format!("Partition:{}", record.partition).into_bytes(),
            Field::Offset => format!("Offset:{}", record.offset).into_bytes(),
            Field::Headers => {
                let headers = record.record.headers.iter().map(|it| [it.key, b":", it.value.unwrap_or(null)].concat());
                let headers: Vec<_> = headers.collect();
                if headers.is_empty() { b"NO_HEADERS".to_vec() } else { headers.join(&b',') }
            }
            Field::Key => record.record.key.unwrap_or(null).to_vec(),
            Field::Value => record.record.value.unwrap_or(null).to_vec(),
        }
    }
}
