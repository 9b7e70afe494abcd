//! The decisions of a schema registry with Confluent's REST API and Confluent's records in `_schemas`.
//!
//! [`State::replay`] applies the topic's records. [`Request::parse`] reads an HTTP request, and [`Request::decide`]
//! returns the answer, together with any records that must be committed before the answer is sent. A decision with
//! records is valid only for the state that it was made on. The caller must append the records as one batch at exactly
//! that position of the log, or else decide again.
//!
//! # How a write works
//!
//! Every broker answers requests from its own copy of the state, and a copy can be behind. If two brokers wrote what
//! they had decided on their own copies, they could give the same id to two different schemas. So only the leader of
//! `_schemas` writes, one batch at a time, and only on a state that includes the whole log. The module
//! `schema_registry` of the crate `broker` does this.
//!
//! For example, broker 1 leads `_schemas`, the log end offset is 40, and the highest id is 7. At the same time, one
//! client registers a new schema A at broker 1, and another registers a new schema B at broker 2.
//!
//! 1. Each broker reads up to offset 40 and decides on its request. Both decisions choose id 8.
//! 2. Broker 2 is not the leader, so it discards its decision and forwards the request itself to broker 1. Broker 1
//!    decides on B, and again chooses id 8.
//! 3. The request for A gets broker 1's write lock first. The state is unchanged, so broker 1 appends A at offset 40,
//!    waits until the record is committed, and answers with id 8.
//! 4. The request for B gets the lock next. The state has changed, so broker 1 decides again, without parsing B again.
//!    It appends B at offset 41, and answers with id 9 once that record is committed.
//!
//! If broker 1 loses the leadership before it appends, the append fails, because it names the leader epoch in which the
//! decision was made. The registration is then tried again at the new leader.

mod access;
mod changes;
mod compatibility;
mod content;
mod deletes;
mod error;
mod ids;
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
pub use validation::tag_refusal;

type Object = serde_json::Map<String, serde_json::Value>;
type Result<T, E = Error> = std::result::Result<T, E>;
