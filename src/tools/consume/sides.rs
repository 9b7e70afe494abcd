//! The key and the value of a record, each with the decoder that a user has chosen for it.

use decoding::{Decoder, Lookup, SchemaError, Undecoded};
use model::batch::Record;

/// The key or the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Key,
    Value,
}

impl Side {
    pub const BOTH: [Self; 2] = [Self::Key, Self::Value];

    pub fn name(self) -> &'static str {
        match self {
            Self::Key => "key",
            Self::Value => "value",
        }
    }

    pub fn of<'a>(self, record: &Record<'a>) -> Option<&'a [u8]> {
        match self {
            Self::Key => record.key,
            Self::Value => record.value,
        }
    }
}

/// How keys and values are read.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub struct Decoders {
    /// Reads keys as text, json, int, float or hex. `auto` decodes only what names a schema of the registry.
    #[arg(id = "key_as", long = "key-as", value_name = "DECODER", default_value = "auto")]
    pub key: Decoder,
    /// The same for values.
    #[arg(id = "value_as", long = "value-as", value_name = "DECODER", default_value = "auto")]
    pub value: Decoder,
}

impl Decoders {
    pub(super) fn of(self, side: Side) -> Decoder {
        match side {
            Side::Key => self.key,
            Side::Value => self.value,
        }
    }

    /// Decodes a key or value as [`Decoder::decode`] does.
    pub(super) fn decode(
        self,
        side: Side,
        bytes: &[u8],
        max_bytes: usize,
        schema: impl FnOnce(i32) -> Lookup,
    ) -> Result<Option<String>, Undecoded> {
        // A key that is a plain 64-bit number starts like one with a schema id.
        let may_be_number = side == Side::Key && bytes.len() == 8;
        match self.of(side).decode(bytes, max_bytes, schema) {
            Err(Undecoded::Schema(_, SchemaError::Unknown | SchemaError::NoRegistry)) if may_be_number => Ok(None),
            decoded => decoded,
        }
    }
}
