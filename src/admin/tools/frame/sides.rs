//! The key and the value of a record, each with the decoder that a user has chosen for it.

use decoding::{Decoded, Decoder, Detail, Lookup, SchemaError, SchemaId, Stored, Undecoded};
use model::batch::Record;

/// The key or the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// The key.
    Key,
    /// The value.
    Value,
}

impl Side {
    /// The key, then the value.
    pub const BOTH: [Self; 2] = [Self::Key, Self::Value];

    /// Returns `key` or `value`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Key => "key",
            Self::Value => "value",
        }
    }

    /// Returns the name of the header that may have the guid of this side's schema.
    pub fn schema_header(self) -> &'static [u8] {
        match self {
            Self::Key => b"__key_schema_id",
            Self::Value => b"__value_schema_id",
        }
    }

    pub(crate) fn stored<'a>(self, record: &Record<'a>) -> Option<Stored<'a>> {
        let header = record.headers.iter().filter(|header| header.key == self.schema_header()).last();
        Some(Stored { bytes: self.of(record)?, header: header.and_then(|header| header.value) })
    }

    pub(crate) fn of<'a>(self, record: &Record<'a>) -> Option<&'a [u8]> {
        match self {
            Self::Key => record.key,
            Self::Value => record.value,
        }
    }
}

/// How keys and values are read.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub struct Decoders {
    /// How to decode keys: auto, raw, text, json, int, float or hex.
    ///
    /// `auto` decodes a key only if it has the id of a schema in the registry. `raw` never decodes.
    #[arg(id = "key_as", long = "key-as", value_name = "DECODER", default_value = "auto")]
    pub key: Decoder,
    /// How to decode values. The choices are the same as for --key-as.
    #[arg(id = "value_as", long = "value-as", value_name = "DECODER", default_value = "auto")]
    pub value: Decoder,
}

impl Decoders {
    pub(crate) fn of(self, side: Side) -> Decoder {
        match side {
            Side::Key => self.key,
            Side::Value => self.value,
        }
    }

    /// Decodes a key or value as [`Decoder::decode`] does.
    pub(crate) fn decode(
        self,
        side: Side,
        stored: Stored<'_>,
        max_bytes: usize,
        detail: Detail,
        schema: impl FnOnce(SchemaId) -> Lookup,
    ) -> Result<Option<Decoded>, Undecoded> {
        // A key with a schema id starts with a zero byte, but so do most keys that are plain 64-bit numbers. So an
        // unknown schema is no error for a key of 8 bytes.
        let may_be_number = side == Side::Key && stored.bytes.len() == 8 && stored.header.is_none();
        match self.of(side).decode(stored, max_bytes, detail, schema) {
            Err(Undecoded::Schema(_, SchemaError::Unknown | SchemaError::NoRegistry)) if may_be_number => Ok(None),
            decoded => decoded,
        }
    }
}
