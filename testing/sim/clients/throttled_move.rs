//! Moves a topic under a throttle, in a healthy cluster, and checks that no write with acks=all waits for the throttle.

use std::time::Duration;

use client::protocol::{string, topic_name};
use host::clock::monotonic;
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponsePartition;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, BrokerId, CreateTopicsRequest, MetadataRequest, ProduceRequest,
};
use model::batch::{BatchBuilder, BatchSettings};

use super::session::{To, first_error};
use super::{Client, admin};
use crate::dice::Draw;
use crate::rare::Rare;

const TOPIC: &str = "moved";
const PARTITIONS: i32 = 3;
/// How long the throttle lasts.
const THROTTLED_MS: u64 = 25_000;
/// The longest time that a write may take. It covers a change of leader, and the rare delays of networks and disks. A
/// used-up quota is free again after about eleven seconds.
const LIMIT_MS: u64 = 5_000;

pub async fn run(mut client: Client) {
    client.session.timeout_ms = 2 * LIMIT_MS;
    let brokers = client.dice.some(3, &client.all.shape.brokers);
    let [leader, follower, newcomer] = [0, 1, 2].map(|at| BrokerId(brokers[at]));
    create(&mut client, &[leader, follower]).await;
    // The backlogs differ, so that one move ends while the others use up the quota.
    for partition in 0..PARTITIONS {
        for _ in 0..=4 * partition {
            write(&mut client, partition, 2_000).await;
        }
    }
    admin::throttle(&mut client, TOPIC).await;
    let target = client.dice.pick(&[[leader, newcomer], [follower, newcomer], [newcomer, leader]]);
    move_to(&mut client, &target).await;

    let began = monotonic();
    while began.elapsed_ms() < THROTTLED_MS {
        for partition in 0..PARTITIONS {
            let sent = monotonic();
            write(&mut client, partition, 10).await;
            if sent.elapsed_ms() > LIMIT_MS {
                let evidence = format!("a write to {TOPIC}-{partition} takes {} ms", sent.elapsed_ms());
                return client.violate("a write waits for a throttle", evidence);
            }
        }
        client.pause(600).await;
    }
    let partitions = describe(&mut client).await.unwrap_or_default();
    let moving = partitions.iter().filter(|it| it.replica_nodes.len() > target.len()).count();
    if 0 < moving && moving < partitions.len() {
        client.all.journal.count(Rare::ThrottledMoveEnds);
    }
    admin::end_throttle(&mut client).await;
}

/// Creates the topic with a minimum ISR of 1, so that no write depends on a replica that is catching up.
async fn create(client: &mut Client, replicas: &[BrokerId]) {
    let assignment = CreatableReplicaAssignment::default().with_broker_ids(replicas.to_vec());
    let min_isr =
        CreatableTopicConfig::default().with_name(string("min.insync.replicas")).with_value(Some(string("1")));
    let topic = CreatableTopic::default()
        .with_name(topic_name(TOPIC))
        .with_num_partitions(-1)
        .with_replication_factor(-1)
        .with_assignments((0..PARTITIONS).map(|index| assignment.clone().with_partition_index(index)).collect())
        .with_configs(vec![min_isr]);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(5_000);
    let created = client.call(&To::AnyBroker, 7, &request, |it| first_error(it.topics.iter().map(|it| it.error_code)));
    let reply = created.await;
    if reply.code != 0 && !reply.is_retry {
        client.unexpected("CreateTopics", reply.code);
    }
}

async fn move_to(client: &mut Client, replicas: &[BrokerId]) {
    client.tell(format_args!("moves {TOPIC} to {replicas:?}"));
    let partition = ReassignablePartition::default().with_replicas(Some(replicas.to_vec()));
    let partitions = (0..PARTITIONS).map(|index| partition.clone().with_partition_index(index)).collect();
    let topic = ReassignableTopic::default().with_name(topic_name(TOPIC)).with_partitions(partitions);
    let request = AlterPartitionReassignmentsRequest::default().with_timeout_ms(5_000).with_topics(vec![topic]);
    let code = client.call(&To::AnyBroker, 0, &request, |it| it.error_code).await.code;
    if code != 0 {
        client.unexpected("AlterPartitionReassignments", code);
    }
}

async fn describe(client: &mut Client) -> Option<Vec<MetadataResponsePartition>> {
    let topic = MetadataRequestTopic::default().with_name(Some(topic_name(TOPIC)));
    let request = MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(false);
    let node = client.route(&To::AnyBroker).await.node;
    Some(client.ask(node, 12, &request).await?.topics.pop()?.partitions)
}

/// Sends a record with a value of this size, until it is acknowledged.
async fn write(client: &mut Client, partition: i32, bytes: usize) {
    let mut builder = BatchBuilder::new(BatchSettings::default());
    builder.append(None, Some(&vec![0; bytes]), &[], host::clock::now());
    let data = PartitionProduceData::default().with_index(partition).with_records(builder.build().ok());
    let topic = TopicProduceData::default().with_name(topic_name(TOPIC)).with_partition_data(vec![data]);
    let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(30_000).with_topic_data(vec![topic]);
    while send_to_leader(client, partition, &request).await != Some(0) {
        host::task::sleep(Duration::from_millis(100)).await;
    }
}

/// Returns the error code, or `None` if there is no leader or no response.
async fn send_to_leader(client: &mut Client, partition: i32, request: &ProduceRequest) -> Option<i16> {
    let partitions = describe(client).await?;
    let leader = partitions.iter().find(|it| it.partition_index == partition)?.leader_id.0;
    if leader < 0 {
        return None;
    }
    let mut response = client.ask(leader, 12, request).await?;
    Some(response.responses.pop()?.partition_responses.pop()?.error_code)
}
