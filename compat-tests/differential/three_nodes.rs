//! Clusters of three nodes: replica placement, reassignment and leader election, and the responses of leaders,
//! followers and brokers without a replica.

use anyhow::{Context, Result};
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::create_partitions_request::{CreatePartitionsAssignment, CreatePartitionsTopic};
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::describe_topic_partitions_request::TopicRequest;
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, BrokerId, CreatePartitionsRequest, DeleteRecordsRequest,
    DescribeClusterRequest, DescribeGroupsRequest, DescribeTopicPartitionsRequest, ElectLeadersRequest,
    FindCoordinatorRequest, HeartbeatRequest, ListPartitionReassignmentsRequest, MetadataRequest, OffsetFetchRequest,
    OffsetForLeaderEpochRequest,
};

use super::batches::draft;
use super::client::{Client, Step};
use super::quorums;
use super::requests::{assigned, create, fetch, fetch_partition, list_offsets, name, produce, s, topic, topic_with};
use crate::kit::Cluster;
use crate::kit::cluster::IDS;
use crate::raw::admin::group;

/// The id of a broker that does not exist.
const UNKNOWN_BROKER: i32 = 4711;

pub fn run(mut cluster: Cluster) -> Result<Vec<Step>> {
    let [a, b, c] = IDS;
    let mut client = Client::in_cluster(&cluster, a)?;
    let client = &mut client;
    client.start_part("three");
    client.create(&[
        assigned("r3", &[(0, &[a, b, c]), (1, &[b, c, a]), (2, &[c, a, b])]),
        assigned("r1", &[(0, &[a]), (1, &[b]), (2, &[c])]),
        assigned("__consumer_offsets", &[(0, &[a, b, c]), (1, &[b, c, a]), (2, &[c, a, b]), (3, &[a, c, b])]),
    ])?;
    placement(client)?;
    for id in IDS {
        client.connect_to(cluster.broker(id)?)?;
        cluster_metadata(client, &format!("at {id}"))?;
        quorums::quorum(client, &format!("at {id}"))?;
    }
    client.connect_to(cluster.broker(a)?)?;
    client.send("to the leader", 9, &produce("r3", 0, draft(&[1, 2, 3]).bytes()?))?;
    for id in IDS {
        client.connect_to(cluster.broker(id)?)?;
        partition_requests(client, &format!("at {id}"))?;
        coordinator_requests(client, &format!("at {id}"))?;
    }
    quorums::features(client)?;
    reassignments(client)?;
    elections(client)?;

    // Kill the third node, and repeat the metadata, placement, reassignment and election requests without it.
    client.connect_to(cluster.broker(a)?)?;
    cluster.kill(c)?;
    cluster.wait_for_brokers()?;
    for id in [a, b] {
        client.connect_to(cluster.broker(id)?)?;
        cluster_metadata(client, &format!("at {id}, {c} is down"))?;
        client.create(&[topic_with(&format!("meanwhile-{id}"), 2, &[]).with_replication_factor(2)])?;
    }
    without_a_leader(client)?;
    placement(client)?;
    reassignments(client)?;
    elections(client)?;
    cluster.start_again(c)?;
    client.connect_to(cluster.broker(c)?)?;
    client.send(
        "ongoing reassignments at the end",
        0,
        &ListPartitionReassignmentsRequest::default().with_topics(None),
    )?;
    Ok(client.take_steps())
}

/// Produce and Fetch for `r1-2`, whose only replica is down, in versions that can hint at a leader (KIP-951).
fn without_a_leader(client: &mut Client) -> Result<()> {
    client.send("without a leader", 10, &produce("r1", 2, draft(&[1]).bytes()?))?;
    let mut request = fetch("", vec![fetch_partition(2, 0)]);
    for topic in &mut request.topics {
        topic.topic_id = client.id("r1")?;
    }
    client.send("without a leader", 16, &request)?;
    Ok(())
}

/// CreateTopics and CreatePartitions with replica assignments.
fn placement(client: &mut Client) -> Result<()> {
    let [a, b, c] = IDS;
    for (label, requested) in [
        ("to all three brokers", assigned("new", &[(0, &[a, b, c])])),
        ("to an unknown broker", assigned("new", &[(0, &[a, UNKNOWN_BROKER])])),
        ("to a negative broker id", assigned("new", &[(0, &[-1])])),
        ("twice to one broker", assigned("new", &[(0, &[a, a])])),
        ("to no broker", assigned("new", &[(0, &[])])),
        ("without partition 0", assigned("new", &[(1, &[a])])),
        ("with two replication factors", assigned("new", &[(0, &[a, b]), (1, &[a])])),
        ("only to the third broker", assigned("new", &[(0, &[c])])),
        ("to the third and first brokers", assigned("new", &[(0, &[c, a])])),
        ("four replicas on three brokers", topic("new", 1).with_replication_factor(4)),
        ("three replicas on three brokers", topic("new", 2).with_replication_factor(3)),
        ("default partitions and replication factor", topic("new", -1).with_replication_factor(-1)),
        ("replication factor 0", topic("new", 1).with_replication_factor(0)),
        ("min.insync.replicas above the replication factor", topic_with("new", 1, &[("min.insync.replicas", "4")])),
    ] {
        for v in [2, 5, 7] {
            client.send(label, v, &create(std::slice::from_ref(&requested)).with_validate_only(true))?;
        }
    }
    let to = |replicas: &[i32]| {
        CreatePartitionsAssignment::default().with_broker_ids(replicas.iter().copied().map(BrokerId).collect())
    };
    for (label, topic, count, assignments) in [
        ("without assignments", "r3", 5, None),
        ("one assigned partition", "r3", 4, Some(vec![to(&[b, a, c])])),
        ("two assigned partitions", "r3", 5, Some(vec![to(&[b, a, c]), to(&[c, a, b])])),
        ("one assignment for two partitions", "r3", 5, Some(vec![to(&[b, a, c])])),
        ("too few replicas", "r3", 4, Some(vec![to(&[b, a])])),
        ("to an unknown broker", "r3", 4, Some(vec![to(&[b, a, UNKNOWN_BROKER])])),
        ("twice to one broker", "r3", 4, Some(vec![to(&[b, a, a])])),
        ("to no broker", "r3", 4, Some(vec![to(&[])])),
        ("only to the third broker", "r1", 4, Some(vec![to(&[c])])),
        ("a lower partition count", "r3", 2, None),
        ("the same partition count", "r3", 3, Some(vec![])),
    ] {
        let topic = CreatePartitionsTopic::default().with_name(name(topic)).with_count(count);
        let request = CreatePartitionsRequest::default()
            .with_topics(vec![topic.with_assignments(assignments)])
            .with_timeout_ms(10_000)
            .with_validate_only(true);
        client.send(label, 3, &request)?;
    }
    Ok(())
}

/// Metadata, DescribeCluster and DescribeTopicPartitions, which every broker serves.
fn cluster_metadata(client: &mut Client, at: &str) -> Result<()> {
    for v in [1, 4, 7, 9, 12, 13] {
        let requested = ["r1", "r3"].map(|it| MetadataRequestTopic::default().with_name(Some(name(it))));
        let request =
            MetadataRequest::default().with_topics(Some(requested.to_vec())).with_allow_auto_topic_creation(v < 4);
        client.send_sorted(at, v, &request, |response| {
            response.brokers.sort_by_key(|it| it.node_id);
            // Mask the controller id, which can be any running broker.
            response.controller_id = BrokerId(response.controller_id.0.signum());
            for partition in response.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
                partition.isr_nodes.sort();
            }
        })?;
    }
    for v in 0..=2 {
        for (endpoint_type, fenced) in [(1, false), (1, true), (2, false)] {
            let request = DescribeClusterRequest::default()
                .with_endpoint_type(endpoint_type)
                .with_include_fenced_brokers(fenced && v > 1);
            client.send_sorted(
                &format!("{at} endpoints {endpoint_type}, fenced {fenced}"),
                v,
                &request,
                |response| {
                    response.brokers.sort_by_key(|it| it.broker_id);
                    response.controller_id = BrokerId(response.controller_id.0.signum());
                },
            )?;
        }
    }
    let topics = ["r1", "r3"].map(|it| TopicRequest::default().with_name(name(it))).to_vec();
    let request = DescribeTopicPartitionsRequest::default()
        .with_topics(topics)
        .with_response_partition_limit(100)
        .with_cursor(None);
    client.send_sorted(at, 0, &request, |response| {
        for partition in response.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            partition.isr_nodes.sort();
        }
    })?;
    Ok(())
}

/// Sends partition requests to the connected broker. Depending on the partition, that broker is the leader, a follower,
/// or not a replica.
fn partition_requests(client: &mut Client, at: &str) -> Result<()> {
    let (r1, r3) = (client.id("r1")?, client.id("r3")?);
    for v in 3..=13 {
        for partition in [0, 1] {
            let mut request = produce("r1", partition, draft(&[1]).bytes()?);
            for topic in request.topic_data.iter_mut().filter(|_| v > 12) {
                (topic.name, topic.topic_id) = (name(""), r1);
            }
            client.send(&format!("{at} r1-{partition}"), v, &request)?;
        }
    }
    for (topic, id) in [("r1", r1), ("r3", r3)] {
        for partition in 0..3 {
            for epoch in [-1, 0, 5] {
                let part = fetch_partition(partition, 0).with_current_leader_epoch(epoch);
                let label = format!("{at} {topic}-{partition} epoch {epoch}");
                // For the replicated topic, fetch an out-of-range offset: a follower learns the high watermark with a
                // delay, so its response for an offset in range would depend on timing.
                let part = if topic == "r1" { part } else { part.with_fetch_offset(1 << 40) };
                for v in [9, 11, 12, 13, 16, 17, 18] {
                    let mut request = fetch(topic, vec![part.clone()]);
                    for topic in request.topics.iter_mut().filter(|_| v > 12) {
                        (topic.topic, topic.topic_id) = (name(""), id);
                    }
                    client.send_sorted(&label, v, &request, |response| {
                        for part in response.responses.iter_mut().flat_map(|topic| &mut topic.partitions) {
                            part.records = None;
                            // Mask the offsets, which depend on the number of earlier requests.
                            part.high_watermark = part.high_watermark.signum();
                            part.last_stable_offset = part.last_stable_offset.signum();
                        }
                    })?;
                }
                for v in [1, 4, 7, 10] {
                    let mut request = list_offsets(topic, &[(partition, -2)]);
                    request.topics.iter_mut().flat_map(|it| &mut it.partitions).for_each(|it| {
                        it.current_leader_epoch = if v < 4 { -1 } else { epoch };
                    });
                    client.send(&label, v, &request)?;
                }
                for v in 2..=4 {
                    let part = OffsetForLeaderPartition::default()
                        .with_partition(partition)
                        .with_current_leader_epoch(epoch)
                        .with_leader_epoch(0);
                    let topic = OffsetForLeaderTopic::default().with_topic(name(topic)).with_partitions(vec![part]);
                    let request = OffsetForLeaderEpochRequest::default().with_topics(vec![topic]);
                    client.send_sorted(&label, v, &request, |response| {
                        for part in response.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
                            part.end_offset = part.end_offset.signum();
                        }
                    })?;
                }
            }
            let part = DeleteRecordsPartition::default().with_partition_index(partition).with_offset(0);
            let requested = DeleteRecordsTopic::default().with_name(name(topic)).with_partitions(vec![part]);
            let request = DeleteRecordsRequest::default().with_topics(vec![requested]).with_timeout_ms(10_000);
            client.send(&format!("{at} {topic}-{partition}"), 2, &request)?;
        }
    }
    Ok(())
}

/// FindCoordinator, which every broker serves, and requests that only the coordinator serves.
fn coordinator_requests(client: &mut Client, at: &str) -> Result<()> {
    let keys = ["g-a", "g-b", "g-c", "g-d", "g-e"];
    for v in [0, 1, 3] {
        for key in keys {
            client.send(&format!("{at} {key}"), v, &FindCoordinatorRequest::default().with_key(s(key)))?;
        }
    }
    for v in [4, 6] {
        let request = FindCoordinatorRequest::default().with_coordinator_keys(keys.map(s).to_vec());
        client.send(at, v, &request)?;
    }
    for key in keys {
        // Wait until the coordinator has loaded its groups (error 14 is COORDINATOR_LOAD_IN_PROGRESS).
        let request = DescribeGroupsRequest::default().with_groups(vec![group(key)]);
        while client.call(5, &request)?.groups.first().context("no group in the response")?.error_code == 14 {
            crate::pause::short();
        }
        client.send(&format!("{at} {key}"), 5, &request)?;
        client.send(
            &format!("{at} {key}"),
            4,
            &HeartbeatRequest::default().with_group_id(group(key)).with_member_id(s("m")),
        )?;
        let requested = OffsetFetchRequestGroup::default().with_group_id(group(key)).with_topics(None);
        client.send(&format!("{at} {key}"), 9, &OffsetFetchRequest::default().with_groups(vec![requested]))?;
    }
    Ok(())
}

/// AlterPartitionReassignments and ListPartitionReassignments.
fn reassignments(client: &mut Client) -> Result<()> {
    let [a, b, c] = IDS;
    let to = |index: i32, replicas: Option<&[i32]>| {
        let replicas = replicas.map(|ids| ids.iter().copied().map(BrokerId).collect());
        ReassignablePartition::default().with_partition_index(index).with_replicas(replicas)
    };
    for v in 0..=1 {
        for is_allowed in if v == 0 { &[true][..] } else { &[true, false] } {
            for (label, partition) in [
                ("in another order", to(0, Some(&[b, a, c]))),
                ("back to the original order", to(0, Some(&[a, b, c]))),
                ("to an unknown broker", to(1, Some(&[b, UNKNOWN_BROKER]))),
                ("to a negative broker id", to(1, Some(&[b, -1]))),
                ("twice to one broker", to(1, Some(&[b, c, b]))),
                ("to no broker", to(1, Some(&[]))),
                ("nothing to cancel", to(2, None)),
                ("no such partition", to(9, Some(&[a]))),
            ] {
                let topic = ReassignableTopic::default().with_name(name("r3")).with_partitions(vec![partition]);
                let request = AlterPartitionReassignmentsRequest::default()
                    .with_topics(vec![topic])
                    .with_timeout_ms(10_000)
                    .with_allow_replication_factor_change(*is_allowed);
                client.send(&format!("{label}, allow replication factor change {is_allowed}"), v, &request)?;
            }
        }
    }
    client.send("ongoing reassignments", 0, &ListPartitionReassignmentsRequest::default().with_topics(None))?;
    client.settle()
}

fn elections(client: &mut Client) -> Result<()> {
    let partitions_of = |topic: &str, indexes: &[i32]| {
        TopicPartitions::default().with_topic(name(topic)).with_partitions(indexes.to_vec())
    };
    for election_type in [0, 1] {
        for (label, requested) in [
            ("one partition", Some(vec![partitions_of("r3", &[0])])),
            ("all partitions of an unreplicated topic", Some(vec![partitions_of("r1", &[0, 1, 2])])),
            ("no such partition", Some(vec![partitions_of("r3", &[9])])),
        ] {
            let request = ElectLeadersRequest::default()
                .with_election_type(election_type)
                .with_topic_partitions(requested)
                .with_timeout_ms(5_000);
            client.send_sorted(&format!("election type {election_type} {label}"), 2, &request, |response| {
                response.replica_election_results.sort_by(|a, b| a.topic.cmp(&b.topic));
                for topic in &mut response.replica_election_results {
                    topic.partition_result.sort_by_key(|it| it.partition_id);
                }
            })?;
        }
    }
    client.settle()
}
