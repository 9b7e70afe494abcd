//! Streams groups: the coordinator assigns the tasks of a Kafka Streams application (KIP-1071).
//!
//! The first member sends the application's topology. `configured` derives the internal topics and the tasks from that
//! topology and the cluster's topics. Once all topics exist, `assignor` computes the target assignment, and `reconcile`
//! moves each member towards its target in its heartbeats. A problem that keeps a group from running, such as a missing
//! topic, is reported as a [`Status`], not as an error.
//!
//! As in Apache Kafka 4.4, the assignor creates no warm-up tasks. If a loaded group has warm-up tasks, they are
//! reconciled like standby tasks.

mod assignor;
mod commit;
mod configured;
mod describe;
mod endpoints;
mod group;
mod heartbeat;
mod leave;
mod member;
mod reconcile;
mod records;
mod request;
mod session;
mod settings;
mod soft_state;
mod status;
mod target;
pub mod tasks;
#[cfg(test)]
mod tests;
mod topology;

pub use assignor::STICKY;
pub(crate) use commit::TaskFence;
pub use configured::MAX_INPUT_PARTITIONS;
pub use describe::{DescribedStreamsGroup, DescribedStreamsMember, StreamsGroupDescribe};
pub use endpoints::{EndpointPartitions, TopicPartitions};
pub use group::StreamsGroup;
pub use member::{Endpoint, Member, MemberMetadata};
pub use request::{StreamsGroupHeartbeat, StreamsGroupHeartbeatResult};
pub use settings::StreamsSettings;
pub use soft_state::ReportedOffsets;
pub(crate) use soft_state::SoftState;
pub use status::{Status, StatusCode};
pub use topology::{CopartitionGroup, InternalTopic, MAX_ID_BYTES, Subtopology, Topology};
