//! DescribeQuorum and UpdateFeatures, which brokers forward to the active controller.

use anyhow::Result;
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::{BrokerId, DescribeQuorumRequest, DescribeQuorumResponse, UpdateFeaturesRequest};
use kafka_protocol::protocol::StrBytes;

use super::client::Client;
use super::requests::{name, s};

pub fn run(client: &mut Client) -> Result<()> {
    quorum(client, "alone")?;
    features(client)
}

/// Sends valid and invalid DescribeQuorum requests.
pub fn quorum(client: &mut Client, label_prefix: &str) -> Result<()> {
    let topic_data = |topic: &str, partitions: &[i32]| {
        let partitions = partitions.iter().map(|it| PartitionData::default().with_partition_index(*it));
        TopicData::default().with_topic_name(name(topic)).with_partitions(partitions.collect())
    };
    for v in 0..=2 {
        for (label, topics) in [
            ("the metadata log", vec![topic_data("__cluster_metadata", &[0])]),
            ("nothing", vec![]),
            ("no partition", vec![topic_data("__cluster_metadata", &[])]),
            ("another partition", vec![topic_data("__cluster_metadata", &[1])]),
            ("two partitions", vec![topic_data("__cluster_metadata", &[0, 1])]),
            ("another topic", vec![topic_data("r3", &[0])]),
            ("two topics", vec![topic_data("__cluster_metadata", &[0]), topic_data("r3", &[0])]),
            ("twice", vec![topic_data("__cluster_metadata", &[0]), topic_data("__cluster_metadata", &[0])]),
        ] {
            let request = DescribeQuorumRequest::default().with_topics(topics);
            client.send_sorted(&format!("{label_prefix} {label}"), v, &request, hide_positions)?;
        }
    }
    Ok(())
}

/// Returns the leader epoch of the quorum.
///
/// # Errors
/// The broker does not respond.
pub fn epoch(client: &mut Client) -> Result<i32> {
    let topic = TopicData::default().with_topic_name(name("__cluster_metadata"));
    let request =
        DescribeQuorumRequest::default().with_topics(vec![topic.with_partitions(vec![PartitionData::default()])]);
    let response = client.call(2, &request)?;
    Ok(response.topics.iter().flat_map(|topic| &topic.partitions).map(|it| it.leader_epoch).max().unwrap_or(-1))
}

/// Masks the values that depend on timing: the leader's id and epoch, offsets and timestamps. Keeps only their signs.
pub fn hide_positions(response: &mut DescribeQuorumResponse) {
    response.nodes.sort_by_key(|it| it.node_id);
    for partition in response.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
        partition.leader_id = BrokerId(partition.leader_id.0.signum());
        partition.leader_epoch = partition.leader_epoch.signum();
        partition.high_watermark = partition.high_watermark.signum();
        partition.current_voters.sort_by_key(|it| it.replica_id);
        partition.observers.sort_by_key(|it| it.replica_id);
        for replica in partition.current_voters.iter_mut().chain(&mut partition.observers) {
            replica.log_end_offset = replica.log_end_offset.signum();
            replica.last_fetch_timestamp = replica.last_fetch_timestamp.signum();
            replica.last_caught_up_timestamp = replica.last_caught_up_timestamp.signum();
        }
    }
}

/// Sends valid and invalid UpdateFeatures requests, none of which changes a feature level.
pub fn features(client: &mut Client) -> Result<()> {
    let controller_id_pattern = regex::Regex::new(r"Local controller \d+")?;
    for v in 0..=2 {
        for (label, updates) in [
            ("nothing", vec![]),
            ("the current version", vec![("metadata.version", 33)]),
            ("a version in development", vec![("metadata.version", 34)]),
            ("an unknown version", vec![("metadata.version", 99)]),
            ("the oldest version", vec![("metadata.version", 7)]),
            ("below the oldest version", vec![("metadata.version", 6)]),
            ("one lower", vec![("metadata.version", 32)]),
            ("transactions", vec![("transaction.version", 1)]),
            ("groups off", vec![("group.version", 0)]),
            ("shares", vec![("share.version", 2)]),
            ("the quorum", vec![("kraft.version", 1)]),
            ("the current kraft.version", vec![("kraft.version", 0)]),
            ("eligible leaders off", vec![("eligible.leader.replicas.version", 0)]),
            ("unknown", vec![("nonsense", 1)]),
            ("without a name", vec![("", 1)]),
            ("a negative level", vec![("share.version", -1)]),
            ("good and bad", vec![("share.version", 2), ("nonsense", 1)]),
            ("twice", vec![("share.version", 2), ("share.version", 0)]),
        ] {
            for kind in if v == 0 { &[1][..] } else { &[1, 2, 3, 0, 9] } {
                for downgrade in if v == 0 { &[false, true][..] } else { &[false] } {
                    // UpdateFeatures v0 has no `ValidateOnly`, so skip downgrades, which would take effect.
                    if v == 0 && *downgrade && label != "unknown" {
                        continue;
                    }
                    let keys = updates.iter().map(|(feature, level)| {
                        let key = FeatureUpdateKey::default().with_feature(s(feature)).with_max_version_level(*level);
                        if v == 0 { key.with_allow_downgrade(*downgrade) } else { key.with_upgrade_type(*kind) }
                    });
                    let request = UpdateFeaturesRequest::default()
                        .with_timeout_ms(10_000)
                        .with_feature_updates(keys.collect())
                        .with_validate_only(v > 0);
                    if v == 0
                        && ["the quorum", "shares", "transactions", "groups off", "one lower", "good and bad", "twice"]
                            .contains(&label)
                    {
                        continue;
                    }
                    client.send_sorted(&format!("{label} kind {kind} {downgrade}"), v, &request, |response| {
                        response.results.sort_by(|a, b| a.feature.cmp(&b.feature));
                        // Mask the node id in the error message: any controller can be the active one.
                        let masked = response
                            .error_message
                            .as_ref()
                            .map(|text| controller_id_pattern.replace(text, "Local controller N").into_owned());
                        response.error_message = masked.map(StrBytes::from_string);
                    })?;
                }
            }
        }
    }
    Ok(())
}
