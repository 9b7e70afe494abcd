//! Reads records (`AsyncKafkaConsumer`).
//!
//! A [`Position`] says where to start or stop reading. The [`Fetcher`] keeps one request in flight to each leader, so
//! records are ordered only within a partition. A [`GroupConsumer`] reads the partitions that its group assigns to it,
//! and commits its [`offsets`]. A [`ShareConsumer`] gets single records from its share group, and acknowledges them.

mod fetched;
mod fetcher;
mod group;
pub mod offsets;
mod position;
mod share;

pub use fetched::{ConsumedRecord, Fetched};
pub use fetcher::{Fetcher, Progress};
pub use group::{GroupConsumer, Sink};
pub use position::Position;
pub use share::ShareConsumer;
