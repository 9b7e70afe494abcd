//! A node's copy of the metadata, the same on a voter and on an observer (`MetadataLoader`).
//!
//! [`load`] reads it at startup, [`metadata_state_machine`] applies committed records, [`publisher`] hands out the
//! images, and [`cleaner`] takes snapshots and deletes old files. The leader's copy replaces the local one through
//! [`snapshot_download`] and [`foreign_log`]. [`scrubber`] looks for damage.

pub(crate) mod change_history;
pub(crate) mod cleaner;
pub(crate) mod foreign_log;
pub(crate) mod load;
pub(crate) mod metadata_state_machine;
pub(crate) mod publisher;
pub(crate) mod scrubber;
pub(crate) mod snapshot_download;
