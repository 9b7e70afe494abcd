//! Valid request frames, used as seeds for malformed frames and for fuzzing. Hand-written frames cover producing,
//! fetching, and topic and cluster administration. The other frames are generated from Kafka's schemas.

use anyhow::Result;
use bytes::Bytes;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Request, StrBytes};
use uuid::Uuid;
use wire::ApiKey;

use super::TOPIC;
use crate::differential::{Names, one_of_each_named};
use crate::raw::admin::name;
use crate::raw::batch::batch;
use crate::raw::connection::frame;
use crate::schema::Schemas;

/// Keys of the APIs whose seeds are generated.
const GENERATED: &[&[i16]] = &[
    // Groups and their offsets.
    &[8, 9, 10, 11, 12, 13, 14, 15, 16, 42, 47, 68, 69],
    // Streams groups.
    &[88, 89, 93],
    // Transactions.
    &[22, 24, 25, 26, 27, 28, 65, 66],
    // Share groups and their coordinator.
    &[76, 77, 83, 84, 85, 86, 87, 90, 91, 92],
    // SASL, ACLs, delegation tokens and SCRAM credentials.
    &[17, 29, 30, 31, 36, 38, 39, 40, 41, 50, 51],
    // AlterReplicaLogDirs, client quotas and UnregisterController.
    &[34, 48, 49, 94],
    // AddRaftVoter and RemoveRaftVoter.
    &[80, 81],
];

/// Returns all seed frames with their names (`Api-vN` or `Api-vN-generated`).
///
/// # Errors
/// A request cannot be encoded, or Kafka's schemas cannot be fetched.
pub fn frames() -> Result<Vec<(String, Vec<u8>)>> {
    let mut seeds = Vec::new();
    let text = |text: &str| StrBytes::from_string(text.to_owned());
    let records = Bytes::from(batch([&b"a"[..], b"b"], None, 1)?);
    let id = Uuid::from_u128(7);
    all(&mut seeds, 3..=13, |v| {
        let part = produce_request::PartitionProduceData::default().with_records(Some(records.clone()));
        let topic = produce_request::TopicProduceData::default().with_partition_data(vec![part]);
        let topic = if v < 13 { topic.with_name(name(TOPIC)) } else { topic.with_topic_id(id) };
        ProduceRequest::default().with_acks(-1).with_timeout_ms(1000).with_topic_data(vec![topic])
    });
    all(&mut seeds, 4..=18, |v| {
        let part = fetch_request::FetchPartition::default().with_partition_max_bytes(1000);
        let topic = fetch_request::FetchTopic::default().with_partitions(vec![part]);
        let topic = if v < 13 { topic.with_topic(name(TOPIC)) } else { topic.with_topic_id(id) };
        FetchRequest::default().with_max_wait_ms(10).with_min_bytes(1).with_topics(vec![topic])
    });
    all(&mut seeds, 1..=10, |_| {
        let part = list_offsets_request::ListOffsetsPartition::default().with_timestamp(-1);
        let topic =
            list_offsets_request::ListOffsetsTopic::default().with_name(name(TOPIC)).with_partitions(vec![part]);
        ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(vec![topic])
    });
    all(&mut seeds, 0..=13, |v| {
        let topic = metadata_request::MetadataRequestTopic::default().with_name(Some(name(TOPIC)));
        MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(v < 4)
    });
    all(&mut seeds, 0..=4, |v| {
        let request = ApiVersionsRequest::default();
        if v < 3 {
            return request;
        }
        request.with_client_software_name(text("judge")).with_client_software_version(text("1"))
    });
    // `validate_only` is set, so that malformed copies create no topics.
    all(&mut seeds, 2..=7, |_| {
        let config = CreatableTopicConfig::default().with_name(text("retention.ms")).with_value(Some(text("1000")));
        let topic = CreatableTopic::default().with_name(name("seed")).with_num_partitions(1).with_replication_factor(1);
        let topics = vec![topic.with_configs(vec![config])];
        CreateTopicsRequest::default().with_topics(topics).with_timeout_ms(1000).with_validate_only(true)
    });
    all(&mut seeds, 1..=6, |v| {
        let request = DeleteTopicsRequest::default().with_timeout_ms(1000);
        if v < 6 {
            return request.with_topic_names(vec![name("no-such-topic")]);
        }
        let state = delete_topics_request::DeleteTopicState::default().with_name(Some(name("no-such-topic")));
        request.with_topics(vec![state])
    });
    all(&mut seeds, 0..=2, |_| {
        let part = delete_records_request::DeleteRecordsPartition::default().with_offset(0);
        let topic =
            delete_records_request::DeleteRecordsTopic::default().with_name(name(TOPIC)).with_partitions(vec![part]);
        DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(1000)
    });
    all(&mut seeds, 0..=5, |_| {
        InitProducerIdRequest::default().with_transactional_id(None).with_transaction_timeout_ms(1000)
    });
    all(&mut seeds, 2..=4, |_| {
        let part = offset_for_leader_epoch_request::OffsetForLeaderPartition::default().with_leader_epoch(0);
        let topic = offset_for_leader_epoch_request::OffsetForLeaderTopic::default();
        let topic = topic.with_topic(name(TOPIC)).with_partitions(vec![part]);
        OffsetForLeaderEpochRequest::default().with_topics(vec![topic])
    });
    all(&mut seeds, 1..=4, |_| {
        let resource = describe_configs_request::DescribeConfigsResource::default();
        let resource = resource.with_resource_type(2).with_resource_name(text(TOPIC)).with_configuration_keys(None);
        DescribeConfigsRequest::default().with_resources(vec![resource]).with_include_synonyms(true)
    });
    all(&mut seeds, 0..=2, |_| {
        let config = alter_configs_request::AlterableConfig::default().with_name(text("retention.ms"));
        let resource = alter_configs_request::AlterConfigsResource::default().with_resource_type(2);
        let resource = resource.with_resource_name(text(TOPIC)).with_configs(vec![config.with_value(Some(text("-1")))]);
        AlterConfigsRequest::default().with_resources(vec![resource]).with_validate_only(true)
    });
    all(&mut seeds, 0..=1, |_| {
        let config = incremental_alter_configs_request::AlterableConfig::default().with_name(text("retention.ms"));
        let resource = incremental_alter_configs_request::AlterConfigsResource::default().with_resource_type(2);
        let resource = resource.with_resource_name(text(TOPIC)).with_configs(vec![config.with_value(Some(text("-1")))]);
        IncrementalAlterConfigsRequest::default().with_resources(vec![resource]).with_validate_only(true)
    });
    all(&mut seeds, 1..=4, |_| DescribeLogDirsRequest::default().with_topics(None));
    all(&mut seeds, 0..=3, |_| {
        let topic = create_partitions_request::CreatePartitionsTopic::default().with_name(name(TOPIC)).with_count(5);
        CreatePartitionsRequest::default().with_topics(vec![topic]).with_timeout_ms(1000).with_validate_only(true)
    });
    all(&mut seeds, 0..=0, |_| ListPartitionReassignmentsRequest::default().with_topics(None));
    all(&mut seeds, 0..=2, |_| ElectLeadersRequest::default().with_topic_partitions(None));
    all(&mut seeds, 0..=1, |_| {
        let partition = alter_partition_reassignments_request::ReassignablePartition::default();
        let topic = alter_partition_reassignments_request::ReassignableTopic::default().with_name(name(TOPIC));
        let topic = topic.with_partitions(vec![partition.with_replicas(Some(vec![BrokerId(77)]))]);
        AlterPartitionReassignmentsRequest::default().with_topics(vec![topic])
    });
    // Use an id that differs from the running broker's in every byte, so that malformed copies do not unregister that
    // broker.
    all(&mut seeds, 0..=0, |_| UnregisterBrokerRequest::default().with_broker_id(BrokerId(0x4d4d_4d4d)));
    all(&mut seeds, 0..=2, |_| {
        let part = describe_quorum_request::PartitionData::default();
        let topic = describe_quorum_request::TopicData::default().with_topic_name(name("__cluster_metadata"));
        DescribeQuorumRequest::default().with_topics(vec![topic.with_partitions(vec![part])])
    });
    // Set `validate_only`, so that the cluster's features stay unchanged. Version 0 lacks that flag, so the v0 request
    // names a feature that does not exist instead.
    all(&mut seeds, 0..=2, |v| {
        let feature = if v == 0 { "no.such.version" } else { "share.version" };
        let key = update_features_request::FeatureUpdateKey::default().with_feature(text(feature));
        UpdateFeaturesRequest::default()
            .with_feature_updates(vec![key.with_max_version_level(1)])
            .with_timeout_ms(1000)
            .with_validate_only(v > 0)
    });
    all(&mut seeds, 0..=2, |_| DescribeClusterRequest::default());
    all(&mut seeds, 0..=0, |_| {
        let topic = describe_producers_request::TopicRequest::default().with_name(name(TOPIC));
        DescribeProducersRequest::default().with_topics(vec![topic.with_partition_indexes(vec![0])])
    });
    all(&mut seeds, 0..=1, |_| ListConfigResourcesRequest::default());
    all(&mut seeds, 0..=0, |_| {
        let topic = describe_topic_partitions_request::TopicRequest::default().with_name(name(TOPIC));
        DescribeTopicPartitionsRequest::default().with_topics(vec![topic])
    });
    // Malformed copies must not throttle or lock out other clients, so set only the topic, group id and transactional
    // id. Leave all other strings empty, so that changing a few bytes cannot produce a valid quota key, user or
    // principal.
    let names = Names { topic: (TOPIC, id), group: "hostile-group", transactional_id: "hostile-producer" };
    for key in GENERATED.concat() {
        let schema = Schemas::kafka()?.of(key, "request")?;
        let api = schema.name.trim_end_matches("Request");
        for version in schema.versions.min..=schema.versions.max {
            let request = one_of_each_named(schema, version, names);
            seeds.push((format!("{api}-v{version:02}-generated"), schema.frame(&request, version, "judge")?));
        }
    }
    Ok(seeds)
}

/// Adds a frame for each version. Falls back to a default request if `make` sets a field that the version lacks.
fn all<R: Request + Default>(
    seeds: &mut Vec<(String, Vec<u8>)>,
    versions: std::ops::RangeInclusive<i16>,
    make: impl Fn(i16) -> R,
) {
    for version in versions {
        let frame = frame(1, version, &make(version)).or_else(|_| frame(1, version, &R::default()));
        let api = ApiKey::try_from(R::KEY).map_or("Unknown".to_owned(), |key| format!("{key:?}"));
        seeds.extend(frame.ok().map(|frame| (format!("{api}-v{version:02}"), frame)));
    }
}
