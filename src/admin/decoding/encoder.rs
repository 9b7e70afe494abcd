//! Turns JSON into keys and values, in the format that the serializers of a schema registry write. The encoder accepts
//! the JSON that the decoder prints.

mod avro;
mod json_schema;
mod protobuf;
mod rounding;
mod tree;

use std::fmt;

use schemas::{Layout, avro_layout};

use crate::output::{Detail, Output};
use crate::schema::{Reference, SchemaError, layout};
use crate::{Decoded, Stored, Types};
pub use rounding::check_not_rounded;

/// The maximum size of a value, as JSON and once encoded.
const MAX_BYTES: usize = 16 << 20;
/// The maximum number of characters in the reason of an error. A limit is needed because the reason may quote the
/// value.
const MAX_REASON: usize = 300;

/// Encodes keys or values with one schema.
#[derive(Debug)]
pub struct Encoder {
    /// The zero byte and the schema id.
    prefix: Vec<u8>,
    kind: Kind,
}

#[derive(Debug)]
enum Kind {
    Avro(avro_layout::Layout),
    Protobuf(protobuf::Messages),
    Json(Box<json_schema::Validator>),
}

/// Who has written the JSON. Some objects have one meaning in the decoder's JSON, and another in the standard JSON of
/// Avro or Protobuf.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Origin {
    /// It may be in either form.
    User,
    /// It is the decoded form of a record, perhaps with edits.
    Decoder,
}

/// Why JSON was not encoded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodeError {
    /// The names and indexes that lead to the field, the innermost first.
    path: Vec<String>,
    reason: String,
    /// True if the value fits several types. This error is final: an enclosing union does not go on to try its other
    /// branches.
    is_ambiguous: bool,
}

type Encoded<T = ()> = Result<T, EncodeError>;

impl Encoder {
    /// Creates an encoder. `message` chooses a message of a Protobuf schema; the default is the first message.
    pub(crate) fn new(
        id: i32,
        schema_type: &str,
        text: &str,
        references: &[Reference],
        message: Option<&str>,
    ) -> Result<Self, SchemaError> {
        if message.is_some() && schema_type != "PROTOBUF" {
            return Err(SchemaError::Unsuitable(format!("it is {schema_type}, and only Protobuf has messages")));
        }
        let kind = match layout(schema_type, text, references)? {
            Layout::Avro(layout) => Kind::Avro(layout),
            Layout::Protobuf(layout) => Kind::Protobuf(protobuf::Messages::new(layout, message)?),
            Layout::Json => Kind::Json(Box::new(json_schema::Validator::new(text, references)?)),
        };
        Ok(Self { prefix: [&[0][..], &id.to_be_bytes()].concat(), kind })
    }

    /// Returns the bytes of a key or value, with the schema id.
    ///
    /// # Errors
    /// The text is not JSON, does not fit the schema, fits several of its types, or exceeds a limit.
    pub fn encode(&self, text: &[u8]) -> Result<Vec<u8>, EncodeError> {
        self.encode_as(text, Origin::User, &Types::default())
    }

    /// Encodes a key or value that is being copied from an existing record. `stored` is the original. `decoded` is its
    /// decoded form, which may come from another schema than this encoder's, and may have been edited since.
    ///
    /// # Errors
    /// As for [`Self::encode`]; or the schema has several types, and the value's type is not among them;
    /// or a number of the original has been rounded.
    pub fn encode_copy(&self, decoded: &Decoded, stored: Option<Stored<'_>>) -> Result<Vec<u8>, EncodeError> {
        let payload = stored.and_then(Stored::split).map(|(_, payload)| payload);
        if let Some(payload) = &payload {
            if let Some(original) = self.decode(payload, decoded.types.name.as_deref()) {
                // Reuse the original bytes if they mean the same. That preserves everything that the JSON does not show.
                if original.types == decoded.types && original.text == decoded.text {
                    return Ok([&self.prefix[..], payload].concat());
                }
                check_not_rounded(&original.text, &decoded.text)?;
            }
            rounding::check_against_bytes(payload, &decoded.text)?;
        }
        if let (Kind::Protobuf(messages), Some(_), None) = (&self.kind, payload, &decoded.types.name) {
            messages.check_evident()?;
        }
        self.encode_as(decoded.text.as_bytes(), Origin::Decoder, &decoded.types)
    }

    /// Returns true if the schema has a type of this name, in any namespace.
    pub fn has_type(&self, name: &str) -> bool {
        match &self.kind {
            Kind::Avro(layout) => avro::root_named(layout, name).is_some(),
            Kind::Protobuf(messages) => messages.named(name).is_some(),
            Kind::Json(_) => true,
        }
    }

    /// Decodes the original of a copy with this schema, if it is Avro or Protobuf and fits. `name` is the original's type.
    fn decode(&self, payload: &[u8], name: Option<&str>) -> Option<Decoded> {
        let mut out = Output::with(MAX_BYTES, Detail::Branches);
        match &self.kind {
            Kind::Avro(layout) => crate::avro::write(layout, payload, true, &mut out).ok()?,
            Kind::Protobuf(messages) if messages.allows(name) => {
                crate::protobuf::write(&messages.layout, payload, true, &mut out).ok()?;
            }
            Kind::Protobuf(_) | Kind::Json(_) => return None,
        }
        let types = std::mem::take(&mut out.types);
        Some(Decoded { text: out.into_text(), types, ..Decoded::default() })
    }

    fn encode_as(&self, text: &[u8], origin: Origin, types: &Types) -> Encoded<Vec<u8>> {
        check_size(text)?;
        let text = str::from_utf8(text).map_err(|_| EncodeError::new("it is not UTF-8"))?;
        let (json, mut out) = (tree::parse(text)?, self.prefix.clone());
        // Limit the number of steps, because the length of the text alone does not bound the work. A union tries each
        // of its branches, and a missing field is filled in from its default.
        let max_steps = 100_000 + 16 * text.len();
        match &self.kind {
            Kind::Avro(layout) => avro::write(layout, &json, origin, types, max_steps, &mut out)?,
            Kind::Protobuf(messages) => messages.write(&json, origin, types.name.as_deref(), &mut out)?,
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
        Self { path: Vec::new(), reason: format!("{:.MAX_REASON$}", reason.to_string()), is_ambiguous: false }
    }

    fn ambiguous(reason: String) -> Self {
        Self { is_ambiguous: true, ..Self::new(reason) }
    }

    fn too_complex() -> Self {
        Self::new("with this schema, it takes too many steps or levels")
    }

    /// Adds the enclosing field name or array index to the error's path.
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
