//! Turns JSON into keys and values, as the serializers of a schema registry write them. It takes what decoding prints.

mod avro;
mod json_schema;
mod protobuf;
mod tree;

use std::fmt;

use crate::schema::{Reference, SchemaBudget, SchemaError};
use tree::Json;

/// The maximum size of a value, as JSON and once encoded.
const MAX_BYTES: usize = 16 << 20;
/// The maximum number of characters in the reason of an error, which may quote the value.
const MAX_REASON: usize = 300;

/// Encodes keys or values with one schema.
#[derive(Debug)]
pub struct Encoder {
    /// The zero byte, the schema id, and Protobuf's message indexes.
    prefix: Vec<u8>,
    kind: Kind,
}

#[derive(Debug)]
enum Kind {
    Avro(Box<crate::avro::Schema>),
    Protobuf(prost_reflect::MessageDescriptor),
    Json(Box<json_schema::Validator>),
}

/// Why JSON was not encoded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodeError {
    /// The names and indexes that lead to the field, the innermost first.
    path: Vec<String>,
    reason: String,
}

type Encoded<T = ()> = Result<T, EncodeError>;

impl Encoder {
    /// `message` chooses one of a Protobuf schema; the default is the first.
    pub(crate) fn new(
        id: i32,
        schema_type: &str,
        text: &str,
        references: &[Reference],
        message: Option<&str>,
    ) -> Result<Self, SchemaError> {
        let (mut prefix, budget) = ([&[0][..], &id.to_be_bytes()].concat(), &mut SchemaBudget::default());
        let kind = match schema_type {
            "PROTOBUF" => {
                let (descriptor, indexes) = crate::protobuf::Schema::parse(text, references, budget)?.find(message)?;
                protobuf::write_indexes(&indexes, &mut prefix);
                Kind::Protobuf(descriptor)
            }
            _ if message.is_some() => {
                return Err(SchemaError::Unsuitable(format!("it is {schema_type}, and only Protobuf has messages")));
            }
            "AVRO" => Kind::Avro(Box::new(crate::avro::Schema::parse(text, references, budget)?)),
            "JSON" => Kind::Json(Box::new(json_schema::Validator::new(text, references)?)),
            other => return Err(SchemaError::invalid(format!("schemas of type {other} are not supported"))),
        };
        Ok(Self { prefix, kind })
    }

    /// Returns the bytes of a key or value, with the schema id.
    ///
    /// # Errors
    /// The text is not JSON, does not fit the schema, or exceeds a limit.
    pub fn encode(&self, text: &[u8]) -> Result<Vec<u8>, EncodeError> {
        check_size(text)?;
        let text = str::from_utf8(text).map_err(|_| EncodeError::new("it is not UTF-8"))?;
        let (json, mut out) = (Json::parse(text)?, self.prefix.clone());
        // Unions try their branches, and defaults expand, so the work is not bounded by the text alone.
        let max_steps = 100_000 + 16 * text.len();
        match &self.kind {
            Kind::Avro(schema) => avro::write(schema, &json, max_steps, &mut out)?,
            Kind::Protobuf(descriptor) => protobuf::write(Some(descriptor), &json, &mut out)?,
            Kind::Json(validator) => {
                validator.check(text, max_steps)?;
                out.extend(crate::without_spaces(text).into_bytes());
            }
        }
        check_size(&out)?;
        Ok(out)
    }
}

fn check_size(bytes: &[u8]) -> Encoded {
    if bytes.len() > MAX_BYTES { Err(EncodeError::new("it is larger than 16 MiB")) } else { Ok(()) }
}

/// Appends a zigzag varint, which Avro shares with Protobuf.
fn write_zigzag(number: i64, out: &mut Vec<u8>) {
    prost_reflect::prost::encoding::encode_varint(((number << 1) ^ (number >> 63)) as u64, out);
}

impl EncodeError {
    fn new(reason: impl fmt::Display) -> Self {
        Self { path: Vec::new(), reason: format!("{:.MAX_REASON$}", reason.to_string()) }
    }

    fn too_complex() -> Self {
        Self::new("with this schema, it takes too many steps or levels")
    }

    /// Names the field or the index that the error is in.
    fn within(mut self, step: impl fmt::Display) -> Self {
        self.path.push(format!("{step:.MAX_REASON$}"));
        self
    }
}

impl fmt::Display for EncodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.path.is_empty() {
            write!(f, "field {}: ", Vec::from_iter(self.path.iter().rev().map(String::as_str)).join("."))?;
        }
        f.write_str(&self.reason)
    }
}
