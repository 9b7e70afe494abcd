//! What a new rule means for the topics and the brokers that a cluster has.

use client::cluster::Cluster;
use client::leaders;
use config::topic_rule::{RULE_PREFIX, TopicRule, TopicState};
use config::{NodeConfig, preset};
use kafka_protocol::messages::MetadataRequest;

use crate::frame::error::ToolError;
use crate::queries::configs::{self, Query, Resource};

/// The number of breaches that are listed one by one.
const MAX_LISTED: usize = 20;

/// Returns the number of topics that a rule covers, and warnings about them.
pub(super) async fn on_topics(cluster: &mut Cluster, rule: &TopicRule) -> Result<(usize, Vec<String>), ToolError> {
    let mut topics = leaders::topics(cluster, &[]).await?;
    topics.retain(|topic| rule.covers(leaders::name(topic).as_ref()));
    let resources = Vec::from_iter(topics.iter().map(|topic| Resource::topic(leaders::name(topic).as_ref())));
    let described = configs::of_topics(cluster, "the breaches", &resources, None).await?;
    // `TopicState` takes a node's configuration, to look up the defaults of keys that a topic does not set. The
    // response to DescribeConfigs already includes those defaults, so any node's configuration will do.
    let node = NodeConfig::from_settings(preset::single_node()).map_err(|error| ToolError::Usage(error.plain()))?;
    let mut warnings = Vec::new();
    for ((topic, resource), entries) in topics.iter().zip(&resources).zip(described) {
        let Some(entries) = entries else { continue };
        let Ok(state) = TopicState::new(&node, &configs::values(entries)) else { continue };
        let replicas = topic.partitions.iter().map(|partition| partition.replica_nodes.len()).min();
        for breach in rule.breaches(&state.with_size(topic.partitions.len(), replicas.unwrap_or_default())) {
            warnings.push(format!("{resource} stays as it is, although {breach}"));
        }
    }
    if warnings.len() > MAX_LISTED {
        let more = warnings.len() - MAX_LISTED;
        warnings.truncate(MAX_LISTED);
        warnings.push(format!("and {more} more like these"));
    }
    if topics.is_empty() {
        warnings.push(format!("no topic matches {} yet", rule.topics.join(",")));
    }
    Ok((topics.len(), warnings))
}

/// Warns of the running brokers whose release does not support rules. Such a broker is recognized by how it describes
/// the rule's config key: it marks any unknown key as sensitive, since it might be a plug-in's secret.
pub(super) async fn on_brokers(cluster: &mut Cluster, name: &str) -> Vec<String> {
    let request = MetadataRequest::default().with_topics(Some(Vec::new()));
    let Ok(metadata) = cluster.metadata(&request).await else { return Vec::new() };
    let brokers = Vec::from_iter(metadata.brokers.iter().map(|broker| Resource::broker(broker.node_id.0)));
    let key = format!("{RULE_PREFIX}{name}");
    let described = configs::describe_each(cluster, &brokers, &Query::of(&[key.as_str()])).await.unwrap_or_default();
    let mut warnings = Vec::new();
    for (broker, entries) in brokers.iter().zip(described) {
        match configs::required(entries) {
            Ok(entries) if entries.iter().any(|entry| entry.is_sensitive) => warnings
                .push(format!("{broker} does not know rules, and lets clients trim the partitions that it leads")),
            Ok(_) => {}
            Err(error) => cluster.missing().add_detail(format!("whether {broker} knows rules"), &error),
        }
    }
    warnings
}

/// Returns a warning that names the topics which lose all protection once these rules are set or deleted.
pub async fn on_protection(cluster: &mut Cluster, changes: &[(&String, Option<&TopicRule>)]) -> Option<String> {
    let before = crate::queries::rule::visible(cluster).await?;
    let unchanged = before.iter().filter(|(name, _)| changes.iter().all(|(changed, _)| changed != name));
    let after = Vec::from_iter(unchanged.map(|(_, rule)| rule).chain(changes.iter().filter_map(|(_, rule)| *rule)));
    let mut topics = Vec::from_iter(leaders::topics(cluster, &[]).await.ok()?.iter().map(leaders::name));
    topics.retain(|it| before.values().any(|rule| rule.protects(it)) && !after.iter().any(|rule| rule.protects(it)));
    if topics.is_empty() {
        return None;
    }
    Some(format!("these topics lose their protection: {}", crate::frame::report::first_few(topics)))
}
