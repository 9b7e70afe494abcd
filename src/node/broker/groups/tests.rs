//! Group coordinators on a running broker: loading, deleted topics, timeouts, and config changes.

use std::net::SocketAddr;
use std::sync::Arc;

use coordinator_runtime::CoordinatorShard;
use groups::{CommitPartition, CommitTopic, FetchTopic, OffsetCommit, OffsetFetch, Request, Response};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::{CreateTopicsRequest, DeleteTopicsRequest, OffsetFetchRequest, SyncGroupRequest};
use kafka_protocol::protocol::StrBytes;
use machine::Call;
use model::{ErrorCode, LeaderEpoch, NodeId, Offset, PartitionEpoch, PartitionIndex, Uuid};
use replication::leader::PartitionLeadership;
use replication::validate::Rules;

use crate::node::Node;
use crate::node_tests::{node, send, start};

const TOPIC: &str = "created-twice";
const GROUP: &str = "g";

/// Creates the test topic and the offsets topic, each with one partition.
async fn create_topics(address: SocketAddr) {
    for name in [TOPIC, crate::groups::GroupShard::TOPIC] {
        let topic = CreatableTopic::default().with_name(StrBytes::from_static_str(name).into());
        let topic = topic.with_num_partitions(1).with_replication_factor(1);
        let created = send(address, 7, CreateTopicsRequest::default().with_topics(vec![topic])).await;
        assert_eq!(created.topics[0].error_code, 0);
    }
}

/// Sends a request to the group's coordinator, retrying until the coordinator has loaded.
async fn ask<C: Call<Request, Response> + Clone>(node: &Arc<Node>, request: C) -> Result<C::Reply, ErrorCode> {
    loop {
        match coordinator_runtime::coordinator_result(node.groups.send(GROUP, request.clone())).await {
            Err(ErrorCode::CoordinatorLoadInProgress | ErrorCode::NotCoordinator) => host::task::yield_now().await,
            result => return result,
        }
    }
}

async fn commit(node: &Arc<Node>) -> Result<(), ErrorCode> {
    let (index, offset, leader_epoch) = (PartitionIndex(0), Offset(5), LeaderEpoch::NONE);
    let partitions = vec![CommitPartition { index, offset, leader_epoch, metadata: None }];
    let topics = vec![CommitTopic { name: TOPIC.into(), id: node.metadata.topic_id(TOPIC).unwrap(), partitions }];
    let (group, member) = (GROUP.to_owned(), String::new());
    let (instance, generation, knows_epochs, retention_ms) = (None, -1, true, None);
    let commit =
        OffsetCommit { group, member, instance, generation, knows_epochs, retention_ms, is_copy: false, topics };
    assert_eq!(ask(node, commit).await?, Ok(vec![]));
    Ok(())
}

/// Returns the committed offset; -1 for none.
async fn committed(node: &Arc<Node>) -> i64 {
    let topics = vec![FetchTopic { name: TOPIC.into(), id: Uuid::ZERO, partitions: vec![PartitionIndex(0)] }];
    let (group, topics) = (GROUP.to_owned(), Some(topics));
    let fetch = OffsetFetch { group, member: None, member_epoch: -1, topics, require_stable: false };
    match ask(node, fetch).await {
        Ok(Ok(fetched)) => fetched[0].partitions[0].offset.0,
        other => panic!("unexpected OffsetFetch result: {other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleting_a_topic_while_the_coordinator_loads_deletes_the_committed_offsets() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, &[]).await;
    let (node, address) = (node(&running).clone(), running.addresses()[0]);
    create_topics(address).await;
    assert_eq!(commit(&node).await, Ok(()));
    assert_eq!(committed(&node).await, 5);
    // Stop the coordinators. The next metadata update restarts them, so they are loading when the topic is deleted.
    node.groups.resign();
    let topic = DeleteTopicState::default().with_name(Some(StrBytes::from_static_str(TOPIC).into()));
    let deleted = send(address, 6, DeleteTopicsRequest::default().with_topics(vec![topic])).await;
    assert_eq!(deleted.responses[0].error_code, 0);
    assert_eq!(committed(&node).await, -1, "the offset should be deleted with its topic");
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_offset_fetch_that_times_out_returns_not_coordinator() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, &[("offsets.commit.timeout.ms", "50"), ("replica.lag.time.max.ms", "60000")]).await;
    let (node, address) = (node(&running).clone(), running.addresses()[0]);
    create_topics(address).await;
    assert_eq!(commit(&node).await, Ok(()));
    // Expand the ISR with a follower that never fetches, so that the next offset commit times out.
    let partition = node.groups.led_partition_of(GROUP).unwrap();
    let (leader_epoch, partition_epoch) = (partition.leader_epoch(), PartitionEpoch(100));
    let replicas = vec![NodeId(1), NodeId(2)];
    let leadership = PartitionLeadership {
        leader_epoch,
        partition_epoch,
        isr: replicas.clone(),
        replicas,
        newcomers: Vec::new(),
        directories: Vec::new(),
    };
    partition.become_leader(NodeId(1), leadership, 60_000).unwrap();
    assert_eq!(commit(&node).await, Err(ErrorCode::CoordinatorNotAvailable));
    let group = OffsetFetchRequestGroup::default().with_group_id(StrBytes::from_static_str(GROUP).into());
    let request = OffsetFetchRequest::default().with_groups(vec![group.with_topics(None)]).with_require_stable(true);
    let response = send(address, 9, request).await;
    assert_eq!(response.groups[0].error_code, ErrorCode::NotCoordinator.code());
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sync_group_makes_a_member_rejoin_while_the_coordinator_loads() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, &[]).await;
    let (node, address) = (node(&running).clone(), running.addresses()[0]);
    create_topics(address).await;
    // Restart the coordinator on a tokio runtime that never runs, so that it stays in the loading phase.
    let idle = tokio::runtime::Builder::new_current_thread().build().unwrap();
    {
        let (_entered, published) = (idle.enter(), node.published());
        node.groups.resign();
        node.groups.on_metadata(&node.replicas, &published.image, &published.image, None);
    }
    let request = SyncGroupRequest::default().with_group_id(StrBytes::from_static_str(GROUP).into());
    let response = send(address, 3, request).await;
    idle.shutdown_background();
    assert_eq!(response.error_code, ErrorCode::RebalanceInProgress.code());
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raising_max_message_bytes_of_the_offsets_topic_applies_to_a_running_coordinator() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, &[]).await;
    let (node, address) = (node(&running).clone(), running.addresses()[0]);
    create_topics(address).await;
    assert_eq!(committed(&node).await, -1);
    // Restart the coordinator with a limit that is too low for any commit.
    let (partition, published) = (node.groups.led_partition_of(GROUP).unwrap(), node.published());
    partition.rules.store(Arc::new(Rules { max_message_bytes: 10, ..Rules::default() }));
    node.groups.resign();
    node.groups.on_metadata(&node.replicas, &published.image, &published.image, None);
    assert_eq!(committed(&node).await, -1);
    partition.rules.store(Arc::new(Rules::default()));
    assert_eq!(commit(&node).await, Ok(()));
    running.stop().await.unwrap();
}
