//! Share groups (KIP-932): several members consume the same partition, and acknowledge each record.
//!
//! The group coordinator knows only the members and their assignments. No member owns a partition exclusively, so each
//! member advances to its target assignment in one step.
//!
//! The share coordinators store which records have been delivered. A partition is assigned only after the share
//! coordinators have initialized its state. `partitions` records which partitions are initialized, and `state_changes`
//! tracks the requests to the share coordinators that are in flight.

mod assignor;
mod describe;
mod group;
mod heartbeat;
mod member;
mod offsets;
mod partitions;
mod records;
mod state_changes;
#[cfg(test)]
mod tests;

pub use describe::{DescribedShareGroup, ShareGroupDescribe, ShareGroupPartitions};
pub use group::ShareGroup;
pub use heartbeat::{HeartbeatResult, ShareGroupHeartbeat};
pub use member::Member;
pub use offsets::{AlterShareGroupOffsets, DeleteShareGroupOffsets, PartitionErrors, TopicResult};
pub(crate) use partitions::forget_topics;
pub(crate) use state_changes::PendingChanges;
pub use state_changes::{StateChange, StateChanged, StateOperation};

/// The pending changes of a share group.
type Draft = crate::modern::Draft<ShareGroup>;

/// The configuration of share groups. A group can override every setting except the maximum size.
#[derive(Clone, Debug, PartialEq)]
pub struct ShareSettings {
    /// `group.share.session.timeout.ms`.
    pub session_timeout_ms: i32,
    /// `group.share.heartbeat.interval.ms`.
    pub heartbeat_interval_ms: i32,
    /// `group.share.assignment.interval.ms`: the minimum time between two target assignments.
    pub assignment_interval_ms: i32,
    /// `group.share.max.size`: the maximum number of members.
    pub max_size: i32,
}

/// Kafka's defaults.
impl Default for ShareSettings {
    fn default() -> Self {
        Self { session_timeout_ms: 45_000, heartbeat_interval_ms: 5_000, assignment_interval_ms: 1_000, max_size: 200 }
    }
}
