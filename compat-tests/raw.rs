//! A small Kafka client for generating load and sending malformed requests: frames, record batches, a blocking
//! connection. It shares no code with Ottla.

pub mod admin;
pub mod batch;
pub mod connection;
pub mod frames;
pub mod leader;
pub mod quotas;
pub mod reader;
pub mod record;
pub mod share;
pub mod stored;
pub mod transaction;

pub use batch::{Producer, batch, records, split_batches};
pub use connection::Connection;
