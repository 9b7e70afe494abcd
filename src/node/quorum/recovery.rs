//! Backs up the metadata, verifies it, and rebuilds it after the quorum has lost it (`ottla metadata`).
//!
//! 1. [`backup`] fetches a copy from the active controller, at any time.
//! 2. [`salvage`] reads a stopped node: its copy of the metadata, and what its partitions' logs reveal.
//! 3. [`rebuild`] makes new metadata from the results of both. It does no I/O.
//! 4. [`restore`] puts that metadata on a node, as a snapshot in Kafka's format.
//!
//! The steps run on different machines, so each passes its result to the next as an [`Archive`]. Their errors are
//! sentences for the operator.
//!
//! If only one node's copy is damaged, that node calls [`set_damaged_copy_aside`] as it starts.

mod archive;
mod backup;
mod copy;
mod damaged;
mod node;
mod partitions;
mod rebuild;
#[cfg(test)]
mod tests;
mod topics;
mod verify;

pub use archive::Archive;
pub use backup::{backup, fall_back_on_recorded_voters};
pub use damaged::set_damaged_copy_aside;
pub use node::{StoppedNode, ignored_path, is_newer_copy, restore, salvage};
pub use rebuild::{Choices, rebuild};
pub use verify::verify;

/// The result of a step.
#[derive(Debug)]
pub struct Outcome {
    /// What the next step needs.
    pub archive: Archive,
    /// What the operator should know, line by line.
    pub notes: Vec<String>,
}
