//! Decisions about tiered storage (KIP-405). This crate does no I/O.
//!
//! The topic `__remote_log_metadata` holds a [`Record`] for each change of a remote segment. Replaying the records of
//! one partition gives its [`RemoteSegments`]. Which of them belong to a replica's log depends on that log's leader
//! epochs, its [`Lineage`]. The leader asks [`copy`] what to upload, and [`expiry`] what to delete. The
//! [`counter`] decides whether this cluster may delete at all.

mod claim;
pub mod copy;
pub mod counter;
pub mod expiry;
mod finished;
mod lineage;
mod record;
mod records;
mod segment;
mod segments;
#[cfg(test)]
mod tests;

pub use claim::StoreClaim;
pub use lineage::{Lineage, LiveSegment};
pub use record::{METADATA_TOPIC, Record, RecordError, SegmentUpdate, partitioning_key};
pub use segment::{SegmentId, SegmentMetadata, SegmentState};
pub use segments::{RemoteSegments, Sighting};
