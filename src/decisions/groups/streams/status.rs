//! The conditions that a heartbeat reports without failing.

/// A kind of condition, with its code on the wire (`StreamsGroupHeartbeatResponse.Status`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatusCode {
    /// The member's topology is older than the group's.
    StaleTopology = 0,
    /// Source topics do not exist.
    MissingSourceTopics = 1,
    /// Topics do not have the partition counts that the topology needs.
    IncorrectlyPartitionedTopics = 2,
    /// Internal topics do not exist yet.
    MissingInternalTopics = 3,
    /// A member has asked all members to shut down.
    ShutdownApplication = 4,
    /// The member has no tasks, and the next assignment waits for the initial delay or the assignment interval.
    AssignmentDelayed = 5,
    /// The member lacks tags of `streams.rack.aware.assignment.tags`.
    MissingClientTags = 6,
}

/// A condition of the group or the member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// The kind of condition.
    pub code: StatusCode,
    /// A message for the user.
    pub detail: String,
}

impl StatusCode {
    pub(super) fn with(self, detail: impl Into<String>) -> Status {
        Status { code: self, detail: detail.into() }
    }
}
