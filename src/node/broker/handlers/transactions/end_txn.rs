//! EndTxn v0 to v5: commits or aborts a transaction (KIP-98). From v5 on, the response contains the producer id
//! and epoch for the next transaction (KIP-890).

use coordinator_runtime::coordinator_response;
use kafka_protocol::messages::{EndTxnRequest, EndTxnResponse};
use model::acl::AclOperation;
use model::{ErrorCode, ProducerEpoch, ProducerId, ProducerIdAndEpoch};
use requests::FileSlice;
use transactions::{EndTxn, TransactionVersion};
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;
use crate::transactions::client_error;

impl Handle<EndTxnRequest> for Node {
    async fn handle(&self, context: &Context, request: EndTxnRequest) -> HandlerResponse<EndTxnResponse, FileSlice> {
        let id = request.transactional_id.as_str();
        if !self.authorization(context).transactional_id(AclOperation::Write, id) {
            return failed(ErrorCode::TransactionalIdAuthorizationFailed).into();
        }
        let is_transaction_v2 = context.knows_transaction_version_2();
        let end = EndTxn {
            id: id.into(),
            producer: ProducerIdAndEpoch {
                id: ProducerId(request.producer_id.0),
                epoch: ProducerEpoch(request.producer_epoch),
            },
            commit: request.committed,
            version: if is_transaction_v2 { TransactionVersion::V2 } else { TransactionVersion::V0 },
        };
        let context = context.clone();
        coordinator_response(self.transactions.send(id, end), move |result| match result.flatten() {
            Ok(next) => EndTxnResponse::default().with_producer_id(next.id.0.into()).with_producer_epoch(next.epoch.0),
            Err(error) => failed(client_error(&context, error)),
        })
    }
}

fn failed(error: ErrorCode) -> EndTxnResponse {
    EndTxnResponse::default().with_error_code(error.code()).with_producer_id((-1).into()).with_producer_epoch(-1)
}
