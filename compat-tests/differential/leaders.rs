//! ElectLeaders, AlterPartitionReassignments, UnregisterBroker and UnregisterController on one node.

use anyhow::Result;
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, BrokerId, ElectLeadersRequest, ListPartitionReassignmentsRequest,
    UnregisterBrokerRequest,
};
use wire::messages::unregister_controller::UnregisterControllerRequest;

use super::client::Client;
use super::requests::{name, topic};

/// The id of the node.
const NODE: i32 = 7;
/// The id of a broker that does not exist.
const UNKNOWN_BROKER: i32 = 4711;

pub fn run(client: &mut Client) -> Result<()> {
    client.create(&[topic("el-a", 2), topic("el-b", 1)])?;
    elections(client)?;
    reassignments(client)?;
    for broker in [UNKNOWN_BROKER, -1, i32::MAX] {
        client.send(
            &format!("broker {broker}"),
            0,
            &UnregisterBrokerRequest::default().with_broker_id(BrokerId(broker)),
        )?;
    }
    for controller in [NODE, UNKNOWN_BROKER, -1] {
        let request = UnregisterControllerRequest { controller_id: controller.into(), ..Default::default() };
        client.send(&format!("controller {controller}"), 0, &request)?;
    }
    Ok(())
}

fn elections(client: &mut Client) -> Result<()> {
    let of = |topic: &str, indexes: &[i32]| {
        TopicPartitions::default().with_topic(name(topic)).with_partitions(indexes.to_vec())
    };
    for v in 0..=2 {
        for kind in if v == 0 { &[0][..] } else { &[0, 1, 2, -1] } {
            for (label, requested) in [
                ("all partitions", None),
                ("no topics", Some(vec![])),
                ("one partition", Some(vec![of("el-a", &[0])])),
                ("several partitions", Some(vec![of("el-a", &[1, 0]), of("el-b", &[0])])),
                ("no partitions", Some(vec![of("el-a", &[])])),
                ("unknown partitions", Some(vec![of("el-a", &[2, -1, 0])])),
                ("unknown topic", Some(vec![of("nobody", &[0])])),
                ("bad name", Some(vec![of("bad name", &[0])])),
                ("empty name", Some(vec![of("", &[0])])),
            ] {
                let request = ElectLeadersRequest::default()
                    .with_election_type(*kind)
                    .with_topic_partitions(requested)
                    .with_timeout_ms(5_000);
                client.send_sorted(&format!("election type {kind}, {label}"), v, &request, |response| {
                    response.replica_election_results.sort_by(|a, b| a.topic.cmp(&b.topic));
                    for topic in &mut response.replica_election_results {
                        topic.partition_result.sort_by_key(|it| it.partition_id);
                    }
                })?;
            }
        }
    }
    Ok(())
}

fn reassignments(client: &mut Client) -> Result<()> {
    let me = NODE;
    let to = |index: i32, replicas: Option<&[i32]>| {
        let replicas = replicas.map(|ids| ids.iter().copied().map(BrokerId).collect());
        ReassignablePartition::default().with_partition_index(index).with_replicas(replicas)
    };
    let of = |topic: &str, partitions: Vec<ReassignablePartition>| {
        ReassignableTopic::default().with_name(name(topic)).with_partitions(partitions)
    };
    for v in 0..=1 {
        for allow_change in if v == 0 { &[true][..] } else { &[true, false] } {
            for (label, topics) in [
                ("no topics", vec![]),
                ("no partitions", vec![of("el-a", vec![])]),
                ("cancelled without a reassignment", vec![of("el-a", vec![to(0, None)])]),
                ("to its current replicas", vec![of("el-a", vec![to(0, Some(&[me]))])]),
                ("to no broker", vec![of("el-a", vec![to(0, Some(&[]))])]),
                ("to an unknown broker", vec![of("el-a", vec![to(0, Some(&[UNKNOWN_BROKER]))])]),
                ("also to an unknown broker", vec![of("el-a", vec![to(0, Some(&[me, UNKNOWN_BROKER]))])]),
                ("twice to one broker", vec![of("el-a", vec![to(0, Some(&[me, me]))])]),
                ("to a negative broker id", vec![of("el-a", vec![to(0, Some(&[-1]))])]),
                ("unknown partition", vec![of("el-a", vec![to(7, Some(&[me])), to(-1, None)])]),
                ("unknown topic", vec![of("nobody", vec![to(0, Some(&[me]))])]),
                ("bad name", vec![of("bad name", vec![to(0, None)])]),
                ("empty name", vec![of("", vec![to(0, None)])]),
                ("one good, one bad", vec![of("el-a", vec![to(0, Some(&[me])), to(1, Some(&[UNKNOWN_BROKER]))])]),
            ] {
                let request = AlterPartitionReassignmentsRequest::default()
                    .with_topics(topics)
                    .with_timeout_ms(5_000)
                    .with_allow_replication_factor_change(*allow_change);
                client.send(&format!("{label}, allow replication factor change {allow_change}"), v, &request)?;
            }
        }
        client.send("ongoing reassignments", 0, &ListPartitionReassignmentsRequest::default().with_topics(None))?;
    }
    Ok(())
}
