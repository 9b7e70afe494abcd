//! Connects tiered storage to the active controller and to the leaders of `__remote_log_metadata`.

use std::sync::{Arc, Weak};

use bytes::Bytes;
use controller_server::Controllers;
use host::task::BoxFuture;
use kafka_protocol::messages::ProduceRequest;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use metadata::Image;
use model::{InternalTopic, NodeId, PartitionIndex};
use replicas::MetadataCache;
use replicas::remote::{ClusterLink, LinkError};
use requests::text::text;
use tiering::METADATA_TOPIC;

use crate::internal_topics::controller::{catch_up, check, create};
use crate::peers::{Connector, OwnHandler, PeerError, Peers, leads};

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
}

impl ClusterLink for TierLink {
    fn create_topic(&self) -> BoxFuture<'_, Result<(), LinkError>> {
        Box::pin(async { create(&self.controllers, &self.metadata.config(), InternalTopic::RemoteLogMetadata).await })
    }

    fn produce(&self, leader: NodeId, partition: PartitionIndex, batch: Bytes) -> BoxFuture<'_, Result<(), LinkError>> {
        Box::pin(async move {
            let data = PartitionProduceData::default().with_index(partition.0).with_records(Some(batch));
            let topic = TopicProduceData::default().with_name(text(METADATA_TOPIC).into());
            let request = ProduceRequest::default()
                .with_acks(-1)
                .with_timeout_ms(self.metadata.config().server.request_timeout_ms)
                .with_topic_data(vec![topic.with_partition_data(vec![data])]);
            let has_moved = |image: &Image| !leads(image, leader, METADATA_TOPIC, partition);
            let response = self.peers.send(leader, request, &has_moved).await.map_err(|error| match error {
                PeerError::Absent | PeerError::Replaced(_) => LinkError::NoLeader,
                PeerError::Unreachable(error) => LinkError::Broker(leader, error.into()),
            })?;
            let written = response.responses.first().and_then(|it| it.partition_responses.first());
            Ok(check(written.map(|it| it.error_code))?)
        })
    }

    fn catch_up(&self) -> BoxFuture<'_, Result<(), LinkError>> {
        Box::pin(catch_up(&self.controllers))
    }
}
