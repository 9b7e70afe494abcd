//! Validation of dynamic broker configs (`DynamicBrokerConfig.validate`), including the checks of each
//! `BrokerReconfigurable`.

use std::sync::Arc;

use super::{check_copy_lag, check_local_retention, has_duplicates};
use model::java_order as order;

use crate::dynamic::{decides_logins, why_withheld};
use crate::layers::{FETCHERS, Misplaced, Settings, check_dynamic_value};
use crate::synonyms::listener_key;
use crate::validator::Validator;
use crate::{AlterConfigError, ConfigError, NodeConfig, Scope, TopicConfig, key};

/// Validates dynamic broker configs by applying them to a copy of this node's configuration
/// (`DynamicBrokerConfig.validate`). `new` replaces all per-broker configs if `per_broker` is true, and all
/// cluster-wide defaults otherwise.
///
/// # Errors
/// `INVALID_REQUEST`, the code that Kafka's brokers return (KAFKA-13609).
pub fn validate_broker_configs(node: &NodeConfig, new: &Settings, per_broker: bool) -> Result<(), AlterConfigError> {
    validate_broker_dynamic(new, per_broker)?;
    new.iter().try_for_each(|(name, value)| reject_duplicates(name, value))?;
    new.iter().try_for_each(|(name, value)| reject_withheld_login(node, name, value))?;
    let mut layers = node.layers().clone();
    match per_broker {
        true => layers.broker = Arc::new(new.clone()),
        false => layers.cluster = Arc::new(new.clone()),
    }
    let proposed = NodeConfig::from_layers(layers, false).map_err(AlterConfigError::request)?;
    check_reconfiguration(node, &proposed).map_err(|text| {
        // Reproduce Kafka's garbled message. Kafka calls the wrong `ConfigException` constructor, so the cause appears
        // as the invalid value.
        AlterConfigError::request(format!(
            "Invalid value org.apache.kafka.common.config.ConfigException: {text} for configuration Invalid dynamic configuration"
        ))
    })
}

/// Validates each dynamic broker config in isolation. The key must be updatable at the requested level (per-broker or
/// cluster-wide), and the value must have the right type and pass the key's validator. Keys that Kafka does not define
/// are accepted, because plug-ins may define them.
///
/// # Errors
/// `INVALID_REQUEST`, the code that Kafka's brokers return (KAFKA-13609).
pub fn validate_broker_dynamic(new: &Settings, per_broker: bool) -> Result<(), AlterConfigError> {
    let found = Misplaced::of(new.keys().map(String::as_str), per_broker);
    reject_names(found.read_only, "Cannot update these configs dynamically")?;
    reject_names(
        found.without_listener,
        "These security configs can be dynamically updated only per-listener using the listener prefix",
    )?;
    new.iter().try_for_each(|(name, value)| check_dynamic_value(name, value)).map_err(AlterConfigError::request)?;
    reject_names(found.per_broker, "Cannot update these configs at default cluster level, broker id must be specified")
}

/// Rejects a dynamic config that concerns logins, if the node would not apply it. A config that is already stored with
/// the same value is accepted, because it would otherwise block changes to all other configs.
fn reject_withheld_login(node: &NodeConfig, name: &str, value: &str) -> Result<(), AlterConfigError> {
    let is_stored = node.layers.broker.get(name).is_some_and(|stored| stored == value);
    match why_withheld(&node.layers.file, name, value) {
        Some(reason) if decides_logins(name) && !is_stored => {
            Err(AlterConfigError::request(format!("Cannot update {name} dynamically: {reason}")))
        }
        _ => Ok(()),
    }
}

/// Rejects a new list value that has a repeated entry. Lists in the configuration file, and lists that are already
/// stored, are treated more leniently: their repeated entries are dropped.
fn reject_duplicates(name: &str, value: &str) -> Result<(), AlterConfigError> {
    match key(Scope::Broker, name).or_else(|| listener_key(name)) {
        Some(key) if matches!(key.validator, Validator::List { .. }) && has_duplicates(value) => {
            Err(AlterConfigError::request(format!("Configuration '{}' values must not be duplicated.", key.name)))
        }
        _ => Ok(()),
    }
}

fn reject_names(mut names: Vec<String>, why: &str) -> Result<(), AlterConfigError> {
    if names.is_empty() {
        return Ok(());
    }
    let total = names.len();
    order::java_map_filled(&mut names, total, |name| name);
    Err(AlterConfigError::request(format!("{why}: [{}]", names.join(", "))))
}

/// Validates a change to a running broker's configuration (`BrokerReconfigurable.validateReconfiguration`).
fn check_reconfiguration(old: &NodeConfig, new: &NodeConfig) -> Result<(), String> {
    const POOLS: &[&str] = &[
        "num.io.threads",
        FETCHERS,
        "num.recovery.threads.per.data.dir",
        "background.threads",
        "num.network.threads",
        "log.cleaner.threads",
        "remote.log.reader.threads",
        "remote.log.manager.copier.thread.pool.size",
        "remote.log.manager.expiration.thread.pool.size",
        "remote.log.manager.follower.thread.pool.size",
    ];
    for name in POOLS {
        if *name == FETCHERS && is_valid_with_one_default_fetcher(old, new) {
            continue;
        }
        check_thread_pool(
            name,
            old.resolved.long(name).unwrap_or_default(),
            new.resolved.long(name).unwrap_or_default(),
        )?;
    }
    let text = |e: ConfigError| e.to_string();
    let topic = TopicConfig::new(new, &Settings::new()).map_err(text)?;
    check_local_retention("log.local.retention.ms", topic.local_retention_ms, "log.retention.ms", topic.retention_ms)
        .map_err(text)?;
    check_local_retention(
        "log.local.retention.bytes",
        topic.local_retention_bytes,
        "log.retention.bytes",
        topic.retention_bytes,
    )
    .map_err(text)?;
    let (local_ms, local_bytes) = (topic.effective_local_retention_ms(), topic.effective_local_retention_bytes());
    check_copy_lag("log.remote.copy.lag.ms", topic.remote_copy_lag_ms, "log.local.retention.ms", local_ms)
        .map_err(text)?;
    check_copy_lag("log.remote.copy.lag.bytes", topic.remote_copy_lag_bytes, "log.local.retention.bytes", local_bytes)
        .map_err(text)?;
    check_listeners(old, new)
}

/// Returns true if Kafka would accept this change of `num.replica.fetchers`. A change may at most halve or double the
/// value. Kafka's default is 1, so a script that was written for Kafka may set the value to 2. That must work even if
/// Ottla's default, which depends on the host, is much higher.
fn is_valid_with_one_default_fetcher(old: &NodeConfig, new: &NodeConfig) -> bool {
    let count = |node: &NodeConfig| if node.settings().contains_key(FETCHERS) { node.replication.fetchers } else { 1 };
    check_thread_pool(FETCHERS, count(old).into(), count(new).into()).is_ok()
}

/// Requires the new size of a thread pool to be between half and double its current size. The log cleaner has its own
/// error messages.
fn check_thread_pool(name: &str, old: i64, new: i64) -> Result<(), String> {
    let [below_one, below_half, above_double] = match name {
        "log.cleaner.threads" => [
            "Log cleaner threads should be at least 1".to_owned(),
            format!("Log cleaner threads cannot be reduced to less than half the current value {old}"),
            format!("Log cleaner threads cannot be increased to more than double the current value {old}"),
        ],
        _ => {
            let failed = format!("Dynamic thread count update validation failed for {name}={new}");
            [
                format!("{failed}, value should be at least 1"),
                format!("{failed}, value should be at least half the current value {old}"),
                format!("{failed}, value should not be greater than double the current value {old}"),
            ]
        }
    };
    match new {
        _ if new == old => Ok(()),
        ..1 => Err(below_one),
        _ if new < old / 2 => Err(below_half),
        _ if new > old * 2 => Err(above_double),
        _ => Ok(()),
    }
}

fn check_listeners(old: &NodeConfig, new: &NodeConfig) -> Result<(), String> {
    let names = |node: &NodeConfig| node.listeners.all.iter().map(|l| l.name.clone()).collect::<Vec<_>>();
    let (bound, advertised) = (names(new), old.listeners.advertised.iter().map(|l| l.name.clone()).collect::<Vec<_>>());
    if old.listeners.all == new.listeners.all && old.listeners.protocols == new.listeners.protocols {
        return Ok(());
    }
    if !advertised.iter().all(|name| bound.contains(name)) {
        return Err(format!(
            "Advertised listeners 'Set({})' must be a subset of listeners 'Set({})'",
            advertised.join(", "),
            bound.join(", ")
        ));
    }
    for name in bound.iter().filter(|name| names(old).contains(name)) {
        if old.listeners.protocols.get(name) != new.listeners.protocols.get(name) {
            return Err(format!("Security protocol cannot be updated for existing listener ListenerName({name})"));
        }
    }
    if !old.listeners.is_same_as(&new.listeners) {
        return Err("Ottla cannot add, remove or change a listener while it runs: change `listeners` in the node's \
                    configuration file and restart the node"
            .to_owned());
    }
    Ok(())
}
