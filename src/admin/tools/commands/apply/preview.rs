//! What the steps of a plan bring about, besides the values that they set.

use std::collections::{BTreeMap, BTreeSet};

use client::cluster::Cluster;
use config::automatic::MIN_ISR;
use config::topic_rule::TopicRule;

use super::file::File;
use super::outcome::Outcome;
use super::prune::is_of_streams;
use super::step::{Step, new_values};
use crate::commands::{acl, quota, topic};
use crate::frame::error::ToolError;
use crate::frame::report::first_few;
use crate::frame::report::removal::Removal;
use crate::queries::configs::{self, ConfigChanges, Resource, ResourceType};
use crate::queries::consequences::{Forecast, key_order};

/// The consequences of a plan, found out before its first step.
#[derive(Debug, Default)]
pub struct Preview {
    deletions: Vec<Removal>,
    of_configs: Forecast,
    of_rules: Vec<String>,
    /// The warnings for topics that get more partitions, by topic.
    of_keys: BTreeMap<String, String>,
    /// The cluster's default replication factor. It is read only if the plan creates a topic with an explicit factor.
    default_replicas: Option<i16>,
    /// The cluster's minimum ISR, also if it is automatic. It is read only if the plan changes the brokers' configs.
    min_isr: Option<u32>,
}

impl Preview {
    pub async fn of(cluster: &mut Cluster, file: &File, outcomes: &[Outcome]) -> Self {
        let mut rules = Vec::new();
        let mut deleted = Vec::new();
        let mut grown = Vec::new();
        let mut configured = ConfigChanges::new();
        let mut topic_with_factor = None;
        for outcome in outcomes {
            match &outcome.step {
                Step::DeleteTopic(name) => deleted.push(name.clone()),
                Step::AddPartitions { name, .. } => grown.push(name.clone()),
                Step::Configure(resource, changes) => configured.push((resource.clone(), new_values(changes))),
                Step::CreateTopic { name, replication_factor: Some(_), .. } => topic_with_factor = Some(name),
                Step::SetRule { name, new, .. } => rules.push((name, new.as_ref())),
                _ => {}
            }
        }
        let deletions = Forecast::of_deletion(cluster, &deleted).await.removals();
        let mut of_configs = Forecast::of_configs(cluster, &configured).await;
        for topic in &deleted {
            of_configs.forget_topic(topic);
        }
        let default_replicas = match topic_with_factor {
            Some(name) => topic::default_replicas(cluster, name).await,
            None => None,
        };
        let changes_defaults = configured.iter().any(|(resource, _)| resource.kind == ResourceType::Broker);
        let min_isr = if changes_defaults { stored_min_isr(cluster).await } else { None };
        let mut of_rules = Vec::new();
        if !rules.is_empty() {
            let new = Vec::from_iter(rules.iter().filter_map(|(name, rule)| Some((*name, (*rule)?))));
            let unchecked = |error| vec![format!("the topics cannot be checked against the file's rules: {error}")];
            of_rules = super::rules::breaches(cluster, file, &new).await.unwrap_or_else(unchecked);
            of_rules.extend(crate::commands::rule::effects::on_protection(cluster, &rules).await);
        }
        let of_keys = key_order::warnings(cluster, &grown).await;
        Self { of_rules, of_keys, deletions, of_configs, default_replicas, min_isr }
    }

    /// Checks that a step may be made without `--force`.
    pub fn check(&self, step: &Step) -> Result<(), ToolError> {
        match step {
            Step::Configure(resource, _) => self.of_configs.check(resource),
            _ => Ok(()),
        }
    }

    /// Returns what these steps of the plan remove.
    pub fn removals(&self, steps: &[&Step]) -> Vec<Removal> {
        let mut deleted = BTreeSet::new();
        let mut configured = BTreeSet::new();
        let mut changes_defaults = false;
        for step in steps {
            match step {
                Step::DeleteTopic(name) => _ = deleted.insert(name),
                Step::Configure(resource, _) if resource.kind == ResourceType::Topic => {
                    _ = configured.insert(&resource.name)
                }
                Step::Configure(resource, _) if resource.kind == ResourceType::Broker => changes_defaults = true,
                _ => {}
            }
        }
        let mut removals = self.of_configs.removals();
        removals.retain(|it| changes_defaults || configured.contains(&it.topic));
        removals.extend(self.deletions.iter().filter(|it| deleted.contains(&it.topic)).cloned());
        removals
    }

    /// Returns the warnings for these steps of the plan, besides those for their removals.
    pub fn warnings(&self, steps: &[&Step]) -> Vec<String> {
        let mut warnings = Vec::from_iter(steps.iter().filter_map(|step| self.warning(step)));
        warnings.extend(self.few_replicas(steps));
        if steps.iter().any(|step| matches!(step, Step::SetRule { .. })) {
            warnings.extend(self.of_rules.clone());
        }
        for step in steps {
            if let Step::Configure(resource, changes) = step
                && resource.kind == ResourceType::Broker
            {
                let set = changes.iter().filter(|change| change.new.is_some());
                warnings.extend(set.filter_map(|change| config::own_key_warning(&change.key)));
            }
        }
        if steps.iter().any(|step| matches!(step, Step::Configure(..))) {
            warnings.extend(self.of_configs.warnings());
        }
        warnings
    }

    /// Warns of new topics with fewer replicas than the cluster's default. This happens with a file that was exported
    /// from a single node on a laptop, where each topic has one replica.
    fn few_replicas(&self, steps: &[&Step]) -> Option<String> {
        let default = self.default_replicas?;
        let mut topics = Vec::new();
        for step in steps {
            if let Step::CreateTopic { name, replication_factor: Some(factor), .. } = step
                && *factor < default
            {
                topics.push(name);
            }
        }
        if topics.is_empty() {
            return None;
        }
        Some(format!("new topics with fewer replicas than the cluster's default of {default}: {}", first_few(topics)))
    }

    fn warning(&self, step: &Step) -> Option<String> {
        match step {
            Step::DeleteTopic(name) if is_of_streams(name) => Some(format!(
                "{name} looks like the state of a Kafka Streams application: --keep-streams-topics keeps it"
            )),
            Step::AddPartitions { name, .. } => self.of_keys.get(name).cloned(),
            Step::AddAcl(acl) => acl::reach::warning(acl, acl::reach::Syntax::File),
            Step::SetQuotas(entity, changes) if changes.iter().any(|change| change.new.is_some()) => {
                quota::warning(entity)
            }
            Step::SetRule { name, old: Some(old), new } => {
                let old = TopicRule::parse(old).ok().filter(|old| old.is_protected)?;
                let keeps_all = |new: &TopicRule| {
                    let has_patterns = old.topics.iter().all(|pattern| new.topics.contains(pattern));
                    new.is_protected && has_patterns && new.except.iter().all(|pattern| old.except.contains(pattern))
                };
                if new.as_ref().is_some_and(keeps_all) {
                    return None;
                }
                Some(format!("rule {name}: topics that match {} may lose their protection", old.topics.join(",")))
            }
            Step::Configure(resource, changes) if resource.kind == ResourceType::Broker => {
                let change = changes.iter().find(|change| change.key == MIN_ISR)?;
                let old = self.min_isr?;
                let new: u32 = change.new.as_ref()?.parse().ok()?;
                if new >= old {
                    return None;
                }
                Some(format!("{MIN_ISR} falls from {old} to {new} for every topic without a value of its own"))
            }
            _ => None,
        }
    }
}

/// Returns the minimum ISR among the defaults of all brokers, or `None` if the client may not read it.
async fn stored_min_isr(cluster: &mut Cluster) -> Option<u32> {
    let described = configs::describe(cluster, &[Resource::broker_defaults()], Some(&[MIN_ISR])).await.ok()?;
    described.first()?.get(MIN_ISR)?.parse().ok()
}
