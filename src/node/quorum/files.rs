//! The files in the directory of the metadata log, and their formats.
//!
//! - Some files are in Apache Kafka's formats: the [`log`], its [`snapshot`]s, and [`quorum_state`]. The log and the
//!   snapshots consist of [`batches`] of metadata records and [`control`] records. One kind of control record holds the
//!   [`voter_set`]. [`mod@format`] writes the initial files, with the [`features`] of a new cluster.
//! - Other files are Ottla's own, and Apache Kafka ignores them. A voter's [`journal`] stores each Raft [`entry`]. The
//!   [`mark`] records which entry corresponds to which [`position`] in the metadata log.

pub(crate) mod batches;
pub(crate) mod codec;
pub(crate) mod control;
pub(crate) mod disk;
pub(crate) mod entry;
pub(crate) mod features;
pub(crate) mod format;
pub(crate) mod initial_voters;
pub(crate) mod journal;
pub(crate) mod log;
pub(crate) mod mark;
pub(crate) mod position;
pub(crate) mod quorum_state;
#[cfg(test)]
mod released;
pub(crate) mod snapshot;
pub(crate) mod voter_set;
