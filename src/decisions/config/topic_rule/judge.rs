//! Checks a change of a topic against a rule.

use std::sync::Arc;

use super::allowed::{spelling, unlimited_as_max};
use super::{Allowed, TopicRule};
use crate::layers::Resolved;
use crate::topic::resolve_topic;
use crate::{ConfigError, NodeConfig, Settings, Value, readable};

/// The properties of a topic that rules check.
#[derive(Clone, Debug)]
pub struct TopicState {
    /// The number of partitions.
    pub partitions: usize,
    /// The replication factor.
    pub replicas: usize,
    configs: Arc<Resolved>,
}

impl TopicState {
    /// Returns the state of a topic that has these `overrides` and inherits its other configs from `node`. The topic
    /// has one partition with one replica; use [`Self::with_size`] to change that.
    ///
    /// # Errors
    /// A value that the topic inherits is invalid.
    pub fn new(node: &NodeConfig, overrides: &Settings) -> Result<Self, ConfigError> {
        let overrides = crate::valid_overrides(crate::Scope::Topic, overrides);
        Ok(Self { partitions: 1, replicas: 1, configs: Arc::new(resolve_topic(node, &overrides)?) })
    }

    /// Returns the same configs with another size.
    #[must_use]
    pub fn with_size(&self, partitions: usize, replicas: usize) -> Self {
        Self { partitions, replicas, configs: self.configs.clone() }
    }

    /// Returns the configs under which a topic could lose records if it moved to another broker. Brokers may have
    /// different defaults: for example, the topic's brokers may retain records for 7 days, and another broker for 1
    /// day. `on_replicas` is the topic's state on each broker that has a replica, and `anywhere` is its state on every
    /// broker. Each config is returned with the value that preserves the records, 7 days in the example.
    pub fn at_risk(on_replicas: &[Self], anywhere: &[Self]) -> Vec<(&'static str, String)> {
        let mut configs = Vec::new();
        let Some(first) = on_replicas.first() else { return configs };
        let policy = first.text("cleanup.policy");
        let all_have_policy = |states: &[Self]| states.iter().all(|state| state.text("cleanup.policy") == policy);
        // Report `cleanup.policy` only if all replicas have the same one. If they differ, no value is safe: `delete`
        // may remove records that `compact` has kept, and the other way round.
        if all_have_policy(on_replicas) && !all_have_policy(anywhere) {
            configs.push(("cleanup.policy", policy));
        }
        for key in first.limits() {
            let kept = |state: &&Self| unlimited_as_max(state.number(key));
            let most = on_replicas.iter().max_by_key(kept).unwrap_or(first);
            if anywhere.iter().any(|state| kept(&state) < kept(&most)) {
                configs.push((key, most.text(key)));
            }
        }
        configs
    }

    /// Returns the configs that make the topic delete more records if they are lowered.
    fn limits(&self) -> Vec<&'static str> {
        let mut limits = Vec::new();
        if self.has_policy("delete") {
            limits.extend(["retention.ms", "retention.bytes"]);
        }
        if self.has_policy("compact") {
            limits.extend(["delete.retention.ms", "min.compaction.lag.ms"]);
        }
        limits
    }

    /// Returns the effective value. A local retention of -2 stands for the whole retention.
    fn value(&self, key: &str) -> Option<&Value> {
        let value = self.configs.value(key)?;
        match key.strip_prefix("local.") {
            Some(whole) if *value == Value::Whole(-2) => self.configs.value(whole),
            _ => Some(value),
        }
    }

    fn text(&self, key: &str) -> String {
        self.value(key).map(spelling).unwrap_or_default()
    }

    fn number(&self, key: &str) -> i64 {
        self.value(key).and_then(Value::as_i64).unwrap_or_default()
    }

    fn has_policy(&self, policy: &str) -> bool {
        self.configs.list("cleanup.policy").iter().any(|it| it == policy)
    }

    /// Returns the effective minimum ISR. It is capped at the replication factor, because a partition never waits for
    /// more replicas than it has.
    fn min_isr(&self) -> usize {
        usize::try_from(self.number("min.insync.replicas")).unwrap_or_default().min(self.replicas)
    }
}

/// One way in which a topic violates a rule.
struct Breach {
    subject: String,
    /// How far the value is from what the rule demands.
    distance: u64,
    value: String,
    demand: String,
}

impl Breach {
    fn describe(&self) -> String {
        format!("{} must be {}, not {}", self.subject, self.demand, readable(&self.subject, &self.value))
    }
}

impl TopicRule {
    /// Describes each way in which a topic violates the rule.
    pub fn breaches(&self, topic: &TopicState) -> Vec<String> {
        self.measure(topic).iter().map(Breach::describe).collect()
    }

    /// Says why the rule forbids a change, if it does. `before` is `None` for a new topic.
    ///
    /// A topic that is older than the rule may already violate it. Such a violation is tolerated if the change leaves
    /// the value as it is, or brings the value closer to what the rule demands.
    pub fn objection(&self, before: Option<&TopicState>, after: &TopicState) -> Option<String> {
        if self.is_protected
            && let Some(loss) = before.and_then(|before| loss(before, after))
        {
            return Some(format!("it is protected, and {loss}"));
        }
        let old_breaches = before.map(|before| self.measure(before)).unwrap_or_default();
        for breach in self.measure(after) {
            let old = old_breaches.iter().find(|old| old.subject == breach.subject);
            let is_tolerated = old.is_some_and(|old| old.value == breach.value || breach.distance < old.distance);
            if !is_tolerated {
                return Some(breach.describe());
            }
        }
        None
    }

    fn measure(&self, topic: &TopicState) -> Vec<Breach> {
        let at_least = |count: u32| Allowed::Range { min: Some(count.into()), max: None };
        let at_most = |count: u32| Allowed::Range { min: None, max: Some(count.into()) };
        let counts = [
            ("the replication factor", topic.replicas, self.min_replicas.map(at_least)),
            ("the minimum ISR", topic.min_isr(), self.min_isr.map(at_least)),
            ("the number of partitions", topic.partitions, self.max_partitions.map(at_most)),
        ];
        let mut breaches = Vec::new();
        for (subject, count, allowed) in counts {
            if let Some(allowed) = allowed {
                breaches.extend(breach(subject, Some(&Value::Whole(count as i64)), &allowed));
            }
        }
        for (key, allowed) in &self.configs {
            breaches.extend(breach(key, topic.value(key), allowed));
        }
        breaches
    }
}

fn breach(subject: &str, value: Option<&Value>, allowed: &Allowed) -> Option<Breach> {
    let distance = allowed.distance(subject, value);
    if distance == 0 {
        return None;
    }
    let show = |number: &i64| readable(subject, &number.to_string());
    let demand = match allowed {
        Allowed::Range { min: Some(min), max: Some(max) } => format!("between {} and {}", show(min), show(max)),
        Allowed::Range { min: Some(min), .. } => format!("at least {}", show(min)),
        Allowed::Range { max, .. } => format!("at most {}", show(&max.unwrap_or(i64::MAX))),
        Allowed::OneOf(values) => values.join(" or "),
    };
    let value = value.map_or_else(|| "unset".to_owned(), spelling);
    Some(Breach { subject: subject.to_owned(), distance, value, demand })
}

/// Says how the topic would keep fewer records than before, if it would.
fn loss(before: &TopicState, after: &TopicState) -> Option<String> {
    let change = |key: &str| {
        Some(format!("{key} would go from {} to {}", readable(key, &before.text(key)), readable(key, &after.text(key))))
    };
    if before.text("cleanup.policy") != after.text("cleanup.policy") {
        return change("cleanup.policy");
    }
    if before.text("remote.storage.enable") == "true" && after.text("remote.storage.enable") != "true" {
        return change("remote.storage.enable");
    }
    let is_lowered = |key: &&str| unlimited_as_max(after.number(key)) < unlimited_as_max(before.number(key));
    after.limits().into_iter().find(is_lowered).and_then(change)
}
