//! The delivery of records to share groups (KIP-932), as decided by a partition's leader. No I/O and no clock: the
//! time and the batches of the log are parameters.
//!
//! - [`SharePartition`] knows the state of each record that one group has in flight in one partition.
//! - [`ShareSessions`] knows which partitions each member fetches, and over which connection.
//! - [`dead_letters`] builds the batches of a dead letter queue (KIP-1191).
//!
//! The share coordinator, which stores the state, is in the crate `share_state`.

mod acknowledgement;
pub mod dead_letters;
mod log_read;
mod partition;
mod sessions;
#[cfg(test)]
mod tests;

pub use acknowledgement::{AcknowledgeType, Acknowledgement};
pub use log_read::{LogBatch, LogRead};
pub use partition::{AcquiredRecords, Acquisition, Demand, Rules, SharePartition};
pub use sessions::{FINAL_EPOCH, INITIAL_EPOCH, SessionKey, SessionPartition, ShareSessions};
