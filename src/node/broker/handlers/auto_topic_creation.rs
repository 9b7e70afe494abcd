//! Auto topic creation: creates topics on first use (`AutoTopicCreationManager`).
//!
//! The Metadata handler creates missing topics if `auto.create.topics.enable` and the request allow it. FindCoordinator
//! creates the internal topics regardless of this setting.

use std::collections::BTreeMap;

use config::NodeConfig;
use kafka_protocol::messages::CreateTopicsRequest;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use model::{ErrorCode, InternalTopic, TopicName};
use requests::text::topic_name;
use sorting::Collect as _;
use wire::Context;

use crate::internal_topics;
use crate::node::Node;
use crate::storms::Created;

/// The CreateTopics entry for `name`. An internal topic has its own partition count, replication factor and
/// configuration. Other topics get this broker's `num.partitions` and `default.replication.factor`. If the broker does
/// not set one of these two explicitly, the controller's value applies (KIP-1211).
fn creatable_topic(config: &NodeConfig, name: &TopicName) -> CreatableTopic {
    if let Some(internal) = InternalTopic::named(name).filter(|topic| topic.has_coordinators()) {
        return internal_topics::creatable(config, internal);
    }
    // In CreateTopics, -1 stands for the controller's default.
    let if_set = |key: &str, value: i32| if config.settings().contains_key(key) { value } else { -1 };
    let factor = if_set("default.replication.factor", config.topics.default_replication_factor);
    CreatableTopic::default()
        .with_name(topic_name(name))
        .with_num_partitions(if_set("num.partitions", config.topics.num_partitions))
        .with_replication_factor(i16::try_from(factor).unwrap_or(1))
}

/// Creates topics in one request to the controller, so that the controller's limit on new partitions applies to their
/// total. Waits until the topics appear in this broker's metadata, and returns the error of each topic that could not
/// be created. If `client` is given, the new partitions count against that client's `controller_mutation_rate` quota.
pub async fn auto_create(node: &Node, names: &[TopicName], client: Option<&Context>) -> BTreeMap<TopicName, ErrorCode> {
    if names.is_empty() {
        return BTreeMap::new();
    }
    if let Some(client) = client {
        node.storms.count(Created::Topics, client, names.len());
    }
    let topics = names.iter().map(|name| creatable_topic(&node.config(), name)).collect();
    let timeout_ms = node.config().server.request_timeout_ms;
    let request = CreateTopicsRequest::default().with_topics(topics).with_timeout_ms(timeout_ms);
    let fail_all = |error: ErrorCode| names.iter().map(|name| (name.clone(), error)).collect_map();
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
            // The wait for a new cluster's brokers can take a minute, and librdkafka gives up on an unknown topic sooner.
            ErrorCode::ThrottlingQuotaExceeded if node.config().awaits_first_brokers() => {
                errors.insert(name, ErrorCode::LeaderNotAvailable);
            }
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
