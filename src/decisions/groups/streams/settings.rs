//! The configuration of a streams group.

use std::collections::BTreeMap;

use sorting::Collect as _;

use crate::Groups;

/// The values of `group.streams.*`, or those of a group that overrides some with `streams.*`.
#[derive(Clone, Debug, PartialEq)]
pub struct StreamsSettings {
    /// `session.timeout.ms`.
    pub session_timeout_ms: i32,
    /// `heartbeat.interval.ms`.
    pub heartbeat_interval_ms: i32,
    /// `assignment.interval.ms`: the minimum time between two target assignments.
    pub assignment_interval_ms: i32,
    /// `initial.rebalance.delay.ms`: how long an empty group waits for more members.
    pub initial_rebalance_delay_ms: i32,
    /// `num.standby.replicas`.
    pub standbys: i32,
    /// `rack.aware.assignment.tags`: the tags that every member should have.
    pub rack_aware_tags: Vec<String>,
    /// `task.offset.interval.ms`: how often members report the offsets of their tasks.
    pub task_offset_interval_ms: i32,
    /// `acceptable.recovery.lag`, which is passed on to the members.
    pub acceptable_recovery_lag: i64,
    /// `max.size`: the maximum number of members.
    pub max_size: i32,
}

/// Kafka's defaults.
impl Default for StreamsSettings {
    fn default() -> Self {
        Self {
            session_timeout_ms: 45_000,
            heartbeat_interval_ms: 5_000,
            assignment_interval_ms: 1_000,
            initial_rebalance_delay_ms: 3_000,
            standbys: 0,
            rack_aware_tags: vec![],
            task_offset_interval_ms: 60_000,
            acceptable_recovery_lag: 10_000,
            max_size: i32::MAX,
        }
    }
}

impl StreamsSettings {
    /// The settings whose change causes a rebalance, as the group's record stores them.
    pub(super) fn assignment_configs(&self) -> BTreeMap<String, String> {
        let mut configs = [("num.standby.replicas".to_owned(), self.standbys.to_string())].collect_map();
        if !self.rack_aware_tags.is_empty() {
            configs.insert("rack.aware.assignment.tags".to_owned(), self.rack_aware_tags.join(","));
        }
        configs
    }
}

impl Groups {
    pub(super) fn streams_settings(&self, group: &str) -> &StreamsSettings {
        self.group_config(group).and_then(|config| config.streams.as_ref()).unwrap_or(&self.cluster.streams)
    }
}
