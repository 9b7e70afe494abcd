//! Shows keys and values as text, for the console and `ottla consume`.
//!
//! A serializer for a schema registry writes a zero byte and a schema id before each value. Find the id with
//! [`schema_id`], get its [`Schema`] from the [`SchemaRegistry`], and turn the value into JSON with [`Schema::decode`].
//! [`short`] and [`long`] do the last step for a page, and fall back to text or hexadecimal.
//!
//! Producers choose both records and schemas, and the console runs inside a broker, so everything here is bounded.
//! Libraries parse the schemas, after these were reduced to what decoding needs, within a `SchemaBudget`. Values are
//! written as JSON while they are read, and never built in memory: the limit on the output then also bounds memory and
//! time, and the start of a long value can be shown without reading the rest.

mod avro;
mod json;
mod output;
mod protobuf;
mod registry;
mod schema;
mod shown;
#[cfg(test)]
mod tests;

pub use output::DecodeError;
pub use registry::{SchemaRegistry, Schemas};
pub use schema::{Schema, SchemaError, schema_id};
pub use shown::{LONG_BYTES, SHORT_BYTES, Shown, long, short};
