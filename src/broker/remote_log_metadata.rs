//! The way from tiered storage to the active controller and to the leaders of `__remote_log_metadata`.

use std::sync::{Arc, Weak};

use bytes::Bytes;
use controller_server::Controllers;
use host::task::BoxFuture;
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{CreateTopicsRequest, DescribeQuorumRequest, ProduceRequest};
use model::{ApiError, CLUSTER_METADATA, ErrorCode, InternalTopic, NodeId, PartitionIndex};
use replicas::MetadataCache;
use replicas::remote::{ClusterLink, LinkError};
use requests::text::text;
use tiering::METADATA_TOPIC;

use crate::internal_topics;
use crate::peers::{Connector, OwnHandler, PeerError, Peers};

pub struct TierLink {
    metadata: Arc<MetadataCache>,
    controllers: Arc<Controllers>,
    peers: Peers<ProduceRequest>,
}

impl TierLink {
    pub fn new(connector: &Connector, own: Weak<dyn OwnHandler<ProduceRequest>>) -> Self {
        let peers = Peers::new(connector, "remote-log-metadata", own);
        Self { metadata: connector.metadata.clone(), controllers: connector.controllers.clone(), peers }
    }

    /// Returns the end of the committed cluster metadata.
    async fn committed_end(&self) -> Result<i64, LinkError> {
        let topic = TopicData::default().with_topic_name(text(CLUSTER_METADATA).into());
        let topic = topic.with_partitions(vec![PartitionData::default()]);
        let response = self.controllers.call(DescribeQuorumRequest::default().with_topics(vec![topic])).await;
        let response = response.map_err(no_controller)?;
        check(Some(response.error_code))?;
        let partition = response.topics.first().and_then(|topic| topic.partitions.first());
        check(partition.map(|it| it.error_code))?;
        let end = partition.map(|it| it.high_watermark).filter(|end| *end > 0);
        end.ok_or(LinkError::Behind)
    }
}

impl ClusterLink for TierLink {
    fn create_topic(&self) -> BoxFuture<'_, Result<(), LinkError>> {
        Box::pin(async {
            let node = self.metadata.config();
            let topic = internal_topics::creatable(&node, InternalTopic::RemoteLogMetadata);
            let request = CreateTopicsRequest::default().with_timeout_ms(node.server.request_timeout_ms);
            let response = self.controllers.call(request.with_topics(vec![topic])).await;
            let response = response.map_err(no_controller)?;
            let result = response.topics.first();
            check(result.map(|it| it.error_code)).map_err(|code| {
                let message = result.and_then(|it| it.error_message.as_deref()).map(str::to_owned);
                LinkError::Refused(ApiError { code, message })
            })
        })
    }

    fn produce(&self, leader: NodeId, partition: PartitionIndex, batch: Bytes) -> BoxFuture<'_, Result<(), LinkError>> {
        Box::pin(async move {
            let data = PartitionProduceData::default().with_index(partition.0).with_records(Some(batch));
            let topic = TopicProduceData::default().with_name(text(METADATA_TOPIC).into());
            let request = ProduceRequest::default()
                .with_acks(-1)
                .with_timeout_ms(self.metadata.config().server.request_timeout_ms)
                .with_topic_data(vec![topic.with_partition_data(vec![data])]);
            let response = self.peers.send(leader, request).await.map_err(|error| match error {
                PeerError::Absent | PeerError::Fenced(_) => LinkError::NoLeader,
                PeerError::Unreachable(error) => LinkError::Broker(leader, error.into()),
            })?;
            let written = response.responses.first().and_then(|it| it.partition_responses.first());
            Ok(check(written.map(|it| it.error_code))?)
        })
    }

    fn catch_up(&self) -> BoxFuture<'_, Result<(), LinkError>> {
        Box::pin(async {
            let end = self.committed_end().await?;
            let mut is_current = false;
            let has_caught_up = |published: model::Offset| {
                is_current = published.0 >= end;
                is_current
            };
            self.controllers.until_published(has_caught_up).await;
            if is_current { Ok(()) } else { Err(LinkError::Behind) }
        })
    }
}

fn no_controller(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> LinkError {
    LinkError::Controller(std::io::Error::other(error).into())
}

fn check(code: Option<i16>) -> Result<(), ErrorCode> {
    match code.and_then(ErrorCode::from_code).unwrap_or(ErrorCode::UnknownServerError) {
        ErrorCode::None | ErrorCode::TopicAlreadyExists => Ok(()),
        error => Err(error),
    }
}
