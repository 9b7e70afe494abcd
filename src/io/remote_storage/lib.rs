//! The segments of tiered topics in an object store or a folder (`RemoteStorageManager`, KIP-405).
//!
//! [`RemoteStore::open`] returns the store that a node's configuration names. [`RemoteStore::copy`] and
//! [`RemoteStore::delete`] change it; [`RemoteStore::read`] and [`RemoteStore::index`] go through a cache. Which
//! segments exist is not known here: `__remote_log_metadata` records that.
//!
//! The layout is that of Aiven's plug-in for Apache Kafka, so Ottla and the plug-in can read each other's segments. A
//! segment is three objects, named `PREFIX TOPIC-TOPICID/PARTITION/OFFSET-SEGMENTID` with these suffixes:
//!
//! - `.log`: the segment's bytes, or chunks of them that are each compressed with zstd;
//! - `.indexes`: its indexes, producer snapshot and leader epochs, end to end;
//! - `.rsm-manifest`: where the chunks and the indexes lie.
//!
//! Brokers recognize their cluster's store by one more object, `PREFIX ottla-store-ID`, and a clone of
//! the cluster recognizes by `PREFIX ottla-counter-ID` that the store is in use. The plug-in ignores both.

mod backend;
mod bucket;
mod cache;
mod counter;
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
