//! What a node logs: its levels at run time, and its warning about internal topics.

mod audit;

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{FindCoordinatorRequest, IncrementalAlterConfigsRequest};
use kafka_protocol::protocol::StrBytes;
use tools::queries::Cluster;

const AUDIT: &str = "kafka.authorizer.logger";

/// A process of `ottla` that is the only node of its cluster, with the id 1.
struct Node {
    process: Process,
    log: Receiver<String>,
    broker: String,
    controller: String,
    http: String,
}

impl Node {
    fn start(dir: &Path) -> Self {
        let controller = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
        let settings = [
            &format!("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://{controller}"),
            &format!("controller.quorum.voters=1@{controller}"),
            "offsets.topic.num.partitions=2",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "allow.everyone.if.no.acl.found=true",
        ];
        let mut command = Command::new(env!("CARGO_BIN_EXE_ottla"));
        command.arg("--metrics=0").args(settings.iter().flat_map(|setting| ["--override", setting]));
        let mut process =
            command.current_dir(dir).env_clear().stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let (sender, log) = channel();
        let lines = BufReader::new(process.stderr.take().unwrap()).lines().map_while(Result::ok);
        host::task::spawn_thread("log", move || lines.for_each(|line| _ = sender.send(line))).unwrap();
        let mut node = Self { process: Process(process), log, broker: String::new(), controller, http: String::new() };
        let address = |line: &str| {
            let port = line.split_once("127.0.0.1:").unwrap().1.chars().take_while(char::is_ascii_digit);
            format!("127.0.0.1:{}", port.collect::<String>())
        };
        node.http = address(node.log_until("served on http://").last().unwrap());
        node.broker =
            address(&BufReader::new(node.process.0.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap());
        node
    }

    /// Returns the next lines of the log, up to the first that contains `text`.
    fn log_until(&self, text: &str) -> Vec<String> {
        let mut lines: Vec<String> = Vec::new();
        while !lines.last().is_some_and(|line| line.contains(text)) {
            let next = self.log.recv_timeout(Duration::from_secs(120));
            lines.push(next.unwrap_or_else(|_| panic!("`{text}` should be logged: {lines:#?}")));
        }
        lines
    }

    fn ottla(&self, line: &str) -> Result<String, String> {
        let mut command = Command::new(env!("CARGO_BIN_EXE_ottla"));
        let output = command.args(line.split_whitespace()).args(["-b", &self.broker]).env_clear().output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        if output.status.success() { Ok(text) } else { Err(text) }
    }

    fn level(&self, logger: &str) -> String {
        let json = self.ottla(&format!("config get --broker-logger 1 {logger} --json")).unwrap();
        serde_json::from_str::<serde_json::Value>(&json).unwrap()["configs"][0]["value"].as_str().unwrap().to_owned()
    }

    fn missing_offsets_replicas(&self) -> String {
        let (mut stream, mut page) = (TcpStream::connect(&self.http).unwrap(), String::new());
        write!(stream, "GET /metrics HTTP/1.1\r\nHost: {}\r\nConnection: close\r\n\r\n", self.http).unwrap();
        stream.read_to_string(&mut page).unwrap();
        let series = r#"ottla_internal_topic_missing_replicas{topic="__consumer_offsets"} "#;
        page.lines().find_map(|line| line.strip_prefix(series)).unwrap().to_owned()
    }
}

struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = (self.0.kill(), self.0.wait());
    }
}

async fn connect(address: &str) -> Cluster {
    Cluster::open(vec![address.to_owned()], client::ChannelBuilder::default()).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn log_levels_change_at_run_time() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    assert_eq!(["root", "storage", "openraft"].map(|logger| node.level(logger)), ["INFO", "INFO", "OFF"]);
    let error = node.ottla("config set --broker-logger 1 net=DEBUG storage=LOUD").unwrap_err();
    assert!(error.contains("Valid log levels are"), "{error}");
    node.ottla("config set --broker-logger 1 net=DEBUG --dry-run").unwrap();
    assert_eq!(node.level("net"), "INFO");

    // The audit log names the topic of each permitted request, at the level DEBUG.
    let ask_for = |topic: &str| node.ottla(&format!("topic describe {topic}")).unwrap_err();
    ask_for("unheard-before");
    node.ottla(&format!("config set --broker-logger 1 {AUDIT}=DEBUG")).unwrap();
    ask_for("heard-of");
    node.ottla(&format!("config unset --broker-logger 1 {AUDIT}")).unwrap();
    ask_for("unheard-after");
    node.ottla("config set --broker-logger 1 root=WARN").unwrap();
    let log = node.log_until(r#"logger="root""#).concat();
    assert!(log.contains("heard-of") && !log.contains("unheard"), "{log}");
    assert_eq!(node.level(AUDIT), "WARN");

    let text = StrBytes::from_static_str;
    let resource = |kind, name, key, value| {
        let change = AlterableConfig::default().with_name(text(key)).with_value(Some(text(value)));
        AlterConfigsResource::default()
            .with_resource_type(kind)
            .with_resource_name(text(name))
            .with_configs(vec![change])
    };
    let request = |level| {
        let others = [resource(2, "absent", "retention.ms", "1"), resource(4, "", "message.max.bytes", "2000000")];
        let [topic, brokers] = others;
        IncrementalAlterConfigsRequest::default().with_resources(vec![
            topic,
            resource(8, "1", "quorum", level),
            brokers,
        ])
    };
    let codes = async |address: &str, level| {
        let response = connect(address).await.call(&request(level)).await.unwrap();
        response.responses.iter().map(|it| (it.resource_type, it.error_code)).collect::<Vec<_>>()
    };
    for (address, level) in [(&node.controller, "ERROR"), (&node.broker, "FATAL")] {
        assert_eq!(codes(address, level).await, [(2, 3), (8, 0), (4, 0)]);
        assert_eq!(node.level("quorum"), level);
    }

    // With an ACL on the cluster, everything else on it is denied.
    node.ottla("acl add --allow-principal User:ANONYMOUS --operation DescribeConfigs --cluster").unwrap();
    for address in [&node.broker, &node.controller] {
        assert_eq!(codes(address, "INFO").await[1], (8, 31));
    }
    assert_eq!(node.level("quorum"), "FATAL");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_offsets_topic_that_the_cluster_has_outgrown_announces_itself() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let node = Node::start(dirs[0].path());
    let (mut cluster, group) = (connect(&node.broker).await, StrBytes::from_static_str("billing"));
    let find = FindCoordinatorRequest::default().with_coordinator_keys(vec![group]);
    while cluster.call(&find).await.unwrap().coordinators[0].error_code != 0 {}
    assert_eq!(node.missing_offsets_replicas(), "0");

    let mut second = Command::new(env!("CARGO_BIN_EXE_ottla"));
    second.arg("container").env_clear().envs([
        ("CLUSTER_ID", node.ottla("cluster id").unwrap().trim()),
        ("KAFKA_PROCESS_ROLES", "broker"),
        ("KAFKA_NODE_ID", "2"),
        ("KAFKA_LISTENERS", "PLAINTEXT://127.0.0.1:0"),
        ("KAFKA_LOG_DIRS", dirs[1].path().to_str().unwrap()),
        ("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
        ("KAFKA_CONTROLLER_QUORUM_VOTERS", &format!("1@{}", node.controller)),
    ]);
    let _second = Process(second.stdout(Stdio::null()).spawn().unwrap());
    let warning = node.log_until("__consumer_offsets has 1 of the 2 replicas").pop().unwrap();
    assert_eq!(node.missing_offsets_replicas(), "1");

    // The warning comes when the broker registers, which is before it can take replicas.
    let advice = warning.split('`').nth(1).unwrap().strip_prefix("ottla ").unwrap();
    let started = host::clock::monotonic();
    while let Err(error) = node.ottla(advice) {
        assert!(started.elapsed_ms() < 120_000, "{error}");
    }
    node.log_until("__consumer_offsets has enough replicas");
    assert_eq!(node.missing_offsets_replicas(), "0");
}

#[test]
fn a_controller_that_is_taken_for_a_broker_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let mut command = Command::new(env!("CARGO_BIN_EXE_ottla"));
    let output = command.args(["topic", "list", "-b", &node.controller]).env_clear().output().unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert!(stderr.contains(&format!("{} is a controller's listener", node.controller)), "{stderr}");
}
