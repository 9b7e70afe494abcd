//! AddOffsetsToTxn v0 to v4: adds a group's partition of `__consumer_offsets` to a transaction, before TxnOffsetCommit
//! (KIP-98). Clients with transaction version 2 do not send AddOffsetsToTxn.

use kafka_protocol::messages::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};
use model::acl::AclOperation;
use model::{ErrorCode, ProducerEpoch, ProducerId, ProducerIdAndEpoch};
use requests::FileSlice;
use sorting::Collect as _;
use transactions::{Partitions, TransactionVersion};
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;
use crate::transactions::{Retries, client_error};

impl Handle<AddOffsetsToTxnRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: AddOffsetsToTxnRequest,
    ) -> HandlerResponse<AddOffsetsToTxnResponse, FileSlice> {
        let id = request.transactional_id.as_str();
        let rights = self.authorization(context);
        let error = match () {
            () if !rights.transactional_id(AclOperation::Write, id) => ErrorCode::TransactionalIdAuthorizationFailed,
            () if !rights.group(AclOperation::Read, &request.group_id) => ErrorCode::GroupAuthorizationFailed,
            () => ErrorCode::None,
        };
        if error != ErrorCode::None {
            return AddOffsetsToTxnResponse::default().with_error_code(error.code()).into();
        }
        let partition = match self.groups.partition_of(&request.group_id) {
            Ok(partition) => partition,
            Err(error) => return AddOffsetsToTxnResponse::default().with_error_code(error.code()).into(),
        };
        let partitions = Partitions {
            id: id.into(),
            producer: ProducerIdAndEpoch {
                id: ProducerId(request.producer_id.0),
                epoch: ProducerEpoch(request.producer_epoch),
            },
            partitions: [partition].collect_set(),
            version: TransactionVersion::V0,
        };
        let retries = Retries::new(&self.config());
        let error = self.transactions.add_for_client(partitions, retries).await;
        AddOffsetsToTxnResponse::default().with_error_code(client_error(context, error).code()).into()
    }
}
