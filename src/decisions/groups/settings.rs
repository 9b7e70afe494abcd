//! The coordinator's configuration (`GroupCoordinatorConfig`).

/// Limits and timeouts. All times are in milliseconds.
#[derive(Clone, Debug, PartialEq)]
pub struct Settings {
    /// `group.min.session.timeout.ms`, for members of classic groups.
    pub min_session_timeout_ms: i32,
    /// `group.max.session.timeout.ms`, for members of classic groups.
    pub max_session_timeout_ms: i32,
    /// `group.initial.rebalance.delay.ms`: how long an empty classic group waits for more members.
    pub initial_rebalance_delay_ms: i32,
    /// `group.max.size`: the maximum number of members of a classic group.
    pub max_size: i32,
    /// `offset.metadata.max.bytes`: the maximum length of a committed offset's metadata. As in Kafka, the length is
    /// counted in UTF-16 code units.
    pub offset_metadata_max_bytes: i32,
    /// `offsets.retention.minutes`, in milliseconds.
    pub offsets_retention_ms: i64,
    /// True if offsets outlast that retention while their records exist, as they do unless it is set explicitly.
    pub keeps_overdue_offsets: bool,
    /// The memory for those offsets in all partitions of the offsets topic together.
    pub kept_offsets_bytes: usize,
    /// `max.message.bytes` of the offsets topic. Larger batches are rejected before they are written.
    pub max_batch_bytes: usize,
    /// The configuration of share groups.
    pub share: crate::share::ShareSettings,
    /// The configuration of consumer groups.
    pub consumer: ConsumerSettings,
}

/// The configuration of consumer groups (KIP-848). A group can override the session timeout, the heartbeat interval and
/// the assignment interval.
#[derive(Clone, Debug, PartialEq)]
pub struct ConsumerSettings {
    /// `group.consumer.session.timeout.ms`.
    pub session_timeout_ms: i32,
    /// `group.consumer.heartbeat.interval.ms`.
    pub heartbeat_interval_ms: i32,
    /// `group.consumer.assignment.interval.ms`: the minimum time between two target assignments.
    pub assignment_interval_ms: i32,
    /// `group.consumer.max.size`: the maximum number of members.
    pub max_size: i32,
    /// `group.consumer.assignors`, by name. The first is the default, used when no member names an assignor.
    pub assignors: Vec<String>,
    /// `group.consumer.migration.policy`.
    pub migration: MigrationPolicy,
    /// `group.consumer.regex.refresh.interval.ms`.
    pub regex_refresh_interval_ms: i32,
}

/// Which changes of group type are allowed while a group has members (`ConsumerGroupMigrationPolicy`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MigrationPolicy {
    /// Classic groups may become consumer groups.
    pub upgrade: bool,
    /// Consumer groups may become classic groups.
    pub downgrade: bool,
}

impl MigrationPolicy {
    /// Parses the name of a policy, ignoring case. An unrecognized name counts as `disabled`.
    pub fn parse(name: &str) -> Self {
        let is = |policy: &str| name.eq_ignore_ascii_case(policy);
        let both = is("bidirectional");
        Self { upgrade: both || is("upgrade"), downgrade: both || is("downgrade") }
    }
}

/// Kafka's defaults.
impl Default for Settings {
    fn default() -> Self {
        Self {
            min_session_timeout_ms: 6_000,
            max_session_timeout_ms: 1_800_000,
            initial_rebalance_delay_ms: 3_000,
            max_size: i32::MAX,
            offset_metadata_max_bytes: 4_096,
            offsets_retention_ms: 7 * 24 * 60 * 60 * 1_000,
            keeps_overdue_offsets: false,
            kept_offsets_bytes: usize::MAX,
            max_batch_bytes: 1_048_588,
            share: crate::share::ShareSettings::default(),
            consumer: ConsumerSettings::default(),
        }
    }
}

/// Kafka's defaults.
impl Default for ConsumerSettings {
    fn default() -> Self {
        Self {
            session_timeout_ms: 45_000,
            heartbeat_interval_ms: 5_000,
            assignment_interval_ms: 1_000,
            max_size: i32::MAX,
            assignors: vec!["uniform".to_owned(), "range".to_owned()],
            migration: MigrationPolicy { upgrade: true, downgrade: true },
            regex_refresh_interval_ms: 600_000,
        }
    }
}
