//! The requests that the users of internal topics send to the active controller.

use config::NodeConfig;
use controller_server::Controllers;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::{CreateTopicsRequest, DescribeQuorumRequest};
use model::{ApiError, CLUSTER_METADATA, ErrorCode, InternalTopic};
use replicas::remote::LinkError;
use requests::text::text;
use wire::own_fields::{self, ConfirmedQuorum};

/// Creates a topic, unless it exists.
pub async fn create(controllers: &Controllers, node: &NodeConfig, topic: InternalTopic) -> Result<(), LinkError> {
    send_creation(controllers, node, super::creatable(node, topic)).await
}

/// Creates `_schemas`, unless it exists. In a cluster of three or more `brokers`, the topic gets at least three
/// replicas even if the offsets topic has fewer, because a lost schema makes records unreadable for good.
pub async fn create_schemas(controllers: &Controllers, node: &NodeConfig, brokers: usize) -> Result<(), LinkError> {
    let expected = InternalTopic::Schemas.expected_replicas(brokers) as i16;
    if expected > node.groups.offsets_topic_replication_factor {
        let raised = super::entry(InternalTopic::Schemas, super::schemas_definition(expected));
        match send_creation(controllers, node, raised).await {
            // Too few brokers are available, because one is cordoned or shutting down. Fall back to fewer replicas: the
            // registry works with those too, and the health check will ask for more.
            Err(LinkError::Refused(error)) if error.code == ErrorCode::InvalidReplicationFactor => {}
            result => return result,
        }
    }
    create(controllers, node, InternalTopic::Schemas).await
}

async fn send_creation(controllers: &Controllers, node: &NodeConfig, topic: CreatableTopic) -> Result<(), LinkError> {
    let request = CreateTopicsRequest::default().with_timeout_ms(node.server.request_timeout_ms);
    let response = controllers.call(request.with_topics(vec![topic])).await;
    let response = response.map_err(no_controller)?;
    let result = response.topics.first();
    check(result.map(|it| it.error_code)).map_err(|code| {
        let message = result.and_then(|it| it.error_message.as_deref()).map(str::to_owned);
        LinkError::Refused(ApiError { code, message })
    })
}

/// Waits until this broker has published all cluster metadata that was committed before the call.
pub async fn catch_up(controllers: &Controllers) -> Result<(), LinkError> {
    let end = committed_end(controllers).await?;
    let mut is_current = false;
    let has_caught_up = |published: model::Offset| {
        is_current = published.0 >= end;
        is_current
    };
    controllers.until_published(has_caught_up).await;
    if is_current { Ok(()) } else { Err(LinkError::Behind) }
}

/// Returns the end of the committed cluster metadata.
async fn committed_end(controllers: &Controllers) -> Result<i64, LinkError> {
    let topic = TopicData::default().with_topic_name(text(CLUSTER_METADATA).into());
    let topic = topic.with_partitions(vec![PartitionData::default()]);
    let request = DescribeQuorumRequest::default().with_unknown_tagged_fields(own_fields::request::<ConfirmedQuorum>());
    let response = controllers.call(request.with_topics(vec![topic])).await;
    let response = response.map_err(no_controller)?;
    check(Some(response.error_code))?;
    let partition = response.topics.first().and_then(|topic| topic.partitions.first());
    check(partition.map(|it| it.error_code))?;
    let end = partition.map(|it| it.high_watermark).filter(|end| *end > 0);
    end.ok_or(LinkError::Behind)
}

fn no_controller(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> LinkError {
    LinkError::Controller(std::io::Error::other(error).into())
}

pub fn check(code: Option<i16>) -> Result<(), ErrorCode> {
    match code.and_then(ErrorCode::from_code).unwrap_or(ErrorCode::UnknownServerError) {
        ErrorCode::None | ErrorCode::TopicAlreadyExists => Ok(()),
        error => Err(error),
    }
}
