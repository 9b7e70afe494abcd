//! The KRaft quorum: replicates and stores the cluster's metadata log (`KafkaRaftClient`, KIP-595, KIP-630).
//!
//! A *controller* runs a [`Quorum`]. [`Quorum::start`] opens the log and joins the quorum, [`Quorum::submit`] processes
//! an event on the active controller, [`Quorum::watch`] watches the metadata image, [`Quorum::fetch`] serves observers,
//! and [`Quorum::shutdown`] stops the voter.
//!
//! A *broker* without the controller role runs an [`Observer`]. [`Observer::start`] keeps a copy of the log by fetching
//! from a [`MetadataSource`], and [`Observer::watch`] watches the image.
//!
//! Voters replicate entries with openraft. An entry carries the records that the [`controller`] state machine produced
//! on the active controller. Committed records are appended to `__cluster_metadata-0` in Kafka's format, so that Apache
//! Kafka and Ottla can each start on a directory that the other wrote. Every controller appends the same bytes. After
//! the append, the new image is published, and then the caller of [`Quorum::submit`] gets its reply.

mod activation;
mod active_controller;
mod batches;
mod change_history;
mod cleaner;
mod codec;
mod control;
mod describe;
mod driver;
mod features;
mod foreign_log;
mod format;
mod handle;
mod lasting_wait;
mod log;
mod metadata_state_machine;
mod observer;
mod publisher;
mod quorum_state;
mod raft;
mod raft_instance;
mod read;
mod settings;
mod snapshot;
mod snapshot_download;
mod start;
#[cfg(test)]
mod tests;
mod transport;

pub use batches::Damaged;
pub use change_history::ChangeHistory;
pub use codec::Malformed;
pub use control::{Endpoint, Voter};
pub use describe::{Description, VoterState};
pub use features::{Feature, SUPPORTED};
pub use format::{BOOTSTRAP_FILE, Format, FormatError, Levels, METADATA_DIR, format};
pub use handle::{Quorum, Status, SubmitError};
pub use lasting_wait::LastingWait;
pub use log::LogError;
pub use metadata_state_machine::AppliedImage;
pub use observer::{MetadataFetchResponse, MetadataSource, Observer, ObserverConfig, SourceFuture};
pub use quorum_state::QuorumState;
pub use raft::MessageError;
pub use read::{FetchError, Fetched, MetadataFetch, SnapshotChunk};
pub use settings::{ElectionConfig, MetadataLogConfig, QuorumConfig};
pub use snapshot::{SnapshotError, SnapshotId};
pub use start::StartError;
pub use transport::{Channel, ResponseFuture, StandaloneTransport, Transport};
