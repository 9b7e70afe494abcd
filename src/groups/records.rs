//! Schemas of the records of `__consumer_offsets` that this crate reads and writes, in the notation of
//! [`wire::schema`](mod@wire::schema).
//!
//! The number after `key` in a schema is the record type. A record without a value is a tombstone.

mod classic;
mod consumer;
mod offsets;

pub use classic::*;
pub use consumer::*;
pub use offsets::*;
