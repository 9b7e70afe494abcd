//! Kafka's basic types: topics, partitions, offsets, epochs, ids, error codes, and record batches. This crate does no
//! I/O, reads no clock, and is independent of API versions.
//!
//! Each kind of number has a type of its own, so that the compiler distinguishes an [`Offset`] from a [`LeaderEpoch`].
//! Record batches are views of borrowed bytes ([`batch`]): nothing here owns a client's data.

pub mod acl;
mod api_error;
pub mod batch;
mod duration;
mod early_removal;
mod error;
mod handover;
mod ids;
mod internal_topic;
pub mod java_order;
mod log_summary;
mod numbers;
pub mod own_tags;
mod schema_demand;
mod schema_tag;
mod security;
pub mod space;
mod subnet;
mod text;
mod topic;
mod transaction_check;
pub mod varint;

pub use api_error::ApiError;
pub use duration::{in_time_unit, rough_duration};
pub use early_removal::may_leave_isr_early;
pub use error::ErrorCode;
pub use handover::{HANDOVER_WAIT_MS, LAST_LEADER_WAIT_MS};
pub use ids::{ClusterId, DirectoryId, TopicId, Uuid};
pub use internal_topic::InternalTopic;
pub use log_summary::{LogSummary, Origin};
pub use numbers::{
    BrokerEpoch, LeaderEpoch, NodeId, Offset, PartitionEpoch, PartitionIndex, ProducerEpoch, ProducerId,
    ProducerIdAndEpoch, Sequence, Timestamp,
};
pub use schema_demand::{SchemaDemand, SubjectStrategy};
pub use schema_tag::{RecordPart, SchemaId, SchemaTag};
pub use security::{KafkaPrincipal, SecurityProtocol, UserGroups};
pub use subnet::{InvalidSubnet, Subnet};
pub use text::{coordinator_partition, cut, java_trim};
pub use topic::{CLUSTER_METADATA, InvalidTopicName, TopicName, TopicPartition};
pub use transaction_check::{TransactionCheck, VerificationGuard};
