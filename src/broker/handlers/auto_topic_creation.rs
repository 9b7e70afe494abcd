//! Auto topic creation: creates topics on first use (`AutoTopicCreationManager`).
//!
//! The Metadata handler creates missing topics if `auto.create.topics.enable` and the request allow it. FindCoordinator
//! creates the internal topics regardless of this setting.

use std::collections::BTreeMap;

use config::NodeConfig;
use kafka_protocol::messages::CreateTopicsRequest;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use model::{ErrorCode, TopicName};
use requests::text::{text, topic_name};
use wire::Context;

use crate::node::Node;

/// The CreateTopics entry for `name`. An internal topic has its own partition count, replication factor and
/// configuration. Other topics get this broker's `num.partitions` and `default.replication.factor`. If the broker does
/// not set one of these two explicitly, the controller's value applies (KIP-1211).
fn creatable_topic(config: &NodeConfig, name: &TopicName) -> CreatableTopic {
    let (partitions, replication_factor, configs): (i32, i16, Vec<(&str, String)>) = match name.as_str() {
        "__consumer_offsets" => (
            config.groups.offsets_topic_num_partitions,
            config.groups.offsets_topic_replication_factor,
            vec![
                ("cleanup.policy", "compact".to_owned()),
                ("compression.type", "producer".to_owned()),
                ("segment.bytes", config.groups.offsets_topic_segment_bytes.to_string()),
            ],
        ),
        "__transaction_state" => (
            config.transactions.state_log_num_partitions,
            config.transactions.state_log_replication_factor,
            vec![
                ("cleanup.policy", "compact".to_owned()),
                ("compression.type", "uncompressed".to_owned()),
                ("min.insync.replicas", config.transactions.state_log_min_isr.to_string()),
                ("segment.bytes", config.transactions.state_log_segment_bytes.to_string()),
                ("unclean.leader.election.enable", "false".to_owned()),
            ],
        ),
        "__share_group_state" => {
            let (replication_factor, min_isr) = share_state_replication(config);
            let configs = vec![
                ("cleanup.policy", "delete".to_owned()),
                ("compression.type", "producer".to_owned()),
                ("min.insync.replicas", min_isr.to_string()),
                ("retention.ms", "-1".to_owned()),
                ("segment.bytes", config.share_groups.state_topic_segment_bytes.to_string()),
            ];
            (config.share_groups.state_topic_num_partitions, replication_factor, configs)
        }
        _ => {
            // In CreateTopics, -1 stands for the controller's default.
            let if_set = |key: &str, value: i32| if config.settings().contains_key(key) { value } else { -1 };
            let factor = if_set("default.replication.factor", config.topics.default_replication_factor);
            (if_set("num.partitions", config.topics.num_partitions), i16::try_from(factor).unwrap_or(1), vec![])
        }
    };
    let configs = configs
        .into_iter()
        .map(|(key, value)| CreatableTopicConfig::default().with_name(text(key)).with_value(Some(text(value))));
    CreatableTopic::default()
        .with_name(topic_name(name))
        .with_num_partitions(partitions)
        .with_replication_factor(replication_factor)
        .with_configs(configs.collect())
}

/// Returns the replication factor and `min.insync.replicas` of `__share_group_state`. Unless its replication factor is
/// set, it is as replicated as `__consumer_offsets`. So share groups work wherever other groups do, also on one node,
/// and survive the same failures.
fn share_state_replication(config: &NodeConfig) -> (i16, i16) {
    let is_set = |key: &str| config.settings().contains_key(key);
    let share = &config.share_groups;
    if is_set("share.coordinator.state.topic.replication.factor") {
        return (share.state_topic_replication_factor, share.state_topic_min_isr);
    }
    let factor = config.groups.offsets_topic_replication_factor;
    let keeps_default = factor > 2 || is_set("share.coordinator.state.topic.min.isr");
    (factor, if keeps_default { share.state_topic_min_isr } else { 1 })
}

/// Creates topics in one request to the controller, so that the controller's limit on new partitions applies to their
/// total. Waits until the topics appear in this broker's metadata, and returns the error of each topic that could not
/// be created. If `client` is given, the new partitions count against that client's `controller_mutation_rate` quota.
pub async fn auto_create(node: &Node, names: &[TopicName], client: Option<&Context>) -> BTreeMap<TopicName, ErrorCode> {
    if names.is_empty() {
        return BTreeMap::new();
    }
    let topics = names.iter().map(|name| creatable_topic(&node.config(), name)).collect();
    let timeout_ms = node.config().server.request_timeout_ms;
    let request = CreateTopicsRequest::default().with_topics(topics).with_timeout_ms(timeout_ms);
    let fail_all = |error: ErrorCode| names.iter().map(|name| (name.clone(), error)).collect();
    let response = match client {
        // Boxed so that this call does not enlarge the future of every Metadata request.
        Some(client) => Box::pin(node.controllers.call_for(client, request)).await,
        None => node.controllers.call(request).await.ok(),
    };
    let Some(response) = response else { return fail_all(ErrorCode::UnknownTopicOrPartition) };
    let mut errors: BTreeMap<TopicName, ErrorCode> = fail_all(ErrorCode::UnknownServerError);
    for topic in response.topics {
        let name = TopicName::from(topic.name.as_str());
        match ErrorCode::from_code(topic.error_code).unwrap_or(ErrorCode::UnknownServerError) {
            ErrorCode::None | ErrorCode::TopicAlreadyExists => drop(errors.remove(&name)),
            // Clients do not expect these errors in a Metadata response, so report the topic as unknown.
            // The controller returns INVALID_REQUEST for the reserved name `__cluster_metadata`.
            ErrorCode::InvalidRequest | ErrorCode::NotController | ErrorCode::ThrottlingQuotaExceeded => {
                errors.insert(name, ErrorCode::UnknownTopicOrPartition);
            }
            error => drop(errors.insert(name, error)),
        }
    }
    let created_names: Vec<_> = names.iter().filter(|name| !errors.contains_key(*name)).collect();
    node.controllers.until_published(|_| created_names.iter().all(|name| node.metadata.topic_id(name).is_some())).await;
    errors
}

/// As [`auto_create`], for one topic and no client.
pub async fn auto_create_one(node: &Node, name: &TopicName) -> Result<(), ErrorCode> {
    auto_create(node, std::slice::from_ref(name), None).await.into_values().next().map_or(Ok(()), Err)
}
