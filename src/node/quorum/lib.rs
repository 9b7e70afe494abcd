//! The KRaft quorum: replicates and stores the cluster's metadata log (`KafkaRaftClient`, KIP-595, KIP-630).
//!
//! A *controller* runs a [`Quorum`]. [`Quorum::start`] opens the log and joins the quorum, [`Quorum::submit`] processes
//! an event on the active controller, [`Quorum::watch`] watches the metadata image, [`Quorum::fetch`] serves observers,
//! [`Quorum::reconfiguration`] changes the voters, and [`Quorum::shutdown`] stops the voter.
//!
//! A *broker* without the controller role runs an [`Observer`]. [`Observer::start`] keeps a copy of the log by fetching
//! from a [`MetadataSource`], and [`Observer::watch`] watches the image.
//!
//! A broker reads the metadata through the [`Lookahead`] of either, which does not wait for a slow disk.
//!
//! Voters replicate entries with openraft. An entry carries the records that the [`controller`] state machine produced
//! on the active controller. Committed records are appended to `__cluster_metadata-0` in Kafka's format, so that Apache
//! Kafka and Ottla can each start on a directory that the other wrote. Every controller appends the same bytes. After
//! the append, the new image is published, and then the caller of [`Quorum::submit`] gets its reply.
//!
//! The folders build on each other: `files` has the formats on disk, `state` the metadata that is replayed from them,
//! and `voter` and `observer` are the two ways to keep that state up to date. [`recovery`] works on the files of stopped
//! nodes.

mod error;
mod fetch;
mod files;
mod lasting_wait;
mod lookahead;
mod observer;
pub mod recovery;
mod settings;
mod state;
mod status;
#[cfg(test)]
mod tests;
mod voter;

pub use error::{REBUILD, StartError};
pub use fetch::{Fetched, MetadataFetch, SnapshotChunk};
pub use files::batches::Damaged;
pub use files::codec::Malformed;
pub use files::control::{Endpoint, Voter};
pub use files::features::{Feature, SUPPORTED};
pub use files::format::{BOOTSTRAP_FILE, Format, FormatError, Levels, METADATA_DIR, format};
pub use files::initial_voters::{InitialVoters, InitialVotersError};
pub use files::log::LogError;
pub use files::quorum_state::QuorumState;
pub use files::snapshot::{SnapshotError, SnapshotId};
pub use files::voter_set::ReplicaKey;
pub use lasting_wait::LastingWait;
pub use lookahead::Lookahead;
pub use observer::{MetadataFetchResponse, MetadataSource, Observer, ObserverConfig, SourceFuture};
pub use settings::{ElectionConfig, MetadataLogConfig, QuorumConfig};
pub use state::change_history::ChangeHistory;
pub use state::metadata_state_machine::{AppliedImage, ReplayState};
pub use state::scrubber::report_replaced;
pub use status::Status;
pub use voter::change::VoterChangeError;
pub use voter::describe::{Description, VoterState};
pub use voter::handle::{Quorum, SubmitError};
pub use voter::raft::MessageError;
pub use voter::read::FetchError;
pub use voter::reconfiguration::Reconfiguration;
pub use voter::transport::{Address, Channel, ResponseFuture, StandaloneTransport, Transport};
