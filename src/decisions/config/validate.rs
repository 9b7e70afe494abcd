//! Validation of changes to dynamic configs, with the same errors as Kafka's controllers and brokers.

mod broker;
mod client_metrics;
mod group;
mod topic;

use model::ErrorCode;

pub use broker::{validate_broker_configs, validate_broker_dynamic};
pub use client_metrics::{validate_client_metrics, validate_client_metrics_configs};
pub use group::{bounded_group_value, validate_group, validate_group_configs};
pub use topic::validate_topic_configs;

use crate::layers::Settings;
use crate::{AlterConfigError, ConfigError, Scope, key};

/// Validates the name of a resource. Only a broker resource may have an empty name.
///
/// # Errors
/// `INVALID_REQUEST` with the message of `ControllerConfigurationValidator`.
pub fn validate_resource_name(scope: Scope, name: &str) -> Result<(), AlterConfigError> {
    let text = match (scope, name) {
        (Scope::Topic, "") => "Default topic resources are not allowed.",
        (Scope::Group, "") => "Default group resources are not allowed.",
        (Scope::ClientMetrics, "") => "Subscription name can't be empty",
        (Scope::Broker, id) if !id.is_empty() => match id.parse::<i32>() {
            Ok(0..) => return Ok(()),
            Ok(_) => "Invalid negative broker ID.",
            Err(_) => "Unable to parse broker name as a base 10 number.",
        },
        _ => return Ok(()),
    };
    Err(AlterConfigError { code: ErrorCode::InvalidRequest, message: text.to_owned() })
}

/// Returns the overrides whose key exists for this resource type and whose value passes that key's validation.
pub fn valid_overrides(scope: Scope, overrides: &Settings) -> Settings {
    let mut valid = overrides.clone();
    valid.retain(|name, text| key(scope, name).is_some_and(|key| key.parse(text).is_ok()));
    valid
}

fn check_names(scope: Scope, new: &Settings, prefix: &str) -> Result<(), String> {
    match new.keys().find(|name| key(scope, name).is_none()) {
        Some(name) => Err(format!("{prefix}{name}")),
        None => Ok(()),
    }
}

/// Requires the local retention of a topic with remote storage to be at most its total retention. A local retention of
/// -2 means the same as the total; -1 means unlimited.
fn check_local_retention(key: &str, local: i64, total_key: &str, total: i64) -> Result<(), ConfigError> {
    if total < 0 || local == -2 {
        return Ok(());
    }
    match local {
        -1 => Err(ConfigError::invalid(
            key,
            local,
            format!("Value must not be -1 as {total_key} value is set as {total}."),
        )),
        _ if local > total => Err(ConfigError::invalid(
            key,
            local,
            format!("Value must not be more than {total_key} property value: {total}"),
        )),
        _ => Ok(()),
    }
}

/// Requires a segment to be copied before local retention would delete it. `local` is the effective local retention.
fn check_copy_lag(key: &str, lag: i64, local_key: &str, local: i64) -> Result<(), ConfigError> {
    match (0..lag).contains(&local) {
        true => {
            Err(ConfigError::invalid(key, lag, format!("Value must not exceed {local_key} (effective value: {local})")))
        }
        false => Ok(()),
    }
}

/// Returns true if an entry appears twice in the text of a list.
fn has_duplicates(list: &str) -> bool {
    let mut seen = std::collections::BTreeSet::new();
    !list.split(',').all(|entry| seen.insert(entry.trim()))
}
