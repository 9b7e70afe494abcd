//! The problems that `lint` finds in a `server.properties`.

use config::{Environment, lint, parse_properties};
use expect_test::expect;

struct NoEnvironment;

impl Environment for NoEnvironment {
    fn variable(&self, _: &str) -> Option<String> {
        None
    }

    fn file(&self, _: &str) -> std::io::Result<String> {
        Err(std::io::ErrorKind::NotFound.into())
    }
}

fn findings(more: &str) -> String {
    let text = format!(
        "process.roles=broker,controller\nnode.id=1\ncontroller.quorum.voters=1@localhost:9093\n\
         listeners=PLAINTEXT://:9092,CONTROLLER://:9093\ncontroller.listener.names=CONTROLLER\n{more}"
    );
    let found = lint(&parse_properties(&text).expect("the properties should parse"), &NoEnvironment);
    let line = |it: config::Finding| format!("{:?} {}: {}\n", it.kind, it.key.unwrap_or_default(), it.message);
    found.into_iter().map(line).collect()
}

#[test]
fn each_finding_names_the_key_and_the_reason() {
    let text = "log.dris=/data\nlog.retention.hours=5\nlog.retention.ms=1000\nnum.partitions=many\nnum.partitions=0\n\
                log.cleaner.enable=true\nzookeeper.connect=zk:2181\nnum.io.threads=8\nsuper.users=User:admin\n";
    expect![[r#"
        Unknown log.dris: unknown; did you mean log.dirs?
        NoEffect log.retention.hours: log.retention.ms is set, and takes precedence
        NoEffect num.partitions: a later line overrides it
        Invalid num.partitions: invalid value 0: Value must be at least 1
        Deprecated log.cleaner.enable: from Kafka 5.0 on, the log cleaner is always enabled
        Unknown zookeeper.connect: removed in Apache Kafka 4.0 along with ZooKeeper
        NoEffect num.io.threads: there are no thread pools to size
    "#]]
    .assert_eq(&findings(text));
}

#[test]
fn a_contradiction_between_settings_is_reported_without_a_key() {
    let found = findings("inter.broker.listener.name=INTERNAL\n");
    assert!(found.starts_with("Invalid : "), "{found}");
    assert_eq!(findings(""), "");
}

#[test]
fn keys_without_effect_are_reported() {
    for setting in [
        "metrics.num.samples=3",
        "group.coordinator.append.linger.ms=5",
        "compression.lz4.level=3",
        "listener.name.x.ssl.provider=a",
        "listener.name.plaintext.max.connections.per.ip=5",
        "listener.name.plaintext.ssl.client.auht=required",
        "listener.name.PLAINTEXT.ssl.client.auth=required",
        "listener.name.plaintext.plain.ssl.client.auth=required",
        "sasl.server.callback.handler.class=com.example.Own",
        "listener.name.plaintext.sasl.jaas.config=x",
        "listener.name.plaintext.plain.sasl.login.callback.handler.class=com.example.Own",
    ] {
        assert!(findings(setting).starts_with("NoEffect"), "{setting}");
    }
}

#[test]
fn keys_that_listeners_read_are_not_reported() {
    for setting in [
        "max.connections=5",
        "ssl.client.auth=required",
        "sasl.enabled.mechanisms=PLAIN",
        "plain.sasl.jaas.config=x",
        "scram-sha-256.connections.max.reauth.ms=5",
        "oauthbearer.sasl.oauthbearer.expected.issuer=x",
        "oauthbearer.sasl.login.callback.handler.class=x",
    ] {
        assert_eq!(findings(&format!("listener.name.plaintext.{setting}")), "", "{setting}");
    }
}
