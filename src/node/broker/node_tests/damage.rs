//! Tests of damaged records and fatal failures. A fetch fails if it reads damaged records, but other requests still
//! work. The node stops if an essential task panics, if the metadata log directory fails, or if all log directories
//! fail. It also stops if it cannot report a failed directory to the controller.

use std::os::unix::fs::FileExt;

use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{CreateTopicsRequest, FetchRequest, ListOffsetsRequest, MetadataRequest};

use super::*;

const FETCH: i16 = 12;

impl Pair {
    /// Fetches from the leader as a consumer. Returns the error and the size of the records.
    async fn consume(&self, index: i32, from: i64) -> (ErrorCode, usize) {
        let partition = FetchPartition::default()
            .with_partition(index)
            .with_fetch_offset(from)
            .with_current_leader_epoch(-1)
            .with_last_fetched_epoch(-1)
            .with_partition_max_bytes(1 << 20);
        let topic =
            FetchTopic::default().with_topic(StrBytes::from_static_str(TOPIC).into()).with_partitions(vec![partition]);
        let request = FetchRequest::default()
            .with_replica_id((-1).into())
            .with_max_wait_ms(0)
            .with_max_bytes(1 << 20)
            .with_topics(vec![topic]);
        let response = send(self.leader.addresses()[0], FETCH, request).await;
        let partition = &response.responses[0].partitions[0];
        (ErrorCode::from_code(partition.error_code).unwrap(), partition.records.as_ref().map_or(0, Bytes::len))
    }

    async fn offset_at(&self, index: i32, time: i64) -> (ErrorCode, i64) {
        let partition = ListOffsetsPartition::default()
            .with_partition_index(index)
            .with_timestamp(time)
            .with_current_leader_epoch(-1);
        let topic = ListOffsetsTopic::default()
            .with_name(StrBytes::from_static_str(TOPIC).into())
            .with_partitions(vec![partition]);
        let request = ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(vec![topic]);
        let response = send(self.leader.addresses()[0], 7, request).await;
        let partition = &response.topics[0].partitions[0];
        (ErrorCode::from_code(partition.error_code).unwrap(), partition.offset)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fetch_of_damaged_records_fails_until_they_are_repaired_and_everything_else_works() {
    let pair = Pair::start("1").await;
    until("the follower leaves the ISR", || pair.isr() == [1]).await;
    for index in [0, 1] {
        for offset in 0..5 {
            assert_eq!(pair.produce_to(index, b"value", 1, 10_000).await, (ErrorCode::None, offset));
        }
    }
    // Overwrite the magic byte of the third batch; all batches have the same size.
    let log = pair.replica(&pair.leader).log();
    let path = log.dir().join("00000000000000000000.log");
    let file = std::fs::File::options().write(true).open(path).unwrap();
    file.write_all_at(&[0xff], log.size() / 5 * 2 + 16).unwrap();

    assert_eq!(pair.consume(0, 3).await, (ErrorCode::KafkaStorageError, 0));
    assert_eq!(
        pair.offset_at(0, 1 << 40).await.0,
        ErrorCode::None,
        "a lookup beyond the latest timestamp should succeed, because it reads no records"
    );
    assert_eq!(pair.offset_at(0, 1).await, (ErrorCode::None, 0));
    let (error, bytes) = pair.consume(1, 3).await;
    assert!(error == ErrorCode::None && bytes > 0, "{error:?}");
    assert_eq!(pair.produce_to(0, b"value", 1, 10_000).await, (ErrorCode::None, 5));
    assert_eq!(pair.produce_to(1, b"value", 1, 10_000).await, (ErrorCode::None, 5));
    assert!(!node(&pair.leader).replicas.logs.has_offline());

    pair.send_heartbeat().await;
    pair.publish_to_follower().await;
    let end = |index| {
        node(&pair.follower)
            .replicas
            .partitions
            .get(pair.topic, PartitionIndex(index))
            .map_or(0, |it| it.log().end_offset().0)
    };
    until("the undamaged partition is copied completely", || end(1) == 6).await;
    until("the damaged partition is repaired and copied", || end(0) == 6).await;
    assert_eq!(pair.consume(0, 3).await.0, ErrorCode::None);
    assert!(!node(&pair.follower).replicas.logs.has_offline());
    pair.stop().await;
}

/// Starts a node with two log directories, the first of which has the metadata log.
async fn with_two_directories() -> (Running, [tempfile::TempDir; 2]) {
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let both = dirs.iter().map(|dir| dir.path().display().to_string()).collect::<Vec<_>>().join(",");
    (start(1, &dirs[0], &[("log.dirs", &both)]).await, dirs)
}

/// Returns the failure that stopped the node, or `None` while it runs.
async fn failure(running: &Running) -> Option<String> {
    tokio::select! {
        biased;
        reason = running.failed() => Some(reason),
        () = std::future::ready(()) => None,
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_stops_when_all_log_directories_or_the_metadata_log_have_failed() {
    let dir = tempfile::tempdir().unwrap();
    let single_dir_node = start(1, &dir, &[]).await;
    node(&single_dir_node).replicas.logs.dirs().next().unwrap().fail("no space left");
    let reason = failure(&single_dir_node).await.expect("the node should stop");
    assert!(reason.contains("log director") && reason.contains("no space left"), "{reason}");

    let (running, _dirs) = with_two_directories().await;
    let dirs: Vec<_> = node(&running).replicas.logs.dirs().cloned().collect();
    dirs[1].fail("no space left");
    assert_eq!(failure(&running).await, None, "the node should keep running with one directory");
    dirs[0].fail("no such device");
    let reason = failure(&running).await.expect("the node should stop");
    assert!(reason.contains("log directories have failed"), "{reason}");

    let (running, _dirs) = with_two_directories().await;
    node(&running).replicas.logs.dirs().next().unwrap().fail("no such device");
    let reason = failure(&running).await.expect("the node should stop");
    assert!(reason.contains("metadata log") && reason.contains("no such device"), "{reason}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_panic_in_an_essential_task_stops_the_node() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, &[]).await;
    assert_eq!(failure(&running).await, None);
    running.tasks.spawn("planted", async { panic!("a bug") });
    let reason = host::task::timeout(Duration::from_secs(60), running.failed()).await.expect("the node should stop");
    assert_eq!(reason, "the task \"planted\" panicked: a bug");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicas_in_a_failed_directory_are_listed_as_offline() {
    let (running, _dirs) = with_two_directories().await;
    let (node, address) = (node(&running), running.addresses()[0]);
    let topic = CreatableTopic::default().with_name(StrBytes::from_static_str(TOPIC).into());
    let topics = vec![topic.with_num_partitions(2).with_replication_factor(1)];
    assert_eq!(send(address, 7, CreateTopicsRequest::default().with_topics(topics)).await.topics[0].error_code, 0);
    let dir = node.replicas.logs.dirs().nth(1).unwrap();
    let is_in_dir = |index: i32| {
        let published = node.published();
        published.image.partition(TOPIC, PartitionIndex(index)).unwrap().directory(NodeId(1)) == Some(dir.id())
    };
    until("a replica is assigned to the directory", || is_in_dir(0) || is_in_dir(1)).await;
    let expected = [is_in_dir(0), is_in_dir(1)];
    dir.fail("no such device");
    let is_reported = || node.published().image.brokers.values().all(|broker| broker.log_dirs.len() == 1);
    until("the failure is in the metadata", is_reported).await;
    let response = send(address, 12, MetadataRequest::default().with_topics(None)).await;
    let offline: Vec<bool> = response.topics[0].partitions.iter().map(|it| !it.offline_replicas.is_empty()).collect();
    assert_eq!(offline, expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_stops_if_it_cannot_report_a_failed_directory() {
    let (first, second) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let dirs = format!("{},{}", first.path().display(), second.path().display());
    let running = start(1, &first, &[("log.dirs", &dirs), ("log.dir.failure.timeout.ms", "1")]).await;
    // Set a wrong broker epoch, so that the controller rejects the heartbeats that report the failure.
    node(&running).metadata.set_epoch(BrokerEpoch(1 << 40));
    node(&running).replicas.logs.dirs().nth(1).unwrap().fail("no such device");
    broker(&running).lifecycle.wake();
    let reason = host::task::timeout(Duration::from_secs(20), running.failed()).await.expect("the node should stop");
    assert!(reason.contains("log.dir.failure.timeout.ms"), "{reason}");
}
