//! The rules for topics that follow from which brokers have the schema registry on.

use metadata::Image;
use model::{ErrorCode, InternalTopic, NodeId};

use crate::ApiError;
use crate::topics::policy;

/// Marks the registration of a broker that serves the schema registry.
pub const REGISTRY_FEATURE: &str = "ottla.schema.registry";

/// A broker that follows the topic must see each tombstone.
const MIN_DELETE_RETENTION_MS: i64 = 3_600_000;

/// Returns a registered broker that serves the schema registry.
pub fn broker_with_registry(image: &Image) -> Option<NodeId> {
    let mut brokers = image.brokers.values();
    Some(brokers.find(|broker| broker.features.iter().any(|it| it.name == REGISTRY_FEATURE))?.broker_id)
}

/// Refuses to make a topic demand a schema while some broker could not check it.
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

/// Refuses a change of `topic` if it has the registry's schemas. `rule` says what the change would break.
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
