//! Validation of client metrics subscriptions (`ClientMetricsConfigs.validate`, KIP-714).

use java_regex::{Error, Pattern};
use sorting::Collect as _;

use super::check_names;
use crate::layers::{Resolved, Settings};
use crate::{AlterConfigError, Scope};

/// Validates a single config of a client metrics subscription.
///
/// # Errors
/// `INVALID_REQUEST` for an unknown name or an out-of-range interval, otherwise `INVALID_CONFIG`
/// (`ClientMetricsConfigs.validate`).
pub fn validate_client_metrics(name: &str, value: &str) -> Result<(), AlterConfigError> {
    validate_client_metrics_configs(&[(name.to_owned(), value.to_owned())].collect_map())
}

/// Validates all configs of a client metrics subscription.
///
/// # Errors
/// As [`validate_client_metrics`].
pub fn validate_client_metrics_configs(configs: &Settings) -> Result<(), AlterConfigError> {
    check_names(Scope::ClientMetrics, configs, "Unknown client metrics configuration: ")
        .map_err(AlterConfigError::request)?;
    let resolved = Resolved::new(Scope::ClientMetrics, configs.clone()).map_err(AlterConfigError::config)?;
    let interval = resolved.long("interval.ms").unwrap_or_default();
    if configs.contains_key("interval.ms") && !(100..=3_600_000).contains(&interval) {
        return Err(AlterConfigError::request(format!(
            "Invalid value {interval} for interval.ms, interval must be between 100 and 3600000 (1 hour)"
        )));
    }
    for pattern in resolved.list("match") {
        let illegal =
            |more: &str| AlterConfigError::config(format!("Illegal client matching pattern: {pattern}{more}"));
        // The regular expression may contain more equals signs (KAFKA-21041).
        let Some((name, value)) = pattern.split_once('=') else { return Err(illegal("")) };
        let value = value.trim();
        match Pattern::new(value) {
            Ok(_) if MATCHED.contains(&name.trim()) && !value.is_empty() => {}
            Ok(_) | Err(Error::Invalid(_)) => return Err(illegal("")),
            Err(error) => return Err(illegal(&format!(": {error}"))),
        }
    }
    Ok(())
}

/// The client attributes that a `match` pattern can refer to.
static MATCHED: &[&str] = &[
    "client_instance_id",
    "client_id",
    "client_software_name",
    "client_software_version",
    "client_source_address",
    "client_source_port",
];
