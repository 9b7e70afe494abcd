//! The cluster metadata: Kafka's metadata records, and the image that results from them (`MetadataImage`).
//!
//! - [`Record::decode`] and [`Record::encode`] convert records from and to the bytes in `__cluster_metadata`
//!   (`MetadataRecordSerde`).
//! - [`Image::replay`] applies records one at a time. Publish only [`Image::visible`], which excludes open
//!   metadata transactions.
//! - [`Delta::between`] computes the changes between two images (`MetadataDelta`).
//! - [`Image::to_records`] converts an image to records, for writing a snapshot.
//! - [`MetadataVersion`] decides which records, and which versions of them, a cluster may use.

pub mod delta;
pub mod features;
pub mod history;
pub mod image;
mod map;
mod record;
pub mod records;
mod snapshot;
#[cfg(test)]
mod tests;
mod version;

pub use delta::Delta;
pub use features::Feature;
pub use image::{Acls, ConfigResource, Image, Partition, QuotaEntity, ResourceType, Topic, is_online_dir};
pub use map::Map;
pub use record::{Record, RecordError};
pub use version::MetadataVersion;
