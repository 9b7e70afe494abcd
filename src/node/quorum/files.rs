//! The files in the directory of the metadata log, and their formats.
//!
//! - Apache Kafka's: the [`log`] and its [`snapshot`]s, both made of [`batches`] of metadata and [`control`] records,
//!   and [`quorum_state`]. [`mod@format`] writes the first ones, with the [`features`] of a new cluster. A control
//!   record holds the [`voter_set`].
//! - Ottla's, which Apache Kafka ignores: a voter's [`journal`] of Raft [`entry`]s, and the [`mark`] that ties an entry
//!   to a [`position`] in the log.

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
