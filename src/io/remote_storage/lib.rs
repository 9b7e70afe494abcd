//! The segments of tiered topics in an object store or a folder (`RemoteStorageManager`, KIP-405).
//!
//! [`RemoteStore::open`] returns the store that a node's configuration names. [`RemoteStore::copy`] and
//! [`RemoteStore::delete`] change it; [`RemoteStore::read`] and [`RemoteStore::index`] go through a cache. Which
//! segments exist is not known here: `__remote_log_metadata` records that.
//!
//! The layout is that of Aiven's plug-in for Apache Kafka, so either can read what the other wrote. A segment is three
//! objects, `PREFIX TOPIC-TOPICID/PARTITION/OFFSET-SEGMENTID` with these suffixes:
//!
//! - `.log`: the segment's bytes, or chunks of them that are each compressed with zstd;
//! - `.indexes`: its indexes, producer snapshot and leader epochs, end to end;
//! - `.rsm-manifest`: where the chunks and the indexes lie.
//!
//! One more object, `PREFIX ottla-store-ID`, marks the store as a cluster's. The plug-in ignores it.

mod backend;
mod bucket;
mod cache;
mod error;
mod folder;
mod keys;
mod manifest;
mod presence;
mod read;
mod segment;
mod store;
#[cfg(test)]
mod tests;
mod upload;

pub use error::{ErrorKind, SettingsError, StoreError};
pub use segment::{IndexKind, RemoteSegment, SegmentData};
pub use store::RemoteStore;
