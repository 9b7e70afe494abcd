//! Tests the controller listener. Sends it the requests that a broker would send, but with invalid epochs, ids and
//! offsets.

use anyhow::Result;
use bytes::Bytes;
use kafka_protocol::messages::alter_partition_request::{BrokerState, PartitionData, TopicData};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use kafka_protocol::messages::fetch_snapshot_request::{PartitionSnapshot, SnapshotId, TopicSnapshot};
use kafka_protocol::messages::{
    AllocateProducerIdsRequest, AlterPartitionRequest, ApiVersionsRequest, AssignReplicasToDirsRequest, BrokerId,
    BrokerRegistrationRequest, DescribeClusterRequest, EnvelopeRequest, FetchRequest, FetchSnapshotRequest,
    MetadataRequest,
};
use model::{BrokerEpoch, NodeId};
use uuid::Uuid;
use wire::broker_heartbeat::BrokerHeartbeatRequest;

use super::client::{Client, Step};
use super::configs;
use super::quorums;
use super::requests::{assigned, name, s, set};
use crate::kit::Broker;
use crate::raw::connection::frame;

/// The id of the combined node.
const NODE: i32 = 7;
/// The id of a broker that does not exist.
const UNKNOWN_BROKER: i32 = 4711;
/// The topic id of `__cluster_metadata`.
const METADATA_LOG: Uuid = Uuid::from_u128(1);

pub fn run(broker: Broker) -> Result<Vec<Step>> {
    let mut client = Client::new(broker)?;
    let client = &mut client;
    client.start_part("controller");
    client.create(&[assigned("led", &[(0, &[NODE])])])?;
    let topic_id = client.id("led")?;
    let cluster_id = client.cluster_id()?;
    configs::prepare(client)?;
    // Set a cluster-wide and a per-broker config (resource type 4 is BROKER).
    client.call(1, &set(4, "", &[("log.cleaner.backoff.ms", 0, Some("14000"))]))?;
    client.call(1, &set(4, "7", &[("background.threads", 0, Some("9"))]))?;
    client.settle()?;
    client.connect_to_controller()?;
    let epoch = quorums::epoch(client)?;
    for v in 0..=2 {
        client.send_sorted("", v, &ApiVersionsRequest::default(), |it| it.api_keys.retain(|api| api.api_key == 18))?;
        for kind in [1, 2, 0] {
            client.send(
                &format!("endpoints {kind}"),
                v,
                &DescribeClusterRequest::default().with_endpoint_type(kind),
            )?;
        }
    }
    super::headers::expected_ids(client)?;
    quorums::quorum(client, "controller")?;
    super::voters::run(client, NODE, epoch)?;
    metadata_log(client, &cluster_id, epoch)?;
    snapshots(client, &cluster_id)?;
    brokers(client)?;
    partitions(client, topic_id)?;
    envelopes(client)?;
    configs::describe(client)?;
    Ok(client.take_steps())
}

fn metadata_log(client: &mut Client, cluster: &str, current_epoch: i32) -> Result<()> {
    for v in [13, 15, 16, 17] {
        for (label, topic_id, partition, offset, epoch, last_fetched_epoch, cluster_id) in [
            ("far after the log end offset", METADATA_LOG, 0, 1 << 40, current_epoch, current_epoch, cluster),
            ("below zero", METADATA_LOG, 0, -5, current_epoch, current_epoch, cluster),
            ("without an epoch", METADATA_LOG, 0, 0, -1, 0, cluster),
            ("without a last epoch", METADATA_LOG, 0, 0, current_epoch, -1, cluster),
            ("another partition", METADATA_LOG, 1, 0, current_epoch, 0, cluster),
            ("another topic", Uuid::from_u128(99), 0, 0, current_epoch, 0, cluster),
            ("no topic", Uuid::nil(), 0, 0, current_epoch, 0, cluster),
            ("an epoch in the future", METADATA_LOG, 0, 0, 1000, 0, cluster),
            ("an epoch in the past", METADATA_LOG, 0, 0, 0, 0, cluster),
            ("a last epoch in the future", METADATA_LOG, 0, 5, current_epoch, 1000, cluster),
            ("wrong cluster id", METADATA_LOG, 0, 0, current_epoch, 0, "another"),
        ] {
            let part = FetchPartition::default()
                .with_partition(partition)
                .with_fetch_offset(offset)
                .with_current_leader_epoch(epoch)
                .with_last_fetched_epoch(last_fetched_epoch)
                .with_partition_max_bytes(1 << 20);
            let topic = FetchTopic::default().with_topic_id(topic_id).with_partitions(vec![part]);
            let request = FetchRequest::default()
                .with_cluster_id(Some(s(cluster_id)))
                .with_max_wait_ms(0)
                .with_max_bytes(1 << 20)
                .with_session_epoch(-1)
                .with_topics(vec![topic]);
            let request = if v < 15 {
                request.with_replica_id(BrokerId(UNKNOWN_BROKER))
            } else {
                request.with_replica_state(ReplicaState::default().with_replica_id(BrokerId(UNKNOWN_BROKER)))
            };
            client.send_sorted(label, v, &request, |response| {
                for part in response.responses.iter_mut().flat_map(|topic| &mut topic.partitions) {
                    // Mask records, offsets and epochs, which depend on timing.
                    part.records = None;
                    // The metadata log has no aborted transactions, so ignore whether the list is null or empty.
                    part.aborted_transactions = None;
                    part.high_watermark = part.high_watermark.signum();
                    part.log_start_offset = part.log_start_offset.signum();
                    part.current_leader.leader_epoch = part.current_leader.leader_epoch.signum();
                    part.diverging_epoch.epoch = part.diverging_epoch.epoch.signum();
                    part.diverging_epoch.end_offset = part.diverging_epoch.end_offset.signum();
                }
            })?;
        }
    }
    Ok(())
}

fn snapshots(client: &mut Client, cluster: &str) -> Result<()> {
    for v in 0..=1 {
        for (label, topic, partition, epoch, cluster_id) in [
            ("one that does not exist", "__cluster_metadata", 0, -1, cluster),
            ("another partition", "__cluster_metadata", 1, -1, cluster),
            ("another topic", "led", 0, -1, cluster),
            ("an epoch in the future", "__cluster_metadata", 0, 1000, cluster),
            ("an epoch in the past", "__cluster_metadata", 0, 0, cluster),
            ("wrong cluster id", "__cluster_metadata", 0, -1, "another"),
        ] {
            let part = PartitionSnapshot::default()
                .with_partition(partition)
                .with_current_leader_epoch(epoch)
                .with_snapshot_id(SnapshotId::default().with_end_offset(1 << 40).with_epoch(1));
            let topic = TopicSnapshot::default().with_name(name(topic)).with_partitions(vec![part]);
            let request = FetchSnapshotRequest::default()
                .with_cluster_id(Some(s(cluster_id)))
                .with_replica_id(BrokerId(UNKNOWN_BROKER))
                .with_max_bytes(1000)
                .with_topics(vec![topic]);
            client.send_sorted(label, v, &request, |response| {
                for part in response.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
                    part.current_leader.leader_epoch = part.current_leader.leader_epoch.signum();
                }
            })?;
        }
    }
    Ok(())
}

fn brokers(client: &mut Client) -> Result<()> {
    for (broker, epoch) in [(UNKNOWN_BROKER, 0), (NODE, 0), (NODE, 1 << 40), (-1, 0)] {
        for v in 0..=2 {
            let request = BrokerHeartbeatRequest {
                broker_id: NodeId(broker),
                broker_epoch: BrokerEpoch(epoch),
                ..Default::default()
            };
            client.send(&format!("{broker} epoch {epoch}"), v, &request)?;
        }
        let request = AllocateProducerIdsRequest::default().with_broker_id(BrokerId(broker)).with_broker_epoch(epoch);
        client.send(&format!("{broker} epoch {epoch}"), 0, &request)?;
        let request = AssignReplicasToDirsRequest::default().with_broker_id(BrokerId(broker)).with_broker_epoch(epoch);
        client.send(&format!("{broker} epoch {epoch}"), 0, &request)?;
    }
    for v in 0..=4 {
        let request =
            BrokerRegistrationRequest::default().with_broker_id(BrokerId(UNKNOWN_BROKER)).with_cluster_id(s("another"));
        client.send("wrong cluster id", v, &request)?;
    }
    Ok(())
}

fn partitions(client: &mut Client, topic_id: Uuid) -> Result<()> {
    for v in 2..=3 {
        for (label, broker, epoch, id, partition, leader_epoch) in [
            ("by an unknown broker", UNKNOWN_BROKER, 0, topic_id, 0, 0),
            ("with a stale broker epoch", NODE, 0, topic_id, 0, 0),
            ("with a future broker epoch", NODE, 1 << 40, topic_id, 0, 0),
        ] {
            let mut part = PartitionData::default()
                .with_partition_index(partition)
                .with_leader_epoch(leader_epoch)
                .with_partition_epoch(0);
            if v < 3 {
                part.new_isr = vec![BrokerId(NODE)];
            } else {
                part.new_isr_with_epochs = vec![BrokerState::default().with_broker_id(BrokerId(NODE))];
            }
            let topic = TopicData::default().with_topic_id(id).with_partitions(vec![part]);
            let request = AlterPartitionRequest::default()
                .with_broker_id(BrokerId(broker))
                .with_broker_epoch(epoch)
                .with_topics(vec![topic]);
            client.send(label, v, &request)?;
        }
    }
    Ok(())
}

fn envelopes(client: &mut Client) -> Result<()> {
    // Encode User:ANONYMOUS as DefaultPrincipalData v0: version, type, name, token flag (false), no tagged fields.
    let principal = Bytes::from_static(b"\0\0\x05User\x0aANONYMOUS\0\0");
    let framed = frame(5, 9, &MetadataRequest::default())?;
    let metadata_request = Bytes::copy_from_slice(framed.get(4..).unwrap_or_default());
    for (label, data, principal, host) in [
        ("an API that is not forwarded", metadata_request.clone(), Some(principal.clone()), &[127, 0, 0, 1][..]),
        ("no principal", metadata_request.clone(), None, &[127, 0, 0, 1]),
        ("a malformed principal", metadata_request, Some(Bytes::from_static(b"\0\x09xx")), &[127, 0, 0, 1]),
    ] {
        let request = EnvelopeRequest::default()
            .with_request_data(data)
            .with_request_principal(principal)
            .with_client_host_address(Bytes::copy_from_slice(host));
        client.send(label, 0, &request)?;
    }
    Ok(())
}
