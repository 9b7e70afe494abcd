//! The replicas on one broker (`ReplicaManager`): their roles, appends and reads, replication from leaders, changes of
//! the ISR, compaction, repairs, and moves between log directories.
//!
//! [`ReplicaManager`] is the entry point. It reaches the controller only through a [`ControllerLink`], and does not
//! deal with clients' requests. The `replication` crate makes the decisions, and `storage` keeps the logs.

mod alter_log_dirs;
mod assignments;
mod brokers;
mod cleaner;
mod contact_watch;
mod contacts;
mod controller_link;
mod doubts;
mod fetchers;
mod gaps;
mod handovers;
mod healing;
mod isr;
mod log_errands;
mod manager;
mod metadata_cache;
mod metrics;
mod move_progress;
mod other_replicas;
mod partition;
mod partitions;
mod planned_handovers;
mod purgatory;
pub mod read;
pub mod remote;
pub mod replica_selector;
mod room;
mod shutdown;
mod slots;
pub mod special_timestamps;
mod start_error;
#[cfg(test)]
mod tests;
mod throttles;
pub mod tiered_storage;
mod topic_settings;
mod unfit;
mod waiting;

pub use cleaner::Cleaner;
pub use contact_watch::ContactWatch;
pub use contacts::Contacts;
pub use controller_link::ControllerLink;
pub use doubts::DoubtedReplicas;
pub use fetchers::default_fetchers;
pub use handovers::Handovers;
pub use healing::Healing;
pub use manager::{ReplicaManager, append, delayed_produce, delete_records, fetch, offsets, validation};
pub use metadata_cache::{BrokerAddress, MetadataCache, Published};
pub use metrics::ReplicaMetrics;
pub use move_progress::MoveProgress;
pub use partition::{Acks, Copied, LeaderAppend, LeaderAppendError, Partition};
pub use partitions::Partitions;
pub use planned_handovers::PlannedHandovers;
pub use purgatory::{Alarm, DelayedFetchLimit, FetchIsolation, Watchers};
pub use room::{DiskFull, Room};
pub use shutdown::Shutdown;
pub use start_error::StartError;
pub use unfit::UnfitLeaders;
pub use waiting::WaitingReplicas;
