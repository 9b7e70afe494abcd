//! Validation of group configs (`GroupConfig.validate`).

use super::{check_names, has_duplicates};
use crate::describe::resolve_group;
use crate::layers::Settings;
use crate::{AlterConfigError, NodeConfig, Scope, key};

const RACK_TAGS: &str = "streams.rack.aware.assignment.tags";
const ASSIGNOR: &str = "streams.assignor.name";
const DEAD_LETTER_QUEUE: &str = "errors.deadletterqueue.topic.name";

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
    let reject = |message: String| Err(AlterConfigError::config(message));
    if new.get(RACK_TAGS).is_some_and(|tags| has_duplicates(tags)) {
        return reject(format!("{RACK_TAGS} must not contain duplicate tag keys."));
    }
    for (name, ..) in GROUP_BOUNDS.iter().filter(|(name, ..)| new.contains_key(*name)) {
        let Some(value) = r.long(name) else { continue };
        match bounds(node, name) {
            (Some(min), Some(max)) if !(min..=max).contains(&value) => {
                return reject(format!("{name} must be in the range {min} to {max} inclusive."));
            }
            (Some(min), _) if value < min => return reject(format!("{name} must be greater than or equal to {min}")),
            (_, Some(max)) if value > max => return reject(format!("{name} must be less than or equal to {max}")),
            _ => {}
        }
    }
    if let Some(name) = new.get(ASSIGNOR).map(|name| name.trim())
        && name != "sticky"
    {
        let registered = "Registered assignors are: [sticky].";
        return reject(format!("{ASSIGNOR} '{name}' is not a registered task assignor. {registered}"));
    }
    for kind in ["consumer", "share", "streams"] {
        let (session, heartbeat) = (format!("{kind}.session.timeout.ms"), format!("{kind}.heartbeat.interval.ms"));
        if r.long(&session) <= r.long(&heartbeat) {
            return reject(format!("{session} must be greater than {heartbeat}"));
        }
    }
    if new.get(DEAD_LETTER_QUEUE).is_some_and(|topic| topic.trim().starts_with("__")) {
        return reject(format!("{DEAD_LETTER_QUEUE}: DLQ topic name must not start with '__'"));
    }
    Ok(())
}

/// Clamps a group override to the broker's bounds, which may have changed since the override was set
/// (`GroupConfig.evaluate`).
pub fn bounded_group_value(node: &NodeConfig, name: &str, value: i64) -> i64 {
    let (min, max) = bounds(node, name);
    value.min(max.unwrap_or(i64::MAX)).max(min.unwrap_or(i64::MIN))
}

/// Returns the lowest and the highest value that the broker permits for a group config.
fn bounds(node: &NodeConfig, name: &str) -> (Option<i64>, Option<i64>) {
    let Some((_, min, max)) = GROUP_BOUNDS.iter().find(|(key, ..)| *key == name) else { return (None, None) };
    (min.and_then(|key| node.resolved.long(key)), max.and_then(|key| node.resolved.long(key)))
}

/// The group configs that have bounds, in the order in which Kafka checks them. Each entry names the group config, then
/// the broker configs that set its minimum and maximum.
static GROUP_BOUNDS: &[(&str, Option<&str>, Option<&str>)] = &[
    (
        "consumer.heartbeat.interval.ms",
        Some("group.consumer.min.heartbeat.interval.ms"),
        Some("group.consumer.max.heartbeat.interval.ms"),
    ),
    (
        "consumer.session.timeout.ms",
        Some("group.consumer.min.session.timeout.ms"),
        Some("group.consumer.max.session.timeout.ms"),
    ),
    (
        "consumer.assignment.interval.ms",
        Some("group.consumer.min.assignment.interval.ms"),
        Some("group.consumer.max.assignment.interval.ms"),
    ),
    (
        "share.heartbeat.interval.ms",
        Some("group.share.min.heartbeat.interval.ms"),
        Some("group.share.max.heartbeat.interval.ms"),
    ),
    (
        "share.session.timeout.ms",
        Some("group.share.min.session.timeout.ms"),
        Some("group.share.max.session.timeout.ms"),
    ),
    (
        "share.record.lock.duration.ms",
        Some("group.share.min.record.lock.duration.ms"),
        Some("group.share.max.record.lock.duration.ms"),
    ),
    (
        "share.delivery.count.limit",
        Some("group.share.min.delivery.count.limit"),
        Some("group.share.max.delivery.count.limit"),
    ),
    (
        "share.partition.max.record.locks",
        Some("group.share.min.partition.max.record.locks"),
        Some("group.share.max.partition.max.record.locks"),
    ),
    (
        "share.assignment.interval.ms",
        Some("group.share.min.assignment.interval.ms"),
        Some("group.share.max.assignment.interval.ms"),
    ),
    (
        "streams.heartbeat.interval.ms",
        Some("group.streams.min.heartbeat.interval.ms"),
        Some("group.streams.max.heartbeat.interval.ms"),
    ),
    (
        "streams.session.timeout.ms",
        Some("group.streams.min.session.timeout.ms"),
        Some("group.streams.max.session.timeout.ms"),
    ),
    ("streams.num.standby.replicas", None, Some("group.streams.max.standby.replicas")),
    (
        "streams.assignment.interval.ms",
        Some("group.streams.min.assignment.interval.ms"),
        Some("group.streams.max.assignment.interval.ms"),
    ),
    ("streams.task.offset.interval.ms", Some("group.streams.min.task.offset.interval.ms"), None),
    ("streams.num.warmup.replicas", None, Some("group.streams.max.warmup.replicas")),
];
