//! Compares what topics keep before and after a change of their configurations, or of the brokers' defaults.

use std::collections::{BTreeMap, BTreeSet};

use client::cluster::Cluster;
use client::leaders;
use config::Scope;
use model::{ErrorCode, TopicPartition};

use super::extent::{Cut, Limits};
use crate::frame::error::ToolError;
use crate::queries::configs::{self, ConfigChanges, Configs, Entry, Query, Resource, ResourceType};
use crate::queries::hidden::all_topics;

const POLICY: &str = "cleanup.policy";

const MS: &str = "retention.ms";

const BYTES: &str = "retention.bytes";

const TIERED: &str = "remote.storage.enable";

const KEYS: [&str; 4] = [POLICY, MS, BYTES, TIERED];

/// Ids of `ConfigSource`. Among the brokers' sources, the lowest takes precedence.
const OF_TOPIC: i8 = 1;

const OF_BROKER: i8 = 2;

const OF_ALL_BROKERS: i8 = 3;

/// New values by key; `None` removes a key.
type Values<'a> = BTreeMap<&'a str, Option<&'a str>>;

/// The new values of each resource.
type Changes<'a> = BTreeMap<&'a Resource, Values<'a>>;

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

/// What will keep less after a change, or may do so.
#[derive(Default)]
pub struct Cuts {
    pub partitions: BTreeMap<TopicPartition, Cut>,
    /// The topics whose partitions the client may not describe.
    pub hidden_topics: Vec<(String, Cut)>,
    /// Why the old or the new limits of some topics are not known.
    pub gap: Option<String>,
}

/// Returns the partitions and the topics that will keep less, or may do so.
pub async fn cuts(cluster: &mut Cluster, changes: &Changes<'_>) -> Result<Cuts, ToolError> {
    let changes_defaults = changes.keys().any(|resource| resource.kind == ResourceType::Broker);
    // Metadata responses silently leave out the topics that the client may not describe. The change reaches those too.
    let mut affected = BTreeSet::<Resource>::new();
    if changes_defaults {
        affected.extend(all_topics(cluster).await?);
    }
    let named = changes.keys().filter(|resource| resource.kind == ResourceType::Topic);
    affected.extend(named.map(|resource| (*resource).clone()));
    let mut visible = BTreeMap::new();
    for topic in leaders::topics(cluster, &[]).await? {
        visible.insert(Resource::topic(&leaders::name(&topic)), topic);
    }
    if changes_defaults {
        affected.extend(visible.keys().cloned());
    }
    let resources = Vec::from_iter(affected);
    let described = configs::describe_each(cluster, &resources, &Query::of(&KEYS)).await?;

    let removes_keys = |values: &Values<'_>| values.values().any(Option::is_none);
    let mut brokers = Ok(Vec::new());
    if changes_defaults || changes.values().any(removes_keys) {
        brokers = Broker::read_all(cluster, changes).await.map_err(|error| error.context("the brokers' defaults"));
    }

    let mut cuts = Cuts::default();
    for (resource, described) in resources.iter().zip(described.into_iter().map(configs::required)) {
        let topic = visible.get(resource);
        let is_unknown = described.as_ref().is_err_and(|error| error.is(ErrorCode::UnknownTopicOrPartition));
        if topic.is_none() && is_unknown {
            continue;
        }
        let own = changes.get(resource);
        let needs_defaults = changes_defaults || own.is_some_and(removes_keys);
        let found = match (described, &brokers) {
            (Ok(described), _) if !needs_defaults => Ok(Broker::default().cut(&described, own)),
            // Any broker may become the leader of a partition, and then applies its own defaults.
            (Ok(described), Ok(brokers)) => Ok(brokers.iter().filter_map(|it| it.cut(&described, own)).reduce(Cut::or)),
            (Err(_), Ok(brokers)) if own.is_none() && !brokers.iter().any(Broker::may_keep_less) => Ok(None),
            (Err(error), _) => Err(error.context(resource)),
            (Ok(_), Err(error)) => Err(error.clone()),
        };
        let cut = match found {
            Ok(None) => continue,
            Ok(Some(cut)) => cut,
            Err(error) => {
                cuts.gap = Some(error.to_string());
                Cut::Unknown
            }
        };
        match topic {
            Some(topic) => cuts.partitions.extend(leaders::partitions_of(topic).map(|partition| (partition, cut))),
            None => cuts.hidden_topics.push((resource.name.clone(), cut)),
        }
    }
    Ok(cuts)
}

/// The defaults of one broker, before and after the changes.
#[derive(Debug, Default)]
struct Broker {
    before: Defaults,
    after: Defaults,
}

/// A broker's values, by key and source.
#[derive(Clone, Debug, Default)]
struct Defaults(BTreeMap<String, BTreeMap<i8, String>>);

impl Broker {
    /// Reads the default retention settings of each broker that responds. The synonyms that DescribeConfigs lists for a
    /// topic are not enough, because they lack `log.retention.hours`, and are those of a single broker.
    async fn read_all(cluster: &mut Cluster, changes: &Changes<'_>) -> Result<Vec<Self>, ToolError> {
        let resources = Vec::from_iter(cluster.broker_ids().await?.into_iter().map(Resource::broker));
        let keys = Vec::from_iter(default_keys());
        let query = Query { with_synonyms: true, ..Query::of(&keys) };
        let described = configs::describe_each(cluster, &resources, &query).await?;
        let mut brokers = Vec::new();
        let mut failure = ToolError::Connection("no broker is known".to_owned());
        for (resource, described) in resources.iter().zip(described.into_iter().map(configs::required)) {
            match described {
                Ok(described) => brokers.push(Self::new(resource, &described, changes)),
                Err(error) if changes.contains_key(resource) => return Err(error),
                Err(error) => failure = error,
            }
        }
        if brokers.is_empty() { Err(failure) } else { Ok(brokers) }
    }

    fn new(resource: &Resource, described: &[Entry], changes: &Changes<'_>) -> Self {
        let mut before = Defaults::default();
        for synonym in described.iter().flat_map(|config| &config.synonyms) {
            before.set(&synonym.name, synonym.source, synonym.value.as_deref());
        }
        let mut after = before.clone();
        for (source, resource) in [(OF_BROKER, resource), (OF_ALL_BROKERS, &Resource::broker_defaults())] {
            for (key, value) in changes.get(resource).into_iter().flatten() {
                after.set(key, source, *value);
            }
        }
        Self { before, after }
    }

    /// Returns what a topic loses on this broker. `own` has the changes of the topic's own configs.
    fn cut(&self, described: &[Entry], own: Option<&Values<'_>>) -> Option<Cut> {
        let mut old = Configs::new();
        let mut new = Configs::new();
        for config in described {
            let key = config.name.as_str();
            let follows_changed_default = config.config_source != OF_TOPIC && self.changes(key);
            let mut old_value = config.value.as_ref().map(ToString::to_string);
            if follows_changed_default {
                old_value = self.before.value(key);
            }
            let new_value = match own.and_then(|own| own.get(key)) {
                Some(Some(value)) => Some((*value).to_owned()),
                Some(None) => self.after.value(key),
                None if follows_changed_default => self.after.value(key),
                None => old_value.clone(),
            };
            old.extend(old_value.map(|value| (key.to_owned(), value)));
            new.extend(new_value.map(|value| (key.to_owned(), value)));
        }
        cut(&old, &new)
    }

    fn changes(&self, topic_key: &str) -> bool {
        self.before.value(topic_key) != self.after.value(topic_key)
    }

    /// Returns false if no topic keeps less under the new defaults, whatever its own configs are.
    fn may_keep_less(&self) -> bool {
        let is_stricter = |key: &str| {
            let limit = |defaults: &Defaults| parse_limit(&defaults.value(key)?);
            stricter(limit(&self.before), limit(&self.after)).is_some()
        };
        self.changes(POLICY) || is_stricter(MS) || is_stricter(BYTES)
    }
}

impl Defaults {
    fn set(&mut self, key: &str, source: i8, value: Option<&str>) {
        let sources = self.0.entry(key.to_owned()).or_default();
        match value {
            Some(value) => sources.insert(source, value.to_owned()),
            None => sources.remove(&source),
        };
    }

    /// Returns the value for a topic that has none of its own.
    fn value(&self, topic_key: &str) -> Option<String> {
        for (name, factor) in config::topic_synonyms(topic_key) {
            let Some(text) = self.0.get(*name).and_then(|sources| sources.values().next()) else { continue };
            return Some(match text.trim().parse::<i64>() {
                Ok(number) => number.saturating_mul(*factor).to_string(),
                Err(_) => text.clone(),
            });
        }
        Some(config::key(Scope::Topic, topic_key)?.default_value()?.to_string())
    }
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
    if has_policy(configs, "delete") { parse_limit(configs.get(key)?) } else { None }
}

fn parse_limit(text: &str) -> Option<i64> {
    text.trim().parse().ok().filter(|limit| *limit >= 0)
}

fn stricter(old: Option<i64>, new: Option<i64>) -> Option<i64> {
    new.filter(|new| old.is_none_or(|old| *new < old))
}
