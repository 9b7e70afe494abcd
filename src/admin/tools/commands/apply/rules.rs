//! The section `rules` of the file: how it is read, compared with a cluster, and exported.

use std::collections::BTreeMap;
use std::str::FromStr;

use client::cluster::Cluster;
use config::NodeConfig;
use config::topic_rule::{TopicRule, TopicState, check_rule_name};
use serde::Serialize;
use sorting::Collect as _;

use super::current;
use super::file::{Declared, File};
use super::plan::{Planned, refuse_to_delete_all};
use super::prune::{Kind, Prune};
use super::step::Step;
use super::yaml::{Invalid, Node};
use crate::commands::rule;
use crate::frame::error::ToolError;
use crate::frame::report::note;
use crate::queries::configs::{self, Resource, ResourceType};

/// Returns the name and the rule of an entry.
pub fn parse(entry: &Node) -> Result<(&str, TopicRule), Invalid> {
    entry.allow_only(&[
        "name",
        "topics",
        "except",
        "protected",
        "min_replicas",
        "min_isr",
        "max_partitions",
        "configs",
    ])?;
    let name = entry.require("name")?.text()?;
    let patterns = |node: &Node| Ok(node.texts()?.into_iter().map(str::to_owned).collect());
    let mut rule = TopicRule {
        topics: patterns(entry.require("topics")?)?,
        except: entry.get("except").map_or(Ok(Vec::new()), patterns)?,
        is_protected: optional(entry, "protected", "true or false")?.unwrap_or(false),
        min_replicas: optional(entry, "min_replicas", "a count")?,
        min_isr: optional(entry, "min_isr", "a count")?,
        max_partitions: optional(entry, "max_partitions", "a count")?,
        configs: BTreeMap::new(),
    };
    for (key, node) in entry.get("configs").map(Node::entries).transpose()?.unwrap_or_default() {
        let allowed = rule::allowed(key, &node.texts()?.join("|")).or_else(|reason| node.invalid(reason))?;
        rule.configs.insert(key.clone(), allowed);
    }
    check_rule_name(name).and_then(|()| rule.check()).or_else(|reason| entry.invalid(reason))?;
    Ok((name, rule))
}

fn optional<T: FromStr>(entry: &Node, key: &str, expected: &str) -> Result<Option<T>, Invalid> {
    let Some(node) = entry.get(key) else { return Ok(None) };
    let text = node.text()?;
    match text.to_ascii_lowercase().parse() {
        Ok(value) => Ok(Some(value)),
        Err(_) => node.invalid(format!("{text:?} is not {expected}")),
    }
}

/// Returns true if a stored text means this rule.
fn is_same(stored: Option<&String>, rule: &TopicRule) -> bool {
    stored.is_some_and(|text| TopicRule::parse(text).as_ref() == Ok(rule))
}

/// Returns the steps for the rules. An entry replaces the whole rule with its name.
pub async fn plan(cluster: &mut Cluster, file: &File, prune: &Prune) -> Result<Vec<Planned>, ToolError> {
    let mut steps = Vec::new();
    if file.rules.is_empty() && !prune.has(Kind::Rules) {
        return Ok(steps);
    }
    let mut others = crate::queries::rule::stored(cluster).await.map_err(|error| error.context("the rules"))?;
    for (name, (place, rule)) in &file.rules {
        let old = others.remove(name);
        if !is_same(old.as_ref(), rule) {
            file.check_entry(place)?;
            steps.push((Step::SetRule { name: name.clone(), old, new: Some(rule.clone()) }, Some(place.clone())));
        }
    }
    others.retain(|name, text| prune.covers_rule(name, text));
    if file.rules.is_empty() && !others.is_empty() {
        return refuse_to_delete_all("rules");
    }
    steps.extend(others.into_iter().map(|(name, old)| (Step::SetRule { name, old: Some(old), new: None }, None)));
    Ok(steps)
}

/// Refuses a plan that deletes a topic which the file's rules protect. The cluster would refuse the deletion too, but
/// only after the earlier steps were made.
pub fn check_deletions(file: &File, steps: &[Planned]) -> Result<(), ToolError> {
    for (step, _) in steps {
        let Step::SetRule { name, new: Some(rule), .. } = step else { continue };
        for (step, _) in steps {
            if let Step::DeleteTopic(topic) = step
                && rule.protects(topic)
            {
                return file.rules[name]
                    .0
                    .refuse(format!("the rule {name} protects the topic {topic}, which --prune would delete"));
            }
        }
    }
    Ok(())
}

/// Returns a warning for each way in which the file's topics break the rules that the file sets. The cluster cannot
/// report this, because the rules are set after the topics.
pub async fn breaches(
    cluster: &mut Cluster,
    file: &File,
    rules: &[(&String, &TopicRule)],
) -> Result<Vec<String>, ToolError> {
    let mut warnings = Vec::new();
    let Some(broker) = cluster.broker_ids().await?.first().copied() else { return Ok(warnings) };
    let declared_configs =
        |it: &Declared| Vec::from_iter(it.configs.iter().map(|(key, (_, value))| (key.clone(), value.clone())));
    let mut defaults =
        configs::values(configs::describe_all(cluster, &[Resource::broker(broker)], None).await?.concat());
    defaults.extend(file.resources.get(&Resource::broker_defaults()).into_iter().flat_map(declared_configs));
    let default_count = |key: &str| defaults.get(key).and_then(|value| value.parse().ok()).unwrap_or(1);
    let mut settings = config::preset::single_node();
    for (name, _) in config::keys(config::Scope::Topic).flat_map(|key| config::topic_synonyms(key.name)) {
        settings.extend(defaults.get_key_value(*name).map(|(name, value)| (name.clone(), value.clone())));
    }
    let node = NodeConfig::from_settings(settings).map_err(|error| ToolError::Usage(error.plain()))?;

    let existing = current::topics(cluster).await?;
    let topics = || file.resources.iter().filter(|(resource, _)| resource.kind == ResourceType::Topic);
    let described = topics().map(|(topic, _)| topic.clone()).filter(|topic| existing.contains_key(&topic.name));
    let mut own = current::configs(cluster, described.collect()).await?;
    let mut default_replicas = None;
    for (topic, declared) in topics() {
        let set = own.remove(topic).into_iter().flatten().filter_map(|(key, value)| Some((key, value?)));
        let Ok(state) = TopicState::new(&node, &set.chain(declared_configs(declared)).collect_map()) else { continue };
        let (partitions, replicas) = match existing.get(&topic.name) {
            Some(it) => (it.partitions, it.replication_factors.first().copied().unwrap_or(1)),
            None => {
                if default_replicas.is_none() {
                    default_replicas = crate::commands::topic::default_replicas(cluster, &topic.name).await;
                }
                let configured = default_count("default.replication.factor");
                (default_count("num.partitions"), default_replicas.map_or(configured, |count| count as usize))
            }
        };
        let partitions = declared.partitions.map_or(partitions, |count| count as usize);
        let state = state.with_size(partitions, declared.replication_factor.map_or(replicas, |count| count as usize));
        for (name, rule) in rules.iter().filter(|(_, rule)| rule.covers(&topic.name)) {
            warnings.extend(rule.breaches(&state).iter().map(|it| format!("{topic} breaks the rule {name}: {it}")));
        }
    }
    Ok(warnings)
}

/// A rule: a restriction on topics that the cluster enforces for all clients.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ExportedRule {
    name: String,
    /// The topics that the rule covers, as names or patterns.
    topics: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    except: Vec<String>,
    protected: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    min_replicas: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    min_isr: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    max_partitions: Option<u32>,
    /// For each config key, the allowed values: a range `MIN..MAX`, or a list `A|B`.
    configs: BTreeMap<String, String>,
}

pub async fn export(cluster: &mut Cluster) -> Result<Vec<ExportedRule>, ToolError> {
    let mut rules = Vec::new();
    for (name, text) in crate::queries::rule::stored(cluster).await? {
        let Ok(rule) = TopicRule::parse(&text) else {
            note(format!("rule {name} is left out, because the broker hides it, or it cannot be read"));
            continue;
        };
        let TopicRule { topics, except, is_protected: protected, min_replicas, min_isr, max_partitions, configs } =
            rule;
        let configs = configs.into_iter().map(|(key, allowed)| (key, allowed.to_string())).collect_map();
        rules.push(ExportedRule { name, topics, except, protected, min_replicas, min_isr, max_partitions, configs });
    }
    Ok(rules)
}
