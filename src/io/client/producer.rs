//! Writes records (`KafkaProducer`).
//!
//! The [`Accumulator`] collects the records of an [`Input`] in batches by partition, and the [`Sender`] keeps one
//! request in flight to each leader. A batch is sent as soon as no request to its leader is in flight, so a single
//! record goes out immediately and bulk input forms large batches. [`produce`] writes one record directly, without
//! these parts.

mod accumulator;
mod one;
mod partitioner;
mod sender;
mod whole_batch;

use model::Timestamp;
use model::batch::Header;

pub use accumulator::Accumulator;
pub use one::produce;
pub use partitioner::partition_for_key;
pub use sender::{Delivery, Input, Sender, Written};
pub use whole_batch::WholeBatch;

/// A record to write.
#[derive(Debug, PartialEq, Eq)]
pub struct NewRecord<'a> {
    /// The key, or null.
    pub key: Option<&'a [u8]>,
    /// The value; `None` for a tombstone.
    pub value: Option<&'a [u8]>,
    /// The headers.
    pub headers: Vec<Header<'a>>,
    /// The partition; `None` chooses it by the key as Kafka's Java client does, or any partition without a key.
    pub partition: Option<i32>,
    /// The timestamp; `None` for the current time.
    pub timestamp: Option<Timestamp>,
}
