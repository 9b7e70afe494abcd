//! A schema of any type.

use std::borrow::Cow;
use std::sync::{Mutex, PoisonError};

use schemas::{Dependency, Format, Invalid, Layout, avro_layout, protobuf_layout};

use crate::output::{Output, Written};
use crate::{avro, json, protobuf};

/// The maximum size of a whole value as JSON. A limit is needed because nulls and field names take no space in Avro, so
/// a few bytes can stand for any amount of text.
pub const MAX_DECODED_BYTES: usize = 64 << 20;
/// About how much memory a byte of a schema takes in its layout.
const EXPANSION: usize = 16;

/// A schema, with those that it refers to.
#[derive(Debug)]
pub struct Schema {
    kind: Kind,
    /// About how much memory it takes.
    bytes: usize,
    /// A subject and a version that have this schema, if the registry reports them.
    pub(crate) version: Option<(String, i32)>,
}

#[derive(Debug)]
enum Kind {
    Avro(avro_layout::Layout),
    Protobuf(protobuf_layout::Layout),
    /// A Protobuf schema that cannot be parsed, with the reason. The fields can still be shown by number.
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
    /// The schema is valid, but cannot be used for the requested encoding.
    #[error("{0}")]
    Unsuitable(String),
    /// The schema exceeds a limit.
    #[error("it is too large: {0}")]
    TooLarge(Cow<'static, str>),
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

/// Parses a schema. `schema_type` is the registry's name for its format. Each of `references` must come after the
/// schemas that it refers to.
pub fn layout(schema_type: &str, text: &str, references: &[Reference]) -> Result<Layout, SchemaError> {
    // Parse only one schema at a time. The console runs inside a broker, and the largest schemas take a hundred
    // megabytes while they are parsed.
    static PARSING: Mutex<()> = Mutex::new(());
    let format = match Format::from_name(schema_type) {
        Some(Format::Json) => return Ok(Layout::Json),
        Some(format) => format,
        None => return Err(SchemaError::invalid(format!("schemas of type {schema_type} are not supported"))),
    };
    let dependencies = Vec::from_iter(references.iter().map(|it| Dependency { name: &it.name, text: &it.text }));
    let _turn = PARSING.lock().unwrap_or_else(PoisonError::into_inner);
    match schemas::Schema::parse_stored(format, text, &dependencies) {
        Ok(schema) => Ok(schema.layout()),
        Err(Invalid::Malformed(reason)) => Err(SchemaError::invalid(reason)),
        Err(Invalid::TooLarge(reason)) => Err(SchemaError::TooLarge(reason.into())),
    }
}

impl Schema {
    /// Parses a schema. The arguments are those of [`layout`].
    pub(crate) fn parse(schema_type: &str, text: &str, references: &[Reference]) -> Result<Self, SchemaError> {
        let text_bytes = text.len() + references.iter().map(|it| it.text.len()).sum::<usize>();
        let (kind, name_bytes) = match layout(schema_type, text, references) {
            Ok(Layout::Avro(layout)) => {
                let name_bytes = layout.named.iter().map(|it| it.name.len()).sum();
                (Kind::Avro(layout), name_bytes)
            }
            Ok(Layout::Protobuf(layout)) => {
                let name_bytes = layout.messages.iter().map(|it| it.name.len()).sum();
                (Kind::Protobuf(layout), name_bytes)
            }
            Ok(Layout::Json) => (Kind::Json, 0),
            Err(error) if schema_type == "PROTOBUF" => (Kind::RawProtobuf(error.to_string()), 0),
            Err(error) => return Err(error),
        };
        let is_kept = matches!(kind, Kind::Avro(_) | Kind::Protobuf(_));
        let bytes = if is_kept { EXPANSION * text_bytes + name_bytes } else { 0 };
        Ok(Self { kind, bytes, version: None })
    }

    pub(crate) fn is_protobuf(&self) -> bool {
        matches!(self.kind, Kind::Protobuf(_))
    }

    /// Says why fields are shown by number although the registry has a schema.
    pub fn warning(&self) -> Option<String> {
        match &self.kind {
            Kind::RawProtobuf(reason) => Some(format!("fields are shown by number, because {reason}")),
            Kind::Protobuf(layout) => {
                Some(format!("fields of the unknown type {:.300} are shown by number", layout.unknown_type.as_ref()?))
            }
            _ => None,
        }
    }

    /// Writes a value as JSON; unless `is_whole`, `payload` may be only its start.
    pub(crate) fn write(&self, payload: &[u8], is_whole: bool, out: &mut Output) -> Written {
        match &self.kind {
            Kind::Avro(schema) => avro::write(schema, payload, is_whole, out),
            Kind::Protobuf(schema) => protobuf::write(schema, payload, is_whole, out),
            Kind::RawProtobuf(_) => protobuf::write_raw(payload, is_whole, out),
            Kind::Json => json::compact(payload, is_whole, out),
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }
}
