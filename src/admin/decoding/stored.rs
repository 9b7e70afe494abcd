//! How a key or value names its schema: in its first bytes, or in a header of its record.

use std::borrow::Cow;
use std::fmt;

use uuid::Uuid;

/// The name of a schema in a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SchemaId {
    /// An id, which is unique in its context.
    Number(i32),
    /// A guid, which is unique in the registry.
    Guid([u8; 16]),
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(id) => write!(f, "{id}"),
            Self::Guid(guid) => write!(f, "{}", Uuid::from_bytes(*guid)),
        }
    }
}

/// A key or value as it is stored.
#[derive(Clone, Copy, Debug)]
pub struct Stored<'a> {
    /// The key or value.
    pub bytes: &'a [u8],
    /// The value of its header `__key_schema_id` or `__value_schema_id`.
    pub header: Option<&'a [u8]>,
}

impl<'a, T: AsRef<[u8]> + ?Sized> From<&'a T> for Stored<'a> {
    fn from(bytes: &'a T) -> Self {
        Self { bytes: bytes.as_ref(), header: None }
    }
}

impl<'a> Stored<'a> {
    /// Returns the id of the schema, and the bytes to decode with that schema. As in Confluent's deserializers, a
    /// header takes precedence over an id in the first bytes.
    pub fn split(self) -> Option<(SchemaId, Cow<'a, [u8]>)> {
        match self.header.and_then(<[u8]>::split_first_chunk::<17>) {
            Some(([1, guid @ ..], [])) => Some((SchemaId::Guid(*guid), self.bytes.into())),
            // Protobuf's message indexes follow the guid.
            Some(([1, guid @ ..], indexes)) => Some((SchemaId::Guid(*guid), [indexes, self.bytes].concat().into())),
            _ => schema_id(self.bytes).map(|(id, payload)| (SchemaId::Number(id), payload.into())),
        }
    }
}

/// Splits a key or value into schema id and payload; `None` if it does not start with a zero byte and an id.
pub fn schema_id(bytes: &[u8]) -> Option<(i32, &[u8])> {
    let ([0, id @ ..], payload) = bytes.split_first_chunk::<5>()? else { return None };
    Some((i32::from_be_bytes(*id), payload)).filter(|(id, _)| *id > 0)
}
