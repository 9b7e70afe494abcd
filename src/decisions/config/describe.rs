//! DescribeConfigs: the configs of a resource with their sources and synonyms, in Kafka's order (`ConfigHelper`).

use std::cell::OnceCell;
use std::sync::LazyLock;

use model::java_order as order;
use sorting::Order as _;

use crate::automatic::{self, MIN_ISR, TOPIC_MIN_ISR};
use crate::layers::{Resolved, Settings};
use crate::synonyms::{broker_synonyms, group_synonym, topic_synonyms};
use crate::table::kafka_broker_key;
use crate::topic::resolve_topic;
use crate::{ConfigError, ConfigType, Key, NodeConfig, Scope, dynamic_only, key, keys, state_keys, valid_overrides};

/// The source of a value, with its number on the wire (`DescribeConfigsResponse.ConfigSource`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(i8)]
pub enum ConfigSource {
    /// The topic's own override.
    Topic = 1,
    /// A dynamic config of this broker.
    DynamicBroker = 2,
    /// A dynamic default for all brokers.
    DynamicDefaultBroker = 3,
    /// The broker's `server.properties` or command line.
    StaticBroker = 4,
    /// The default value.
    Default = 5,
    /// A log level that was set dynamically.
    DynamicBrokerLogger = 6,
    /// The client metrics subscription's own value.
    ClientMetrics = 7,
    /// The group's own override.
    Group = 8,
}

impl ConfigSource {
    /// Returns the number on the wire.
    pub const fn code(self) -> i8 {
        self as i8
    }
}

/// A setting that can determine the value of a config (`ConfigSynonym`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Synonym {
    /// The name of the key that is set.
    pub name: String,
    /// The value as written; `None` if it is sensitive.
    pub value: Option<String>,
    /// The source of the setting.
    pub source: ConfigSource,
}

/// One config of a resource, as DescribeConfigs returns it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedConfig {
    /// The name.
    pub name: String,
    /// The effective value; `None` if it is null or sensitive.
    pub value: Option<String>,
    /// The source of the value.
    pub source: ConfigSource,
    /// True if the value is hidden: passwords and values of unknown keys.
    pub is_sensitive: bool,
    /// True if the key is read-only: only a restart changes it.
    pub read_only: bool,
    /// All settings that can determine the value, in order of precedence.
    pub synonyms: Vec<Synonym>,
    /// The type; `None` for an unknown key.
    pub kind: Option<ConfigType>,
    /// The documentation.
    pub doc: Option<&'static str>,
}

impl DescribedConfig {
    /// Returns whether the value is the default.
    pub fn is_default(&self) -> bool {
        self.source == ConfigSource::Default
    }

    /// Returns the wire code of the config's type; 0 if the key is unknown.
    pub fn kind_code(&self) -> i8 {
        self.kind.map_or(0, ConfigType::code)
    }
}

/// The resource to describe, with the configs that are set on the resource itself.
#[derive(Clone, Copy, Debug)]
pub enum Resource<'a> {
    /// The broker resource of this node: its effective configuration.
    Broker,
    /// The broker resource with an empty name (`--entity-default`): the cluster-wide dynamic defaults.
    BrokerDefault,
    /// A topic with its overrides.
    Topic(&'a Settings),
    /// A group with its overrides.
    Group(&'a Settings),
    /// A client metrics subscription with its values.
    ClientMetrics(&'a Settings),
}

/// Returns all configs of a resource, as they apply on this node.
///
/// # Errors
/// As [`Describer::describe`].
pub fn describe(node: &NodeConfig, resource: Resource<'_>) -> Result<Vec<DescribedConfig>, ConfigError> {
    Describer::new(node).describe(resource, &|_| true)
}

/// Says whether the config with this name is to be described.
type Filter<'a> = &'a dyn Fn(&str) -> bool;

/// Describes the resources of one request, as they apply on this node.
#[derive(Debug)]
pub struct Describer<'a> {
    node: &'a NodeConfig,
    /// The values of a topic without overrides, which are resolved only once for all topics.
    topic_defaults: OnceCell<Result<Resolved, ConfigError>>,
}

impl<'a> Describer<'a> {
    /// Creates a describer. `node` is the node's effective configuration.
    pub fn new(node: &'a NodeConfig) -> Self {
        Self { node, topic_defaults: OnceCell::new() }
    }

    /// Returns those configs of a resource whose names `is_requested` accepts. The caller removes synonyms and
    /// documentation that were not requested.
    ///
    /// Invalid overrides are shown as written, so that the operator can correct them. Such overrides may come from a
    /// version of Apache Kafka with different validation rules.
    ///
    /// # Errors
    /// [`ConfigError`] if a value that the resource inherits from the broker is invalid for the resource, even if that
    /// config is not requested.
    pub fn describe(
        &self,
        resource: Resource<'_>,
        is_requested: Filter<'_>,
    ) -> Result<Vec<DescribedConfig>, ConfigError> {
        let node = self.node;
        match resource {
            Resource::Broker => Ok(describe_broker(node, is_requested)),
            Resource::BrokerDefault => {
                let mut configs = describe_broker_default(node);
                configs.retain(|config| is_requested(&config.name));
                Ok(configs)
            }
            Resource::Topic(own) => self.describe_topic(own, is_requested),
            Resource::Group(own) => {
                let resolved = resolve_group(node, &valid_overrides(Scope::Group, own))?;
                Ok(listed(Scope::Group, own, &resolved, is_requested, |key, value| {
                    let inherited = match group_synonym(key.name) {
                        Some(name) => synonyms(node, name, key.is_sensitive()),
                        None => default_synonym(key).into_iter().collect(),
                    };
                    with_own_synonym(own, key, value, ConfigSource::Group, inherited)
                }))
            }
            Resource::ClientMetrics(own) => {
                let resolved = Resolved::new(Scope::ClientMetrics, valid_overrides(Scope::ClientMetrics, own))?;
                Ok(listed(Scope::ClientMetrics, own, &resolved, is_requested, |key, value| {
                    with_own_synonym(own, key, value, ConfigSource::ClientMetrics, Vec::new())
                }))
            }
        }
    }

    fn describe_topic(&self, own: &Settings, is_requested: Filter<'_>) -> Result<Vec<DescribedConfig>, ConfigError> {
        let node = self.node;
        let resolved = match self.topic_defaults.get_or_init(|| resolve_topic(node, &Settings::new())) {
            Ok(defaults) => defaults,
            // A value of the broker is invalid for topics. That does no harm to a topic that overrides it.
            Err(_) => &resolve_topic(node, &valid_overrides(Scope::Topic, own))?,
        };
        Ok(listed(Scope::Topic, own, resolved, is_requested, |key, value| {
            if is_automatic(own, key) {
                return default_synonym(key).into_iter().collect();
            }
            let first = topic_synonyms(key.name).first().map(|(name, _)| *name);
            let inherited = first.map_or_else(Vec::new, |name| synonyms(node, name, key.is_sensitive()));
            with_own_synonym(own, key, value, ConfigSource::Topic, inherited)
        }))
    }
}

/// Returns true if the controller has chosen a topic's value for `key`. Such a value equals the key's default, and is
/// described as that default. As the topic's own value, it would look like drift to a tool such as Terraform.
fn is_automatic(own: &Settings, key: &Key) -> bool {
    key.name == MIN_ISR && own.get(MIN_ISR).is_some_and(|value| value == TOPIC_MIN_ISR)
}

/// Returns the configs of a new topic for the CreateTopics response, sorted by name
/// (`KafkaConfigSchema.resolveEffectiveTopicConfigs`).
pub fn describe_new_topic(node: &NodeConfig, overrides: &Settings) -> Vec<DescribedConfig> {
    let mut all: Vec<&Key> = keys(Scope::Topic).filter(|k| !k.internal || overrides.contains_key(k.name)).collect();
    all.order_by_key(|key| key.name);
    let layers = &node.layers;
    let sources = [
        (&*layers.broker, ConfigSource::DynamicBroker),
        (&*layers.cluster, ConfigSource::DynamicDefaultBroker),
        (&*layers.file, ConfigSource::StaticBroker),
    ];
    let from_broker = |key: &Key| {
        sources.iter().find_map(|(settings, source)| {
            topic_synonyms(key.name).iter().find_map(|(name, factor)| {
                let text = settings.get(*name)?;
                let converted =
                    text.trim().parse::<i64>().ok().filter(|_| *factor != 1).map(|n| n.saturating_mul(*factor));
                Some((converted.map_or_else(|| text.clone(), |n| n.to_string()), *source))
            })
        })
    };
    let describe = |key: &'static Key| {
        let own = overrides.get(key.name).map(|text| (text.clone(), ConfigSource::Topic));
        let set = if is_automatic(overrides, key) { None } else { own.or_else(|| from_broker(key)) };
        let (value, source) = match set {
            Some((value, source)) => (Some(value), source),
            None => (key.default_value().map(|v| v.to_string()), ConfigSource::Default),
        };
        entry(key, value, source, Vec::new())
    };
    all.into_iter().map(describe).collect()
}

fn entry(key: &'static Key, value: Option<String>, source: ConfigSource, synonyms: Vec<Synonym>) -> DescribedConfig {
    DescribedConfig {
        name: key.name.to_owned(),
        value: value.filter(|_| !key.is_sensitive()),
        source,
        is_sensitive: key.is_sensitive(),
        read_only: key.is_read_only(),
        synonyms,
        kind: Some(key.kind),
        doc: Some(key.doc),
    }
}

/// Describes one of the marks of [`automatic`].
fn automatic_mark(name: &str, value: &str) -> DescribedConfig {
    DescribedConfig {
        name: name.to_owned(),
        value: Some(value.to_owned()),
        source: ConfigSource::DynamicDefaultBroker,
        is_sensitive: false,
        read_only: true,
        synonyms: Vec::new(),
        kind: None,
        doc: None,
    }
}

/// Returns the keys of a [`Scope`] (a resource type) that are not internal. They are in the same order as in Kafka,
/// which iterates over a hash map.
fn public_keys(scope: Scope) -> &'static [&'static Key] {
    fn sorted(scope: Scope) -> Vec<&'static Key> {
        let mut public: Vec<_> = keys(scope).filter(|key| !key.internal).collect();
        let total = public.len();
        order::java_map_filled(&mut public, total, |key| key.name);
        public
    }
    static BROKER: LazyLock<Vec<&Key>> = LazyLock::new(|| sorted(Scope::Broker));
    static TOPIC: LazyLock<Vec<&Key>> = LazyLock::new(|| sorted(Scope::Topic));
    static GROUP: LazyLock<Vec<&Key>> = LazyLock::new(|| sorted(Scope::Group));
    static CLIENT_METRICS: LazyLock<Vec<&Key>> = LazyLock::new(|| sorted(Scope::ClientMetrics));
    match scope {
        Scope::Broker => &BROKER,
        Scope::Topic => &TOPIC,
        Scope::Group => &GROUP,
        Scope::ClientMetrics => &CLIENT_METRICS,
    }
}

/// Describes the requested keys of a [`Scope`], in Kafka's order. Internal keys are listed only if they are set, and
/// come first. `resolved` supplies the values of the keys that are not in `own`.
fn listed(
    scope: Scope,
    own: &Settings,
    resolved: &Resolved,
    is_requested: Filter<'_>,
    synonyms: impl Fn(&'static Key, Option<&String>) -> Vec<Synonym>,
) -> Vec<DescribedConfig> {
    let mut internal: Vec<_> = keys(scope).filter(|key| key.internal && own.contains_key(key.name)).collect();
    order::java_map_copied(&mut internal, own.len(), |key| key.name);
    let mut configs = Vec::new();
    for &key in internal.iter().chain(public_keys(scope)) {
        if !is_requested(key.name) {
            continue;
        }
        let value = match own.get(key.name) {
            Some(text) => Some(key.parse(text).map_or_else(|_| text.clone(), |value| value.to_string())),
            None => resolved.value(key.name).map(|value| value.to_string()),
        };
        let synonyms = synonyms(key, value.as_ref());
        let source = synonyms.first().map_or(ConfigSource::Default, |s| s.source);
        configs.push(entry(key, value, source, synonyms));
    }
    configs
}

fn with_own_synonym(
    own: &Settings,
    key: &Key,
    value: Option<&String>,
    source: ConfigSource,
    inherited: Vec<Synonym>,
) -> Vec<Synonym> {
    let own_synonym = own.contains_key(key.name).then(|| Synonym {
        name: key.name.to_owned(),
        value: value.filter(|_| !key.is_sensitive()).cloned(),
        source,
    });
    own_synonym.into_iter().chain(inherited).collect()
}

fn default_synonym(key: &Key) -> Option<Synonym> {
    let value = key.default_value()?.to_string();
    let value = (!key.is_sensitive()).then_some(value);
    Some(Synonym { name: key.name.to_owned(), value, source: ConfigSource::Default })
}

/// Returns all settings that can determine the broker key `name`, in order of precedence
/// (`ConfigHelper.configSynonyms`). As in Kafka, the list starts at the first entry for `name` itself. For example, the
/// list for `log.roll.hours` omits a `log.roll.ms` that would come before it.
fn synonyms(node: &NodeConfig, name: &str, sensitive: bool) -> Vec<Synonym> {
    let names = broker_synonyms(name, true);
    let layers = &node.layers;
    let mut found = Vec::new();
    for (settings, source) in [
        (&layers.broker, ConfigSource::DynamicBroker),
        (&layers.cluster, ConfigSource::DynamicDefaultBroker),
        (&layers.file, ConfigSource::StaticBroker),
    ] {
        for name in &names {
            if let Some(value) = settings.get(name) {
                let value = (!sensitive).then(|| value.clone());
                found.push(Synonym { name: name.clone(), value, source });
            }
        }
    }
    for name in &names {
        if let Some(mut default) = kafka_broker_key(name).and_then(default_synonym) {
            if let (crate::layers::FETCHERS, Some(count)) = (name.as_str(), layers.default_fetchers) {
                default.value = Some(count.to_string());
            }
            found.push(Synonym { value: default.value.filter(|_| !sensitive), ..default });
        }
    }
    let at = found.iter().position(|s| s.name == name).unwrap_or(found.len());
    found.split_off(at)
}

/// Returns the type of a broker config, with or without a listener prefix.
fn broker_config_type(name: &str) -> Option<ConfigType> {
    let direct = key(Scope::Broker, name).map(|key| key.kind);
    direct.or_else(|| broker_synonyms(name, true).iter().find_map(|n| key(Scope::Broker, n)).map(|key| key.kind))
}

/// Returns true if the value of a broker config must be hidden, because it is a password or its key is unknown.
pub fn is_secret_broker_config(name: &str) -> bool {
    match state_keys::find(name) {
        Some(row) => row.secret,
        None => broker_config_type(name).is_none_or(|kind| kind == ConfigType::Password),
    }
}

/// Describes one broker config. If `all` is true, lists the synonyms from every source; otherwise only the cluster-wide
/// dynamic defaults.
fn broker_entry(node: &NodeConfig, name: &str, value: Option<String>, all: bool) -> DescribedConfig {
    let kind = broker_config_type(name);
    let is_sensitive = is_secret_broker_config(name);
    let mut synonyms = synonyms(node, name, is_sensitive);
    synonyms.retain(|s| all || s.source == ConfigSource::DynamicDefaultBroker);
    DescribedConfig {
        name: name.to_owned(),
        value: value.filter(|_| !is_sensitive),
        source: synonyms.first().map_or(ConfigSource::Default, |s| s.source),
        is_sensitive,
        read_only: key(Scope::Broker, name).is_none_or(Key::is_read_only),
        synonyms,
        kind,
        doc: kafka_broker_key(name).map(|key| key.doc),
    }
}

/// Describes this node. Settings that are not public broker keys (e.g. unknown, internal or listener-prefixed keys)
/// come first, with their values as written. Every public broker key follows, with its parsed value.
fn describe_broker(node: &NodeConfig, is_requested: Filter<'_>) -> Vec<DescribedConfig> {
    let mut raw = node.settings().clone();
    // As in Kafka, dynamic configs without effect are listed too.
    raw.extend(node.layers.dynamic().map(|(name, value)| (name.clone(), value.clone())));
    raw.retain(|name, _| !name.starts_with(automatic::PREFIX));
    let is_public = |name: &str| kafka_broker_key(name).is_some_and(|key| !key.internal);
    let mut extra: Vec<_> = raw.iter().filter(|(name, _)| is_requested(name) && !is_public(name)).collect();
    // Sort twice to reproduce Kafka's order. Kafka merges the settings in a Scala hash map, then copies them into a
    // Java hash map. Names that share a bucket of the Java map stay in the order of the Scala map.
    order::scala_map(&mut extra, raw.len(), |(name, _)| name);
    order::java_map_copied(&mut extra, raw.len(), |(name, _)| name);
    let mut configs = Vec::new();
    for (name, value) in extra {
        configs.push(broker_entry(node, name, Some(value.clone()), true));
    }
    for key in public_keys(Scope::Broker).iter().filter(|key| is_requested(key.name)) {
        let value = node.value(key.name).map(|value| value.to_string());
        configs.push(broker_entry(node, key.name, value, true));
    }
    configs
}

fn describe_broker_default(node: &NodeConfig) -> Vec<DescribedConfig> {
    let cluster = &node.layers.cluster;
    let all = cluster.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    // Set the marks aside, so that they do not change the order of the other keys.
    let (marks, mut set): (Vec<_>, Vec<_>) = all.partition(|(name, _)| name.starts_with(automatic::PREFIX));
    let count = set.len();
    order::scala_map(&mut set, count, |(name, _)| name);
    let set = set.into_iter().map(|(name, value)| broker_entry(node, name, Some(value.to_owned()), false));
    let marks = marks.into_iter().map(|(name, value)| automatic_mark(name, value));
    set.chain(marks).collect()
}

/// Returns the parsed configuration of a group. A key without an override takes the broker's value, or else its
/// default.
pub(crate) fn resolve_group(node: &NodeConfig, overrides: &Settings) -> Result<Resolved, ConfigError> {
    let mut raw = overrides.clone();
    for key in keys(Scope::Group) {
        let inherited = group_synonym(key.name).and_then(|name| node.value(name));
        if let (false, Some(value)) = (raw.contains_key(key.name), inherited) {
            raw.insert(key.name.to_owned(), value.to_string());
        }
    }
    Resolved::new(Scope::Group, raw)
}

/// Returns whether the key is a list, to which IncrementalAlterConfigs can apply APPEND and SUBTRACT
/// (`KafkaConfigSchema.isSplittable`).
pub fn is_list(scope: Scope, name: &str) -> bool {
    let is_dynamic_only = scope == Scope::Broker && dynamic_only().any(|key| key.name == name);
    !is_dynamic_only && key(scope, name).is_some_and(|key| key.kind == ConfigType::List)
}
