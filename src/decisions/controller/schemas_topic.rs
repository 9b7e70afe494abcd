//! The restrictions on topics that depend on which brokers have the schema registry enabled.

use metadata::Image;
use model::{ErrorCode, InternalTopic, NodeId};

use crate::ApiError;
use crate::topics::policy;

/// The name of the feature by which a broker's registration says that it serves the schema registry.
pub const REGISTRY_FEATURE: &str = "ottla.schema.registry";

/// The minimum `delete.retention.ms` of the schemas topic. Every broker that reads the topic must see each tombstone
/// before it is removed.
const MIN_DELETE_RETENTION_MS: i64 = 3_600_000;

/// Returns a registered broker that serves the schema registry.
pub fn broker_with_registry(image: &Image) -> Option<NodeId> {
    let mut brokers = image.brokers.values();
    Some(brokers.find(|broker| broker.features.iter().any(|it| it.name == REGISTRY_FEATURE))?.broker_id)
}

/// Refuses to enable schema validation for a topic while some broker has no schema registry, and so could not validate.
pub(crate) fn check_validation(image: &Image, old: &config::Settings, new: &config::Settings) -> Result<(), ApiError> {
    let is_on = |configs: &config::Settings, key: &str| {
        configs.get(key).is_some_and(|it| it.trim().eq_ignore_ascii_case("true"))
    };
    let Some(key) = config::SCHEMA_VALIDATION.into_iter().find(|key| is_on(new, key) && !is_on(old, key)) else {
        return Ok(());
    };
    match image.brokers.values().find(|broker| broker.features.iter().all(|it| it.name != REGISTRY_FEATURE)) {
        Some(broker) => Err(ApiError::new(
            ErrorCode::InvalidConfig,
            format!(
                "{key} needs {} on all brokers, and broker {} lacks it.",
                config::REGISTRY_LISTENER,
                broker.broker_id
            ),
        )),
        None => Ok(()),
    }
}

/// Refuses configs under which the registry could lose a schema or a delete.
pub(crate) fn guard_configs(image: &Image, topic: &str, configs: &config::Settings) -> Result<(), ApiError> {
    let value = |key: &str| configs.get(key).map_or("", |value| value.trim());
    if value("cleanup.policy") != "compact" {
        guard(image, topic, "must have cleanup.policy=compact")
    } else if value("unclean.leader.election.enable").eq_ignore_ascii_case("true") {
        guard(image, topic, "must have unclean.leader.election.enable=false")
    } else if value("delete.retention.ms").parse().is_ok_and(|ms: i64| ms < MIN_DELETE_RETENTION_MS) {
        guard(image, topic, "must have a delete.retention.ms of at least an hour")
    } else {
        Ok(())
    }
}

/// Refuses a change if `topic` is the schemas topic and some broker serves the registry. `rule` describes the
/// requirement that the change would break.
pub(crate) fn guard(image: &Image, topic: &str, rule: &str) -> Result<(), ApiError> {
    if topic != InternalTopic::Schemas.name() {
        return Ok(());
    }
    match broker_with_registry(image) {
        Some(broker) => Err(policy(&format!(
            "The topic {topic} {rule} while broker {broker} has {} set.",
            config::REGISTRY_LISTENER
        ))),
        None => Ok(()),
    }
}
