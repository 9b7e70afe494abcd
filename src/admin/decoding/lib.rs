//! Shows keys and values as text, for the console and `ottla consume`.
//!
//! [`Decoder::decode`] turns a whole value into one line. A serializer for a schema registry writes a zero byte and a
//! [`schema_id`] before each value, and the [`SchemaRegistry`] provides the [`Schema`] for that id. [`Decoder::short`]
//! and [`Decoder::long`] decode for a page of the console, and fall back to text or hexadecimal. A [`Field`] searches
//! the decoded JSON. An [`Encoder`] turns JSON back into bytes, for `ottla produce`.
//!
//! Everything here is bounded, because producers control both the records and the schemas, and the console runs inside
//! a broker. The crate `schemas` parses the schemas, within the limits of the registry. Values are written as JSON
//! while they are read, and are never built in memory. So the limit on the output also bounds memory and time, and the
//! start of a long value can be shown without reading the rest.

mod avro;
mod decoder;
mod encoder;
mod field;
mod json;
mod number;
mod output;
mod protobuf;
mod registry;
mod schema;
mod shown;
mod stored;
pub mod subject;
#[cfg(test)]
mod tests;
mod types;

pub use decoder::{Decoded, Decoder, Undecoded};
pub use encoder::{EncodeError, Encoder, check_not_rounded};
pub use field::{Field, is_value};
pub use json::{indented, member, unescaped, without_spaces};
pub use output::{DecodeError, Detail};
pub use registry::{Lookup, SchemaRegistry, Schemas};
pub use schema::{MAX_DECODED_BYTES, Schema, SchemaError};
pub use shown::{LONG_BYTES, SHORT_BYTES, Shown, is_binary};
pub use stored::{SchemaId, Stored, schema_id};
pub use types::Types;
