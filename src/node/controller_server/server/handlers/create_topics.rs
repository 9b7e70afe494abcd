//! CreateTopics v2 to v7 (KIP-4, KIP-464, KIP-525).

use std::collections::BTreeSet;
use std::time::Duration;

use controller::{ApiError, CreateTopics, CreatedTopic, Event, NewTopic, Reply};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::create_topics_response::{CreatableTopicConfigs, CreatableTopicResult};
use kafka_protocol::messages::{CreateTopicsRequest, CreateTopicsResponse};
use model::acl::{AclOperation, ResourceType};
use model::{ErrorCode, NodeId};
use requests::FileSlice;
use requests::text::{text, text_or_null};
use wire::{Context, Handle, HandlerResponse};

use super::{METADATA_TOPIC, submit_error};
use crate::server::ControllerNode;

/// How long a client pauses before it asks again, while a new cluster waits for its brokers.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

impl Handle<CreateTopicsRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: CreateTopicsRequest,
    ) -> HandlerResponse<CreateTopicsResponse, FileSlice> {
        let rights = self.authorization(context);
        let denied = match rights.cluster_or_resource(AclOperation::Create) {
            true => BTreeSet::new(),
            // Skip authorization for `__cluster_metadata`: the controller rejects that name with INVALID_REQUEST.
            false => {
                let names = request.topics.iter().map(|topic| topic.name.as_str());
                rights.denied_topics(AclOperation::Create, names.filter(|name| *name != METADATA_TOPIC))
            }
        };
        let topics: Vec<CreatableTopic> =
            request.topics.into_iter().filter(|topic| !denied.contains(topic.name.as_str())).collect();
        let names: Vec<_> = topics.iter().map(|topic| topic.name.clone()).collect();
        let may_describe = |name: &str| rights.lists(AclOperation::DescribeConfigs, ResourceType::Topic, name);
        let event = CreateTopics {
            topics: topics.into_iter().map(|topic| new_topic(topic, may_describe)).collect(),
            validate_only: request.validate_only,
            seed: host::random::below(u64::MAX),
        };
        let (reply, mut throttle_time) = self.submit_limited(context, Event::CreateTopics(event)).await;
        let mut topics: Vec<CreatableTopicResult> = match reply {
            Ok(Reply::CreateTopics(Ok(results))) => {
                results.into_iter().map(|topic| to_response(topic.name, topic.result)).collect()
            }
            Ok(Reply::CreateTopics(Err(error))) => {
                names.into_iter().map(|name| to_response(name.to_string(), Err(error.clone()))).collect()
            }
            other => {
                let error = submit_error(context, &other);
                names.into_iter().map(|name| to_response(name.to_string(), Err(error.clone()))).collect()
            }
        };
        // A new cluster that waits for its brokers answers LEADER_NOT_AVAILABLE. Java's admin client would hand that
        // error to the application, and Kafka Streams would stop. It retries a throttled request by itself.
        for topic in &mut topics {
            if topic.error_code == ErrorCode::LeaderNotAvailable.code() && context.knows_throttling_quota_exceeded() {
                topic.error_code = ErrorCode::ThrottlingQuotaExceeded.code();
                throttle_time = throttle_time.max(RETRY_PAUSE);
            }
        }
        let error = ApiError::new(ErrorCode::TopicAuthorizationFailed, "Authorization failed.");
        topics.extend(denied.into_iter().map(|name| to_response(name, Err(error.clone()))));
        HandlerResponse::throttled(CreateTopicsResponse::default().with_topics(topics), throttle_time)
    }
}

/// Converts a requested topic to a [`NewTopic`]. `may_describe` returns true if the client may see the configuration of
/// the topic.
fn new_topic(topic: CreatableTopic, may_describe: impl Fn(&str) -> bool) -> NewTopic {
    let assignments = topic.assignments.into_iter().map(|assignment| {
        let replicas = assignment.broker_ids.into_iter().map(|id| NodeId(id.0)).collect();
        (assignment.partition_index, replicas)
    });
    let configs = topic.configs.into_iter().map(|c| (c.name.to_string(), c.value.map(|value| value.to_string())));
    NewTopic {
        name: topic.name.to_string(),
        id: host::random::uuid(),
        partitions: topic.num_partitions,
        replication_factor: topic.replication_factor,
        assignments: assignments.collect(),
        configs: configs.collect(),
        describable: may_describe(&topic.name),
    }
}

fn to_response(name: String, result: Result<CreatedTopic, ApiError>) -> CreatableTopicResult {
    let response = CreatableTopicResult::default().with_name(text(name).into());
    match result {
        Err(error) => response
            .with_error_code(error.code.code())
            .with_error_message(text_or_null(error.message))
            .with_num_partitions(-1)
            .with_replication_factor(-1)
            .with_configs(Some(Vec::new())),
        Ok(created) => {
            let response = response.with_error_message(None).with_topic_id(created.id.0);
            let Some(configs) = created.configs else {
                let error = ErrorCode::TopicAuthorizationFailed.code();
                let response = response.with_topic_config_error_code(error).with_configs(Some(Vec::new()));
                return response.with_num_partitions(-1).with_replication_factor(-1);
            };
            let configs = configs.into_iter().map(|config| {
                CreatableTopicConfigs::default()
                    .with_name(text(config.name))
                    .with_value(text_or_null(config.value))
                    .with_config_source(config.source)
                    .with_is_sensitive(config.sensitive)
            });
            response
                .with_num_partitions(created.partitions)
                .with_replication_factor(created.replication_factor)
                .with_configs(Some(configs.collect()))
        }
    }
}
