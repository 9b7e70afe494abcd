//! Transaction handling in partition leaders and group coordinators: the last stable offset, aborted transactions,
//! fencing, and pending offset commits. The tests write the markers themselves, as an admin client can (KIP-664).

use std::net::SocketAddr;

use crate::test_client::TestClient;
use broker::Running;
use config::{NodeConfig, preset};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    BrokerId, CreateTopicsRequest, DescribeProducersRequest, FetchRequest, FindCoordinatorRequest, GroupId,
    OffsetFetchRequest, ProduceRequest, TopicName, TransactionalId, TxnOffsetCommitRequest,
};
use kafka_protocol::protocol::{Request, StrBytes};
use model::batch::{BatchBuilder, BatchSettings};
use model::{ErrorCode, PartitionIndex, ProducerEpoch, ProducerId, Sequence, Timestamp};
use tokio::runtime::Handle;
use wire::txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest};

const PRODUCER: i64 = 1000;
const GROUP: &str = "g";

/// Starts a node with `transaction.partition.verification.enable` set to `verifies`.
async fn node(dir: &tempfile::TempDir, verifies: bool) -> Running {
    let mut settings = preset::single_node();
    settings.insert("listeners".into(), "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0".into());
    settings.insert("log.dirs".into(), dir.path().display().to_string());
    settings.insert("offsets.topic.num.partitions".into(), "1".into());
    settings.insert("transaction.partition.verification.enable".into(), verifies.to_string());
    Running::start(NodeConfig::from_settings(settings).unwrap()).await.unwrap()
}

fn text(text: &'static str) -> StrBytes {
    StrBytes::from_static_str(text)
}

fn topic() -> TopicName {
    TopicName(text("a-topic"))
}

/// A connection with helpers for the requests of these tests.
struct Client(TestClient);

impl Client {
    /// Connects, and creates the topic.
    fn new(address: SocketAddr) -> Self {
        let mut client = Self(Handle::current().block_on(TestClient::connect(address)));
        let topic = CreatableTopic::default().with_name(topic()).with_num_partitions(1).with_replication_factor(1);
        assert_eq!(client.send(7, &CreateTopicsRequest::default().with_topics(vec![topic])).topics[0].error_code, 0);
        client
    }

    fn send<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        Handle::current().block_on(self.0.send(version, request))
    }

    /// Produces a record in a transaction. Returns its offset.
    fn produce(&mut self, epoch: i16, sequence: i32) -> Result<i64, ErrorCode> {
        let mut batch = BatchBuilder::new(BatchSettings {
            producer_id: ProducerId(PRODUCER),
            producer_epoch: ProducerEpoch(epoch),
            base_sequence: Sequence(sequence),
            is_transactional: true,
            ..BatchSettings::default()
        });
        batch.append(None, Some(b"in a transaction"), &[], Timestamp(1));
        let partition = PartitionProduceData::default().with_records(Some(batch.build().unwrap()));
        let topic = TopicProduceData::default().with_name(topic()).with_partition_data(vec![partition]);
        let request = ProduceRequest::default()
            .with_transactional_id(Some(TransactionalId(text("an-id"))))
            .with_acks(-1)
            .with_timeout_ms(10_000)
            .with_topic_data(vec![topic]);
        let response = self.send(11, &request).responses.remove(0).partition_responses.remove(0);
        match ErrorCode::from_code(response.error_code).unwrap() {
            ErrorCode::None => Ok(response.base_offset),
            error => Err(error),
        }
    }

    /// Writes a marker to partition 0 of a topic.
    fn end(&mut self, topic: &str, epoch: i16, commit: bool, coordinator_epoch: i32, txn_version: i8) -> ErrorCode {
        let topic = WritableTxnMarkerTopic {
            name: topic.into(),
            partition_indexes: vec![PartitionIndex(0)],
            ..Default::default()
        };
        let marker = WritableTxnMarker {
            producer_id: ProducerId(PRODUCER),
            producer_epoch: ProducerEpoch(epoch),
            transaction_result: commit,
            topics: vec![topic],
            coordinator_epoch,
            transaction_version: txn_version,
            ..Default::default()
        };
        let request = WriteTxnMarkersRequest { markers: vec![marker], ..Default::default() };
        let response = self.send(2, &request);
        ErrorCode::from_code(response.markers[0].topics[0].partitions[0].error_code).unwrap()
    }

    /// Fetches with `read_committed` from offset `from`. Returns the last stable offset, whether there are records,
    /// and the first offsets of aborted transactions.
    fn fetch(&mut self, from: i64) -> (i64, bool, Vec<i64>) {
        let partition = FetchPartition::default().with_partition_max_bytes(10_000).with_fetch_offset(from);
        let topic = FetchTopic::default().with_topic(topic()).with_partitions(vec![partition]);
        let request = FetchRequest::default()
            .with_replica_id(BrokerId(-1))
            .with_max_bytes(10_000)
            .with_isolation_level(1)
            .with_topics(vec![topic]);
        let data = self.send(11, &request).responses.remove(0).partitions.remove(0);
        let aborted = data.aborted_transactions.unwrap_or_default();
        assert!(aborted.iter().all(|it| it.producer_id.0 == PRODUCER));
        let has_records = data.records.is_some_and(|records| !records.is_empty());
        (data.last_stable_offset, has_records, aborted.iter().map(|it| it.first_offset).collect())
    }

    /// Returns the start offset of the producer's open transaction, or -1.
    fn open_transaction(&mut self) -> i64 {
        let topic = TopicRequest::default().with_name(topic()).with_partition_indexes(vec![0]);
        let mut response = self.send(0, &DescribeProducersRequest::default().with_topics(vec![topic]));
        response.topics.remove(0).partitions.remove(0).active_producers[0].current_txn_start_offset
    }

    fn commit_offset(&mut self, offset: i64) -> ErrorCode {
        let partition = TxnOffsetCommitRequestPartition::default().with_committed_offset(offset);
        let topic = TxnOffsetCommitRequestTopic::default().with_name(topic()).with_partitions(vec![partition]);
        let request = TxnOffsetCommitRequest::default()
            .with_transactional_id(TransactionalId(text("an-id")))
            .with_group_id(GroupId(text(GROUP)))
            .with_producer_id(PRODUCER.into())
            .with_topics(vec![topic]);
        // Retry while the coordinator is loading (error 14, COORDINATOR_LOAD_IN_PROGRESS).
        loop {
            match self.send(4, &request).topics[0].partitions[0].error_code {
                14 => std::thread::yield_now(),
                code => return ErrorCode::from_code(code).unwrap(),
            }
        }
    }

    /// Fetches the group's committed offset with `require_stable` set (KIP-447).
    fn stable_offset(&mut self) -> Result<i64, ErrorCode> {
        let topic = OffsetFetchRequestTopics::default().with_name(topic()).with_partition_indexes(vec![0]);
        let group = OffsetFetchRequestGroup::default().with_group_id(GroupId(text(GROUP)));
        let group = group.with_topics(Some(vec![topic]));
        let request = OffsetFetchRequest::default().with_groups(vec![group]).with_require_stable(true);
        let mut response = self.send(9, &request);
        let partition = response.groups.remove(0).topics.remove(0).partitions.remove(0);
        match ErrorCode::from_code(partition.error_code).unwrap() {
            ErrorCode::None => Ok(partition.committed_offset),
            error => Err(error),
        }
    }
}

/// Starts a node, and runs `test` against it on a blocking thread.
async fn run(verifies: bool, test: impl FnOnce(&mut Client) + Send + 'static) {
    let dir = tempfile::tempdir().unwrap();
    let node = node(&dir, verifies).await;
    let address = node.addresses()[0];
    host::task::blocking(move || test(&mut Client::new(address))).await.unwrap();
    node.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn read_committed_consumers_wait_for_the_marker() {
    run(false, |client| {
        assert_eq!([client.produce(0, 0), client.produce(0, 1)], [Ok(0), Ok(1)]);
        assert_eq!((client.fetch(0), client.open_transaction()), ((0, false, vec![]), 0));
        assert_eq!(client.end("a-topic", 0, false, 0, 0), ErrorCode::None);
        assert_eq!((client.fetch(0), client.open_transaction()), ((3, true, vec![0]), -1));
        assert_eq!(client.produce(0, 2), Ok(3));
        assert_eq!(client.fetch(0), (3, true, vec![0]), "records before the open transaction should be readable");
        assert_eq!(client.end("a-topic", 0, true, 0, 0), ErrorCode::None);
        assert_eq!(client.fetch(0), (5, true, vec![0]));
        assert_eq!(client.fetch(3), (5, true, vec![]), "a committed transaction should not be listed as aborted");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn late_requests_of_an_earlier_transaction_are_rejected() {
    run(false, |client| {
        client.produce(0, 0).unwrap();
        assert_eq!(client.end("a-topic", 1, true, 5, 2), ErrorCode::None);
        assert_eq!(client.produce(0, 1), Err(ErrorCode::InvalidProducerEpoch), "a late record should fail");
        client.produce(1, 0).unwrap();
        assert_eq!(client.end("a-topic", 1, true, 5, 2), ErrorCode::InvalidProducerEpoch, "a late marker should fail");
        assert_eq!(client.end("a-topic", 2, true, 4, 2), ErrorCode::TransactionCoordinatorFenced);
        assert_eq!(client.open_transaction(), 2);
        assert_eq!(client.end("a-topic", 2, true, 5, 2), ErrorCode::None);
        assert_eq!(client.end("a-topic", 2, true, 5, 2), ErrorCode::None, "a retried marker should succeed");
        assert_eq!(client.end("no-topic", 2, true, 5, 2), ErrorCode::UnknownTopicOrPartition);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offsets_are_unstable_until_the_marker() {
    run(false, |client| {
        client.send(0, &FindCoordinatorRequest::default().with_key(text(GROUP)));
        assert_eq!(client.commit_offset(42), ErrorCode::None);
        assert_eq!(client.stable_offset(), Err(ErrorCode::UnstableOffsetCommit));
        assert_eq!(client.end("__consumer_offsets", 0, true, 3, 0), ErrorCode::None);
        assert_eq!(client.stable_offset(), Ok(42));
        assert_eq!(client.commit_offset(50), ErrorCode::None);
        assert_eq!(client.end("__consumer_offsets", 1, false, 2, 2), ErrorCode::TransactionCoordinatorFenced);
        assert_eq!(client.stable_offset(), Err(ErrorCode::UnstableOffsetCommit));
        assert_eq!(client.end("__consumer_offsets", 1, false, 3, 2), ErrorCode::None);
        assert_eq!(client.stable_offset(), Ok(42), "the aborted offset should be discarded");
        assert_eq!(client.commit_offset(60), ErrorCode::InvalidProducerEpoch, "a late commit should fail");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_appended_if_the_transaction_cannot_be_verified() {
    run(true, |client| {
        // There is no transaction coordinator to verify the transaction, so expect a retriable error.
        assert_eq!(client.produce(0, 0), Err(ErrorCode::NotEnoughReplicas));
        assert_eq!(client.fetch(0), (0, false, vec![]));
        client.send(0, &FindCoordinatorRequest::default().with_key(text(GROUP)));
        assert_eq!(client.commit_offset(42), ErrorCode::CoordinatorNotAvailable);
    })
    .await;
}
