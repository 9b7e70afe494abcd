//! InitProducerId v0 to v5: allocates producer ids for idempotent producers, and initializes transactional producers
//! (KIP-98, KIP-360).

use coordinator_runtime::coordinator_result;
use kafka_protocol::messages::{InitProducerIdRequest, InitProducerIdResponse};
use model::acl::AclOperation;
use model::{ErrorCode, ProducerEpoch, ProducerId, ProducerIdAndEpoch};
use requests::FileSlice;
use requests::audit::Caller;
use transactions::InitProducerId;
use wire::{Context, Handle, HandlerResponse};

use crate::handlers::audit;
use crate::handlers::audit::transactions::log_fencing;
use crate::node::Node;
use crate::transactions::client_error;

impl Handle<InitProducerIdRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: InitProducerIdRequest,
    ) -> HandlerResponse<InitProducerIdResponse, FileSlice> {
        let rights = self.authorization(context);
        let error = match &request.transactional_id {
            Some(id) => {
                let may_write = rights.transactional_id(AclOperation::Write, id)
                    && (!request.enable_2_pc || rights.transactional_id(AclOperation::TwoPhaseCommit, id));
                (!may_write).then_some(ErrorCode::TransactionalIdAuthorizationFailed)
            }
            None => {
                let operation = AclOperation::IdempotentWrite;
                let may_write = rights.cluster_or_resource(operation) || rights.any_topic(AclOperation::Write);
                (!may_write).then_some(ErrorCode::ClusterAuthorizationFailed)
            }
        };
        if let Some(error) = error {
            return respond(Err(error)).into();
        }
        let expected =
            ProducerIdAndEpoch { id: ProducerId(request.producer_id.0), epoch: ProducerEpoch(request.producer_epoch) };
        // Reject a producer id without an epoch, and an epoch without a producer id.
        if (expected.id == ProducerId::NONE) != (expected.epoch == ProducerEpoch::NONE) {
            return respond(Err(ErrorCode::InvalidRequest)).into();
        }
        let Some(id) = request.transactional_id else {
            let allocated = self.transactions.producer_ids.next().await;
            if allocated.is_ok_and(|id| self.storms.count_producer(context, id)) {
                self.storms.producer_ids.wait_for_queue().await;
            }
            return respond(allocated.map(|id| ProducerIdAndEpoch { id, epoch: ProducerEpoch(0) })).into();
        };
        let init = InitProducerId {
            id: id.as_str().into(),
            timeout_ms: request.transaction_timeout_ms,
            expected: (expected.id != ProducerId::NONE).then_some(expected),
        };
        let context = context.clone();
        let storms = self.storms.clone();
        let is_new_instance = init.expected.is_none();
        let before = self.transactions.describe(&id);
        let pending = self.transactions.send(&id, init);
        audit::to_the_end(async move {
            let result = coordinator_result(pending).await;
            if let Ok(Some(open)) = coordinator_result(before).await
                && open.state.name() == "Ongoing"
                && is_new_instance
            {
                log_fencing(Caller::of(&context), &id, &open, result.flatten().err().unwrap_or(ErrorCode::None));
            }
            if let Ok(Ok(producer)) = &result {
                storms.count_producer(&context, producer.id);
            }
            respond(result.and_then(|result| result.map_err(|error| client_error(&context, error))))
        })
    }
}

fn respond(result: Result<ProducerIdAndEpoch, ErrorCode>) -> InitProducerIdResponse {
    let response = InitProducerIdResponse::default();
    match result {
        Ok(producer) => response.with_producer_id(producer.id.0.into()).with_producer_epoch(producer.epoch.0),
        Err(error) => response.with_error_code(error.code()).with_producer_id((-1).into()).with_producer_epoch(-1),
    }
}
