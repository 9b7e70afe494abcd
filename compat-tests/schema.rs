//! Kafka's own message schemas, as recorded from its jars. Messages are generated and parsed with these schemas alone,
//! independently of Ottla's codec.

mod bytes;
pub mod json;
mod notation;
mod random;
mod read;
mod value;

pub use random::random;
pub use read::{Field, FieldType, Schema, Schemas, Versions};
pub use value::{Copies, NUMBERED_INT, Value, plain};
