//! Coordinators and leaders that change between the requests of a check.

use std::assert_matches;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use client::cluster::Patience;
use client::mock::{Respond, encode, mock};
use client::protocol::{string, topic_name};
use kafka_protocol::messages::describe_producers_response::{PartitionResponse, ProducerState, TopicResponse};
use kafka_protocol::messages::describe_transactions_response::TransactionState;
use kafka_protocol::messages::{
    DescribeAclsResponse, DescribeClusterResponse, DescribeProducersResponse, DescribeTransactionsResponse,
    ListTransactionsResponse,
};
use model::ErrorCode;
use wire::ApiKey;

use super::*;

/// Responds like a cluster without an authorizer, in which producer 7 has a hanging transaction at offset 5.
fn with_a_hanging_transaction(key: ApiKey, version: i16) -> Vec<u8> {
    match key {
        ApiKey::DescribeCluster => encode(&DescribeClusterResponse::default(), version),
        ApiKey::DescribeAcls => {
            encode(&DescribeAclsResponse::default().with_error_code(ErrorCode::SecurityDisabled.code()), version)
        }
        ApiKey::DescribeTransactions => probed(ErrorCode::TransactionalIdNotFound, version),
        ApiKey::ListTransactions => encode(&ListTransactionsResponse::default(), version),
        ApiKey::DescribeProducers => open_at(5, ErrorCode::None, version),
        key => panic!("unexpected request {key:?}"),
    }
}

fn probed(error: ErrorCode, version: i16) -> Vec<u8> {
    let answer = TransactionState::default().with_transactional_id(string("any").into()).with_error_code(error.code());
    encode(&DescribeTransactionsResponse::default().with_transaction_states(vec![answer]), version)
}

fn open_at(offset: i64, error: ErrorCode, version: i16) -> Vec<u8> {
    let producer = ProducerState::default().with_producer_id(7.into()).with_current_txn_start_offset(offset);
    let partition = PartitionResponse::default().with_error_code(error.code()).with_active_producers(vec![producer]);
    let topic = TopicResponse::default().with_name(topic_name("orders")).with_partitions(vec![partition]);
    encode(&DescribeProducersResponse::default().with_topics(vec![topic]), version)
}

/// Returns the verdict on the transaction of producer 7, which a first look has found at offset 5.
async fn verdict(respond: Respond) -> Option<Verdict> {
    let mut cluster = mock(&[1], respond).await;
    // With a spent budget there are no retries, but each response may still take a tenth of the timeout.
    cluster.patience = Patience::partial(Duration::from_secs(300));
    let started = host::clock::monotonic();
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(300)).await;
    tokio::time::resume();
    cluster.patience.spend(started);
    let producer = Producer {
        topic: "orders".to_owned(),
        partition: 0,
        producer_id: 7,
        producer_epoch: 0,
        coordinator_epoch: None,
        last_sequence: 0,
        last_timestamp_ms: 0,
        start_offset: Some(5),
    };
    examine(&mut cluster, vec![producer]).await.unwrap().pop().map(|(_, verdict)| verdict)
}

#[tokio::test]
async fn a_transaction_is_hanging_only_if_a_second_look_finds_the_same_first_offset() {
    assert_eq!(verdict(with_a_hanging_transaction).await, Some(Verdict::Hanging));
    let has_begun_another: Respond = |key, version| match key {
        ApiKey::DescribeProducers => open_at(9, ErrorCode::None, version),
        key => with_a_hanging_transaction(key, version),
    };
    assert_eq!(verdict(has_begun_another).await, None);
    let has_lost_its_leader: Respond = |key, version| match key {
        ApiKey::DescribeProducers => open_at(5, ErrorCode::NotLeaderOrFollower, version),
        key => with_a_hanging_transaction(key, version),
    };
    assert_matches!(verdict(has_lost_its_leader).await, Some(Verdict::Unknown(reason)) if reason.contains("second look"));
}

#[tokio::test]
async fn a_coordinator_that_is_loading_or_moving_leaves_the_verdict_unknown() {
    static LISTS: AtomicUsize = AtomicUsize::new(0);
    let is_loading: Respond = |key, version| match key {
        ApiKey::ListTransactions => {
            let code = ErrorCode::CoordinatorLoadInProgress.code();
            encode(&ListTransactionsResponse::default().with_error_code(code), version)
        }
        key => with_a_hanging_transaction(key, version),
    };
    // The next two answer ListTransactions with an empty list, and without an error.
    let has_yet_to_load: Respond = |key, version| match key {
        ApiKey::DescribeTransactions => probed(ErrorCode::NotCoordinator, version),
        key => with_a_hanging_transaction(key, version),
    };
    let resigns: Respond = |key, version| {
        if key == ApiKey::ListTransactions {
            LISTS.fetch_add(1, Ordering::Relaxed);
        }
        if key == ApiKey::DescribeTransactions && LISTS.load(Ordering::Relaxed) > 0 {
            return probed(ErrorCode::NotCoordinator, version);
        }
        with_a_hanging_transaction(key, version)
    };
    for (respond, cause) in [(is_loading, "LOAD_IN_PROGRESS"), (has_yet_to_load, "no coordinator"), (resigns, "moving")]
    {
        assert_matches!(verdict(respond).await, Some(Verdict::Unknown(reason)) if reason.contains(cause));
    }
}
