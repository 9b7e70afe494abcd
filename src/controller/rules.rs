//! Enforces the operator's rules for topics (`CreateTopicPolicy`, `AlterConfigPolicy`).
//!
//! Rules judge effective values. Those depend on a node's own file, so a broker asks here too before it forwards a
//! change of configs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use config::topic_rule::{RULE_PREFIX, TopicRule, TopicState, check_rule_name, stored_rules};
use config::{NodeConfig, Settings};
use metadata::{ConfigResource, Image, ResourceType, Topic};
use model::ErrorCode;

use crate::effective_config::to_settings;
use crate::reassignment::replication_factor;
use crate::topics::policy;
use crate::{ApiError, Controller};

const MAX_RULES: usize = 100;

/// Returns true if the cluster has a rule.
pub fn has_rules(image: &Image) -> bool {
    image.config(&broker_defaults()).is_some_and(|configs| configs.keys().any(|key| key.starts_with(RULE_PREFIX)))
}

/// Refuses to trim a protected topic.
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
    /// Judges an existing topic that gets another size.
    pub(crate) fn check_new_size(
        &mut self,
        image: &Image,
        topic: &Topic,
        before: Size,
        after: Size,
    ) -> Result<(), ApiError> {
        if !has_rules(image) {
            return Ok(());
        }
        let overrides = to_settings(image.config(&ConfigResource::topic(&topic.name)));
        check_size(&self.effective_config.node_config(image), image, (&topic.name, &overrides), Some(before), after)
    }
}

/// Judges a topic that gets another size, or with no size `before`, a new one.
pub(crate) fn check_size(
    node: &NodeConfig,
    image: &Image,
    (topic, overrides): (&str, &Settings),
    before: Option<Size>,
    after: Size,
) -> Result<(), ApiError> {
    for (name, rule) in rules(image).iter().filter(|(_, rule)| rule.covers(topic)) {
        let state = state_on(node, overrides)?;
        let before = before.map(|size| state.with_size(size.partitions, size.replicas));
        if let Some(objection) = rule.objection(before.as_ref(), &state.with_size(after.partitions, after.replicas)) {
            return Err(violation(name, topic, &objection));
        }
    }
    Ok(())
}

/// Judges the `new` configs of a topic, of a broker, or of all brokers, with the file of `node`.
///
/// # Errors
/// POLICY_VIOLATION.
pub fn check_configs(
    node: &Arc<NodeConfig>,
    image: &Image,
    resource: &ConfigResource,
    new: &Settings,
) -> Result<(), ApiError> {
    let rules = rules(image);
    if rules.is_empty() {
        return Ok(());
    }
    let after = with_configs(image, resource, new);
    let mut topics = match resource.kind {
        ResourceType::TOPIC => Vec::from_iter(image.topic(&resource.name)),
        ResourceType::BROKER if topic_defaults(image, resource) != topic_defaults(&after, resource) => {
            Vec::from_iter(image.topics())
        }
        _ => Vec::new(),
    };
    topics.retain(|topic| rules.values().any(|rule| rule.covers(&topic.name)));
    if topics.is_empty() {
        return Ok(());
    }
    for (old_own, new_own) in own_defaults_of_brokers(image, &after) {
        let mut old_states = States::new(node, image, &old_own)?;
        let mut new_states = States::new(node, &after, &new_own)?;
        for topic in &topics {
            let old = old_states.of(topic)?;
            let new = new_states.of(topic)?;
            for (name, rule) in rules.iter().filter(|(_, rule)| rule.covers(&topic.name)) {
                if let Some(objection) = rule.objection(Some(&old), &new) {
                    return Err(violation(name, &topic.name, &objection));
                }
            }
        }
    }
    Ok(())
}

/// Returns the image in which a resource has these configs. The changes of one request are judged one after the other,
/// since two that are harmless alone may not be so together.
pub fn with_configs(image: &Image, resource: &ConfigResource, configs: &Settings) -> Image {
    let mut image = image.clone();
    let mut stored = metadata::Map::default();
    for (key, value) in configs {
        stored.insert_mut(key.clone(), value.clone());
    }
    image.configs.insert_mut(resource.clone(), stored);
    image
}

/// Returns what a change stores under a key. A rule is deleted by setting it to nothing: tools that do not know rules
/// delete whichever defaults their file lacks.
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

/// The states of topics on one broker. Most topics have the same overrides.
struct States<'a> {
    node: Arc<NodeConfig>,
    image: &'a Image,
    by_overrides: BTreeMap<Settings, TopicState>,
}

impl<'a> States<'a> {
    /// `own` has the defaults for topics that were set on that broker alone.
    fn new(node: &Arc<NodeConfig>, image: &'a Image, own: &Settings) -> Result<Self, ApiError> {
        let shared = topic_defaults(image, &broker_defaults());
        let layers = node.layers();
        let is_applied = only_topic_defaults(Settings::clone(&layers.cluster)) == shared
            && only_topic_defaults(Settings::clone(&layers.broker)) == *own;
        let node = match is_applied {
            true => node.clone(),
            false => Arc::new(node.with_dynamic(&shared, own).map_err(unjudged)?.0),
        };
        Ok(Self { node, image, by_overrides: BTreeMap::new() })
    }

    fn of(&mut self, topic: &Topic) -> Result<TopicState, ApiError> {
        let overrides = to_settings(self.image.config(&ConfigResource::topic(&topic.name)));
        let state = match self.by_overrides.get(&overrides) {
            Some(state) => state.clone(),
            None => state_on(&self.node, &overrides)?,
        };
        let size = Size::of(topic);
        let sized = state.with_size(size.partitions, size.replicas);
        self.by_overrides.insert(overrides, state);
        Ok(sized)
    }
}

/// Returns each distinct pair of a broker's own defaults for topics, before and after a change.
fn own_defaults_of_brokers(before: &Image, after: &Image) -> BTreeSet<(Settings, Settings)> {
    let mut pairs = BTreeSet::new();
    for id in before.brokers.keys() {
        let broker = ConfigResource::new(ResourceType::BROKER, id.to_string());
        pairs.insert((topic_defaults(before, &broker), topic_defaults(after, &broker)));
    }
    if pairs.is_empty() {
        pairs.insert(Default::default());
    }
    pairs
}

fn topic_defaults(image: &Image, resource: &ConfigResource) -> Settings {
    only_topic_defaults(to_settings(image.config(resource)))
}

fn only_topic_defaults(mut configs: Settings) -> Settings {
    let is_default_of = |key: &config::Key, name: &str| config::topic_synonyms(key.name).iter().any(|it| it.0 == name);
    configs.retain(|name, _| config::keys(config::Scope::Topic).any(|key| is_default_of(key, name)));
    configs
}

fn state_on(node: &NodeConfig, overrides: &Settings) -> Result<TopicState, ApiError> {
    TopicState::new(node, overrides).map_err(unjudged)
}

fn rules(image: &Image) -> BTreeMap<String, TopicRule> {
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
