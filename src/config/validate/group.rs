//! Validation of group configs (`GroupConfig.validate`).

use super::check_names;
use crate::describe::resolve_group;
use crate::layers::Settings;
use crate::{AlterConfigError, NodeConfig, Scope, key};

/// Validates a single group config: the name must be known, and the value must be valid for it.
///
/// # Errors
/// `INVALID_CONFIG`.
pub fn validate_group(name: &str, value: &str) -> Result<(), AlterConfigError> {
    let key = key(Scope::Group, name)
        .ok_or_else(|| AlterConfigError::config(format!("Unknown group config name: {name}")))?;
    key.parse(value).map(drop).map_err(AlterConfigError::config)
}

/// Validates all configs that a group would have after a change (`GroupConfig.validate`). Each value must be within the
/// broker's bounds.
///
/// # Errors
/// `INVALID_CONFIG`.
pub fn validate_group_configs(node: &NodeConfig, new: &Settings) -> Result<(), AlterConfigError> {
    check_names(Scope::Group, new, "Unknown group config name: ").map_err(AlterConfigError::config)?;
    let r = resolve_group(node, new).map_err(AlterConfigError::config)?;
    for (name, min, max) in GROUP_BOUNDS {
        // Skip assignment intervals that the group does not override: they come from the broker config, which is
        // validated separately.
        if name.ends_with("assignment.interval.ms") && !new.contains_key(*name) {
            continue;
        }
        let Some(value) = r.long(name) else { continue };
        if min.and_then(|key| node.resolved.long(key)).is_some_and(|min| value < min) {
            return Err(AlterConfigError::config(format!(
                "{name} must be greater than or equal to {}",
                min.unwrap_or_default()
            )));
        }
        if node.resolved.long(max).is_some_and(|max| value > max) {
            return Err(AlterConfigError::config(format!("{name} must be less than or equal to {max}")));
        }
    }
    for kind in ["consumer", "share", "streams"] {
        let (session, heartbeat) = (format!("{kind}.session.timeout.ms"), format!("{kind}.heartbeat.interval.ms"));
        if r.long(&session) <= r.long(&heartbeat) {
            return Err(AlterConfigError::config(format!("{session} must be greater than {heartbeat}")));
        }
    }
    Ok(())
}

/// Clamps a group override to the broker's bounds, which may have changed since the override was set
/// (`GroupConfig.evaluate`).
pub fn bounded_group_value(node: &NodeConfig, name: &str, value: i64) -> i64 {
    let Some((_, min, max)) = GROUP_BOUNDS.iter().find(|(key, ..)| *key == name) else { return value };
    let least = min.and_then(|key| node.resolved.long(key)).unwrap_or(i64::MIN);
    value.min(node.resolved.long(max).unwrap_or(i64::MAX)).max(least)
}

/// The group configs that have bounds, in the order in which Kafka checks them. Each entry names the group config, then
/// the broker configs that set its minimum and maximum.
static GROUP_BOUNDS: &[(&str, Option<&str>, &str)] = &[
    (
        "consumer.heartbeat.interval.ms",
        Some("group.consumer.min.heartbeat.interval.ms"),
        "group.consumer.max.heartbeat.interval.ms",
    ),
    (
        "consumer.session.timeout.ms",
        Some("group.consumer.min.session.timeout.ms"),
        "group.consumer.max.session.timeout.ms",
    ),
    (
        "consumer.assignment.interval.ms",
        Some("group.consumer.min.assignment.interval.ms"),
        "group.consumer.max.assignment.interval.ms",
    ),
    (
        "share.heartbeat.interval.ms",
        Some("group.share.min.heartbeat.interval.ms"),
        "group.share.max.heartbeat.interval.ms",
    ),
    ("share.session.timeout.ms", Some("group.share.min.session.timeout.ms"), "group.share.max.session.timeout.ms"),
    (
        "share.record.lock.duration.ms",
        Some("group.share.min.record.lock.duration.ms"),
        "group.share.max.record.lock.duration.ms",
    ),
    (
        "share.delivery.count.limit",
        Some("group.share.min.delivery.count.limit"),
        "group.share.max.delivery.count.limit",
    ),
    (
        "share.partition.max.record.locks",
        Some("group.share.min.partition.max.record.locks"),
        "group.share.max.partition.max.record.locks",
    ),
    (
        "share.assignment.interval.ms",
        Some("group.share.min.assignment.interval.ms"),
        "group.share.max.assignment.interval.ms",
    ),
    (
        "streams.heartbeat.interval.ms",
        Some("group.streams.min.heartbeat.interval.ms"),
        "group.streams.max.heartbeat.interval.ms",
    ),
    (
        "streams.session.timeout.ms",
        Some("group.streams.min.session.timeout.ms"),
        "group.streams.max.session.timeout.ms",
    ),
    ("streams.num.standby.replicas", None, "group.streams.max.standby.replicas"),
    (
        "streams.assignment.interval.ms",
        Some("group.streams.min.assignment.interval.ms"),
        "group.streams.max.assignment.interval.ms",
    ),
];
