//! Reads the rules for topics.

use std::collections::BTreeMap;

use client::cluster::Cluster;
use config::topic_rule::{RULE_PREFIX, TopicRule, stored_rules};
use model::ErrorCode;
use sorting::Collect as _;

use crate::frame::error::ToolError;
use crate::queries::configs::{self, Resource};

/// Returns the stored text of each rule, by name. The text is empty if the broker hides it, as Apache Kafka does.
pub async fn stored(cluster: &mut Cluster) -> Result<BTreeMap<String, String>, ToolError> {
    let mut texts = BTreeMap::new();
    for config in configs::describe_all(cluster, &[Resource::broker_defaults()], None).await?.concat() {
        if let Some(name) = config.name.strip_prefix(RULE_PREFIX) {
            texts.insert(name.to_owned(), config.value.as_deref().unwrap_or_default().to_owned());
        }
    }
    Ok(texts)
}

/// The rules that may protect topics. There are none if the client may not read them.
pub struct Protection(BTreeMap<String, TopicRule>);

impl Protection {
    pub async fn read(cluster: &mut Cluster) -> Self {
        Self(visible(cluster).await.unwrap_or_default())
    }

    /// Fails if a rule protects a topic from deletion.
    pub fn check_deletion(&self, topic: &str) -> Result<(), ToolError> {
        self.check(topic, TopicRule::protects, "deleted")
    }

    /// Works like [`Self::check_deletion`], for trimming. This gives the rule's name, for which the response to
    /// DeleteRecords has no field.
    pub fn check_trim(&self, topic: &str) -> Result<(), ToolError> {
        self.check(topic, TopicRule::forbids_trimming, "trimmed")
    }

    fn check(&self, topic: &str, forbids: fn(&TopicRule, &str) -> bool, verb: &str) -> Result<(), ToolError> {
        let Some((name, _)) = self.0.iter().find(|(_, rule)| forbids(rule, topic)) else { return Ok(()) };
        let message =
            format!("The rule {name} forbids this for the topic {topic}: it is protected, and cannot be {verb}.");
        Err(ToolError::kafka(ErrorCode::PolicyViolation, message))
    }
}

/// Returns the rules whose text the broker shows; `None` if the client may not read them.
pub async fn visible(cluster: &mut Cluster) -> Option<BTreeMap<String, TopicRule>> {
    let mut texts = stored(cluster).await.ok()?;
    texts.retain(|_, text| !text.is_empty());
    Some(parsed(&texts))
}

pub fn parsed(texts: &BTreeMap<String, String>) -> BTreeMap<String, TopicRule> {
    let configs = texts.iter().map(|(name, text)| (format!("{RULE_PREFIX}{name}"), text.clone())).collect_map();
    stored_rules(&configs)
}
