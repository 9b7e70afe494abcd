//! Enforces the operator's rules for topics (`CreateTopicPolicy`, `AlterConfigPolicy`).
//!
//! Rules apply to a topic's effective config values, including inherited defaults, and must hold on every broker.

mod defaults;
mod pins;

use std::collections::BTreeMap;

use config::topic_rule::{RULE_PREFIX, TopicRule, TopicState, check_rule_name, stored_rules};
use config::{NodeConfig, Settings};
use metadata::records::ConfigRecord;
use metadata::{ConfigResource, Image, ResourceType, Topic};
use model::ErrorCode;

use crate::effective_config::to_settings;
use crate::reassignment::replication_factor;
use crate::topics::policy;
use crate::{ApiError, Controller};

pub use defaults::{FILE_DEFAULTS_TAG, file_defaults, file_defaults_feature};
pub(crate) use defaults::{NodesByDefaults, knows_all_broker_files};

const MAX_RULES: usize = 100;

/// Returns true if the cluster has a rule.
pub(crate) fn has_rules(image: &Image) -> bool {
    image.config(&broker_defaults()).is_some_and(|configs| configs.keys().any(|key| key.starts_with(RULE_PREFIX)))
}

/// Refuses to delete records from the start of a protected topic, as DeleteRecords would.
///
/// # Errors
/// POLICY_VIOLATION.
pub fn check_trim(image: &Image, topic: &str) -> Result<(), ApiError> {
    match rules(image).iter().find(|(_, rule)| rule.forbids_trimming(topic)) {
        Some((name, _)) => Err(violation(name, topic, "it is protected, and cannot be trimmed")),
        None => Ok(()),
    }
}

/// Refuses to delete a protected topic.
pub(crate) fn check_deletion(image: &Image, topic: &str) -> Result<(), ApiError> {
    match rules(image).iter().find(|(_, rule)| rule.protects(topic)) {
        Some((name, _)) => Err(violation(name, topic, "it is protected, and cannot be deleted")),
        None => Ok(()),
    }
}

/// The number of partitions of a topic, and its replication factor.
#[derive(Clone, Copy)]
pub(crate) struct Size {
    pub(crate) partitions: usize,
    pub(crate) replicas: usize,
}

impl Size {
    pub(crate) fn of(topic: &Topic) -> Self {
        let replicas = topic.partitions.values().next().map_or(1, replication_factor);
        Self { partitions: topic.partitions.size(), replicas }
    }
}

impl Controller {
    /// Checks the rules for an existing topic whose partition count or replication factor changes.
    pub(crate) fn check_new_size(
        &mut self,
        image: &Image,
        topic: &Topic,
        before: Size,
        after: Size,
    ) -> Result<(), ApiError> {
        self.check_size(image, &topic.name, &overrides(image, topic), Some(before), after)
    }

    /// Checks the rules for a topic of the size `after`. `before` is its current size, or `None` for a new topic.
    pub(crate) fn check_size(
        &mut self,
        image: &Image,
        topic: &str,
        overrides: &Settings,
        before: Option<Size>,
        after: Size,
    ) -> Result<(), ApiError> {
        let mut rules = rules(image);
        rules.retain(|_, rule| rule.covers(topic));
        if rules.is_empty() {
            return Ok(());
        }
        for (defaults, _) in defaults::of_brokers(&self.config.node, image, image) {
            let node = self.nodes_by_defaults.get(&defaults).map_err(unjudged)?;
            let state = TopicState::new(&node, overrides).map_err(unjudged)?;
            let old = before.map(|size| state.with_size(size.partitions, size.replicas));
            judge(&rules, topic, old.as_ref(), &state.with_size(after.partitions, after.replicas))?;
        }
        Ok(())
    }

    /// Checks the rules for records that change the configs of an existing topic, of a broker, or of all brokers.
    pub(crate) fn check_configs(
        &mut self,
        image: &Image,
        resource: &ConfigResource,
        records: &[ConfigRecord],
    ) -> Result<(), ApiError> {
        let rules = rules(image);
        if rules.is_empty() {
            return Ok(());
        }
        let mut topics = match resource.kind {
            ResourceType::TOPIC => Vec::from_iter(image.topic(&resource.name)),
            ResourceType::BROKER => Vec::from_iter(image.topics()),
            _ => Vec::new(),
        };
        topics.retain(|topic| rules.values().any(|rule| rule.covers(&topic.name)));
        if topics.is_empty() {
            return Ok(());
        }
        let mut after = image.clone();
        records.iter().for_each(|record| after.replay(&record.clone().into()));
        for (old_defaults, new_defaults) in defaults::of_brokers(&self.config.node, image, &after) {
            if resource.kind == ResourceType::BROKER && old_defaults == new_defaults {
                continue;
            }
            let old_node = self.nodes_by_defaults.get(&old_defaults).map_err(unjudged)?;
            let new_node = self.nodes_by_defaults.get(&new_defaults).map_err(unjudged)?;
            let mut old_states = States::new(&old_node, image);
            let mut new_states = States::new(&new_node, &after);
            for topic in &topics {
                judge(&rules, &topic.name, Some(&old_states.of(topic)?), &new_states.of(topic)?)?;
            }
        }
        Ok(())
    }
}

fn judge(
    rules: &BTreeMap<String, TopicRule>,
    topic: &str,
    before: Option<&TopicState>,
    after: &TopicState,
) -> Result<(), ApiError> {
    for (name, rule) in rules.iter().filter(|(_, rule)| rule.covers(topic)) {
        if let Some(objection) = rule.objection(before, after) {
            return Err(violation(name, topic, &objection));
        }
    }
    Ok(())
}

/// Returns the value that a config change stores under a key. Topic rules are stored as cluster-wide default configs,
/// and a client deletes a rule by setting it to the empty string. An ordinary deletion of a rule is refused, because a
/// tool that syncs configs from a file, and knows nothing of rules, would delete them all.
pub(crate) fn stored_value(key: &str, old: Option<&String>, new: Option<String>) -> Result<Option<String>, ApiError> {
    let Some(name) = key.strip_prefix(RULE_PREFIX) else { return Ok(new) };
    match new {
        None if old.is_some() => Err(policy(&format!("Only `ottla rule delete {name}` deletes the rule {name}."))),
        Some(text) if text.is_empty() => Ok(None),
        new => Ok(new),
    }
}

/// Validates the rules that a change of configs adds or replaces.
pub(crate) fn check_new_rules(resource: &ConfigResource, old: &Settings, new: &Settings) -> Result<(), ApiError> {
    let invalid = |message: String| ApiError::new(ErrorCode::InvalidConfig, message);
    let count = new.keys().filter(|key| key.starts_with(RULE_PREFIX)).count();
    for (key, text) in new {
        let Some(name) = key.strip_prefix(RULE_PREFIX) else { continue };
        if old.get(key) == Some(text) {
            continue;
        }
        if *resource != broker_defaults() {
            return Err(invalid(format!("{key} can only be set among the defaults of all brokers.")));
        }
        if count > MAX_RULES && !old.contains_key(key) {
            return Err(invalid(format!("A cluster may have {MAX_RULES} rules.")));
        }
        let checked = check_rule_name(name).and_then(|()| TopicRule::parse(text));
        checked.map_err(|why| invalid(format!("Invalid rule {name}: {why}.")))?;
    }
    Ok(())
}

/// Computes the effective configs of topics on one broker. The results are cached by the topic's config overrides,
/// because most topics have the same overrides.
struct States<'a> {
    node: &'a NodeConfig,
    image: &'a Image,
    by_overrides: BTreeMap<Settings, TopicState>,
}

impl<'a> States<'a> {
    fn new(node: &'a NodeConfig, image: &'a Image) -> Self {
        Self { node, image, by_overrides: BTreeMap::new() }
    }

    fn of(&mut self, topic: &Topic) -> Result<TopicState, ApiError> {
        let overrides = overrides(self.image, topic);
        let state = match self.by_overrides.get(&overrides) {
            Some(state) => state.clone(),
            None => TopicState::new(self.node, &overrides).map_err(unjudged)?,
        };
        let size = Size::of(topic);
        let sized = state.with_size(size.partitions, size.replicas);
        self.by_overrides.insert(overrides, state);
        Ok(sized)
    }
}

fn overrides(image: &Image, topic: &Topic) -> Settings {
    to_settings(image.config(&ConfigResource::topic(&topic.name)))
}

/// Returns the cluster's rules by name.
pub fn rules(image: &Image) -> BTreeMap<String, TopicRule> {
    stored_rules(image.config(&broker_defaults()).into_iter().flatten())
}

fn broker_defaults() -> ConfigResource {
    ConfigResource::new(ResourceType::BROKER, "")
}

fn violation(rule: &str, topic: &str, reason: &str) -> ApiError {
    policy(&format!("The rule {rule} forbids this for the topic {topic}: {reason}."))
}

fn unjudged(error: config::ConfigError) -> ApiError {
    policy(&format!("The rules for topics cannot be checked: {}", error.plain()))
}
