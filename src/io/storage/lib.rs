//! Partition logs on disk, in Apache Kafka's format: segments, indexes, recovery, retention, compaction, checkpoints.
//!
//! [`manager::LogManager`] holds all logs of a broker, in all of its `log.dirs`. Its methods, from startup to shutdown:
//!
//! 1. `open` locks the directories, and `carry_out` deals with missing ones. [`manager::start`] makes their plans.
//! 2. `load` opens every log, with recovery after an unclean shutdown.
//! 3. `get_or_create_all` returns the logs of the given partitions; `delete` deletes a log.
//! 4. `maintain` runs about once a second for each directory, for retention, flushing and checkpointing.
//!    `flush_sealed_in` syncs rolled segments; `clean_filthiest` starts a compaction.
//! 5. `failed` must be called with every storage error. It takes the log directory offline if the disk failed.
//! 6. `stop` closes all logs and writes the clean shutdown markers.
//!
//! [`log::Log`] is the log of one partition. It also works without a manager: the metadata log is opened that way.
//!
//! [`space`] decides who may write when a disk fills up.
//!
//! [`verify`], [`remains`] and [`log::inspect`] read the files of logs that are not open.

pub mod checkpoints;
pub mod dirs;
pub mod disk;
pub mod log;
pub mod manager;
pub mod meta_properties;
pub mod producer_budget;
mod properties;
mod read_errors;
pub mod remains;
pub mod slow_syncs;
pub mod space;
pub mod stats;
pub mod sync_queue;
pub mod verify;
