//! Sends every version of the main APIs over a socket, and checks the responses and their error codes.

mod share_fetches;
mod share_groups;
mod streams_groups;

use std::fmt::Debug;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use crate::test_client::TestClient;
use broker::Running;
use bytes::Bytes;
use config::{NodeConfig, preset};
use expect_test::expect;
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Request, StrBytes};
use model::ErrorCode;
use tokio::runtime::Handle;

/// Starts a single node in a directory of its own.
async fn node(dir: &tempfile::TempDir) -> Running {
    let mut settings = preset::single_node();
    settings.insert("listeners".into(), "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0".into());
    settings.insert("group.initial.rebalance.delay.ms".into(), "0".into());
    settings.insert("group.streams.initial.rebalance.delay.ms".into(), "0".into());
    settings.insert("group.streams.assignment.interval.ms".into(), "0".into());
    settings.insert("log.dirs".into(), dir.path().display().to_string());
    Running::start(NodeConfig::from_settings(settings).unwrap()).await.unwrap()
}

/// Connects to a node. Call it only from a thread that may block.
fn connect(address: SocketAddr) -> TestClient {
    Handle::current().block_on(TestClient::connect(address))
}

fn send<R: Request>(client: &mut TestClient, version: i16, request: &R) -> R::Response {
    Handle::current().block_on(client.send(version, request))
}

/// Sends the request in every advertised version of the API. Returns a line with the error codes of each run of
/// versions whose responses have the same ones.
fn send_all_versions<R: Request>(client: &mut TestClient, request: impl Fn(i16) -> R) -> String
where
    R::Response: Debug,
{
    let api = broker::apis::APIS.iter().find(|api| api.key as i16 == R::KEY).unwrap();
    let send = |version: i16| (version, errors(&send(client, version, &request(version))));
    let responses: Vec<(i16, Vec<&str>)> = (api.min..=api.max).map(send).collect();
    let line =
        |run: &[(i16, Vec<&str>)]| format!("{:?} {}-{}: {:?}\n", api.key, run[0].0, run[run.len() - 1].0, run[0].1);
    responses.chunk_by(|one, next| one.1 == next.1).map(line).collect()
}

/// Returns the names of the errors in a response, at any depth.
fn errors(response: &impl Debug) -> Vec<&'static str> {
    let text = format!("{response:?}");
    let codes = text.split("error_code: ").skip(1).map(|rest| rest.split([',', ' ']).next().unwrap().parse().unwrap());
    codes.filter(|code| *code != 0).map(|code| ErrorCode::from_code(code).unwrap().name()).collect()
}

fn name() -> TopicName {
    TopicName(StrBytes::from_static_str("a-topic"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_version_has_a_response() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(&dir).await;
    let address = node.addresses()[0];
    let client = host::task::blocking(move || {
        let mut stream = connect(address);
        let (s, mut seen) = (&mut stream, String::new());
        seen += &send_all_versions(s, |_| wire::messages::api_versions::ApiVersionsRequest {
            client_software_name: "test".into(),
            client_software_version: "test".into(),
            ..Default::default()
        });
        seen += &send_all_versions(s, |_| {
            let topic = create_topics_request::CreatableTopic::default().with_name(name());
            CreateTopicsRequest::default().with_topics(vec![topic.with_num_partitions(2).with_replication_factor(1)])
        });
        seen += &send_all_versions(s, |_| MetadataRequest::default().with_topics(Some(vec![])));
        seen += &send_all_versions(s, |version| {
            let topic = metadata_request::MetadataRequestTopic::default().with_name(Some(name()));
            let request = MetadataRequest::default().with_topics(Some(vec![topic]));
            request.with_include_topic_authorized_operations(version >= 8)
        });
        seen += &send_all_versions(s, |version| {
            let partition = produce_request::PartitionProduceData::default().with_records(Some(Bytes::new()));
            let topic = produce_request::TopicProduceData::default().with_partition_data(vec![partition]);
            let topic = if version < 13 { topic.with_name(name()) } else { topic };
            ProduceRequest::default().with_acks(1).with_timeout_ms(1000).with_topic_data(vec![topic])
        });
        seen += &send_all_versions(s, |version| {
            let partition = fetch_request::FetchPartition::default().with_partition_max_bytes(1000);
            let topic = fetch_request::FetchTopic::default().with_partitions(vec![partition]);
            let topic = if version < 13 { topic.with_topic(name()) } else { topic };
            FetchRequest::default().with_max_bytes(1000).with_topics(vec![topic]).with_replica_id(BrokerId(-1))
        });
        seen += &send_all_versions(s, |_| {
            let times = [-1, -2, -3, -4, -5, -6, -7, 0, 5];
            let partitions =
                times.map(|time| list_offsets_request::ListOffsetsPartition::default().with_timestamp(time));
            let topics = partitions.map(|partition| {
                list_offsets_request::ListOffsetsTopic::default().with_name(name()).with_partitions(vec![partition])
            });
            ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(topics.into())
        });
        seen += &send_all_versions(s, |_| {
            let partition = offset_for_leader_epoch_request::OffsetForLeaderPartition::default();
            let topic = offset_for_leader_epoch_request::OffsetForLeaderTopic::default().with_topic(name());
            OffsetForLeaderEpochRequest::default().with_topics(vec![topic.with_partitions(vec![partition])])
        });
        seen += &send_all_versions(s, |_| InitProducerIdRequest::default().with_transactional_id(None));
        seen += &send_all_versions(s, |version| match version {
            ..4 => AddPartitionsToTxnRequest::default(),
            _ => {
                let transaction = add_partitions_to_txn_request::AddPartitionsToTxnTransaction::default();
                AddPartitionsToTxnRequest::default().with_transactions(vec![transaction])
            }
        });
        seen += &send_all_versions(s, |_| AddOffsetsToTxnRequest::default());
        seen += &send_all_versions(s, |_| EndTxnRequest::default());
        seen += &send_all_versions(s, |_| {
            let id = TransactionalId(StrBytes::from_static_str("no-transaction"));
            DescribeTransactionsRequest::default().with_transactional_ids(vec![id])
        });
        seen += &send_all_versions(s, |_| ListTransactionsRequest::default());
        seen += &send_all_versions(s, |_| {
            let resources = [(2, "a-topic"), (4, "1"), (4, ""), (2, "no-topic"), (99, "x")].map(|(kind, name)| {
                describe_configs_request::DescribeConfigsResource::default()
                    .with_resource_type(kind)
                    .with_resource_name(StrBytes::from_static_str(name))
                    .with_configuration_keys(None)
            });
            DescribeConfigsRequest::default().with_resources(resources.into()).with_include_synonyms(true)
        });
        seen += &send_all_versions(s, |_| {
            let resource = alter_configs_request::AlterConfigsResource::default().with_resource_type(2);
            let resource = resource.with_resource_name(StrBytes::from_static_str("a-topic"));
            AlterConfigsRequest::default().with_resources(vec![resource])
        });
        seen += &send_all_versions(s, |_| {
            let config = incremental_alter_configs_request::AlterableConfig::default()
                .with_name(StrBytes::from_static_str("retention.ms"))
                .with_value(Some(StrBytes::from_static_str("7")));
            let resource = incremental_alter_configs_request::AlterConfigsResource::default().with_resource_type(2);
            let resource = resource.with_resource_name(StrBytes::from_static_str("a-topic"));
            IncrementalAlterConfigsRequest::default().with_resources(vec![resource.with_configs(vec![config])])
        });
        seen += &send_all_versions(s, |_| {
            let topic = alter_replica_log_dirs_request::AlterReplicaLogDirTopic::default().with_name(name());
            let dir = alter_replica_log_dirs_request::AlterReplicaLogDir::default();
            AlterReplicaLogDirsRequest::default().with_dirs(vec![dir.with_topics(vec![topic.with_partitions(vec![0])])])
        });
        seen += &send_all_versions(s, |_| DescribeLogDirsRequest::default().with_topics(None));
        seen += &send_all_versions(s, |version| {
            let topic = create_partitions_request::CreatePartitionsTopic::default().with_name(name());
            CreatePartitionsRequest::default().with_topics(vec![topic.with_count(3 + i32::from(version))])
        });
        seen += &send_all_versions(s, |_| ListPartitionReassignmentsRequest::default().with_topics(None));
        seen += &send_all_versions(s, |_| {
            let topic = describe_quorum_request::TopicData::default();
            let partition = describe_quorum_request::PartitionData::default();
            DescribeQuorumRequest::default().with_topics(vec![topic.with_partitions(vec![partition])])
        });
        seen += &send_all_versions(s, |version| {
            let feature = update_features_request::FeatureUpdateKey::default();
            UpdateFeaturesRequest::default().with_feature_updates(vec![feature]).with_validate_only(version > 0)
        });
        seen += &send_all_versions(s, |_| wire::messages::add_raft_voter::AddRaftVoterRequest::default());
        seen += &send_all_versions(s, |_| wire::messages::remove_raft_voter::RemoveRaftVoterRequest::default());
        seen += &send_all_versions(s, |_| AlterPartitionReassignmentsRequest::default());
        seen += &send_all_versions(s, |_| ElectLeadersRequest::default().with_topic_partitions(None));
        seen += &send_all_versions(s, |_| UnregisterBrokerRequest::default().with_broker_id(BrokerId(99)));
        seen += &send_all_versions(s, |_| {
            DescribeClusterRequest::default().with_include_cluster_authorized_operations(true)
        });
        seen += &send_all_versions(s, |_| {
            let topic = describe_producers_request::TopicRequest::default().with_name(name());
            DescribeProducersRequest::default().with_topics(vec![topic.with_partition_indexes(vec![0, 99])])
        });
        seen += &send_all_versions(s, |_| ListConfigResourcesRequest::default());
        seen += &send_all_versions(s, |_| {
            let quota = alter_client_quotas_request::OpData::default().with_remove(true);
            let entry = alter_client_quotas_request::EntryData::default().with_ops(vec![quota]);
            AlterClientQuotasRequest::default().with_entries(vec![entry])
        });
        seen += &send_all_versions(s, |_| {
            let user = describe_client_quotas_request::ComponentData::default().with_match_type(1).with_match(None);
            DescribeClientQuotasRequest::default().with_components(vec![user])
        });
        seen += &send_all_versions(s, |_| {
            DescribeTopicPartitionsRequest::default().with_response_partition_limit(1).with_cursor(None)
        });
        seen += &send_all_versions(s, |_| {
            let partition = delete_records_request::DeleteRecordsPartition::default().with_offset(0);
            let topic = delete_records_request::DeleteRecordsTopic::default().with_name(name());
            DeleteRecordsRequest::default().with_topics(vec![topic.with_partitions(vec![partition])])
        });
        seen += &send_all_versions(s, |version| match version {
            ..6 => DeleteTopicsRequest::default().with_topic_names(vec![name()]),
            _ => {
                let topic = delete_topics_request::DeleteTopicState::default().with_name(Some(name()));
                DeleteTopicsRequest::default().with_topics(vec![topic])
            }
        });
        seen
    });
    expect![[r#"
        ApiVersions 0-5: []
        CreateTopics 2-2: []
        CreateTopics 3-7: ["TOPIC_ALREADY_EXISTS"]
        Metadata 0-13: []
        Metadata 0-13: []
        Produce 3-12: ["INVALID_RECORD"]
        Produce 13-13: ["UNKNOWN_TOPIC_ID"]
        Fetch 4-12: []
        Fetch 13-18: ["UNKNOWN_TOPIC_ID"]
        ListOffsets 1-11: ["INVALID_REQUEST"]
        OffsetForLeaderEpoch 2-4: []
        InitProducerId 0-5: []
        AddPartitionsToTxn 0-5: []
        AddOffsetsToTxn 0-4: ["COORDINATOR_NOT_AVAILABLE"]
        EndTxn 0-5: ["INVALID_REQUEST"]
        DescribeTransactions 0-0: ["NOT_COORDINATOR"]
        ListTransactions 0-2: []
        DescribeConfigs 1-4: ["UNKNOWN_TOPIC_OR_PARTITION", "INVALID_REQUEST"]
        AlterConfigs 0-2: []
        IncrementalAlterConfigs 0-1: []
        AlterReplicaLogDirs 1-2: ["LOG_DIR_NOT_FOUND"]
        DescribeLogDirs 1-5: []
        CreatePartitions 0-3: ["INVALID_REPLICA_ASSIGNMENT"]
        ListPartitionReassignments 0-0: []
        DescribeQuorum 0-2: ["UNKNOWN_TOPIC_OR_PARTITION"]
        UpdateFeatures 0-2: ["INVALID_UPDATE_VERSION"]
        AddRaftVoter 0-1: ["INVALID_REQUEST"]
        RemoveRaftVoter 0-0: ["INVALID_REQUEST"]
        AlterPartitionReassignments 0-1: []
        ElectLeaders 0-2: []
        UnregisterBroker 0-0: ["BROKER_ID_NOT_REGISTERED"]
        DescribeCluster 0-2: []
        DescribeProducers 0-0: ["UNKNOWN_TOPIC_OR_PARTITION"]
        ListConfigResources 0-1: []
        AlterClientQuotas 0-1: ["INVALID_REQUEST"]
        DescribeClientQuotas 0-1: ["INVALID_REQUEST"]
        DescribeTopicPartitions 0-0: []
        DeleteRecords 0-2: []
        DeleteTopics 1-1: []
        DeleteTopics 2-6: ["UNKNOWN_TOPIC_OR_PARTITION"]
    "#]]
    .assert_eq(&client.await.unwrap());
    node.stop().await.unwrap();
}

/// Waits until all coordinators are loaded.
fn wait_until_loaded(client: &mut TestClient) {
    while send(client, 5, &ListGroupsRequest::default()).error_code == 14 {
        std::thread::yield_now();
    }
}

/// A member joins a classic group, commits offsets and leaves, in each version of JoinGroup.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn groups_work_in_every_version() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(&dir).await;
    let address = node.addresses()[0];
    let client = host::task::blocking(move || {
        let mut stream = connect(address);
        let s = &mut stream;
        let topic = create_topics_request::CreatableTopic::default().with_name(name());
        let topic = topic.with_num_partitions(1).with_replication_factor(1);
        let id = send(s, 7, &CreateTopicsRequest::default().with_topics(vec![topic])).topics[0].topic_id;
        for version in 0..=6 {
            let group = StrBytes::from_static_str("g0");
            let request = FindCoordinatorRequest::default();
            let response = match version {
                ..4 => send(s, version, &request.with_key(group)),
                _ => {
                    let mut response = send(s, version, &request.with_coordinator_keys(vec![group]));
                    let found = response.coordinators.remove(0);
                    response.with_error_code(found.error_code).with_port(found.port)
                }
            };
            assert_eq!((response.error_code, response.port), (0, i32::from(address.port())), "version {version}");
        }
        for version in 0..=9 {
            classic_group_lifecycle(s, version, id);
        }
    });
    client.await.unwrap();
    node.stop().await.unwrap();
}

fn classic_group_lifecycle(s: &mut TestClient, version: i16, topic: uuid::Uuid) {
    let group = GroupId(StrBytes::from_string(format!("g{version}")));
    let text = StrBytes::from_static_str;
    let protocol = join_group_request::JoinGroupRequestProtocol::default().with_name(text("range"));
    let join = JoinGroupRequest::default()
        .with_group_id(group.clone())
        .with_session_timeout_ms(10_000)
        .with_rebalance_timeout_ms(if version == 0 { -1 } else { 10_000 })
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol]);
    // Retry while the coordinator is loading (error 14, COORDINATOR_LOAD_IN_PROGRESS).
    let mut joined = loop {
        let joined = send(s, version, &join);
        if joined.error_code != 14 {
            break joined;
        }
        std::thread::yield_now();
    };
    wait_until_loaded(s);
    if version >= 4 {
        assert_eq!(joined.error_code, 79, "JoinGroup v{version} should return MEMBER_ID_REQUIRED");
        joined = send(s, version, &join.with_member_id(joined.member_id));
    }
    assert_eq!((joined.error_code, joined.generation_id, joined.members.len()), (0, 1, 1), "version {version}");
    let member = joined.member_id;
    let v = version.min(5);
    let assignment = sync_group_request::SyncGroupRequestAssignment::default().with_member_id(member.clone());
    let sync = SyncGroupRequest::default().with_group_id(group.clone()).with_generation_id(1);
    let sync = sync.with_member_id(member.clone()).with_assignments(vec![assignment.with_assignment("yours".into())]);
    let sync = match v {
        5.. => sync.with_protocol_type(Some(text("consumer"))).with_protocol_name(Some(text("range"))),
        _ => sync,
    };
    assert_eq!(send(s, v, &sync).assignment, "yours", "version {version}");
    let heartbeat = HeartbeatRequest::default().with_group_id(group.clone()).with_generation_id(1);
    let v = version.min(4);
    assert_eq!(send(s, v, &heartbeat.with_member_id(member.clone())).error_code, 0, "version {version}");

    let v = (version + 2).min(10);
    let partition = offset_commit_request::OffsetCommitRequestPartition::default()
        .with_committed_offset(42)
        .with_committed_metadata(Some(text("so far")));
    let partitions = vec![partition];
    let committed = offset_commit_request::OffsetCommitRequestTopic::default().with_partitions(partitions);
    let committed = if v < 10 { committed.with_name(name()) } else { committed.with_topic_id(topic) };
    let commit = OffsetCommitRequest::default()
        .with_group_id(group.clone())
        .with_member_id(member.clone())
        .with_generation_id_or_member_epoch(1)
        .with_topics(vec![committed]);
    assert_eq!(send(s, v, &commit).topics[0].partitions[0].error_code, 0, "version {version}");

    let v = version + 1;
    let fetch = OffsetFetchRequest::default();
    let (offset, metadata) = if v < 8 {
        let topic = offset_fetch_request::OffsetFetchRequestTopic::default().with_name(name());
        let fetch = fetch.with_topics(Some(vec![topic.with_partition_indexes(vec![0])])).with_group_id(group.clone());
        let response = send(s, v, &fetch).topics.remove(0).partitions.remove(0);
        (response.committed_offset, response.metadata)
    } else {
        let requested = offset_fetch_request::OffsetFetchRequestTopics::default().with_partition_indexes(vec![0]);
        let requested = if v < 10 { requested.with_name(name()) } else { requested.with_topic_id(topic) };
        let group_request = offset_fetch_request::OffsetFetchRequestGroup::default().with_group_id(group.clone());
        let fetch = fetch.with_groups(vec![group_request.with_topics(Some(vec![requested]))]);
        let response = send(s, v, &fetch).groups.remove(0).topics.remove(0).partitions.remove(0);
        (response.committed_offset, response.metadata)
    };
    assert_eq!((offset, metadata.as_deref()), (42, Some("so far")), "version {version}");

    let v = version.min(6);
    let described = send(s, v, &DescribeGroupsRequest::default().with_groups(vec![group.clone()])).groups.remove(0);
    assert_eq!((&*described.group_state, described.members.len()), ("Stable", 1), "version {version}");
    assert_eq!(described.members[0].client_host.as_str(), "/127.0.0.1");
    let v = version.min(5);
    assert!(send(s, v, &ListGroupsRequest::default()).groups.iter().any(|it| it.group_id == group));
    let v = version.min(3);
    let delete = DeleteGroupsRequest::default().with_groups_names(vec![group.clone()]);
    assert_eq!(send(s, v, &delete).results[0].error_code, 68, "version {version} should get NON_EMPTY_GROUP");
    let v = version.min(5);
    let leave = LeaveGroupRequest::default().with_group_id(group.clone());
    let leaving = leave_group_request::MemberIdentity::default().with_member_id(member.clone());
    let left = match v {
        ..3 => send(s, v, &leave.with_member_id(member)).error_code,
        _ => send(s, v, &leave.with_members(vec![leaving])).members[0].error_code,
    };
    assert_eq!(left, 0, "version {version}");
    let to_delete = offset_delete_request::OffsetDeleteRequestTopic::default().with_name(name());
    let to_delete = to_delete.with_partitions(vec![offset_delete_request::OffsetDeleteRequestPartition::default()]);
    let delete_offsets = OffsetDeleteRequest::default().with_group_id(group).with_topics(vec![to_delete]);
    assert_eq!(send(s, 0, &delete_offsets).topics[0].partitions[0].error_code, 0, "version {version}");
    assert_eq!(send(s, version.min(3), &delete).results[0].error_code, 0, "version {version}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_api_versions_request_with_an_unsupported_version_gets_a_v0_response() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(&dir).await;
    let address = node.addresses()[0];
    let client = host::task::blocking(move || {
        let mut stream = TcpStream::connect(address).unwrap();
        // Send ApiVersions v99 with a v2 header and an arbitrary body.
        stream.write_all(&[0, 0, 0, 14, 0, 18, 0, 99, 0, 0, 0, 9, 0xff, 0xff, 0, 1, 2, 3]).unwrap();
        let mut frame = [0; 20];
        stream.read_exact(&mut frame).unwrap();
        // Expect a header without tagged fields, then UNSUPPORTED_VERSION and one API: ApiVersions v0 to v5 (KIP-511).
        assert_eq!(frame, [0, 0, 0, 16, 0, 0, 0, 9, 0, 35, 0, 0, 0, 1, 0, 18, 0, 0, 0, 5]);
        // Send ApiVersions v0 to check that the connection is still open.
        stream.write_all(&[0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 10, 0xff, 0xff]).unwrap();
        let mut length = [0; 4];
        stream.read_exact(&mut length).unwrap();
        let mut response = vec![0; u32::from_be_bytes(length) as usize];
        stream.read_exact(&mut response).unwrap();
        assert_eq!(response[..6], [0, 0, 0, 10, 0, 0]);
        // Send Produce v2 and expect a disconnect. The broker does not serve v0 to v2. It advertises them only because
        // librdkafka would otherwise disable compression.
        stream.write_all(&[0, 0, 0, 12, 0, 0, 0, 2, 0, 0, 0, 9, 0xff, 0xff, 0, 0]).unwrap();
        assert_eq!(stream.read(&mut [0; 4]).unwrap(), 0);
    });
    client.await.unwrap();
    node.stop().await.unwrap();
}

/// A member joins and leaves a consumer group, in both versions of ConsumerGroupHeartbeat.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn consumer_groups_work_in_every_version() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(&dir).await;
    let address = node.addresses()[0];
    let client = host::task::blocking(move || {
        let mut stream = connect(address);
        let s = &mut stream;
        let topic = create_topics_request::CreatableTopic::default().with_name(name());
        let topic = topic.with_num_partitions(3).with_replication_factor(1);
        let id = send(s, 7, &CreateTopicsRequest::default().with_topics(vec![topic])).topics[0].topic_id;
        send(s, 0, &FindCoordinatorRequest::default().with_key(StrBytes::from_static_str("c0")));
        for version in 0..=1 {
            consumer_group_lifecycle(s, version, id);
        }
    });
    client.await.unwrap();
    node.stop().await.unwrap();
}

fn consumer_group_lifecycle(s: &mut TestClient, version: i16, topic: uuid::Uuid) {
    let group = GroupId(StrBytes::from_string(format!("c{version}")));
    let heartbeat = ConsumerGroupHeartbeatRequest::default().with_group_id(group.clone()).with_rebalance_timeout_ms(-1);
    let join = heartbeat
        .clone()
        .with_rebalance_timeout_ms(5_000)
        .with_subscribed_topic_names(Some(vec![name()]))
        .with_topic_partitions(Some(vec![]));
    // Leave the member id empty in v0, where the coordinator generates it. From v1 on, the client must supply one.
    let member = match version {
        0 => StrBytes::default(),
        _ => StrBytes::from_static_str("me"),
    };
    if version > 0 {
        let refused = send(s, version, &join);
        assert_eq!((refused.error_code, refused.member_id), (42, None), "an empty member id should be invalid");
    }
    // Retry while the coordinator is loading (error 14, COORDINATOR_LOAD_IN_PROGRESS).
    let joined = loop {
        let joined = send(s, version, &join.clone().with_member_id(member.clone()));
        if joined.error_code != 14 {
            break joined;
        }
        std::thread::yield_now();
    };
    wait_until_loaded(s);
    let assignment = joined.assignment.unwrap().topic_partitions.remove(0);
    assert_eq!((joined.error_code, joined.member_epoch, assignment.topic_id), (0, 2, topic), "version {version}");
    assert_eq!((assignment.partitions, joined.heartbeat_interval_ms), (vec![0, 1, 2], 5_000), "version {version}");
    let member = joined.member_id.unwrap();
    let heartbeat = heartbeat.with_member_id(member.clone());
    let renewed = send(s, version, &heartbeat.clone().with_member_epoch(2));
    assert_eq!((renewed.error_code, renewed.member_epoch, renewed.assignment), (0, 2, None), "version {version}");

    let missing_group = GroupId(StrBytes::from_static_str("nobody"));
    let describe = ConsumerGroupDescribeRequest::default().with_group_ids(vec![group.clone(), missing_group]);
    let mut described = send(s, version, &describe.with_include_authorized_operations(true)).groups;
    let response = described.remove(0);
    assert_eq!(
        (&*response.group_state, response.group_epoch, response.assignment_epoch),
        ("Stable", 2, 2),
        "version {version}"
    );
    assert_eq!((&*response.assignor_name, response.authorized_operations), ("uniform", 0b1101_0100_1000));
    let described_member = &response.members[0];
    assert_eq!(
        (&described_member.member_id, described_member.client_host.as_str(), described_member.member_epoch),
        (&member, "/127.0.0.1", 2)
    );
    assert_eq!(described_member.member_type, [-1, 1][version as usize], "version {version}");
    assert_eq!(described_member.assignment.topic_partitions[0].topic_name, name());
    assert_eq!(described_member.assignment, described_member.target_assignment);
    assert_eq!(described[0].error_code, 69, "an unknown group should get GROUP_ID_NOT_FOUND");

    let list = ListGroupsRequest::default().with_types_filter(vec![StrBytes::from_static_str("consumer")]);
    assert!(send(s, 5, &list).groups.iter().any(|it| it.group_id == group && &*it.group_type == "consumer"));
    let left = send(s, version, &heartbeat.with_member_epoch(-1));
    assert_eq!((left.error_code, left.member_epoch), (0, -1), "version {version}");
}
