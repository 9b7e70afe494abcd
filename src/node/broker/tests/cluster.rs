//! Tests of clusters that run in one process, with the nodes' clocks set a week apart. The tests expect a change, such
//! as a new topic, to be visible on a broker as soon as that broker has acknowledged it.

use std::net::Ipv4Addr;

use crate::test_client::TestClient;
use crate::test_port::free_port;
use broker::Running;
use bytes::{Bytes, BytesMut};
use config::NodeConfig;
use host::system::System;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    AlterClientQuotasRequest, ApiVersionsRequest, BrokerId, CreateTopicsRequest, DescribeQuorumRequest,
    EnvelopeRequest, IncrementalAlterConfigsRequest, MetadataRequest, ProduceRequest, RequestHeader,
};
use kafka_protocol::protocol::{Encodable, HeaderVersion, Request, StrBytes};
use model::batch::{BatchBuilder, BatchSettings};
use model::{BrokerEpoch, ClusterId, ErrorCode, NodeId, Timestamp};
use wire::broker_heartbeat::BrokerHeartbeatRequest;

const CLUSTER: &str = "b3R0bGEtdGVzdC1vZi0zIA";

/// Sends a request to a node on this machine, over a new connection.
async fn send<R: Request>(port: u16, version: i16, request: R) -> R::Response {
    TestClient::connect((Ipv4Addr::LOCALHOST, port).into()).await.send(version, &request).await
}

/// Returns the wall-clock time at which the node at `index` starts.
fn start_time(index: usize) -> Timestamp {
    const WEEK_MS: i64 = 7 * 86_400_000;
    Timestamp(1_900_000_000_000 + index as i64 * WEEK_MS)
}

struct Nodes {
    running: Vec<Running>,
    systems: Vec<System>,
    controllers: Vec<u16>,
    _dirs: Vec<tempfile::TempDir>,
}

impl Nodes {
    /// Starts one node for each of `roles`; those with the controller role are the voters. Each string is a value of
    /// `process.roles`, optionally followed by further lines of configuration for its node.
    async fn start(roles: &[&str]) -> Self {
        let dirs: Vec<_> = roles.iter().map(|_| tempfile::tempdir().unwrap()).collect();
        let controllers: Vec<u16> = roles.iter().map(|_| free_port()).collect();
        let is_voter = |index: &usize| roles[*index].contains("controller");
        let voters: Vec<String> = (0..roles.len())
            .filter(is_voter)
            .map(|index| format!("{}@127.0.0.1:{}", index + 1, controllers[index]))
            .collect();
        let systems: Vec<_> =
            (0..roles.len()).map(|index| System::simulated(index as u64, start_time(index))).collect();
        let mut starting = Vec::new();
        for (index, role) in roles.iter().enumerate() {
            let mut listeners = Vec::new();
            if role.contains("broker") {
                listeners.push("PLAINTEXT://127.0.0.1:0".to_owned());
            }
            if is_voter(&index) {
                listeners.push(format!("CONTROLLER://127.0.0.1:{}", controllers[index]));
            }
            let text = format!(
                "process.roles={role}\nnode.id={}\nlisteners={}\ncontroller.listener.names=CONTROLLER\n\
                 controller.quorum.voters={}\nlog.dirs={}\n",
                index + 1,
                listeners.join(","),
                voters.join(","),
                dirs[index].path().display(),
            );
            let config = NodeConfig::from_text(&text, &[]).unwrap();
            broker::format(&config, &ClusterId(CLUSTER.into()).0, Default::default()).unwrap();
            starting.push(host::task::spawn(systems[index].run(Running::start(config))));
        }
        let mut running = Vec::new();
        for node in starting {
            running.push(node.await.unwrap().unwrap());
        }
        Self { running, systems, controllers, _dirs: dirs }
    }

    async fn stop(self) {
        let stop = |(node, system): (Running, System)| host::task::spawn(system.run(node.stop()));
        for node in self.running.into_iter().zip(self.systems).map(stop).collect::<Vec<_>>() {
            node.await.unwrap().unwrap();
        }
    }
}

fn name(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// Creates a topic through each broker, and fetches its metadata from the same broker immediately afterwards.
async fn each_broker_creates(nodes: &Nodes, brokers: &[usize], replicas: i16) {
    for index in brokers {
        let port = nodes.running[*index].addresses()[0].port();
        let topic = format!("through-{index}");
        let topic_request = CreatableTopic::default()
            .with_name(name(&topic).into())
            .with_num_partitions(3)
            .with_replication_factor(replicas);
        let request = CreateTopicsRequest::default().with_topics(vec![topic_request]).with_timeout_ms(10_000);
        let created = send(port, 7, request).await;
        assert_eq!((created.topics[0].error_code, created.topics[0].num_partitions), (0, 3), "{created:?}");
        let topic_request = MetadataRequestTopic::default().with_name(Some(name(&topic).into()));
        let response = send(port, 12, MetadataRequest::default().with_topics(Some(vec![topic_request]))).await;
        let partitions = &response.topics[0].partitions;
        assert_eq!(partitions.len(), 3, "{response:?}");
        assert!(
            partitions.iter().all(|it| it.error_code == 0 && it.isr_nodes.len() == replicas as usize),
            "{response:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn kraft_version_comes_from_the_metadata_log_and_not_from_the_configuration() {
    let (dir, controller) = (tempfile::tempdir().unwrap(), free_port());
    let config = |quorum: &str| {
        let text = format!(
            "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\nlog.dirs={}\n\
             listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:{controller}\n{quorum}127.0.0.1:{controller}\n",
            dir.path().display(),
        );
        NodeConfig::from_text(&text, &[]).unwrap()
    };
    let dynamic_quorum = broker::FormatOptions { standalone: true, ..Default::default() };
    broker::format(&config("controller.quorum.bootstrap.servers="), CLUSTER, dynamic_quorum).unwrap();
    let node = Running::start(config("controller.quorum.voters=1@")).await.unwrap();
    for port in [node.addresses()[0].port(), controller] {
        let request = ApiVersionsRequest::default()
            .with_client_software_name(name("test"))
            .with_client_software_version(name("1"));
        let features = send(port, 4, request).await.finalized_features;
        let kraft = features.iter().find(|feature| feature.name.as_str() == "kraft.version");
        assert_eq!(kraft.map(|feature| feature.max_version_level), Some(1), "{features:?}");
    }
    node.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn three_combined_nodes_form_a_cluster() {
    let nodes = Nodes::start(&["broker,controller"; 3]).await;
    each_broker_creates(&nodes, &[0, 1, 2], 3).await;
    for node in &nodes.running {
        let partition = PartitionData::default().with_partition_index(0);
        let topic = TopicData::default().with_topic_name(name("__cluster_metadata").into());
        let request = DescribeQuorumRequest::default().with_topics(vec![topic.with_partitions(vec![partition])]);
        let response = send(node.addresses()[0].port(), 2, request).await;
        let quorum = &response.topics[0].partitions[0];
        assert_eq!((response.error_code, quorum.error_code, quorum.current_voters.len()), (0, 0, 3), "{response:?}");
        assert_eq!(response.nodes.len(), 3);
        assert!(quorum.observers.is_empty(), "all nodes should be voters");
    }
    nodes.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn one_controller_and_two_brokers_form_a_cluster() {
    let nodes = Nodes::start(&["controller", "broker", "broker"]).await;
    each_broker_creates(&nodes, &[1, 2], 2).await;
    let partition = PartitionData::default().with_partition_index(0);
    let topic = TopicData::default().with_topic_name(name("__cluster_metadata").into());
    let request = DescribeQuorumRequest::default().with_topics(vec![topic.with_partitions(vec![partition])]);
    let response = send(nodes.controllers[0], 2, request).await;
    let quorum = &response.topics[0].partitions[0];
    let observers: Vec<i32> = quorum.observers.iter().map(|it| it.replica_id.0).collect();
    assert_eq!((quorum.current_voters.len(), observers), (1, vec![2, 3]), "{response:?}");
    nodes.stop().await;
}

/// Requests the metadata of a topic, and allows the broker to create it.
async fn auto_create(node: &Running, topic: &str) -> MetadataResponseTopic {
    let topic = MetadataRequestTopic::default().with_name(Some(name(topic).into()));
    let request = MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(true);
    send(node.addresses()[0].port(), 12, request).await.topics.remove(0)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn auto_created_topics_get_the_defaults_of_the_controller_unless_the_broker_sets_its_own() {
    let controller = "controller\nnum.partitions=3\ndefault.replication.factor=2";
    let nodes = Nodes::start(&[controller, "broker", "broker\nnum.partitions=1\ndefault.replication.factor=1"]).await;
    let mut sizes = Vec::new();
    for (index, topic) in [(1, "a"), (2, "b")] {
        let partitions = auto_create(&nodes.running[index], topic).await.partitions;
        sizes.push((partitions.len(), partitions[0].replica_nodes.len()));
    }
    nodes.stop().await;
    assert_eq!(sizes, [(3, 2), (1, 1)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn auto_created_topics_count_against_the_quota_of_the_client() {
    let nodes = Nodes::start(&["broker,controller", "broker"]).await;
    let entity = EntityData::default().with_entity_type(name("client-id")).with_entity_name(Some(name("test")));
    let quota = OpData::default().with_key(name("controller_mutation_rate")).with_value(0.001);
    let entry = EntryData::default().with_entity(vec![entity]).with_ops(vec![quota]);
    let request = AlterClientQuotasRequest::default().with_entries(vec![entry]);
    assert_eq!(send(nodes.running[0].addresses()[0].port(), 1, request).await.entries[0].error_code, 0);
    let mut error_codes = Vec::new();
    // The first topic uses up the quota.
    for (index, topic) in [(1, "a"), (1, "b"), (0, "c")] {
        error_codes.push(auto_create(&nodes.running[index], topic).await.error_code);
    }
    nodes.stop().await;
    let unknown = ErrorCode::UnknownTopicOrPartition.code();
    assert_eq!(error_codes, [0, unknown, unknown]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_append_time_comes_from_the_leaders_clock() {
    let nodes = Nodes::start(&["broker,controller", "broker"]).await;
    for (index, node) in nodes.running.iter().enumerate() {
        let port = node.addresses()[0].port();
        let topic_name = name(&format!("led-by-{index}"));
        let replicas = CreatableReplicaAssignment::default().with_broker_ids(vec![BrokerId(index as i32 + 1)]);
        let config = CreatableTopicConfig::default().with_name(name("message.timestamp.type"));
        let topic = CreatableTopic::default()
            .with_name(topic_name.clone().into())
            .with_num_partitions(-1)
            .with_replication_factor(-1)
            .with_assignments(vec![replicas])
            .with_configs(vec![config.with_value(Some(name("LogAppendTime")))]);
        let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000);
        assert_eq!(send(port, 7, request).await.topics[0].error_code, 0);
        let mut batch = BatchBuilder::new(BatchSettings::default());
        batch.append(None, Some(b"value"), &[], Timestamp(1));
        let data = PartitionProduceData::default().with_records(Some(batch.build().unwrap()));
        let topic = TopicProduceData::default().with_name(topic_name.into()).with_partition_data(vec![data]);
        let request = ProduceRequest::default().with_acks(1).with_timeout_ms(10_000).with_topic_data(vec![topic]);
        let produced = &send(port, 12, request).await.responses[0].partition_responses[0];
        let since_start_ms = produced.log_append_time_ms - start_time(index).0;
        assert!(produced.error_code == 0 && (0..600_000).contains(&since_start_ms), "{produced:?}");
    }
    nodes.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_controller_rejects_stale_heartbeats_and_invalid_envelopes() {
    let nodes = Nodes::start(&["broker,controller"]).await;
    let port = nodes.controllers[0];
    let stale_heartbeat =
        BrokerHeartbeatRequest { broker_id: NodeId(1), broker_epoch: BrokerEpoch(0), ..Default::default() };
    for version in 0..=2 {
        let response = send(port, version, stale_heartbeat.clone()).await;
        assert_eq!(response.error_code, ErrorCode::StaleBrokerEpoch.code());
    }
    // Wrap a heartbeat in an envelope. Heartbeats cannot be forwarded, so the controller must reject it.
    let mut inner = BytesMut::new();
    let header = RequestHeader::default().with_request_api_key(BrokerHeartbeatRequest::KEY).with_request_api_version(1);
    header.encode(&mut inner, BrokerHeartbeatRequest::header_version(1)).unwrap();
    BrokerHeartbeatRequest::default().encode(&mut inner, 1).unwrap();
    let principal = Bytes::from_static(&[0, 0, 5, b'U', b's', b'e', b'r', 2, b'a', 0, 0]);
    let envelope = |data: Bytes, principal: Option<Bytes>| {
        EnvelopeRequest::default()
            .with_request_data(data)
            .with_request_principal(principal)
            .with_client_host_address(Bytes::from_static(&[127, 0, 0, 1]))
    };
    let response = send(port, 0, envelope(inner.clone().freeze(), Some(principal.clone()))).await;
    assert_eq!(response.error_code, ErrorCode::InvalidRequest.code());
    let response = send(port, 0, envelope(inner.freeze(), None)).await;
    assert_eq!(response.error_code, ErrorCode::PrincipalDeserializationFailure.code());
    let response = send(port, 0, envelope(Bytes::from_static(&[0, 19]), Some(principal))).await;
    assert_eq!(response.error_code, ErrorCode::InvalidRequest.code());
    nodes.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_whose_directories_are_cordoned_gets_no_partitions() {
    let nodes = Nodes::start(&["controller", "broker"]).await;
    let port = nodes.running[1].addresses()[0].port();
    for (round, (dirs, expected)) in
        [("*", ErrorCode::InvalidReplicationFactor), ("", ErrorCode::None)].into_iter().enumerate()
    {
        let config = AlterableConfig::default().with_name(name("cordoned.log.dirs")).with_value(Some(name(dirs)));
        let broker = AlterConfigsResource::default().with_resource_type(4).with_resource_name(name("2"));
        let request = IncrementalAlterConfigsRequest::default().with_resources(vec![broker.with_configs(vec![config])]);
        let response = send(port, 1, request).await;
        assert_eq!(response.responses[0].error_code, 0, "{response:?}");
        let mut error_codes = Vec::new();
        // Retry until the result is the expected one: the controller learns of the cordoned directories from a broker
        // heartbeat, which may not have arrived yet.
        while error_codes.last() != Some(&expected.code()) {
            assert!(error_codes.len() < 500, "CreateTopics should reflect the new config: {error_codes:?}");
            let topic = name(&format!("topic-{round}-{}", error_codes.len())).into();
            let topic_request =
                CreatableTopic::default().with_name(topic).with_num_partitions(1).with_replication_factor(1);
            let request = CreateTopicsRequest::default().with_topics(vec![topic_request]).with_timeout_ms(10_000);
            error_codes.push(send(port, 7, request).await.topics[0].error_code);
        }
    }
    nodes.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_validates_its_dynamic_configs_before_it_forwards_them() {
    let nodes = Nodes::start(&["controller", "broker"]).await;
    let port = nodes.running[1].addresses()[0].port();
    let mut error_codes = Vec::new();
    for (key, value) in [("cordoned.log.dirs", "/typo"), ("listener.name.x.ssl.key.password", "${absent:key}")] {
        let config = AlterableConfig::default().with_name(name(key)).with_value(Some(name(value)));
        let broker = AlterConfigsResource::default().with_resource_type(4).with_resource_name(name("2"));
        let request = IncrementalAlterConfigsRequest::default().with_resources(vec![broker.with_configs(vec![config])]);
        error_codes.push(send(port, 1, request).await.responses[0].error_code);
    }
    nodes.stop().await;
    assert_eq!(error_codes, [ErrorCode::InvalidRequest.code(); 2]);
}
