//! A cluster whose listeners all use SASL_SSL: the nodes log in to each other, and a client logs in to them.

use std::sync::Arc;

use arc_swap::ArcSwap;
use broker::{FormatOptions, Running};
use bytes::Bytes;
use client::{ChannelBuilder, Connection, Login};
use config::NodeConfig;
use host::clock::Instant;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{CreateAclsRequest, CreateTopicsRequest, MetadataRequest, ProduceRequest, TopicName};
use kafka_protocol::protocol::StrBytes;
use model::ErrorCode;
use model::batch::{BatchBuilder, BatchSettings};
use security::Mechanism;
use security::scram::ScramMechanism;
use tls::ClientTls;

const STORES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../io/tls/testdata");
const CLUSTER: &str = "b3R0bGEtdGVzdC1vZi0zIA";

/// Returns the configuration of a node. The controller listener uses PLAIN, not SCRAM. SCRAM credentials are stored in
/// the metadata log, which the controllers have not yet loaded when they log in to each other.
fn config(id: usize, ports: &[u16], dir: &tempfile::TempDir) -> NodeConfig {
    let voters: Vec<String> =
        ports.iter().enumerate().map(|(index, port)| format!("{}@127.0.0.1:{port}", index + 1)).collect();
    let text = format!(
        "process.roles=broker,controller
         node.id={id}
         listeners=SECURE://127.0.0.1:0,CONTROLLER://127.0.0.1:{port}
         listener.security.protocol.map=SECURE:SASL_SSL,CONTROLLER:SASL_SSL
         controller.listener.names=CONTROLLER
         controller.quorum.voters={voters}
         inter.broker.listener.name=SECURE
         sasl.enabled.mechanisms=SCRAM-SHA-512
         sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512
         sasl.mechanism.controller.protocol=PLAIN
         listener.name.controller.sasl.enabled.mechanisms=PLAIN
         listener.name.secure.scram-sha-512.sasl.jaas.config=x.ScramLoginModule required username=\"node\" password=\"n\";
         listener.name.controller.plain.sasl.jaas.config=\
            x.PlainLoginModule required username=\"node\" password=\"c\" user_node=\"c\";
         ssl.keystore.location={STORES}/broker.p12
         ssl.keystore.password=changeit
         ssl.truststore.location={STORES}/trust.p12
         ssl.truststore.password=changeit
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
         super.users=User:node
         log.dirs={dir}
        ",
        port = ports[id - 1],
        voters = voters.join(","),
        dir = dir.path().display()
    );
    NodeConfig::from_text(&text, &[]).unwrap()
}

/// Three nodes with the users `node` and `alice`.
struct Cluster {
    nodes: Vec<Running>,
    ports: Vec<u16>,
    dirs: Vec<tempfile::TempDir>,
}

impl Cluster {
    async fn start() -> Self {
        let dirs: Vec<_> = (0..3).map(|_| tempfile::tempdir().unwrap()).collect();
        let ports: Vec<u16> = (0..3).map(|_| crate::test_port::free_port()).collect();
        let users = ["node", "alice"].map(|name| {
            let user = format!("SCRAM-SHA-512=[name={name},password=n]");
            security::add_scram::parse(&user, Bytes::from_static(b"salt")).unwrap()
        });
        let mut starting = Vec::new();
        for (index, dir) in dirs.iter().enumerate() {
            let config = config(index + 1, &ports, dir);
            broker::format(&config, CLUSTER, FormatOptions { users: users.to_vec(), ..Default::default() }).unwrap();
            starting.push(host::task::spawn(Running::start(config)));
        }
        let mut nodes = Vec::new();
        for node in starting {
            nodes.push(node.await.unwrap().unwrap());
        }
        Self { nodes, ports, dirs }
    }

    async fn log_in(&self, index: usize, user: &str) -> Connection {
        let config = Arc::new(ArcSwap::from_pointee(config(1, &self.ports, &self.dirs[0])));
        let mechanism = Mechanism::Scram(ScramMechanism::Sha512);
        let login = Some(Login::Password { mechanism, user: user.into(), password: "n".into() });
        let channel =
            ChannelBuilder { tls: Some(ClientTls::new(&config, "SECURE").unwrap()), login, ..Default::default() };
        let port = self.nodes[index].addresses()[0].port();
        Connection::connect("localhost", port, &channel, -1, "test".into(), deadline()).await.unwrap()
    }

    async fn stop(self) {
        for node in self.nodes.into_iter().map(|node| host::task::spawn(node.stop())).collect::<Vec<_>>() {
            node.await.unwrap().unwrap();
        }
    }
}

fn deadline() -> Instant {
    host::clock::monotonic().plus_ms(30_000)
}

/// Creates a topic and returns the error code.
async fn create(client: &mut Connection, name: &str) -> i16 {
    let name = TopicName(StrBytes::from_string(name.to_owned()));
    let topic = CreatableTopic::default().with_name(name).with_num_partitions(3).with_replication_factor(3);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000);
    client.call(&request, deadline()).await.unwrap().topics[0].error_code
}

/// Produces a record to the topic `t` with acks=all, and returns the error code.
async fn produce(client: &mut Connection, partition: i32) -> i16 {
    let mut batch = BatchBuilder::new(BatchSettings::default());
    batch.append(None, Some(b"value"), &[], host::clock::now());
    let data = PartitionProduceData::default().with_index(partition).with_records(Some(batch.build().unwrap()));
    let topic = TopicProduceData::default().with_name(TopicName("t".into())).with_partition_data(vec![data]);
    // The timeout is below `replica.lag.time.max.ms`, so the ISR cannot shrink while the request waits. Success
    // therefore means that the followers have fetched the record.
    let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(20_000).with_topic_data(vec![topic]);
    client.call(&request, deadline()).await.unwrap().responses[0].partition_responses[0].error_code
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn nodes_log_in_to_each_other() {
    let cluster = Cluster::start().await;
    assert_eq!(create(&mut cluster.log_in(0, "node").await, "t").await, 0);
    for index in 0..3 {
        let (mut client, deadline) = (cluster.log_in(index, "node").await, deadline());
        // Wait until this broker reports a full ISR for every partition.
        let topic = MetadataRequestTopic::default().with_name(Some(TopicName("t".into())));
        let request = MetadataRequest::default().with_topics(Some(vec![topic]));
        let led_partition = loop {
            let response = client.call(&request, deadline).await.unwrap();
            let partitions = &response.topics[0].partitions;
            if partitions.len() == 3 && partitions.iter().all(|it| it.isr_nodes.len() == 3) {
                break partitions.iter().find(|it| it.leader_id.0 == index as i32 + 1).unwrap().partition_index;
            }
            assert!(host::clock::monotonic() < deadline, "{response:?}");
        };
        // Produce with acks=all: success proves that both followers have logged in to this broker and fetched.
        assert_eq!(produce(&mut client, led_partition).await, 0);
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn the_controller_authorizes_the_principal_in_an_envelope() {
    let cluster = Cluster::start().await;
    let (topic, prefixed, create_operation, allow) = (2, 4, 5, 3);
    let acl = AclCreation::default()
        .with_resource_type(topic)
        .with_resource_name("alice-".into())
        .with_resource_pattern_type(prefixed)
        .with_principal("User:alice".into())
        .with_host("*".into())
        .with_operation(create_operation)
        .with_permission_type(allow);
    let request = CreateAclsRequest::default().with_creations(vec![acl]);
    assert_eq!(cluster.log_in(0, "node").await.call(&request, deadline()).await.unwrap().results[0].error_code, 0);
    // Try every node. Two of the nodes forward Alice's requests to the active controller. These nodes log in as a super
    // user, but the controller must still apply Alice's ACLs.
    for index in 0..3 {
        let mut alice = cluster.log_in(index, "alice").await;
        assert_eq!(create(&mut alice, &format!("alice-{index}")).await, 0);
        assert_eq!(create(&mut alice, "other").await, ErrorCode::TopicAuthorizationFailed.code());
    }
    cluster.stop().await;
}
