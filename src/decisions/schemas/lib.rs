//! Parses, prints, normalizes and compares the schemas of a schema registry: Avro, Protobuf and JSON Schema.
//!
//! [`Schema::parse`] parses the text that a client sent, and [`Schema::text`] returns what Confluent Schema Registry
//! would store for that text. [`Schema::sought_forms`] is used to find the stored schemas that are the same.
//! [`Schema::problems_reading`] checks compatibility in one direction. Every call is bounded in work, memory and stack,
//! and nothing is downloaded.

mod avro;
mod comparison;
mod forms;
mod json;
mod json_schema;
mod limits;
mod protobuf;
#[cfg(test)]
mod tests;

pub use avro::layout as avro_layout;
pub use json::{Json, Members};
use limits::{Budget, check_size};
pub use limits::{MAX_DEPTH, MAX_PROBLEMS, MAX_PROTOBUF_DEPTH, MAX_STEPS, MAX_TEXT_BYTES, MAX_TOTAL_BYTES};
pub use protobuf::layout as protobuf_layout;
pub use protobuf::wire::{Item as ProtobufValue, field as protobuf_field};

type Result<T, E = Invalid> = std::result::Result<T, E>;

/// The language of a schema (`schemaType`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Format {
    /// Apache Avro.
    Avro,
    /// JSON Schema, from draft 4 to 2020-12.
    Json,
    /// Protocol Buffers, proto2 and proto3.
    Protobuf,
}

impl Format {
    /// Returns the name in the registry's API.
    pub fn name(self) -> &'static str {
        match self {
            Self::Avro => "AVRO",
            Self::Json => "JSON",
            Self::Protobuf => "PROTOBUF",
        }
    }

    /// Returns the format with exactly this name.
    pub fn from_name(name: &str) -> Option<Self> {
        [Self::Avro, Self::Json, Self::Protobuf].into_iter().find(|format| format.name() == name)
    }
}

/// A registered schema that another one refers to.
#[derive(Clone, Copy, Debug)]
pub struct Dependency<'a> {
    /// The name of the Avro type, the path of the Protobuf import, or the URI in a `$ref`.
    pub name: &'a str,
    /// The stored text.
    pub text: &'a str,
}

/// Why a schema is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Invalid {
    /// The schema breaks a rule of its format.
    #[error("{0}")]
    Malformed(String),
    /// The schema, or the work on it, exceeds a limit.
    #[error("{0}")]
    TooLarge(String),
}

impl Invalid {
    fn within(self, place: &str) -> Self {
        match self {
            Self::Malformed(reason) => malformed!("{}: {reason}", limits::brief(place)),
            Self::TooLarge(_) => self,
        }
    }
}

macro_rules! malformed {
    ($($format:tt)*) => { $crate::Invalid::Malformed($crate::limits::shortened(format!($($format)*))) };
}
use malformed;

/// Whether a schema is new or already stored. Stored schemas are checked less strictly, because they may have been
/// accepted by a registry with fewer checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Origin {
    New,
    Stored,
}

/// A parsed schema, with those that it refers to.
#[derive(Debug)]
pub struct Schema {
    text: String,
    parsed: Parsed,
    /// True for Protobuf that was sent as a `FileDescriptorProto`.
    is_descriptor: bool,
}

#[derive(Debug)]
enum Parsed {
    Avro(avro::Schema),
    Json(json_schema::Schema),
    Protobuf(protobuf::Schema),
}

/// The information from a schema that is needed to read and write its values.
#[derive(Debug)]
pub enum Layout {
    /// Avro's binary encoding.
    Avro(avro_layout::Layout),
    /// JSON text.
    Json,
    /// Protobuf's encoding.
    Protobuf(protobuf_layout::Layout),
}

impl Schema {
    /// Parses a new schema. A Protobuf schema may also be a `FileDescriptorProto` in base64. `dependencies` must list
    /// all transitive references, and each must come after the schemas that it refers to.
    pub fn parse(format: Format, text: &str, dependencies: &[Dependency<'_>]) -> Result<Self> {
        Self::read_new(format, text, dependencies, Origin::New)
    }

    /// Parses a new schema without checking Avro's names and defaults (`validateNewSchemas=false`).
    pub fn parse_unvalidated(format: Format, text: &str, dependencies: &[Dependency<'_>]) -> Result<Self> {
        let origin = if format == Format::Avro { Origin::Stored } else { Origin::New };
        Self::read_new(format, text, dependencies, origin)
    }

    fn read_new(format: Format, text: &str, dependencies: &[Dependency<'_>], origin: Origin) -> Result<Self> {
        check_size("the schema", text.len(), MAX_TEXT_BYTES)?;
        let schema = Self::read(format, text, dependencies, origin)?;
        check_size("the printed schema", schema.text.len(), MAX_TEXT_BYTES)?;
        // If printing has changed the text, parse the printed text too. Printing can move a definition to a deeper
        // level, and we must never store a text that cannot be parsed again.
        if schema.text == text {
            return Ok(schema);
        }
        let Self { text, is_descriptor, .. } = schema;
        drop(schema.parsed);
        Ok(Self { is_descriptor, ..Self::parse_stored(format, &text, dependencies)? })
    }

    /// Parses a registered schema. This is less strict than [`Self::parse`]. Avro's names and defaults are not checked.
    /// A `$ref` or a Protobuf type that cannot be resolved is accepted, and compatibility checks compare it by its
    /// name.
    pub fn parse_stored(format: Format, text: &str, dependencies: &[Dependency<'_>]) -> Result<Self> {
        Self::read(format, text, dependencies, Origin::Stored)
    }

    fn read(format: Format, text: &str, dependencies: &[Dependency<'_>], origin: Origin) -> Result<Self> {
        check_total(text, dependencies)?;
        let budget = &Budget::default();
        let is_descriptor = format == Format::Protobuf && protobuf::descriptor(text).is_some();
        let (text, parsed) = match format {
            Format::Avro => {
                let schema = avro::parse(text, dependencies, origin, budget)?;
                (avro::print(&schema, avro::Style::Stored)?, Parsed::Avro(schema))
            }
            Format::Json => {
                let document = json::parse(text, json::Dialect::JsonSchema, budget)?;
                (document.to_text(), Parsed::Json(json_schema::compile(&document, dependencies, origin, budget)?))
            }
            Format::Protobuf => {
                let schema = protobuf::Schema::parse(text, dependencies, origin, budget)?;
                (schema.text()?, Parsed::Protobuf(schema))
            }
        };
        Ok(Self { text, parsed, is_descriptor })
    }

    /// Returns the schema's language.
    pub fn format(&self) -> Format {
        match self.parsed {
            Parsed::Avro(_) => Format::Avro,
            Parsed::Json(_) => Format::Json,
            Parsed::Protobuf(_) => Format::Protobuf,
        }
    }

    /// Returns true if `name` is the full name of a type that Kafka records can have under this schema. That is Avro's
    /// top-level type, any message of a Protobuf file, or the `title` of a JSON Schema.
    pub fn has_record_name(&self, name: &str) -> bool {
        match &self.parsed {
            Parsed::Avro(schema) => schema.has_record_name(name),
            Parsed::Json(_) => json::parse(&self.text, json::Dialect::JsonSchema, &Budget::default())
                .is_ok_and(|document| document.get_str("title") == Some(name)),
            Parsed::Protobuf(schema) => schema.has_record_name(name),
        }
    }

    /// Returns true for Protobuf that was sent as a `FileDescriptorProto`.
    pub fn is_descriptor(&self) -> bool {
        self.is_descriptor
    }

    /// Returns the text that a registry stores.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the text that a registry stores with `normalize=true`.
    pub fn normalized(&self) -> Result<String> {
        match &self.parsed {
            Parsed::Avro(schema) => avro::print(schema, avro::Style::Normalized),
            Parsed::Json(_) => {
                Ok(json::parse(&self.text, json::Dialect::JsonSchema, &Budget::default())?.sorted().to_text())
            }
            Parsed::Protobuf(schema) => schema.normalized(self.normal_entries()),
        }
    }

    /// Returns how the client that sent this schema numbers nested Protobuf messages if it normalizes schemas. Records
    /// name their message type by these numbers (the message indexes). A serializer that sends a descriptor counts the
    /// entry message of each map field. Java's serializer sends text, and does not count those entries if it
    /// normalizes.
    fn normal_entries(&self) -> protobuf::Entries {
        if self.is_descriptor { protobuf::Entries::Counted } else { protobuf::Entries::NotCounted }
    }

    /// Returns the text for `format=serialized` (Protobuf) or `format=resolved` (Avro); `None` for any other word.
    pub fn formatted(&self, format: &str) -> Result<Option<String>> {
        match (&self.parsed, format) {
            (Parsed::Avro(schema), "resolved") => avro::print(schema, avro::Style::Resolved).map(Some),
            (Parsed::Protobuf(schema), "serialized") => schema.serialized().map(Some),
            _ => Ok(None),
        }
    }

    /// Returns how the schema's values are encoded.
    pub fn layout(&self) -> Layout {
        match &self.parsed {
            Parsed::Avro(schema) => Layout::Avro(avro_layout::Layout::of(schema)),
            Parsed::Json(_) => Layout::Json,
            Parsed::Protobuf(schema) => Layout::Protobuf(protobuf_layout::Layout::of(schema)),
        }
    }

    /// Lists the reasons why `self` cannot read data that was written with `writer`. Under BACKWARD compatibility,
    /// `self` is the new schema. The list has at most [`MAX_PROBLEMS`] items, each with a path and a reason. Fails only
    /// if the comparison exceeds a limit.
    pub fn problems_reading(&self, writer: &Schema) -> Result<Vec<String>> {
        let problems = match (&self.parsed, &writer.parsed) {
            (Parsed::Avro(reader), Parsed::Avro(writer)) => avro::compare(reader, writer)?,
            (Parsed::Json(reader), Parsed::Json(writer)) => json_schema::compare(reader, writer)?,
            (Parsed::Protobuf(reader), Parsed::Protobuf(writer)) => protobuf::compare(reader, writer)?,
            _ => comparison::Problems::mismatch(self.format().name(), writer.format().name()),
        };
        Ok(problems.into_messages())
    }
}

fn check_total(text: &str, dependencies: &[Dependency<'_>]) -> Result<()> {
    let others: usize = dependencies.iter().map(|other| other.name.len() + other.text.len()).sum();
    check_size("the schema with its references", text.len() + others, MAX_TOTAL_BYTES)
}
