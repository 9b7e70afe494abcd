//! DescribeTransactions v0: the state of transactional ids whose coordinator is this broker (KIP-664).

use std::collections::BTreeMap;

use coordinator_runtime::coordinator_result;
use kafka_protocol::messages::describe_transactions_response::{TopicData, TransactionState};
use kafka_protocol::messages::{DescribeTransactionsRequest, DescribeTransactionsResponse};
use model::acl::AclOperation;
use model::{ErrorCode, TopicName};
use requests::Authorization;
use requests::FileSlice;
use requests::list_response::ListResponse;
use requests::text::{text, topic_name};
use transactions::Transaction;
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

impl Handle<DescribeTransactionsRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeTransactionsRequest,
    ) -> HandlerResponse<DescribeTransactionsResponse, FileSlice> {
        let rights = self.authorization(context);
        let send = |id: kafka_protocol::messages::TransactionalId| {
            let pending = match rights.transactional_id(AclOperation::Describe, &id) {
                true => self.transactions.describe(&id),
                false => Err(ErrorCode::TransactionalIdAuthorizationFailed),
            };
            (id, pending)
        };
        let pending: Vec<_> = request.transactional_ids.into_iter().map(send).collect();
        let mut list = ListResponse::new::<DescribeTransactionsResponse>(context, pending.len());
        HandlerResponse::from_future(async move {
            for (id, pending) in pending {
                let state = match coordinator_result(pending).await {
                    Ok(_) if list.is_full() => failed(ErrorCode::PolicyViolation),
                    Ok(Some(transaction)) => describe(&transaction, &rights),
                    Ok(None) => failed(ErrorCode::TransactionalIdNotFound),
                    Err(error) => failed(error),
                };
                list.push(&state.with_transactional_id(id)).await;
            }
            list.finish()
        })
        .await
    }
}

fn failed(error: ErrorCode) -> TransactionState {
    TransactionState::default().with_error_code(error.code())
}

/// Describes a transaction, without topics that the client is not authorized to describe.
fn describe(transaction: &Transaction, rights: &Authorization) -> TransactionState {
    let mut topics: BTreeMap<&TopicName, Vec<i32>> = BTreeMap::new();
    for topic_partition in &transaction.partitions {
        topics.entry(&topic_partition.topic).or_default().push(topic_partition.partition.0);
    }
    topics.retain(|name, _| rights.topic(AclOperation::Describe, name));
    let topic = |(name, partitions)| TopicData::default().with_topic(topic_name(name)).with_partitions(partitions);
    TransactionState::default()
        .with_transaction_state(text(transaction.state.name()))
        .with_transaction_timeout_ms(transaction.timeout_ms)
        .with_transaction_start_time_ms(transaction.start.0)
        .with_producer_id(transaction.producer.id.0.into())
        .with_producer_epoch(transaction.producer.epoch.0)
        .with_topics(topics.into_iter().map(topic).collect())
}
