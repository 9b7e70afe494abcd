//! Compares what topics keep before and after a change of their configurations, or of the brokers' defaults.

use std::collections::BTreeMap;

use client::cluster::Cluster;
use client::leaders;
use config::Scope;
use kafka_protocol::messages::describe_configs_response::DescribeConfigsResourceResult as Described;
use model::TopicPartition;

use super::ConfigChanges;
use super::extent::{Cut, Limits};
use crate::configs::{self, Configs, Resource, ResourceType};
use crate::error::ToolError;

const POLICY: &str = "cleanup.policy";
const MS: &str = "retention.ms";
const BYTES: &str = "retention.bytes";
const TIERED: &str = "remote.storage.enable";
const KEYS: [&str; 4] = [POLICY, MS, BYTES, TIERED];

/// Ids of `ConfigSource`. Among the brokers' sources, the lowest takes precedence.
const OF_TOPIC: i8 = 1;
const OF_BROKER: i8 = 2;
const OF_ALL_BROKERS: i8 = 3;

/// The new values of each resource.
type Changes<'a> = BTreeMap<&'a Resource, BTreeMap<&'a str, Option<&'a str>>>;

/// Returns the changes that decide which records are kept.
pub fn relevant(changes: &ConfigChanges) -> Changes<'_> {
    let mut relevant = Changes::new();
    for (resource, values) in changes {
        for (key, value) in values {
            let is_relevant = match resource.kind {
                ResourceType::Topic => KEYS.contains(&key.as_str()),
                ResourceType::Broker => default_keys().any(|name| name == key),
                _ => false,
            };
            if is_relevant {
                relevant.entry(resource).or_default().insert(key, value.as_deref());
            }
        }
    }
    relevant
}

fn default_keys() -> impl Iterator<Item = &'static str> {
    KEYS.into_iter().flat_map(config::topic_synonyms).map(|(name, _)| *name)
}

/// Returns the partitions that will keep less. If some may be missing from the result, also returns the reason.
pub async fn cuts(
    cluster: &mut Cluster,
    changes: &Changes<'_>,
) -> Result<(BTreeMap<TopicPartition, Cut>, Option<String>), ToolError> {
    let changes_defaults = changes.keys().any(|resource| resource.kind == ResourceType::Broker);
    let mut topics = leaders::topics(cluster, &[]).await?;
    topics.retain(|topic| changes_defaults || changes.contains_key(&Resource::topic(&leaders::name(topic))));
    let resources = Vec::from_iter(topics.iter().map(|topic| Resource::topic(&leaders::name(topic))));
    let described = configs::describe_each(cluster, &resources, Some(&KEYS)).await?;

    let removes_keys = changes.values().flat_map(BTreeMap::values).any(Option::is_none);
    let mut gap = None;
    let mut defaults = Defaults::default();
    if changes_defaults || removes_keys {
        match Defaults::read(cluster, changes).await {
            Ok(found) => defaults = found,
            Err(error) => gap = Some(error.context("the brokers' defaults").to_string()),
        }
    }
    defaults.change(changes);

    let mut cuts = BTreeMap::new();
    for ((topic, resource), described) in topics.iter().zip(&resources).zip(described) {
        match described {
            Ok(described) => {
                let new = after(&described, changes.get(resource), &defaults);
                if let Some(cut) = cut(&configs::values(described), &new) {
                    cuts.extend(leaders::partitions_of(topic).map(|partition| (partition, cut)));
                }
            }
            Err(error) => gap = Some(error.context(resource).to_string()),
        }
    }
    Ok((cuts, gap))
}

/// The brokers' values, by key and source.
#[derive(Debug, Default)]
struct Defaults {
    values: BTreeMap<String, BTreeMap<i8, String>>,
    changed: Vec<String>,
}

impl Defaults {
    /// Reads the brokers' default retention settings. Asks the broker whose config is being changed, if there is one,
    /// and otherwise the bootstrap broker. The synonyms that DescribeConfigs lists for a topic are not enough, because
    /// they lack `log.retention.hours`.
    async fn read(cluster: &mut Cluster, changes: &Changes<'_>) -> Result<Self, ToolError> {
        let named = changes.keys().find(|it| it.kind == ResourceType::Broker && !it.name.is_empty());
        let broker = match named {
            Some(broker) => (*broker).clone(),
            None => Resource::broker(cluster.bootstrap_id().await?.unwrap_or_default()),
        };
        let described = configs::describe_all(cluster, &[broker], Some(&Vec::from_iter(default_keys()))).await?;
        let mut defaults = Self::default();
        for synonym in described.iter().flatten().flat_map(|config| &config.synonyms) {
            // A value that is set on one particular broker does not apply to the other brokers. So use such a value
            // only if the command changes that broker's config.
            let applies = synonym.source != OF_BROKER || named.is_some();
            if applies && let Some(value) = &synonym.value {
                defaults.values.entry(synonym.name.to_string()).or_default().insert(synonym.source, value.to_string());
            }
        }
        Ok(defaults)
    }

    /// Applies the changes of broker configs to these defaults. A change to a single broker counts for all topics,
    /// because that broker may become the leader of any partition.
    fn change(&mut self, changes: &Changes<'_>) {
        for (resource, values) in changes.iter().filter(|(resource, _)| resource.kind == ResourceType::Broker) {
            let source = if resource.name.is_empty() { OF_ALL_BROKERS } else { OF_BROKER };
            for (key, value) in values {
                let sources = self.values.entry((*key).to_owned()).or_default();
                match value {
                    Some(value) => sources.insert(source, (*value).to_owned()),
                    None => sources.remove(&source),
                };
                self.changed.push((*key).to_owned());
            }
        }
    }

    fn is_changed(&self, topic_key: &str) -> bool {
        config::topic_synonyms(topic_key).iter().any(|(name, _)| self.changed.iter().any(|changed| changed == name))
    }

    /// Returns the value for a topic that has none of its own.
    fn value(&self, topic_key: &str) -> Option<String> {
        for (name, factor) in config::topic_synonyms(topic_key) {
            let Some(text) = self.values.get(*name).and_then(|sources| sources.values().next()) else { continue };
            return Some(match text.trim().parse::<i64>() {
                Ok(number) => number.saturating_mul(*factor).to_string(),
                Err(_) => text.clone(),
            });
        }
        Some(config::key(Scope::Topic, topic_key)?.default_value()?.to_string())
    }
}

/// Returns the effective values of a topic after the changes.
fn after(described: &[Described], changes: Option<&BTreeMap<&str, Option<&str>>>, defaults: &Defaults) -> Configs {
    let mut values = Configs::new();
    for config in described {
        let key = config.name.as_str();
        let value = match changes.and_then(|changes| changes.get(key)) {
            Some(Some(value)) => Some((*value).to_owned()),
            Some(None) => defaults.value(key),
            None if config.config_source != OF_TOPIC && defaults.is_changed(key) => defaults.value(key),
            None => config.value.as_ref().map(ToString::to_string),
        };
        values.extend(value.map(|value| (key.to_owned(), value)));
    }
    values
}

/// Returns what `new` removes that `old` keeps.
fn cut(old: &Configs, new: &Configs) -> Option<Cut> {
    let is_tiered = |configs: &Configs| configs.get(TIERED).is_some_and(|it| it.trim().eq_ignore_ascii_case("true"));
    let limits = Limits {
        ms: stricter(limit(old, MS), limit(new, MS)),
        bytes: stricter(limit(old, BYTES), limit(new, BYTES)),
        drops_remote: is_tiered(old) && !is_tiered(new),
    };
    if has_policy(new, "compact") && !has_policy(old, "compact") {
        // Compaction is reported as removing up to all records, which covers whatever retention removes.
        Some(Cut::Compaction)
    } else if limits == Limits::default() {
        None
    } else {
        Some(Cut::Retention(limits))
    }
}

fn has_policy(configs: &Configs, policy: &str) -> bool {
    configs.get(POLICY).is_some_and(|list| list.split(',').any(|item| item.trim() == policy))
}

/// Returns a limit of retention; `None` if there is none, or if the cleanup policy ignores it.
fn limit(configs: &Configs, key: &str) -> Option<i64> {
    let limit: i64 = configs.get(key)?.trim().parse().ok()?;
    if limit >= 0 && has_policy(configs, "delete") { Some(limit) } else { None }
}

fn stricter(old: Option<i64>, new: Option<i64>) -> Option<i64> {
    new.filter(|new| old.is_none_or(|old| *new < old))
}
