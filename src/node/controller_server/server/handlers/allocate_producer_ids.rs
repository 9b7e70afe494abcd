//! AllocateProducerIds v0: allocates a block of producer ids to a broker (KIP-730). Brokers also use this request to
//! send changes to mirrors, in a tagged field.

use controller::{AllocateProducerIds, ChangeMirror, Event, Reply};
use kafka_protocol::messages::{AllocateProducerIdsRequest, AllocateProducerIdsResponse};
use mirroring::{Change, Message};
use model::acl::AclOperation;
use model::{BrokerEpoch, ErrorCode, NodeId};
use requests::FileSlice;
use wire::{Context, Handle, HandlerResponse};

use crate::server::ControllerNode;

impl Handle<AllocateProducerIdsRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: AllocateProducerIdsRequest,
    ) -> HandlerResponse<AllocateProducerIdsResponse, FileSlice> {
        if let Err(error) = self.authorization(context).check_cluster(AclOperation::ClusterAction) {
            return AllocateProducerIdsResponse::default().with_error_code(error.code.code()).into();
        }
        let event =
            AllocateProducerIds { broker: NodeId(request.broker_id.0), epoch: BrokerEpoch(request.broker_epoch) };
        let response = AllocateProducerIdsResponse::default();
        if let Some(change) = Change::from_fields(&request.unknown_tagged_fields) {
            let new_topics = match &change {
                Change::Copy { topics, .. } | Change::TryCopy { topics, .. } => topics.len(),
                _ => 0,
            };
            let topic_ids = std::iter::repeat_with(host::random::uuid).take(new_topics).collect();
            let event = ChangeMirror { broker: event.broker, epoch: event.epoch, change, topic_ids };
            return match self.submit(Event::ChangeMirror(event)).await {
                Ok(Reply::ChangeMirror(result)) => response.with_unknown_tagged_fields(result.to_fields()),
                _ => response.with_error_code(ErrorCode::NotController.code()),
            }
            .into();
        }
        match self.submit(Event::AllocateProducerIds(event)).await {
            Ok(Reply::AllocateProducerIds(Ok(block))) => {
                response.with_producer_id_start(block.first.0.into()).with_producer_id_len(block.count)
            }
            Ok(Reply::AllocateProducerIds(Err(error))) => response.with_error_code(error.code.code()),
            _ => response.with_error_code(ErrorCode::NotController.code()),
        }
        .into()
    }
}
