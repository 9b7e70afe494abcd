//! Dynamic configurations of topics, brokers, groups and client metrics (`ConfigurationControlManager`).

mod request;

use std::collections::{BTreeMap, BTreeSet};

use config::state_keys::{self, Protection};
use config::{Scope, automatic};
use metadata::records::ConfigRecord;
use metadata::{ConfigResource, Image, MetadataVersion, ResourceType};
use model::{ErrorCode, NodeId, TopicName};
use sorting::Collect as _;

use request::{once, parse, repeated, scope, unknown_type};

pub(crate) use config::automatic::MIN_ISR;
pub(crate) use request::ConfigOperation;

use crate::default_min_isr::is_automatic_topic_config;
use crate::effective_config::to_settings;
use crate::rules;
use crate::topics::MAX_RECORDS;
use crate::{
    AlterConfigs, ApiError, ConfigChange, Controller, Decision, IncrementalAlterConfigs, Reply, batch_too_large,
};

const CORDONED: &str = "cordoned.log.dirs";
const LONGEST_VALUE: usize = i16::MAX as usize;
/// The maximum number of bytes that one request may write as resource names. Each changed key gets its own record, and
/// each record repeats the resource name, so a name counts once per key.
const MAX_NAME_BYTES: usize = 8 << 20;

impl Controller {
    pub(crate) fn incremental_alter_configs(&mut self, image: &Image, request: IncrementalAlterConfigs) -> Decision {
        if let Some(rejected) = reject_if_too_large(&request.resources) {
            return rejected;
        }
        let duplicates = repeated(request.resources.iter().map(|(resource, _)| resource));
        let mut records = Vec::new();
        let mut results = Vec::new();
        let mut draft = image.clone();
        for (resource, changes) in &request.resources {
            let result = once(&duplicates, resource)
                .and_then(|()| parse(resource, changes))
                .and_then(|changes| check_broker_name(resource).map(|()| changes))
                .and_then(|changes| self.alter_resource(&draft, resource, &changes, false))
                .and_then(|more| permitted(image, resource, more, request.may_alter_logins))
                .inspect(|more| show_to_rules(&mut draft, more))
                .map(|more| records.extend(more));
            results.push((resource.clone(), result));
        }
        self.finish(image, request.validate_only, records, results)
    }

    pub(crate) fn alter_configs(&mut self, image: &Image, request: AlterConfigs) -> Decision {
        if let Some(rejected) = reject_if_too_large(&request.resources) {
            return rejected;
        }
        let duplicates = repeated(request.resources.iter().map(|(resource, _)| resource));
        let mut records = Vec::new();
        let mut results = Vec::new();
        let mut draft = image.clone();
        for (resource, configs) in &request.resources {
            let as_changes = |(name, value): &(String, Option<String>)| ConfigChange {
                name: name.clone(),
                operation: 0,
                value: value.clone(),
            };
            let sets: Vec<_> = configs.iter().map(as_changes).collect();
            let result = once(&duplicates, resource)
                .and_then(|()| parse(resource, &sets))
                .and_then(|changes| check_broker_name(resource).map(|()| changes))
                .and_then(|mut changes| {
                    for (key, _) in image.config(resource).into_iter().flatten() {
                        if state_keys::protection(key) == Protection::Open {
                            changes.entry(key).or_insert(ConfigOperation::Delete);
                        }
                    }
                    if repeats_cluster_minimum(image, resource, &changes) {
                        changes.remove(MIN_ISR);
                    }
                    self.alter_resource(&draft, resource, &changes, false)
                })
                .and_then(|more| permitted(image, resource, more, request.may_alter_logins))
                .inspect(|more| show_to_rules(&mut draft, more))
                .map(|more| records.extend(more));
            results.push((resource.clone(), result));
        }
        self.finish(image, request.validate_only, records, results)
    }

    /// Validates changes to one resource and returns their records. A topic or broker must exist, unless `is_new` is
    /// true. That flag marks a topic that is being created by the same request.
    pub(crate) fn alter_resource(
        &mut self,
        image: &Image,
        resource: &ConfigResource,
        changes: &BTreeMap<&str, ConfigOperation<'_>>,
        is_new: bool,
    ) -> Result<Vec<ConfigRecord>, ApiError> {
        let current = to_settings(image.config(resource));
        let mut wanted = current.clone();
        // Ignore stored keys that this version of Ottla does not support (`SupportedConfigChecker`). Otherwise one such
        // key would make every change to the resource fail validation. Broker configs need no filtering, because their
        // validation accepts unknown keys.
        if let Some(scope) = scope(resource.kind).filter(|scope| *scope != Scope::Broker) {
            wanted.retain(|name, _| config::key(scope, name).is_some());
        }
        let mut records = Vec::new();
        for (key, change) in changes {
            let refuse = |message: String| Err(ApiError::new(ErrorCode::InvalidConfig, message));
            match state_keys::protection(key) {
                Protection::Open | Protection::ByName => {}
                Protection::Controller if matches!(change, ConfigOperation::Delete) => continue,
                Protection::Controller => return refuse(format!("Only the controller sets {key}.")),
                Protection::Mirror => return refuse(format!("Only `ottla mirror` changes {key}.")),
            }
            let old = current.get(*key);
            let new = apply_operation(resource, key, old, *change)?;
            let new = rules::stored_value(key, old, new)?;
            // To clients, an automatic value is inherited, so there is nothing to delete.
            if new.is_none() && old.is_some_and(|value| is_automatic_topic_config(key, value)) {
                continue;
            }
            // A client's value must not pass for an automatic one.
            let new = new.map(|value| if is_automatic_topic_config(key, &value) { "1".to_owned() } else { value });
            let new = new.map(|value| kafka_spelling(resource, key, &value).unwrap_or(value));
            // Broker configs are written even if they are unchanged, because the record makes the broker reload files
            // such as key stores (KAFKA-14136).
            if new.as_ref() == old && resource.kind != ResourceType::BROKER {
                continue;
            }
            let record = config_record(resource, key, new);
            apply_record(&mut wanted, &record);
            records.push(record);
        }
        // In Kafka, broker configs are validated by the forwarding broker, before the controller checks the records.
        // Use the same order: `validate` runs first for broker configs, and `check_record` runs first for all others. A
        // request that fails both checks then gets the same error as in Kafka.
        let is_broker = resource.kind == ResourceType::BROKER;
        if is_broker && changes.contains_key(config::MIN_FREE) {
            let confirmation =
                config_record(resource, config::MIN_FREE_CONFIRMED, wanted.get(config::MIN_FREE).cloned());
            apply_record(&mut wanted, &confirmation);
            records.push(confirmation);
        }
        // A command's minimum ISR stays, even if it equals the automatic one.
        if is_broker && changes.contains_key(MIN_ISR) && current.contains_key(automatic::MIN_ISR_MARK) {
            records.push(config_record(resource, automatic::MIN_ISR_MARK, None));
        }
        if is_broker {
            self.validate(image, resource, &current, &wanted)?;
        }
        records.iter().try_for_each(|record| check_record(image, record))?;
        if !is_broker {
            self.validate(image, resource, &current, &wanted)?;
        }
        if !is_new && resource.kind == ResourceType::TOPIC && image.topic(&resource.name).is_none() {
            return Err(ApiError::new(
                ErrorCode::UnknownTopicOrPartition,
                format!("The topic '{}' does not exist.", resource.name),
            ));
        }
        if !is_new && resource.kind == ResourceType::BROKER {
            check_broker_exists(image, &resource.name)?;
        }
        rules::check_new_rules(resource, &current, &wanted)?;
        if !is_new {
            self.check_configs(image, resource, &records)?;
        }
        Ok(records)
    }

    fn finish(
        &mut self,
        image: &Image,
        validate_only: bool,
        records: Vec<ConfigRecord>,
        results: Vec<(ConfigResource, Result<(), ApiError>)>,
    ) -> Decision {
        let records = if validate_only { vec![] } else { self.with_cleared_elr(image, records) };
        Decision::atomic(records, Reply::AlterConfigs(results))
    }

    /// Validates a resource's new configuration (`ControllerConfigurationValidator`). The controller cannot see another
    /// node's configuration file, so the forwarding broker runs the checks that need that file.
    fn validate(
        &mut self,
        image: &Image,
        resource: &ConfigResource,
        current: &config::Settings,
        wanted: &config::Settings,
    ) -> Result<(), ApiError> {
        let Some(scope) = scope(resource.kind) else { return Err(unknown_type(resource.kind)) };
        config::validate_resource_name(scope, &resource.name).map_err(api_error)?;
        let node = self.effective_config.node_config(image);
        match scope {
            Scope::Topic => {
                TopicName::check(&resource.name)
                    .map_err(|why| ApiError::new(ErrorCode::InvalidTopicException, why.to_string()))?;
                crate::schemas_topic::guard_configs(image, &resource.name, wanted)?;
                crate::schemas_topic::check_validation(image, current, wanted)?;
                config::validate_topic_configs(&node, current, wanted)
            }
            Scope::Broker if resource.name == self.config.node_id.to_string() => {
                config::validate_broker_configs(&node, wanted, true)
            }
            Scope::Broker => config::validate_broker_dynamic(wanted, !resource.name.is_empty()),
            Scope::Group => config::validate_group_configs(&node, wanted),
            Scope::ClientMetrics => config::validate_client_metrics_configs(wanted),
        }
        .map_err(api_error)
    }
}

/// Returns the configs of a resource after `changes`, without validating their values.
///
/// # Errors
/// Fails if a change is malformed, with the same error that the controller would return.
pub fn altered_configs(
    resource: &ConfigResource,
    mut configs: config::Settings,
    changes: &[ConfigChange],
) -> Result<config::Settings, ApiError> {
    for (key, change) in parse(resource, changes)? {
        let old = configs.remove(key);
        if let Some(value) = apply_operation(resource, key, old.as_ref(), change)? {
            configs.insert(key.to_owned(), value);
        }
    }
    Ok(configs)
}

/// Rejects a change to the broker configs that decide who may log in. Call this for a client that may not alter ACLs.
/// Setting a key to its current value is allowed, because that is how Kafka's tools ask for a trust store to be
/// reloaded.
///
/// # Errors
/// CLUSTER_AUTHORIZATION_FAILED.
pub fn check_logins_unchanged(old: &config::Settings, new: &config::Settings) -> Result<(), ApiError> {
    let is_changed_login = |name: &&String| old.get(*name) != new.get(*name) && config::decides_logins(name);
    let Some(name) = old.keys().chain(new.keys()).find(is_changed_login) else { return Ok(()) };
    let message = format!("{name} decides who may log in, so changing it also needs ALTER permission on the cluster.");
    Err(ApiError::new(ErrorCode::ClusterAuthorizationFailed, message))
}

/// Returns true if an AlterConfigs request sets the cluster's minimum ISR to the value that it has. The request replaces
/// all broker defaults, and may not omit this one. So repeating the value is no decision to fix an automatic minimum.
fn repeats_cluster_minimum(
    image: &Image,
    resource: &ConfigResource,
    changes: &BTreeMap<&str, ConfigOperation<'_>>,
) -> bool {
    let Some(ConfigOperation::Set(value)) = changes.get(MIN_ISR) else { return false };
    let is_cluster = resource.kind == ResourceType::BROKER && resource.name.is_empty();
    is_cluster && cluster_default(image, MIN_ISR) == Some(value.trim())
}

/// Applies one resource's config changes to `draft`, so that the next resource of the same request is checked against
/// the operator's topic rules with these changes in place. Does nothing if the cluster has no rules: each resource is
/// then validated on its own, as in Apache Kafka.
fn show_to_rules(draft: &mut Image, records: &[ConfigRecord]) {
    if rules::has_rules(draft) {
        records.iter().for_each(|record| draft.replay(&record.clone().into()));
    }
}

/// Returns the records of a resource, if the client may write them.
fn permitted(
    image: &Image,
    resource: &ConfigResource,
    records: Vec<ConfigRecord>,
    may_alter_logins: bool,
) -> Result<Vec<ConfigRecord>, ApiError> {
    if resource.kind == ResourceType::BROKER && !may_alter_logins {
        let old = to_settings(image.config(resource));
        let mut new = old.clone();
        records.iter().for_each(|record| apply_record(&mut new, record));
        check_logins_unchanged(&old, &new)?;
    }
    Ok(records)
}

fn apply_record(configs: &mut config::Settings, record: &ConfigRecord) {
    match &record.value {
        Some(value) => configs.insert(record.name.clone(), value.clone()),
        None => configs.remove(&record.name),
    };
}

/// Returns the records that rewrite stored values which Apache Kafka cannot read. Earlier releases stored such values.
pub(crate) fn respelled_configs(image: &Image) -> Vec<ConfigRecord> {
    let mut records = Vec::new();
    for (resource, configs) in &image.configs {
        for (key, value) in configs {
            records.extend(kafka_spelling(resource, key, value).map(|new| config_record(resource, key, Some(new))));
        }
    }
    records
}

fn kafka_spelling(resource: &ConfigResource, key: &str, value: &str) -> Option<String> {
    config::kafka_spelling(scope(resource.kind)?, key, value)
}

pub(crate) fn config_record(resource: &ConfigResource, key: &str, value: Option<String>) -> ConfigRecord {
    let (resource_type, resource_name) = (resource.kind.0, resource.name.clone());
    ConfigRecord { resource_type, resource_name, name: key.to_owned(), value, ..Default::default() }
}

/// Returns the stored value of a default of all brokers.
pub(crate) fn cluster_default<'a>(image: &'a Image, key: &str) -> Option<&'a str> {
    image.config(&ConfigResource::new(ResourceType::BROKER, ""))?.get(key).map(String::as_str)
}

/// Returns the record that sets or deletes a default of all brokers.
pub(crate) fn cluster_default_record(key: &str, value: Option<&str>) -> ConfigRecord {
    config_record(&ConfigResource::new(ResourceType::BROKER, ""), key, value.map(str::to_owned))
}

fn apply_operation(
    resource: &ConfigResource,
    key: &str,
    old: Option<&String>,
    change: ConfigOperation<'_>,
) -> Result<Option<String>, ApiError> {
    let (value, append) = match change {
        ConfigOperation::Set(value) => return Ok(Some(value.to_owned())),
        ConfigOperation::Delete => return Ok(None),
        ConfigOperation::Append(value) => (value, true),
        ConfigOperation::Subtract(value) => (value, false),
    };
    // As in Kafka, allow APPEND and SUBTRACT only for topics and brokers, though client metrics subscriptions have
    // lists too.
    let with_lists = |scope: &Scope| matches!(scope, Scope::Topic | Scope::Broker);
    let scope = scope(resource.kind).filter(with_lists).filter(|scope| config::is_list(*scope, key));
    let Some(scope) = scope else {
        let operation = if append { "APPEND" } else { "SUBTRACT" };
        return Err(ApiError::new(
            ErrorCode::InvalidConfig,
            format!("Can't {operation} to key {key} because its type is not LIST."),
        ));
    };
    let default = || config::key(scope, key)?.default_value().map(|value| value.to_string());
    let old = old.cloned().or_else(default).unwrap_or_default();
    let mut parts: Vec<&str> = old.split(',').filter(|part| !part.is_empty()).collect();
    if append {
        let mut present: BTreeSet<&str> = parts.iter().copied().collect_set();
        // Split as Java's `String.split` does: trailing commas are ignored, but an empty value is one empty item.
        let items = value.trim_end_matches(',').split_terminator(',').chain(value.is_empty().then_some(""));
        parts.extend(items.filter(|part| present.insert(*part)));
    } else {
        // Count how often `value` lists each item. An item that is listed n times is removed from the old list at most
        // n times.
        let mut to_remove: BTreeMap<&str, usize> = BTreeMap::new();
        value.split(',').for_each(|part| *to_remove.entry(part).or_default() += 1);
        parts.retain(|part| match to_remove.get_mut(*part) {
            Some(count) if *count > 0 => {
                *count -= 1;
                false
            }
            _ => true,
        });
    }
    Ok(Some(parts.join(",")))
}

/// Rejects a request that is so large that just validating it would block the controller for seconds or exhaust the
/// controller's memory.
fn reject_if_too_large<C>(resources: &[(ConfigResource, Vec<C>)]) -> Option<Decision> {
    let name_bytes: usize = resources.iter().map(|(resource, changes)| resource.name.len() * changes.len()).sum();
    (resources.len() > MAX_RECORDS || name_bytes > MAX_NAME_BYTES).then(|| {
        let results = resources.iter().map(|(resource, _)| (resource.clone(), Err(batch_too_large())));
        Decision::reply(Reply::AlterConfigs(results.collect()))
    })
}

fn api_error(from: config::AlterConfigError) -> ApiError {
    ApiError::new(from.code, from.message)
}

fn check_record(image: &Image, record: &ConfigRecord) -> Result<(), ApiError> {
    let reject = |message: String| Err(ApiError::new(ErrorCode::InvalidConfig, message));
    let is_broker = record.resource_type == ResourceType::BROKER.0;
    if is_broker && record.name == MIN_ISR && image.has_elr() {
        if !record.resource_name.is_empty() {
            return reject(format!("Broker-level {MIN_ISR} cannot be altered while ELR is enabled."));
        }
        if record.value.is_none() {
            return reject(format!("Cluster-level {MIN_ISR} cannot be removed while ELR is enabled."));
        }
    }
    let can_cordon = image.metadata_version().is_some_and(MetadataVersion::has_cordoned_directories);
    if is_broker && record.name == CORDONED && !can_cordon {
        return reject(format!(
            "The {CORDONED} configuration value cannot be set because it requires metadata.version >= 4.3-IV0"
        ));
    }
    if record.value.as_ref().is_some_and(|value| value.len() > LONGEST_VALUE) {
        return reject(format!(
            "The configuration value cannot be added because it exceeds the maximum value size of {LONGEST_VALUE} bytes."
        ));
    }
    Ok(())
}

/// Requires the name of a broker resource to be empty or a broker id
/// (`ControllerConfigurationValidator.validateBrokerName`). The forwarding broker has already checked that this id
/// equals its own `node.id`.
fn check_broker_name(resource: &ConfigResource) -> Result<(), ApiError> {
    if resource.kind != ResourceType::BROKER || resource.name.is_empty() {
        return Ok(());
    }
    let reject = |message: &str| Err(ApiError::new(ErrorCode::InvalidRequest, message));
    match resource.name.parse::<i32>() {
        Ok(0..) => Ok(()),
        Ok(_) => reject("Invalid negative broker ID."),
        Err(_) => reject("Unable to parse broker name as a base 10 number."),
    }
}

fn check_broker_exists(image: &Image, name: &str) -> Result<(), ApiError> {
    let Ok(id) = name.parse().map(NodeId) else { return Ok(()) };
    match image.brokers.contains_key(&id) || image.controllers.contains_key(&id) {
        true => Ok(()),
        false => Err(ApiError::new(ErrorCode::BrokerIdNotRegistered, format!("No node with id {id} found."))),
    }
}
