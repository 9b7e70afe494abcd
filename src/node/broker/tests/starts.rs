//! What a node refuses to do when it starts: found a second cluster, set aside logs that the controllers have
//! forgotten, and trust metadata that may be out of date.

use std::path::Path;
use std::time::Duration;

use broker::{FormatOptions, Running};
use bytes::Bytes;
use client::{ChannelBuilder, Connection, Login};
use config::NodeConfig;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{CreateTopicsRequest, DescribeAclsRequest, TopicName};
use model::ErrorCode;
use security::Mechanism;
use security::scram::ScramMechanism;

use crate::lab::{Lab, SECOND};
use crate::test_client::TestClient;
use crate::test_port::free_port;

const CLUSTER: &str = "b3R0bGEtdGVzdC1vZi0zIA";

/// Returns the configuration of a combined node whose controller listens at `controller`.
fn combined(dir: &Path, controller: &str, more: &str) -> NodeConfig {
    let text = format!(
        "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\nlog.dirs={}\n\
         listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://{controller}\n{more}\n",
        dir.display()
    );
    NodeConfig::from_text(&text, &[]).unwrap()
}

async fn refusal(config: NodeConfig) -> String {
    format!("{:#}", Running::start(config).await.err().expect("the node should refuse to start"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_formats_itself_only_if_nothing_says_that_it_has_company() {
    let (own, other) = (free_port(), free_port());
    let listener = format!("127.0.0.1:{own}");
    let bootstrap = |servers: &str| format!("controller.quorum.bootstrap.servers={servers}");
    for company in [
        bootstrap(&format!("127.0.0.1:{own},127.0.0.1:{other}")),
        bootstrap(&format!("127.0.0.1:{other}")),
        bootstrap(&format!("127.0.0.2:{own}")),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let reason = refusal(combined(dir.path(), &listener, &company)).await;
        assert!(reason.contains("is not formatted") && reason.contains("controller.quorum."), "{company}: {reason}");
        assert!(!dir.path().join("meta.properties").exists());
    }
    for alone in [listener.clone(), format!("localhost:{own},127.0.0.1:{own}")] {
        let dir = tempfile::tempdir().unwrap();
        Running::start(combined(dir.path(), &listener, &bootstrap(&alone))).await.unwrap().stop().await.unwrap();
    }
}

#[test]
fn a_node_uses_kafkas_directories_in_tmp_only_once_somebody_has_formatted_them() {
    let lab = Lab::without_nodes();
    let stock_dirs = ["", "log.dirs=/tmp/kraft-combined-logs/", "log.dirs=/data\nmetadata.log.dir=/tmp/kafka-logs"];
    for (number, dirs) in stock_dirs.into_iter().enumerate() {
        let text = format!(
            "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
             listeners=PLAINTEXT://:9092,CONTROLLER://:9093\ncontroller.quorum.voters=1@node{number}:9093\n\
             ottla.disk.reserve.bytes=262144\n{dirs}"
        );
        let config = NodeConfig::from_text(&text, &[]).unwrap();
        let node = lab.world.add_machine(&format!("node{number}"));
        node.start(std::future::pending());
        let reason = lab.world.run(&node, 10 * SECOND, refusal(config.clone())).unwrap();
        assert!(reason.contains("/tmp may be emptied"), "{dirs}: {reason}");
        let format_and_start = async move {
            broker::format(&config, CLUSTER, FormatOptions::default()).unwrap();
            Running::start(config).await.unwrap().stop().await.unwrap();
        };
        lab.world.run(&node, 60 * SECOND, format_and_start).unwrap();
    }
}

/// Runs a single node and creates the topic `orders`. Returns the node's configuration.
async fn run_with_topic(dir: &Path) -> impl Fn() -> NodeConfig {
    let listener = format!("127.0.0.1:{}", free_port());
    let config = move || combined(dir, &listener, &format!("controller.quorum.voters=1@{listener}"));
    let node = Running::start(config()).await.unwrap();
    let topic = CreatableTopic::default().with_name(TopicName("orders".into()));
    let topic = topic.with_num_partitions(1).with_replication_factor(1);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000);
    assert_eq!(TestClient::connect(node.addresses()[0]).await.send(7, &request).await.topics[0].error_code, 0);
    node.stop().await.unwrap();
    config
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_does_not_format_a_directory_that_has_logs() {
    let dir = tempfile::tempdir().unwrap();
    let config = run_with_topic(dir.path()).await;
    std::fs::remove_file(dir.path().join("meta.properties")).unwrap();
    let reason = refusal(config()).await;
    assert!(reason.contains("is not formatted") && reason.contains("__cluster_metadata-0"), "{reason}");
    assert!(!dir.path().join("meta.properties").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_founds_no_cluster_beside_a_folder_that_it_would_rename() {
    let (dir, listener) = (tempfile::tempdir().unwrap(), format!("127.0.0.1:{}", free_port()));
    std::fs::create_dir(dir.path().join("reports-2026")).unwrap();
    let reason = refusal(combined(dir.path(), &listener, &format!("controller.quorum.voters=1@{listener}"))).await;
    assert!(reason.contains("reports-2026 for a partition"), "{reason}");
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn logs_that_the_controllers_have_forgotten_stay_in_place_at_every_start() {
    let dir = tempfile::tempdir().unwrap();
    let config = run_with_topic(dir.path()).await;
    std::fs::remove_dir_all(dir.path().join("__cluster_metadata-0")).unwrap();
    for _ in 0..2 {
        // A node that fails to start releases its socket and its directory in the background.
        let reason = eventually(async || Some(refusal(config()).await).filter(|it| it.contains("orders-0"))).await;
        assert!(reason.contains("no record of this broker"), "{reason}");
        assert!(dir.path().join("orders-0").exists());
    }
    std::fs::remove_dir_all(dir.path().join("orders-0")).unwrap();
    eventually(async || Running::start(config()).await.ok()).await.stop().await.unwrap();
}

async fn eventually<T>(attempt: impl AsyncFn() -> Option<T>) -> T {
    let deadline = host::clock::monotonic().plus_ms(60_000);
    loop {
        if let Some(result) = attempt().await {
            return result;
        }
        assert!(host::clock::monotonic() < deadline, "the expected state was not reached");
        host::task::sleep(Duration::from_millis(20)).await;
    }
}

/// After the restart the voters are not super users, and must form a quorum all the same.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_controller_trusts_stored_acls_and_passwords_only_once_it_has_caught_up() {
    let (dirs, ports) = ([(); 2].map(|()| tempfile::tempdir().unwrap()), [free_port(), free_port()]);
    let config = |index: usize, super_users: &str| {
        let text = format!(
            "process.roles=controller\nnode.id={index}\ncontroller.listener.names=CONTROLLER\nlog.dirs={}
             listeners=CONTROLLER://127.0.0.1:{}\ncontroller.quorum.voters=0@127.0.0.1:{},1@127.0.0.1:{}
             listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT\nsasl.mechanism.controller.protocol=PLAIN
             sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512
             listener.name.controller.scram-sha-512.sasl.jaas.config=x.ScramLoginModule required;
             listener.name.controller.plain.sasl.jaas.config=x.PlainLoginModule required username=\"node\" \
                password=\"p\" user_node=\"p\" user_bob=\"p\" user_admin=\"p\";
             authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
             allow.everyone.if.no.acl.found=true\nsuper.users={super_users}\n",
            dirs[index].path().display(),
            ports[index],
            ports[0],
            ports[1],
        );
        NodeConfig::from_text(&text, &[]).unwrap()
    };
    // Returns the error code of DescribeAcls at the first controller; `None` if the login fails.
    let list_acls = async |mechanism, user: &str| {
        let login = Some(Login::Password { mechanism, user: user.into(), password: "p".into() });
        let (channel, deadline) =
            (ChannelBuilder { login, ..Default::default() }, host::clock::monotonic().plus_ms(30_000));
        let mut client =
            Connection::connect("127.0.0.1", ports[0], &channel, -1, "test".into(), deadline).await.ok()?;
        let any = DescribeAclsRequest::default().with_resource_type_filter(1).with_pattern_type_filter(1);
        Some(client.call(&any.with_operation(1).with_permission_type(1), deadline).await.unwrap().error_code)
    };
    let scram = Mechanism::Scram(ScramMechanism::Sha512);
    let alice = security::add_scram::parse("SCRAM-SHA-512=[name=alice,password=p]", Bytes::from_static(b"salt"));
    let options = FormatOptions { users: vec![alice.unwrap()], ..Default::default() };
    let mut nodes = Vec::new();
    for index in 0..2 {
        broker::format(&config(index, "User:node"), CLUSTER, options.clone()).unwrap();
        nodes.push(Running::start(config(index, "User:node")).await.unwrap());
    }
    for port in ports {
        let login = Some(Login::Password { mechanism: scram, user: "alice".into(), password: "p".into() });
        let channel = ChannelBuilder { login, ..Default::default() };
        let deadline = || host::clock::monotonic().plus_ms(30_000);
        eventually(async || Connection::connect("127.0.0.1", port, &channel, -1, "test".into(), deadline()).await.ok())
            .await;
    }
    for node in nodes {
        node.stop().await.unwrap();
    }

    let first = Running::start(config(0, "User:admin")).await.unwrap();
    let denied = ErrorCode::ClusterAuthorizationFailed.code();
    let alone = (list_acls(Mechanism::Plain, "bob").await, list_acls(scram, "alice").await);
    assert_eq!(alone, (Some(denied), None));
    assert_eq!(list_acls(Mechanism::Plain, "admin").await, Some(0));
    let second = Running::start(config(1, "User:admin")).await.unwrap();
    eventually(async || list_acls(scram, "alice").await.filter(|code| *code == 0)).await;
    assert_eq!(list_acls(Mechanism::Plain, "bob").await, Some(0));
    for node in [first, second] {
        node.stop().await.unwrap();
    }
}
