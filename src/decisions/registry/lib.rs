//! The decisions of a schema registry with Confluent's REST API and Confluent's records in `_schemas`.
//!
//! [`State::replay`] applies the topic's records. [`Request::parse`] reads an HTTP request, and [`Request::decide`]
//! gives its answer and the records to write first. A decision with records holds only for the state that it was made
//! on: append them as one batch at exactly that position of the log, or decide again.

mod access;
mod changes;
mod compatibility;
mod content;
mod deletes;
mod error;
mod index;
mod loss;
mod matching;
mod memory;
mod parsing;
mod reads;
mod record;
mod registration;
mod request;
mod routes;
mod settings;
mod state;
mod subject;
#[cfg(test)]
mod tests;
mod upkeep;
mod validation;

pub use access::{Access, Caller, Resource};
pub use changes::Change;
pub use content::{Content, Guid, Reference, Version};
pub use error::{Code, Error};
pub use memory::MAX_REQUEST_BYTES;
pub use parsing::Memo;
pub use record::Record;
pub use request::{Decision, Request};
pub use state::State;
pub use subject::Subject;
pub use validation::SchemaTag;

type Object = serde_json::Map<String, serde_json::Value>;
type Result<T, E = Error> = std::result::Result<T, E>;
