//! `ottla rule`: the rules that topics must follow, which are stored among the defaults of all brokers.

pub mod effects;

use std::collections::BTreeMap;

use client::cluster::Cluster;
use config::topic_rule::{Allowed, RULE_PREFIX, TopicRule, check_rule_name};
use model::ErrorCode;
use serde::Serialize;
use sorting::Collect as _;

use crate::commands::running::ClusterCommand;
use crate::frame::error::ToolError;
use crate::frame::report::changes::Changes;
use crate::frame::report::{Report, Table, lines};
use crate::frame::units;
use crate::queries::configs::{self, Resource};
use crate::queries::rule::{parsed, stored};

/// The commands of `ottla rule`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Lists the rules.
    List,
    /// Creates a rule, or replaces the rule with this name. Existing topics are not changed.
    Set {
        /// The name of the rule. A client sees the name when the rule refuses its request.
        name: String,
        #[command(flatten)]
        rule: RuleArgs,
        /// Only shows which topics the rule would cover, and which of them break it.
        #[arg(long)]
        dry_run: bool,
    },
    /// Deletes a rule, so that its restrictions no longer apply.
    Delete {
        /// The name of the rule.
        name: String,
        /// Only checks whether the rule could be deleted.
        #[arg(long)]
        dry_run: bool,
    },
}

/// The options that make up a rule.
#[derive(Debug, clap::Args)]
pub struct RuleArgs {
    /// The topics, by name or by a pattern such as 'orders-*'. May be repeated.
    #[arg(long, value_name = "PATTERN", value_delimiter = ',', required = true)]
    topics: Vec<String>,
    /// The topics to leave out. May be repeated.
    #[arg(long, value_name = "PATTERN", value_delimiter = ',')]
    except: Vec<String>,
    /// Forbids deleting or trimming the topics, shortening their retention, and changing their cleanup policy.
    #[arg(long)]
    protected: bool,
    /// The minimum replication factor, also for reassignments.
    #[arg(long, value_name = "NUMBER")]
    min_replicas: Option<u32>,
    /// The lowest allowed value of min.insync.replicas. A topic with fewer replicas than that is refused too.
    #[arg(long, value_name = "NUMBER")]
    min_isr: Option<u32>,
    /// The maximum number of partitions per topic.
    #[arg(long, value_name = "NUMBER")]
    max_partitions: Option<u32>,
    /// The values that a config may have, such as retention.ms=1d..30d, max.message.bytes=..8MiB or
    /// 'compression.type=lz4|zstd'. May be repeated. A retention of -1 counts as greater than every number.
    #[arg(long, value_name = "KEY=VALUES", value_parser = units::key_value)]
    allow: Vec<(String, String)>,
}

impl RuleArgs {
    fn into_rule(self) -> Result<TopicRule, String> {
        let mut configs = BTreeMap::new();
        for (key, text) in &self.allow {
            if configs.insert(key.clone(), allowed(key, text)?).is_some() {
                return Err(format!("{key} is given twice"));
            }
        }
        let Self { topics, except, protected, min_replicas, min_isr, max_partitions, .. } = self;
        let rule =
            TopicRule { topics, except, is_protected: protected, min_replicas, min_isr, max_partitions, configs };
        rule.check().map(|()| rule)
    }
}

/// The output of `ottla rule list`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RuleList {
    rules: Vec<ListedRule>,
}

/// A rule: a restriction on topics that the cluster enforces for all clients.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ListedRule {
    /// The name.
    pub name: String,
    /// The topics that the rule covers, as names or patterns.
    pub topics: Vec<String>,
    /// The topics that are exempt from the rule, as names or patterns.
    pub except: Vec<String>,
    is_protected: bool,
    min_replicas: Option<u32>,
    min_isr: Option<u32>,
    max_partitions: Option<u32>,
    /// For each config key, the allowed values: a range `MIN..MAX`, or a list `A|B`.
    configs: BTreeMap<String, String>,
    /// Why the stored rule cannot be parsed. A rule that cannot be parsed protects all topics, as `--protected` does.
    #[serde(skip_serializing_if = "Option::is_none")]
    problem: Option<String>,
}

/// The output of `ottla rule set`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RuleSet {
    /// True if `--dry-run` was given, so nothing was changed.
    is_dry_run: bool,
    rule: ListedRule,
    /// The text of the rule that had this name before, if any.
    replaced: Option<String>,
    /// The number of existing topics that the rule covers. Only topics that the client may see are counted.
    covered_topics: usize,
    /// Existing topics that break the rule, and brokers that do not enforce it.
    warnings: Vec<String>,
}

impl ListedRule {
    fn new(name: String, rule: TopicRule) -> Self {
        let TopicRule { topics, except, is_protected, min_replicas, min_isr, max_partitions, configs } = rule;
        let configs = configs.into_iter().map(|(key, allowed)| (key, allowed.to_string())).collect_map();
        Self { name, topics, except, is_protected, min_replicas, min_isr, max_partitions, configs, problem: None }
    }

    /// Returns what the rule demands, as `ottla rule set` takes it.
    pub fn demands(&self) -> String {
        let mut demands = Vec::new();
        if self.is_protected {
            demands.push("protected".to_owned());
        }
        demands.extend(self.min_replicas.map(|count| format!("min-replicas={count}")));
        demands.extend(self.min_isr.map(|count| format!("min-isr={count}")));
        demands.extend(self.max_partitions.map(|count| format!("max-partitions={count}")));
        for (key, allowed) in &self.configs {
            let bounds = Vec::from_iter(allowed.split("..").map(|bound| config::readable(key, bound)));
            demands.push(format!("{key}={}", bounds.join("..")));
        }
        demands.extend(self.problem.iter().map(|problem| format!("(because it cannot be read: {problem})")));
        demands.join(" ")
    }
}

impl ClusterCommand for Command {
    fn deletes(&self) -> bool {
        matches!(self, Self::Delete { .. })
    }

    async fn run_on(self, cluster: &mut Cluster) -> Result<Report, ToolError> {
        match self {
            Self::List => list(cluster).await,
            Self::Set { name, rule, dry_run } => {
                set(cluster, name, rule.into_rule().map_err(ToolError::Usage)?, dry_run).await
            }
            Self::Delete { name, dry_run } => {
                if !stored(cluster).await?.contains_key(&name) {
                    return Err(ToolError::Usage(format!("there is no rule {name}")));
                }
                let mut changes = Changes::new(dry_run);
                let unprotected = effects::on_protection(cluster, &[(&name, None)]).await;
                let result = store(cluster, &name, None, dry_run).await;
                changes.warn(unprotected.filter(|_| result.is_ok()));
                changes.add(format!("rule {name}"), result);
                Ok(changes.report("deleted"))
            }
        }
    }
}

/// Returns all rules.
///
/// # Errors
/// The client may not see them, or the broker hides them.
pub async fn rules(cluster: &mut Cluster) -> Result<Vec<ListedRule>, ToolError> {
    let texts = stored(cluster).await?;
    if texts.values().any(String::is_empty) {
        let names = Vec::from_iter(texts.into_keys()).join(", ");
        let message = format!("this broker does not know rules, and hides the text of those that it keeps: {names}");
        return Err(ToolError::kafka(ErrorCode::UnsupportedVersion, message));
    }
    let mut rules = Vec::new();
    for (name, rule) in parsed(&texts) {
        let problem = TopicRule::parse(&texts[&name]).err();
        rules.push(ListedRule { problem, ..ListedRule::new(name, rule) });
    }
    Ok(rules)
}

async fn list(cluster: &mut Cluster) -> Result<Report, ToolError> {
    let rules = rules(cluster).await?;
    let mut table = Table::new(["RULE", "TOPICS", "EXCEPT", "DEMANDS"]);
    for rule in &rules {
        table.row([rule.name.clone(), rule.topics.join(","), rule.except.join(","), rule.demands()]);
    }
    Ok(Report::new(table.to_string(), &RuleList { rules }))
}

async fn set(cluster: &mut Cluster, name: String, rule: TopicRule, is_dry_run: bool) -> Result<Report, ToolError> {
    let replaced = stored(cluster).await?.remove(&name);
    let (covered_topics, mut warnings) = effects::on_topics(cluster, &rule).await?;
    let was_protected = replaced.as_deref().is_some_and(|old| TopicRule::parse(old).is_ok_and(|old| old.is_protected));
    if was_protected && !rule.is_protected {
        warnings.push("without --protected, the rule no longer protects its topics".to_owned());
    }
    warnings.extend(effects::on_protection(cluster, &[(&name, Some(&rule))]).await);
    store(cluster, &name, Some(&rule), is_dry_run).await?;
    if !is_dry_run {
        warnings.extend(effects::on_brokers(cluster, &name).await);
    }
    let mut text = match is_dry_run {
        true => format!("rule {name}: would be set (dry run); topics that it covers: {covered_topics}\n"),
        false => format!("rule {name}: set; topics that it covers: {covered_topics}\n"),
    };
    if let Some(old) = replaced.as_ref().filter(|old| **old != rule.to_string()) {
        text += &format!("before: {old}\n");
    }
    text += &lines(warnings.iter().map(|warning| format!("warning: {warning}")));
    let rule = ListedRule::new(name, rule);
    Ok(Report::new(text, &RuleSet { is_dry_run, rule, replaced, covered_topics, warnings }))
}

/// Parses the values that a config may have. They may have units, as in `1d..30d`.
pub fn allowed(key: &str, text: &str) -> Result<Allowed, String> {
    let separator = if text.contains("..") { ".." } else { "|" };
    let mut values = Vec::new();
    for value in text.split(separator).map(str::trim) {
        match value {
            "" => values.push(String::new()),
            value => values.push(units::config_value(key, value).map_err(|error| error.to_string())?),
        }
    }
    Allowed::parse(key, &values.join(separator))
}

/// Returns true if the active controller would enforce a rule, which Apache Kafka does not.
async fn is_enforced(cluster: &mut Cluster, name: &str) -> Result<bool, ToolError> {
    // Try an invalid rule, one without topics, in a dry run. Only a controller that knows rules refuses it.
    let invalid = (format!("{RULE_PREFIX}{name}"), Some("topics=".to_owned()));
    match configs::alter(cluster, &Resource::broker_defaults(), &[invalid], true).await {
        Ok(()) => Ok(false),
        Err(error) if error.is(ErrorCode::InvalidConfig) => Ok(true),
        Err(error) => Err(error),
    }
}

/// Stores a rule, or deletes it.
///
/// # Errors
/// The request fails, or the controller would store the rule without enforcing it.
pub async fn store(
    cluster: &mut Cluster,
    name: &str,
    rule: Option<&TopicRule>,
    is_dry_run: bool,
) -> Result<(), ToolError> {
    if rule.is_some() {
        check_rule_name(name).map_err(ToolError::Usage)?;
    }
    let key = format!("{RULE_PREFIX}{name}");
    let defaults = Resource::broker_defaults();
    let is_enforced = is_enforced(cluster, name).await?;
    let value = match rule {
        Some(_) if !is_enforced => {
            let message = "the active controller does not enforce rules: it runs Apache Kafka, or an older Ottla";
            return Err(ToolError::kafka(ErrorCode::UnsupportedVersion, message));
        }
        Some(rule) => Some(rule.to_string()),
        // A controller that enforces rules deletes one only if it is set to an empty text.
        None if is_enforced => Some(String::new()),
        None => None,
    };
    configs::alter(cluster, &defaults, &[(key, value)], is_dry_run).await
}
