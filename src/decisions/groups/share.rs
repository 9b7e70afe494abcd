//! Share groups (KIP-932): several members consume the same partition, and acknowledge each record.
//!
//! This coordinator knows only the members and their assignments. No member owns a partition, so each advances to its
//! target assignment in one step. Which records have been delivered is stored by the share coordinators. A partition is
//! assigned only after its state there has been initialized: `partitions` records how far that has come, and
//! `state_changes` has the requests that are on their way.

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

/// The configuration of share groups. A group can override all but the size.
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
