//! The logic of a partition replica, without I/O. The caller supplies the time, random numbers and bytes, and
//! carries out the returned actions.
//!
//! Nothing here reads a clock, touches a file or sends a request. `storage` and `broker` do that.
//!
//! - [`validate`] checks and converts batches before an append (`LogValidator`). Call [`validate::validate`] with the
//!   topic's [`validate::Rules`], then append the returned bytes.
//! - [`producers`] holds the producer state of a log (`ProducerStateManager`): sequence numbers, producer epochs, open
//!   transactions. Call `check` before each append and `append` after it.
//! - [`verification_queue`] collects transactions that are to be verified with their coordinators (KIP-890).
//! - [`epochs`] tracks the leader epochs of a log and their start offsets (`LeaderEpochFileCache`).
//! - [`head`] tracks where a log starts and which committed records it has lost. It also describes the initial state of
//!   a log that starts over.
//! - [`leader`] is the leader's view of a partition (`Partition`): follower progress, high watermark, ISR. Its event
//!   handlers return the new high watermark, and any ISR change to send to the controller.
//! - [`follower`] is the follower's side of replication (`AbstractFetcherThread`): the next fetch request for a
//!   leader, and what to do with each partition of the response.
//! - [`fetch_sessions`] is the broker's side of incremental fetch sessions (KIP-227, `FetchManager`).
//! - [`throttle`] measures replication traffic against its quota (KIP-73, `ReplicationQuotaManager`).
//! - [`alter_log_dirs`] controls the move of a replica to another log directory: it lets the future log catch up with
//!   the current one, and decides when to swap them (KIP-113, `ReplicaAlterLogDirsThread`).

pub mod alter_log_dirs;
pub mod epochs;
pub mod fetch_sessions;
pub mod follower;
pub mod head;
pub mod leader;
pub mod lease;
pub mod producers;
pub mod repair;
#[cfg(test)]
mod tests;
pub mod throttle;
pub mod validate;
pub mod verification_queue;

pub use validate::AppendOrigin;
