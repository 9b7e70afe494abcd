//! End-to-end tests of transactions, from AddPartitionsToTxn to the markers: across API versions and across a restart.

use std::net::SocketAddr;

use crate::test_client::TestClient;
use broker::Running;
use config::{NodeConfig, preset};
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::describe_transactions_response::TransactionState;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Request, StrBytes};
use model::batch::{BatchBuilder, BatchSettings, Batches};
use model::{ErrorCode, Sequence};
use tokio::runtime::Handle;

const ID: &str = "orders";
const TOPIC: &str = "a-topic";
const PARTITIONS: i32 = 3;

/// Starts a single node.
async fn node(dir: &tempfile::TempDir) -> Running {
    let mut settings = preset::single_node();
    settings.insert("listeners".into(), "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0".into());
    settings.insert("log.dirs".into(), dir.path().display().to_string());
    settings.insert("add.partitions.to.txn.retry.backoff.max.ms".into(), "60000".into());
    Running::start(NodeConfig::from_settings(settings).unwrap()).await.unwrap()
}

/// Runs a client on a blocking thread.
async fn with_client<T: Send + 'static>(node: &Running, run: impl FnOnce(&mut Client) -> T + Send + 'static) -> T {
    let address = node.addresses()[0];
    host::task::blocking(move || run(&mut Client::connect(address))).await.unwrap()
}

struct Client(TestClient);

/// The producer id and epoch that the coordinator assigned.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Producer {
    id: i64,
    epoch: i16,
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

impl Client {
    fn connect(address: SocketAddr) -> Self {
        Self(Handle::current().block_on(TestClient::connect(address)))
    }

    fn send<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        Handle::current().block_on(self.0.send(version, request))
    }

    fn create_topic(&mut self) {
        let topic = CreatableTopic::default()
            .with_name(text(TOPIC).into())
            .with_num_partitions(PARTITIONS)
            .with_replication_factor(1);
        let created = self.send(7, &CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000));
        assert_eq!(created.topics[0].error_code, 0, "{created:?}");
    }

    /// Waits until the group `readers` has a coordinator.
    fn find_group_coordinator(&mut self) {
        let find = FindCoordinatorRequest::default().with_coordinator_keys(vec![text("readers")]);
        until(|| self.send(4, &find), |response| response.coordinators[0].error_code == 0);
    }

    /// Initializes the producer, retrying until the coordinator has loaded and the previous transaction is complete.
    fn init(&mut self, version: i16) -> Producer {
        let find = FindCoordinatorRequest::default().with_key_type(1).with_coordinator_keys(vec![text(ID)]);
        assert_eq!(self.send(4, &find).coordinators[0].error_code, 0);
        let init = InitProducerIdRequest::default().with_transactional_id(Some(text(ID).into()));
        let init = init.with_transaction_timeout_ms(60_000).with_producer_id((-1).into()).with_producer_epoch(-1);
        let response = until(|| self.send(version, &init), |response| !is_retriable(response.error_code));
        assert_eq!(response.error_code, 0, "version {version}");
        Producer { id: response.producer_id.0, epoch: response.producer_epoch }
    }

    /// Adds all partitions of the topic to the transaction.
    fn add_partitions(&mut self, version: i16, producer: Producer, topic: &str) -> Vec<i16> {
        let topic = AddPartitionsToTxnTopic::default().with_name(text(topic).into());
        let request = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(text(ID).into())
            .with_v3_and_below_producer_id(producer.id.into())
            .with_v3_and_below_producer_epoch(producer.epoch)
            .with_v3_and_below_topics(vec![topic.with_partitions((0..PARTITIONS).collect())]);
        let response = self.send(version, &request);
        let results = &response.results_by_topic_v3_and_below[0].results_by_partition;
        results.iter().map(|result| result.partition_error_code).collect()
    }

    /// Sends a record to each partition.
    fn produce(&mut self, version: i16, producer: Producer, sequence: i32, value: &str) -> Vec<i16> {
        let mut batch = BatchBuilder::new(BatchSettings {
            producer_id: model::ProducerId(producer.id),
            producer_epoch: model::ProducerEpoch(producer.epoch),
            base_sequence: Sequence(sequence),
            is_transactional: true,
            ..BatchSettings::default()
        });
        batch.append(None, Some(value.as_bytes()), &[], host::clock::now());
        let records = batch.build().unwrap();
        let partition = |index| PartitionProduceData::default().with_index(index).with_records(Some(records.clone()));
        let topic = TopicProduceData::default().with_name(text(TOPIC).into());
        let request = ProduceRequest::default()
            .with_transactional_id(Some(text(ID).into()))
            .with_acks(1)
            .with_timeout_ms(10_000)
            .with_topic_data(vec![topic.with_partition_data((0..PARTITIONS).map(partition).collect())]);
        let response = self.send(version, &request);
        response.responses[0].partition_responses.iter().map(|partition| partition.error_code).collect()
    }

    /// Commits an offset with TxnOffsetCommit v5, which also adds the group's partition to the transaction.
    fn commit_offset(&mut self, producer: Producer, offset: i64) -> i16 {
        let partition = TxnOffsetCommitRequestPartition::default().with_committed_offset(offset);
        let topic = TxnOffsetCommitRequestTopic::default().with_name(text(TOPIC).into());
        let request = TxnOffsetCommitRequest::default()
            .with_transactional_id(text(ID).into())
            .with_group_id(text("readers").into())
            .with_producer_id(producer.id.into())
            .with_producer_epoch(producer.epoch)
            .with_topics(vec![topic.with_partitions(vec![partition])]);
        self.send(5, &request).topics[0].partitions[0].error_code
    }

    /// Ends the transaction. Returns the producer id and epoch for the next transaction. EndTxn versions below 5 return
    /// -1 for both.
    fn end(&mut self, version: i16, producer: Producer, commit: bool) -> Result<Producer, i16> {
        let request = EndTxnRequest::default()
            .with_transactional_id(text(ID).into())
            .with_producer_id(producer.id.into())
            .with_producer_epoch(producer.epoch)
            .with_committed(commit);
        let response = self.send(version, &request);
        match response.error_code {
            0 => Ok(Producer { id: response.producer_id.0, epoch: response.producer_epoch }),
            error => Err(error),
        }
    }

    fn describe(&mut self) -> TransactionState {
        let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![text(ID).into()]);
        let mut response =
            until(|| self.send(0, &request), |response| !is_retriable(response.transaction_states[0].error_code));
        response.transaction_states.remove(0)
    }

    /// Waits until the markers of the last transaction are written, and returns the transaction's state.
    fn until_complete(&mut self) -> String {
        let state = until(|| self.describe(), |state| !state.transaction_state.starts_with("Prepare"));
        state.transaction_state.to_string()
    }

    /// Fetches a partition at this isolation level. Returns the record values, including aborted ones, and the number
    /// of aborted transactions that the response lists.
    fn read(&mut self, partition: i32, isolation_level: i8) -> (Vec<String>, usize) {
        let partition = FetchPartition::default().with_partition(partition).with_partition_max_bytes(1 << 20);
        let topic = FetchTopic::default().with_topic(text(TOPIC).into()).with_partitions(vec![partition]);
        let request = FetchRequest::default()
            .with_replica_id(BrokerId(-1))
            .with_max_bytes(1 << 20)
            .with_isolation_level(isolation_level)
            .with_session_epoch(-1)
            .with_topics(vec![topic]);
        let mut response = self.send(12, &request);
        let read = response.responses.remove(0).partitions.remove(0);
        let mut values = Vec::new();
        for batch in Batches::new(&read.records.unwrap_or_default()).map(Result::unwrap).filter(|it| !it.is_control()) {
            let payload = model::batch::payload(&batch, 1 << 20).unwrap();
            let value = |record: model::batch::Record<'_>| String::from_utf8(record.value.unwrap().to_vec()).unwrap();
            values.extend(payload.records().map(|record| value(record.unwrap())));
        }
        (values, read.aborted_transactions.map_or(0, |aborted| aborted.len()))
    }
}

/// Returns true if `error` means that the coordinator has not loaded yet, or is still writing the previous
/// transaction's markers.
fn is_retriable(error: i16) -> bool {
    [ErrorCode::CoordinatorLoadInProgress, ErrorCode::ConcurrentTransactions, ErrorCode::NotCoordinator]
        .iter()
        .any(|retriable| retriable.code() == error)
}

/// Repeats a request until `is_final` accepts the response.
fn until<T>(mut request: impl FnMut() -> T, is_final: impl Fn(&T) -> bool) -> T {
    loop {
        let response = request();
        if is_final(&response) {
            return response;
        }
        std::thread::yield_now();
    }
}

const READ_UNCOMMITTED: i8 = 0;
const READ_COMMITTED: i8 = 1;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transactions_work_in_every_version_of_end_txn() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(&dir).await;
    with_client(&node, |client| {
        client.create_topic();
        let mut values = Vec::new();
        for version in 0..=5 {
            let producer = client.init(version);
            let added = client.add_partitions(version.min(3), producer, TOPIC);
            assert_eq!(added, [0; PARTITIONS as usize], "version {version}");
            let value = format!("version {version}");
            assert_eq!(client.produce(11, producer, 0, &value), [0; PARTITIONS as usize], "version {version}");
            assert_eq!(client.describe().transaction_state.as_str(), "Ongoing");
            assert_eq!(client.read(1, READ_COMMITTED).0, values, "the open transaction should be invisible");
            let should_commit = version % 2 == 1;
            let next = client.end(version, producer, should_commit).unwrap();
            // Check the returned epoch only for EndTxn v5, which bumps it for the next transaction (KIP-890).
            let expected = if version == 5 { Producer { epoch: producer.epoch + 1, ..producer } } else { next };
            assert_eq!(next, expected);
            assert_eq!(client.until_complete(), if should_commit { "CompleteCommit" } else { "CompleteAbort" });
            values.push(value);
            let aborted = values.len().div_ceil(2);
            for partition in 0..PARTITIONS {
                // Expect the aborted records too: the broker returns them, and the consumer has to filter them out.
                assert_eq!(client.read(partition, READ_COMMITTED), (values.clone(), aborted), "version {version}");
            }
        }
    })
    .await;
    node.stop().await.unwrap();
}

/// Produces right after each EndTxn, while the coordinator is still writing the markers.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transaction_may_follow_the_previous_one_immediately() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(&dir).await;
    with_client(&node, |client| {
        client.create_topic();
        let mut producer = client.init(5);
        for number in 0..500 {
            let is_final = |errors: &Vec<i16>| !errors.iter().any(|error| is_retriable(*error));
            let errors = until(|| client.produce(12, producer, 0, "value"), is_final);
            assert_eq!(errors, [0; PARTITIONS as usize], "transaction {number}");
            producer = client.end(5, producer, true).unwrap();
        }
    })
    .await;
    node.stop().await.unwrap();
}

/// Spring's listeners begin each transaction with the offsets, and Java's producer sleeps for 100 ms before a retry.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offsets_begin_a_transaction_right_after_a_commit_without_a_retry() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(&dir).await;
    with_client(&node, |client| {
        client.create_topic();
        client.find_group_coordinator();
        let mut producer = client.init(5);
        // The group coordinator may still be loading.
        assert_eq!(until(|| client.commit_offset(producer, 0), |error| !is_retriable(*error)), 0);
        for offset in 1..50 {
            producer = client.end(5, producer, true).unwrap();
            assert_eq!(client.commit_offset(producer, offset), 0, "offset {offset}");
        }
    })
    .await;
    node.stop().await.unwrap();
}

/// librdkafka aborts without retrying the request that has begun its transaction.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_begins_a_transaction_right_after_a_commit_without_a_retry() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(&dir).await;
    with_client(&node, |client| {
        client.create_topic();
        client.find_group_coordinator();
        let producer = client.init(4);
        let add_offsets = AddOffsetsToTxnRequest::default()
            .with_transactional_id(text(ID).into())
            .with_producer_id(producer.id.into())
            .with_producer_epoch(producer.epoch)
            .with_group_id(text("readers").into());
        for _ in 0..50 {
            assert_eq!(client.add_partitions(0, producer, TOPIC), [0; PARTITIONS as usize]);
            client.end(1, producer, true).unwrap();
            assert_eq!(client.send(0, &add_offsets).error_code, 0);
            client.end(1, producer, false).unwrap();
        }
    })
    .await;
    node.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_producer_fences_the_first() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(&dir).await;
    with_client(&node, |client| {
        client.create_topic();
        let first = client.init(4);
        let unknown = ErrorCode::UnknownTopicOrPartition.code();
        assert_eq!(client.add_partitions(3, first, "no-topic"), [unknown; PARTITIONS as usize]);
        assert_eq!(client.add_partitions(3, first, TOPIC), [0; PARTITIONS as usize]);
        assert_eq!(client.produce(11, first, 0, "first"), [0; PARTITIONS as usize]);
        let second = client.init(4);
        assert!(second.id == first.id && second.epoch > first.epoch, "{first:?}, {second:?}");
        assert_eq!(client.read(0, READ_COMMITTED), (vec!["first".to_owned()], 1), "the transaction should be aborted");
        assert_eq!(
            client.end(1, first, true),
            Err(ErrorCode::InvalidProducerEpoch.code()),
            "EndTxn v1 should return INVALID_PRODUCER_EPOCH, because it predates PRODUCER_FENCED"
        );
        assert_eq!(client.end(4, first, true), Err(ErrorCode::ProducerFenced.code()));
        let invalid_epoch = ErrorCode::InvalidProducerEpoch.code();
        assert_eq!(client.produce(11, first, 1, "late"), [invalid_epoch; PARTITIONS as usize]);
    })
    .await;
    node.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transaction_continues_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let first = node(&dir).await;
    let producer = with_client(&first, |client| {
        client.create_topic();
        let producer = client.init(4);
        assert_eq!(client.add_partitions(3, producer, TOPIC), [0; PARTITIONS as usize]);
        assert_eq!(client.produce(11, producer, 0, "paid"), [0; PARTITIONS as usize]);
        producer
    })
    .await;
    first.stop().await.unwrap();
    let second = node(&dir).await;
    with_client(&second, move |client| {
        assert_eq!(client.describe().transaction_state.as_str(), "Ongoing");
        assert_eq!(client.read(2, READ_COMMITTED).0, [""; 0]);
        assert_eq!(client.read(2, READ_UNCOMMITTED).0, ["paid"]);
        assert!(client.end(4, producer, true).is_ok());
        assert_eq!(client.until_complete(), "CompleteCommit");
        for partition in 0..PARTITIONS {
            assert_eq!(client.read(partition, READ_COMMITTED), (vec!["paid".to_owned()], 0));
        }
        assert!(client.end(4, producer, true).is_ok(), "a retried EndTxn should succeed");
    })
    .await;
    second.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn describe_transactions_returns_errors_once_the_response_is_too_large() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(&dir).await;
    with_client(&node, |client| {
        let producer = client.init(4);
        for name in (0..10).map(|number| format!("{number:0240}")) {
            let topic = CreatableTopic::default().with_name(text(&name).into());
            let topics = vec![topic.with_num_partitions(PARTITIONS).with_replication_factor(1)];
            assert_eq!(client.send(7, &CreateTopicsRequest::default().with_topics(topics)).topics[0].error_code, 0);
            assert_eq!(client.add_partitions(3, producer, &name), [0; PARTITIONS as usize]);
        }
        // Exceed the response size limit by describing the transaction 40,000 times, at about 2,600 bytes each.
        let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![text(ID).into(); 40_000]);
        let states = client.send(0, &request).transaction_states;
        assert_eq!(states[0].topics.len(), 10);
        assert_eq!(states[39_999].error_code, ErrorCode::PolicyViolation.code());
    })
    .await;
    node.stop().await.unwrap();
}
