//! A schema of any type.

use crate::output::{Output, Written};
use crate::{avro, json, protobuf};

/// The maximum size of a whole value as JSON. Nulls and field names take no space in Avro, so a few bytes can stand
/// for any amount of text.
pub const MAX_DECODED_BYTES: usize = 64 << 20;

/// A schema, with those that it refers to.
#[derive(Debug)]
pub struct Schema {
    kind: Kind,
    /// About how much memory it takes.
    bytes: usize,
}

#[derive(Debug)]
enum Kind {
    Avro(Box<avro::Schema>),
    Protobuf(protobuf::Schema),
    /// Protobuf whose schema does not compile, and why. The fields can still be shown by number.
    RawProtobuf(String),
    Json,
}

/// Why there is no schema for an id.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SchemaError {
    /// The registry cannot be reached, or refuses the request.
    #[error("the request to the schema registry failed: {0}")]
    Unavailable(String),
    /// The user has not named a registry, and the cluster has none.
    #[error("no schema registry is configured")]
    NoRegistry,
    /// The schema was not downloaded within the limits of a page.
    #[error("it has not been downloaded yet")]
    NotLoaded,
    /// The registry has no such schema.
    #[error("the schema registry does not know it")]
    Unknown,
    /// The schema cannot be parsed.
    #[error("it is invalid: {0}")]
    Invalid(String),
    /// The schema is valid, but cannot be used for encoding as it was asked.
    #[error("{0}")]
    Unsuitable(String),
    /// The schema exceeds a limit.
    #[error("it is too large: {0}")]
    TooLarge(&'static str),
}

impl SchemaError {
    pub(crate) fn invalid(error: impl ToString) -> Self {
        // A parser's message may quote much of the schema.
        Self::Invalid(error.to_string().chars().take(300).collect())
    }
}

/// The text of a schema that another one refers to.
#[derive(Clone, Debug)]
pub struct Reference {
    /// The name of the Avro type, or the path of the Protobuf import.
    pub name: String,
    pub text: String,
}

/// Counts the memory that a library will need for a schema, before the library gets it.
#[derive(Debug, Default)]
pub struct SchemaBudget {
    used: usize,
}

impl SchemaBudget {
    const MAX_BYTES: usize = 16 << 20;
    /// About the size of a parsed type, field or symbol, without its name.
    const PART_BYTES: usize = 512;

    /// Counts `copies` of a type, field or symbol whose full name has this length.
    pub fn charge(&mut self, copies: usize, name_bytes: usize) -> Result<(), SchemaError> {
        self.used += copies * (Self::PART_BYTES + 2 * name_bytes);
        if self.used > Self::MAX_BYTES {
            Err(SchemaError::TooLarge("it has too many types and fields"))
        } else {
            Ok(())
        }
    }
}

impl Schema {
    /// Parses a schema of a type as the registry names it. Each of `references` comes after those that it refers to.
    pub(crate) fn parse(schema_type: &str, text: &str, references: &[Reference]) -> Result<Self, SchemaError> {
        let mut budget = SchemaBudget::default();
        let kind = match schema_type {
            "AVRO" => Kind::Avro(Box::new(avro::Schema::parse(text, references, &mut budget)?)),
            "PROTOBUF" => match protobuf::Schema::parse(text, references, &mut budget) {
                Ok(schema) => Kind::Protobuf(schema),
                Err(error) => return Ok(Self { kind: Kind::RawProtobuf(error.to_string()), bytes: 0 }),
            },
            "JSON" => Kind::Json,
            other => return Err(SchemaError::invalid(format!("schemas of type {other} are not supported"))),
        };
        Ok(Self { kind, bytes: budget.used })
    }

    /// Says why fields are shown by number although the registry has a schema.
    pub fn warning(&self) -> Option<String> {
        match &self.kind {
            Kind::RawProtobuf(reason) => Some(format!("fields are shown by number, because {reason}")),
            _ => None,
        }
    }

    /// Writes a value as JSON; unless `is_whole`, `payload` may be only its start.
    pub(crate) fn write(&self, payload: &[u8], is_whole: bool, out: &mut Output) -> Written {
        match &self.kind {
            Kind::Avro(schema) => avro::write(schema, payload, out),
            Kind::Protobuf(schema) => protobuf::write(Some(schema), payload, is_whole, out),
            Kind::RawProtobuf(_) => protobuf::write(None, payload, is_whole, out),
            Kind::Json => json::compact(payload, is_whole, out),
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }
}
