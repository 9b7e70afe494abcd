//! The ways to read a key or value that a user can choose from.

use std::str::FromStr;

use crate::output::{DecodeError, Detail, Output, Written};
use crate::registry::Lookup;
use crate::{SchemaError, SchemaId, Stored, Types, json, schema_id};

/// How to read keys or values. Numbers are big-endian, as Kafka's serializers write them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Decoder {
    /// Decodes with the schema that the record names, if it names one.
    #[default]
    Auto,
    /// UTF-8, with escapes for other bytes and for control characters.
    Text,
    /// JSON, which may follow a schema id.
    Json,
    /// A signed integer of 1, 2, 4 or 8 bytes.
    Int,
    /// A floating-point number of 4 or 8 bytes.
    Float,
    /// Two hexadecimal digits for each byte.
    Hex,
    /// Shows the bytes as they are stored, even if they name a schema.
    Raw,
}

/// A key or value as one line.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decoded {
    /// The line.
    pub text: String,
    /// The schema that it was read with.
    pub schema_id: Option<SchemaId>,
    /// The types that the schema gives it.
    pub types: Types,
    /// True if decoding with [`Detail::Defaults`] could show more fields.
    pub omits_defaults: bool,
}

/// Why a key or value was not decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Undecoded {
    /// The schema with this id is not available.
    #[error("schema {0} cannot be used: {1}")]
    Schema(SchemaId, SchemaError),
    /// The bytes do not fit the schema with this id.
    #[error("with schema {0}, {1}")]
    Payload(SchemaId, DecodeError),
    /// The bytes do not fit the chosen decoder.
    #[error("{0}")]
    Unfit(DecodeError),
}

impl Decoder {
    /// All decoders.
    pub const ALL: [Self; 7] = [Self::Auto, Self::Text, Self::Json, Self::Int, Self::Float, Self::Hex, Self::Raw];

    /// Returns the name by which users choose it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Auto => "auto",
            Self::Text => "text",
            Self::Json => "json",
            Self::Int => "int",
            Self::Float => "float",
            Self::Hex => "hex",
            Self::Raw => "raw",
        }
    }

    /// Returns true if this decoder's output is JSON, and false if it is plain text.
    pub fn yields_json(self) -> bool {
        !matches!(self, Self::Text | Self::Hex)
    }

    /// Decodes a whole key or value to one line. Returns `None` if there is nothing to decode, and the bytes should be
    /// shown as they are stored. `schema` looks up a schema id.
    ///
    /// # Errors
    /// The bytes are not what the decoder reads, their schema is missing, or the text would exceed `max_bytes`.
    pub fn decode(
        self,
        stored: Stored<'_>,
        max_bytes: usize,
        detail: Detail,
        schema: impl FnOnce(SchemaId) -> Lookup,
    ) -> Result<Option<Decoded>, Undecoded> {
        let mut out = Output::with(max_bytes, detail);
        if let Some(written) = self.write(stored.bytes, true, &mut out) {
            written.map_err(Undecoded::Unfit)?;
            return Ok(Some(Decoded { text: out.into_text(), ..Decoded::default() }));
        }
        let Some((id, payload)) = stored.split().filter(|_| self == Self::Auto) else { return Ok(None) };
        let schema = schema(id).map_err(|error| Undecoded::Schema(id, error))?;
        schema.write(&payload, true, &mut out).map_err(|error| Undecoded::Payload(id, error))?;
        let types = std::mem::take(&mut out.types);
        Ok(Some(Decoded { text: out.into_text(), schema_id: Some(id), types, omits_defaults: schema.is_protobuf() }))
    }

    /// Writes a key or value. If `is_whole` is false, `bytes` may hold only the start of the value. `Auto` and `Raw`
    /// write nothing, and return `None`.
    pub(crate) fn write(self, bytes: &[u8], is_whole: bool, out: &mut Output) -> Option<Written> {
        Some(match self {
            Self::Auto | Self::Raw => return None,
            Self::Text => text(bytes, out),
            Self::Json => {
                let payload = schema_id(bytes).map_or(bytes, |(_, payload)| payload);
                match json::compact(payload, is_whole, out) {
                    Err(DecodeError::Mismatch(_)) => Err(DecodeError::Not("JSON")),
                    written => written,
                }
            }
            Self::Int => integer(bytes, out),
            Self::Float => float(bytes, out),
            Self::Hex => hexadecimal(bytes, out),
        })
    }
}

impl FromStr for Decoder {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let found = Self::ALL.into_iter().find(|decoder| decoder.name() == name);
        found.ok_or_else(|| format!("it must be one of {}", Self::ALL.map(Self::name).join(", ")))
    }
}

fn text(bytes: &[u8], out: &mut Output) -> Written {
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            let mut buffer = [0; 4];
            let encoded = character.encode_utf8(&mut buffer);
            match character.is_control() {
                true => out.plain(encoded.as_bytes().escape_ascii())?,
                false => out.raw(encoded)?,
            }
        }
        out.plain(chunk.invalid().escape_ascii())?;
    }
    Ok(())
}

fn integer(bytes: &[u8], out: &mut Output) -> Written {
    let ([first, rest @ ..], 1 | 2 | 4 | 8) = (bytes, bytes.len()) else {
        return Err(DecodeError::Not("an integer of 1, 2, 4 or 8 bytes"));
    };
    out.plain(rest.iter().fold(i64::from(first.cast_signed()), |number, byte| (number << 8) | i64::from(*byte)))
}

fn float(bytes: &[u8], out: &mut Output) -> Written {
    if let Ok(bytes) = bytes.try_into() {
        return out.float(f32::from_be_bytes(bytes));
    }
    let bytes = bytes.try_into().map_err(|_| DecodeError::Not("a float of 4 or 8 bytes"))?;
    out.float(f64::from_be_bytes(bytes))
}

fn hexadecimal(bytes: &[u8], out: &mut Output) -> Written {
    for (index, byte) in bytes.iter().enumerate() {
        let space = if index == 0 { "" } else { " " };
        out.plain(format_args!("{space}{byte:02x}"))?;
    }
    Ok(())
}
