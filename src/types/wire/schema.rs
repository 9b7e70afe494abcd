//! Declares Kafka's messages and records, one line per field: [`schema!`] generates the type, its encoding in every
//! version, and a [`Layout`] that describes its fields.
//!
//! The codec crate (kafka-protocol) lacks the records of Kafka's internal topics, and its messages cannot hold the
//! types of the `model` crate. So `cargo x schemas` declares those records and some messages with `schema!`. Only
//! Ottla's own messages are declared by hand. The notation is based on Kafka's JSON schemas:
//!
//! ```text
//! schema! {
//!     /// Registers a broker.
//!     message RegisterBrokerRecord key 0, versions 0-4, flexible 0+ {
//!         broker_id: NodeId, 0+;
//!         end_points: Vec<BrokerEndpoint>, 0+;
//!         rack: Option<String>, 0+;
//!         fenced: bool, 0+, default true;
//!         log_dirs: Vec<Uuid>, 3+, tag 0;
//!     }
//!     /// An endpoint of a broker.
//!     struct BrokerEndpoint { name: String, 0+; }
//! }
//! ```
//!
//! An `Option` field is nullable in every version, unless a clause such as `nullable 4+` limits the versions.
//! If a field is set to a non-default value and the version lacks that field, encoding fails with
//! [`EncodeError::NotInVersion`]. A field marked `ignorable true` is silently omitted instead. Unknown tagged fields
//! are kept in `unknown_tags` and included when the message is encoded again.

mod codec;
mod error;
mod fields;
mod layout;
mod macros;
#[cfg(test)]
mod tests;
mod text;
mod value;

pub(crate) use codec::api;
pub use error::{DecodeError, EncodeError};
#[doc(hidden)]
pub use fields::{TagsWriter, read, read_tag, read_tags, write};
pub use layout::{Field, Kind, Layout, Placement, Versions};
pub use value::{Encoding, Nullable, Tags, Value, read_varint, write_varint};

#[doc(inline)]
pub use crate::schema;
#[doc(hidden)]
pub use bytes::{Bytes, BytesMut};

/// A message or record whose encoding depends on the version.
pub trait Message: Value + Default {
    /// Its fields, as in Kafka's JSON schemas.
    const LAYOUT: Layout;

    /// Encodes the body at `version`.
    fn encode_body(&self, out: &mut BytesMut, version: i16) -> Result<(), EncodeError> {
        self.encode(out, Encoding::version::<Self>(version).ok_or(EncodeError::Version(version))?)
    }

    /// Decodes the body at `version` from the front of `input`, and leaves any remaining bytes in `input`.
    ///
    /// Allocates at most a small multiple of the actual input size, whatever the length fields claim.
    fn decode_body(input: &mut Bytes, version: i16) -> Result<Self, DecodeError> {
        Self::decode(input, Encoding::version::<Self>(version).ok_or(DecodeError::Version(version))?)
    }
}
