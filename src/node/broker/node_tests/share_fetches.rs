//! Share fetches on one node: what wakes them, and what outlasts a connection or a restart.

use std::os::unix::fs::FileExt;

use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    AlterClientQuotasRequest, CreateTopicsRequest, DeleteRecordsRequest, FindCoordinatorRequest,
    IncrementalAlterConfigsRequest, ProduceRequest,
};
use model::batch::{BatchBuilder, BatchSettings, EndTransactionMarker};
use model::{ErrorCode, NodeId, Offset, PartitionIndex, ProducerEpoch, ProducerId, TopicId};
use replication::AppendOrigin;
use replication::validate::{Rules, validate};
use requests::text::text;
use wire::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use wire::messages::share_fetch::{
    AcknowledgementBatch, FetchPartition, FetchTopic, ShareFetchRequest, ShareFetchResponse,
};
use wire::messages::share_group_heartbeat::ShareGroupHeartbeatRequest;

use super::{Pair, node, send, start, until};
use crate::Running;
use crate::test_client::TestClient;

const GROUP: &str = "workers";
const TOPIC: &str = "jobs";
const DEAD_LETTERS: &str = "dlq.jobs";
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;
/// Longer than any test.
const FOREVER_MS: i32 = 3_600_000;

/// Settings of a node on which no lock expires during a test.
pub(crate) const SETTINGS: &[(&str, &str)] = &[
    ("share.coordinator.state.topic.num.partitions", "1"),
    ("group.share.assignment.interval.ms", "0"),
    ("group.share.max.record.lock.duration.ms", "3600000"),
    ("group.share.record.lock.duration.ms", "3600000"),
    ("errors.deadletterqueue.auto.create.topics.enable", "true"),
];

/// Creates the topic, and the group's share partition with these group configs.
async fn create_queue(running: &Running, configs: &[(&str, &str)]) -> TopicId {
    create_queue_of(running, 1, configs).await
}

async fn create_queue_of(running: &Running, partitions: i32, configs: &[(&str, &str)]) -> TopicId {
    let address = running.addresses()[0];
    let keep = CreatableTopicConfig::default().with_name(text("retention.ms")).with_value(Some(text("-1")));
    let topic = CreatableTopic::default().with_name(text(TOPIC).into()).with_configs(vec![keep]);
    let topics = vec![topic.with_num_partitions(partitions).with_replication_factor(1)];
    let id = send(address, 7, CreateTopicsRequest::default().with_topics(topics)).await.topics[0].topic_id;
    let config =
        |(key, value): &(&str, &str)| AlterableConfig::default().with_name(text(*key)).with_value(Some(text(*value)));
    let group = AlterConfigsResource::default().with_resource_type(32).with_resource_name(text(GROUP));
    let resources = vec![group.with_configs(configs.iter().map(config).collect())];
    let altered = send(address, 1, IncrementalAlterConfigsRequest::default().with_resources(resources)).await;
    assert_eq!(altered.responses[0].error_code, 0, "{altered:?}");
    send(address, 0, FindCoordinatorRequest::default().with_key(text(GROUP))).await;
    let mut heartbeat = ShareGroupHeartbeatRequest {
        group_id: GROUP.to_owned(),
        member_id: "initializer".to_owned(),
        subscribed_topic_names: Some(vec![TOPIC.into()]),
        ..Default::default()
    };
    loop {
        let response = send(address, 1, heartbeat.clone()).await;
        if response.assignment.is_some_and(|assignment| !assignment.topic_partitions.is_empty()) {
            send(address, 1, ShareGroupHeartbeatRequest { member_epoch: -1, ..heartbeat }).await;
            return id.into();
        }
        heartbeat.member_epoch = response.member_epoch;
    }
}

async fn produce(running: &Running, records: usize) {
    produce_to(running, 0, records).await;
}

async fn produce_to(running: &Running, partition: i32, records: usize) {
    let mut batch = BatchBuilder::new(BatchSettings::default());
    (0..records).for_each(|_| batch.append(None, Some(b"job"), &[], model::Timestamp(1)));
    let data = PartitionProduceData::default().with_index(partition).with_records(Some(batch.build().unwrap()));
    let topic = TopicProduceData::default().with_name(text(TOPIC).into()).with_partition_data(vec![data]);
    let response =
        send(running.addresses()[0], 12, ProduceRequest::default().with_acks(-1).with_topic_data(vec![topic])).await;
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
}

/// A member with a connection of its own.
pub(crate) struct Worker {
    client: TestClient,
    request: ShareFetchRequest,
}

impl Worker {
    async fn new(running: &Running, topic_id: TopicId, member: &str) -> Self {
        let request = ShareFetchRequest {
            group_id: Some(GROUP.to_owned()),
            member_id: Some(member.to_owned()),
            max_wait_ms: FOREVER_MS,
            min_bytes: 1,
            max_records: 500,
            batch_size: 500,
            topics: vec![FetchTopic { topic_id, partitions: vec![FetchPartition::default()], ..Default::default() }],
            ..Default::default()
        };
        Self { client: TestClient::connect(running.addresses()[0]).await, request }
    }

    /// Sends a fetch with acknowledgements: first offset, last offset and type.
    async fn send(&mut self, max_records: i32, acknowledgements: &[(i64, i64, i8)]) {
        let batch = |(first, last, kind): &(i64, i64, i8)| AcknowledgementBatch {
            first_offset: Offset(*first),
            last_offset: Offset(*last),
            acknowledge_types: vec![*kind],
            ..Default::default()
        };
        self.request.max_records = max_records;
        self.request.topics[0].partitions[0].acknowledgement_batches = acknowledgements.iter().map(batch).collect();
        self.client.write(2, &self.request).await;
        self.request.share_session_epoch += 1;
    }

    async fn response(&mut self) -> ShareFetchResponse {
        self.client.read::<ShareFetchRequest>(2).await
    }

    /// Returns the first offset, last offset and delivery count of the records in the next response.
    async fn records(&mut self) -> Vec<(i64, i64, i16)> {
        let response = self.response().await;
        let partitions = || response.responses.iter().flat_map(|topic| &topic.partitions);
        let is_fine = partitions().all(|it| (it.error_code, it.acknowledge_error_code) == (0, 0));
        assert!(response.error_code == 0 && is_fine, "{response:?}");
        let acquired = partitions().flat_map(|partition| &partition.acquired_records);
        acquired.map(|it| (it.first_offset.0, it.last_offset.0, it.delivery_count)).collect()
    }

    async fn fetch(&mut self, max_records: i32, acknowledgements: &[(i64, i64, i8)]) -> Vec<(i64, i64, i16)> {
        self.send(max_records, acknowledgements).await;
        self.records().await
    }

    async fn park(&mut self, running: &Running) {
        self.send(500, &[]).await;
        until("the fetch is parked", || !node(running).fetches.delayed_limit.is_empty()).await;
    }
}

const EARLIEST: (&str, &str) = ("share.auto.offset.reset", "earliest");

/// Rejects a record, waits until it is in the dead letter queue, and returns the worker, which holds another.
pub(crate) async fn reject_a_record(running: &Running) -> Worker {
    let topic = create_queue(running, &[EARLIEST, ("errors.deadletterqueue.topic.name", DEAD_LETTERS)]).await;
    produce(running, 2).await;
    let mut worker = Worker::new(running, topic, "a").await;
    assert_eq!(worker.fetch(500, &[]).await, [(0, 1, 1)]);
    worker.fetch(0, &[(0, 0, REJECT)]).await;
    let has_counted = || {
        let mut page = telemetry::Page::new(telemetry::Naming::Strimzi);
        node(running).share.delivery.write_metrics(&mut page);
        page.into_text().contains("deadletterqueuerecordcount{group=\"workers\"} 1\n")
    };
    until("the dead letter is written", has_counted).await;
    worker
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_letter_queue_is_created_on_first_use() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, SETTINGS).await;
    reject_a_record(&running).await;
    let letters = node(&running).replicas.partitions.led_by_name(DEAD_LETTERS, PartitionIndex(0)).unwrap();
    assert_eq!(letters.log().high_watermark(), Offset(1));
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_that_leaves_records_behind_does_not_wait_for_its_minimum() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, SETTINGS).await;
    let topic = create_queue(&running, &[EARLIEST]).await;
    for _ in 0..3 {
        produce(&running, 1).await;
    }
    let mut worker = Worker::new(&running, topic, "a").await;
    worker.request.min_bytes = 1 << 20;
    assert_eq!(worker.fetch(1, &[]).await, [(0, 0, 1)], "the limit of records leaves two behind");
    worker.request.max_bytes = 100;
    assert_eq!(worker.fetch(500, &[]).await, [(1, 1, 1)], "the limit of bytes leaves one behind");
    worker.park(&running).await;
    produce(&running, 1).await;
    assert_eq!(worker.records().await, [(2, 2, 1)]);
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_that_begins_at_a_marker_waits_for_its_minimum_and_does_not_get_the_marker() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, SETTINGS).await;
    let topic = create_queue(&running, &[EARLIEST]).await;
    let replica = node(&running).replicas.partitions.get(topic, PartitionIndex(0)).unwrap();
    let now = host::clock::now();
    let marker = EndTransactionMarker { commit: true, coordinator_epoch: 0, timestamp: now };
    let marker = marker.batch(ProducerId(7), ProducerEpoch(0)).unwrap();
    let marker = validate(&marker, &Rules { origin: AppendOrigin::Coordinator, ..Rules::default() }, now).unwrap();
    replica.log().append_as_leader(&marker, replica.leader_epoch(), now).unwrap();
    produce(&running, 1).await;
    let mut worker = Worker::new(&running, topic, "a").await;
    worker.request.min_bytes = 1_000;
    worker.park(&running).await;
    produce(&running, 200).await;
    assert_eq!(worker.records().await, [(1, 201, 1)]);
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_real_gap_is_passed_over_and_a_damaged_header_is_not_believed() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, &[SETTINGS, &[("ottla.read.check.max.bytes.per.second", "0")]].concat()).await;
    let topic = create_queue(&running, &[EARLIEST]).await;
    let replica = node(&running).replicas.partitions.get(topic, PartitionIndex(0)).unwrap();
    let damage = |offset: i64, byte: u64, value: u8| {
        let log = replica.log();
        let position = log.read(Offset(offset), 1, log.end_offset(), true).unwrap().position;
        let segments = std::fs::read_dir(log.dir()).unwrap().map(|entry| entry.unwrap().path());
        let active = segments.filter(|path| path.extension() == Some("log".as_ref())).max().unwrap();
        std::fs::File::options().write(true).open(active).unwrap().write_all_at(&[value], position + byte).unwrap();
    };
    let mut worker = Worker::new(&running, topic, "a").await;
    for _ in 0..3 {
        produce(&running, 3).await;
    }

    // The base offset 3 becomes 131,075. The fetches fail until the log has corrected it. A fetch reports a failed read
    // only at the end of its wait.
    damage(3, 5, 2);
    worker.request.max_wait_ms = 20;
    let begun = host::clock::monotonic();
    let mut acquired = Vec::new();
    while acquired.len() < 9 {
        assert!(begun.elapsed_ms() < 20_000, "only {acquired:?} are delivered");
        worker.send(500, &[]).await;
        let partitions = worker.response().await.responses.into_iter().flat_map(|topic| topic.partitions);
        for records in partitions.flat_map(|partition| partition.acquired_records) {
            acquired.extend(records.first_offset.0..=records.last_offset.0);
        }
        assert!(acquired.iter().all(|offset| *offset < 9), "{acquired:?}");
    }
    assert_eq!(acquired, Vec::from_iter(0..9));

    // The log really has no records from 9 to 19.
    let leader_epoch = replica.leader_epoch();
    let mut batch = BatchBuilder::new(BatchSettings { base_offset: Offset(20), leader_epoch, ..Default::default() });
    batch.append(None, Some(b"job"), &[], model::Timestamp(1));
    replica.log().append_as_follower(&batch.build().unwrap(), leader_epoch, host::clock::now()).unwrap();
    produce(&running, 3).await;
    worker.request.max_wait_ms = 20_000;
    assert_eq!(worker.fetch(500, &[]).await, [(20, 23, 1)]);

    // The batch with the offsets 24 to 26 seems to reach up to 30.
    for _ in 0..3 {
        produce(&running, 3).await;
    }
    damage(24, 26, 6);
    worker.request.max_wait_ms = 20;
    worker.send(1, &[]).await;
    let partition = worker.response().await.responses.remove(0).partitions.remove(0);
    assert!(partition.error_code != 0 && partition.acquired_records.is_empty(), "{partition:?}");
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_records_of_all_partitions_together_end_the_wait_for_a_minimum() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, SETTINGS).await;
    let topic = create_queue_of(&running, 2, &[EARLIEST]).await;
    for partition in [0, 1] {
        produce_to(&running, partition, 2).await;
    }
    let mut worker = Worker::new(&running, topic, "a").await;
    let second = FetchPartition { partition_index: PartitionIndex(1), ..Default::default() };
    worker.request.topics[0].partitions.push(second);
    worker.request.min_bytes = 1 << 20;
    assert_eq!(worker.fetch(2, &[]).await, [(0, 1, 1)]);
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_parked_fetch_gets_new_released_and_abandoned_records() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, SETTINGS).await;
    let topic = create_queue(&running, &[EARLIEST]).await;
    let (mut a, mut b) = (Worker::new(&running, topic, "a").await, Worker::new(&running, topic, "b").await);
    a.park(&running).await;
    produce(&running, 3).await;
    assert_eq!(a.records().await, [(0, 2, 1)]);
    b.park(&running).await;
    a.fetch(0, &[(0, 0, ACCEPT), (1, 1, RELEASE)]).await;
    assert_eq!(b.records().await, [(1, 1, 2)]);
    b.park(&running).await;
    // The connection ends with a fetch in flight.
    a.send(500, &[]).await;
    drop(a);
    assert_eq!(b.records().await, [(2, 2, 2)]);
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forbidden_dead_letter_and_deleted_records_do_not_stop_a_partition() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, SETTINGS).await;
    let configs = [EARLIEST, ("share.partition.max.record.locks", "100"), ("errors.deadletterqueue.topic.name", TOPIC)];
    let topic = create_queue(&running, &configs).await;
    for _ in 0..3 {
        produce(&running, 100).await;
    }
    let mut worker = Worker::new(&running, topic, "a").await;
    assert_eq!(worker.fetch(500, &[]).await, [(0, 99, 1)]);
    let partition = DeleteRecordsPartition::default().with_offset(250);
    let topics = vec![DeleteRecordsTopic::default().with_name(text(TOPIC).into()).with_partitions(vec![partition])];
    send(running.addresses()[0], 2, DeleteRecordsRequest::default().with_topics(topics).with_timeout_ms(60_000)).await;
    assert_eq!(worker.fetch(500, &[(0, 99, REJECT)]).await, [(250, 299, 1)]);
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_latest_offset_and_acknowledgements_outlast_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, SETTINGS).await;
    let topic = create_queue(&running, &[]).await;
    produce(&running, 5).await;
    let mut worker = Worker::new(&running, topic, "a").await;
    // A response names a new partition once it is loaded.
    worker.request.max_wait_ms = 10;
    while {
        worker.send(500, &[]).await;
        worker.response().await.responses.is_empty()
    } {}
    running.stop().await.unwrap();
    let mut expected = vec![(5, 9, 1)];
    for is_first in [true, false] {
        let running = start(1, &dir, SETTINGS).await;
        let partitions = &node(&running).replicas.partitions;
        until("the node leads again", || partitions.led(topic, PartitionIndex(0)).is_ok()).await;
        if is_first {
            produce(&running, 5).await;
        }
        let mut worker = Worker::new(&running, topic, "a").await;
        assert_eq!(worker.fetch(500, &[]).await, expected);
        worker.fetch(0, &if is_first { vec![(5, 6, RELEASE), (7, 9, ACCEPT)] } else { vec![] }).await;
        expected = vec![(5, 6, 2)];
        running.stop().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sessions_are_limited_and_a_replaced_one_gets_no_records() {
    let dir = tempfile::tempdir().unwrap();
    let limits = [("group.share.max.size", "1"), ("group.share.max.share.sessions", "1")];
    let running = start(1, &dir, &[SETTINGS, &limits].concat()).await;
    let topic = create_queue(&running, &[EARLIEST]).await;
    let mut old = Worker::new(&running, topic, "a").await;
    old.park(&running).await;
    let mut other = Worker::new(&running, topic, "b").await;
    other.request.max_wait_ms = 1;
    other.send(500, &[]).await;
    assert_eq!(other.response().await.error_code, ErrorCode::ShareSessionLimitReached.code());
    let mut new = Worker::new(&running, topic, "a").await;
    new.send(500, &[]).await;
    assert_eq!(old.records().await, []);
    drop(old);
    produce(&running, 1).await;
    assert_eq!(new.records().await, [(0, 0, 1)]);
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_parked_fetch_learns_that_its_topic_is_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, SETTINGS).await;
    let topic = create_queue(&running, &[EARLIEST]).await;
    produce(&running, 1).await;
    let mut worker = Worker::new(&running, topic, "a").await;
    worker.fetch(500, &[]).await;
    worker.park(&running).await;
    let delete = kafka_protocol::messages::DeleteTopicsRequest::default().with_topic_names(vec![text(TOPIC).into()]);
    send(running.addresses()[0], 5, delete).await;
    let error = worker.response().await.responses[0].partitions[0].error_code;
    assert_eq!(error, ErrorCode::UnknownTopicOrPartition.code());
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_names_the_leader() {
    let pair = Pair::start("1").await;
    pair.publish_to_follower().await;
    let mut worker = Worker::new(&pair.follower, pair.topic, "a").await;
    worker.send(500, &[]).await;
    let response = worker.response().await;
    let partition = &response.responses[0].partitions[0];
    assert_eq!(partition.error_code, ErrorCode::NotLeaderOrFollower.code());
    assert_eq!((partition.current_leader.leader_id, response.node_endpoints[0].node_id), (NodeId(1), NodeId(1)));
    assert_eq!(response.node_endpoints[0].port, i32::from(pair.leader.addresses()[0].port()));
    pair.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_over_its_quota_gets_its_records_and_a_throttle_time() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, SETTINGS).await;
    let topic = create_queue(&running, &[EARLIEST]).await;
    produce(&running, 1000).await;
    let entity = EntityData::default().with_entity_type(text("client-id")).with_entity_name(None);
    let quota = OpData::default().with_key(text("consumer_byte_rate")).with_value(100.0);
    let entries = vec![EntryData::default().with_entity(vec![entity]).with_ops(vec![quota])];
    let version = node(&running).quotas.version();
    send(running.addresses()[0], 1, AlterClientQuotasRequest::default().with_entries(entries)).await;
    until("the quota applies", || node(&running).quotas.version() > version).await;
    let mut worker = Worker::new(&running, topic, "a").await;
    worker.send(500, &[]).await;
    let response = worker.response().await;
    assert!(response.throttle_time_ms > 0, "the fetch should be throttled");
    assert_eq!(response.responses[0].partitions[0].acquired_records[0].last_offset, Offset(999));
    drop(worker);
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn altered_offsets_apply_although_a_former_member_still_has_its_session() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, SETTINGS).await;
    let topic = create_queue(&running, &[EARLIEST]).await;
    produce(&running, 3).await;
    let mut former = Worker::new(&running, topic, "a").await;
    former.fetch(500, &[]).await;
    former.fetch(0, &[(0, 2, ACCEPT)]).await;
    let partitions = vec![AlterShareGroupOffsetsRequestPartition { start_offset: Offset(1), ..Default::default() }];
    let topics =
        vec![AlterShareGroupOffsetsRequestTopic { topic_name: TOPIC.into(), partitions, ..Default::default() }];
    let alter = AlterShareGroupOffsetsRequest { group_id: GROUP.to_owned(), topics, ..Default::default() };
    assert_eq!(send(running.addresses()[0], 0, alter).await.error_code, 0);
    assert_eq!(Worker::new(&running, topic, "b").await.fetch(500, &[]).await, [(1, 2, 1)]);
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_of_many_unknown_partitions_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, SETTINGS).await;
    let mut worker = Worker::new(&running, TopicId::from_bytes([7; 16]), "a").await;
    let partition = |index| FetchPartition { partition_index: PartitionIndex(index), ..Default::default() };
    (worker.request.topics[0].partitions, worker.request.max_wait_ms) = ((0..=1000).map(partition).collect(), 1);
    for expected in [ErrorCode::ShareSessionLimitReached, ErrorCode::ShareSessionNotFound] {
        worker.send(500, &[]).await;
        assert_eq!(worker.response().await.error_code, expected.code());
    }
    running.stop().await.unwrap();
}
