//! Tests of the publisher, which applies metadata changes to the broker. They check that the publisher retries after
//! failures, and that a slow publisher does not delay the controller on the same node.

mod histories;

use std::sync::mpsc;
use std::time::Duration;

use controller::{CreateTopics, Event, NewTopic, Reply};
use kafka_protocol::messages::CreateTopicsRequest;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::protocol::StrBytes;
use model::{NodeId, PartitionIndex, TopicId, TopicPartition};
use storage::log::LogConfig;

use crate::Running;
use crate::node_tests::{node, quorum, send, start, until};

const TOPIC: &str = "again";

/// Asks the controller to create a topic with one partition. Does not wait for the broker to apply the change.
async fn create(on: &Running, id: TopicId) {
    let new = NewTopic {
        name: TOPIC.into(),
        id,
        partitions: -1,
        replication_factor: -1,
        assignments: vec![(0, vec![NodeId(1)])],
        configs: vec![],
        describable: false,
    };
    let event = Event::CreateTopics(CreateTopics { topics: vec![new], validate_only: false, seed: 1 });
    match quorum(on).submit(event).await.unwrap() {
        Reply::CreateTopics(Ok(results)) => assert!(results[0].result.is_ok(), "{results:?}"),
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn opening_a_log_is_retried_after_a_failure() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, &[]).await;
    let (node, partition) = (node(&running), TopicPartition::new(TOPIC, 0));
    // Create a log with the same name but another topic id, so that the new topic's log cannot be opened.
    node.replicas.logs.get_or_create(&partition, host::random::uuid(), None, &LogConfig::default()).unwrap();
    let id = host::random::uuid();
    create(&running, id).await;
    until("the metadata is published", || node.metadata.topic_id(TOPIC) == Some(id)).await;
    assert!(node.replicas.partitions.get(id, PartitionIndex(0)).is_none());
    assert!(node.replicas.logs.delete(&partition).unwrap());
    until("the broker leads the partition", || node.replicas.partitions.led(id, PartitionIndex(0)).is_ok()).await;
    assert_eq!(node.replicas.logs.get(&partition).unwrap().topic_id(), Some(id));
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_busy_broker_delays_responses_but_not_the_controllers_decisions() {
    let (first, second) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let dirs = format!("{},{}", first.path().display(), second.path().display());
    let running = start(1, &first, &[("log.dirs", &dirs)]).await;
    // Stall the publisher by holding the lock that it needs to assign a log directory to a new partition.
    let (release, released) = mpsc::channel::<()>();
    let (signal_held, held) = tokio::sync::oneshot::channel();
    let busy = node(&running).clone();
    let holder = std::thread::spawn(move || {
        let _guard = busy.replicas.assignments.pending.lock();
        signal_held.send(()).unwrap();
        let _ = released.recv();
    });
    held.await.unwrap();
    let topic = CreatableTopic::default()
        .with_name(StrBytes::from_static_str("asked-for").into())
        .with_num_partitions(1)
        .with_replication_factor(1);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000);
    let mut response = host::task::spawn(send(running.addresses()[0], 7, request));
    let decided = || quorum(&running).watch().borrow().image.topic("asked-for").is_some();
    until("the controller has created the first topic", decided).await;
    let id = host::random::uuid();
    tokio::time::timeout(Duration::from_secs(20), create(&running, id))
        .await
        .expect("the controller should create the topic without waiting for the broker");
    assert_eq!(node(&running).metadata.topic_id("asked-for"), None);
    let early = tokio::time::timeout(Duration::from_millis(200), &mut response).await;
    assert!(early.is_err(), "the response should wait until the broker has applied the change: {early:?}");
    release.send(()).unwrap();
    holder.join().unwrap();
    assert_eq!(response.await.unwrap().topics[0].error_code, 0);
    assert!(node(&running).replicas.partitions.led_by_name("asked-for", PartitionIndex(0)).is_ok());
    until("the second topic exists too", || node(&running).replicas.partitions.led(id, PartitionIndex(0)).is_ok())
        .await;
    running.stop().await.unwrap();
}
