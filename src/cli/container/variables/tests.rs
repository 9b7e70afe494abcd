//! Settings from the environment variables of Kafka's container images.

use config::{NodeConfig, Settings};

use super::container_settings;

fn settings(variables: &[(&str, &str)], mounted: &str) -> Result<Settings, config::ConfigError> {
    container_settings(
        variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())),
        mounted,
        "/var/data",
    )
}

/// Returns the settings as `key=value`, sorted by key. `mounted` is the content of the mounted `server.properties`.
fn lines(variables: &[(&str, &str)], mounted: &str) -> Vec<String> {
    settings(variables, mounted).unwrap().iter().map(|(key, value)| format!("{key}={value}")).collect()
}

#[test]
fn names_of_variables_follow_kafkas_rules() {
    let variables = [
        ("KAFKA_LOG_DIRS", "/data"),
        ("KAFKA_VALID___PROPERTY__ALL_CASES", "x"),
        ("KAFKA_KAFKA_VALID_PROPERTY", "y"),
        ("KAFKA_HEAP_OPTS", "-Xmx1G"),
        ("KAFKA_OPTS", "-D"),
        ("CLUSTER_ID", "abc"),
        ("PATH", "/bin"),
    ];
    assert_eq!(lines(&variables, ""), ["kafka.valid.property=y", "log.dirs=/data", "valid-property_all.cases=x"]);
}

#[test]
fn variables_override_the_mounted_file() {
    let mounted = "process.roles=broker\nnode.id=5\n";
    let found = lines(&[("KAFKA_PROCESS_ROLES", "controller"), ("KAFKA_ADVERTISED_LISTENERS", "")], mounted);
    assert_eq!(found, ["log.dirs=/var/data", "node.id=5", "process.roles=controller"]);
}

#[test]
fn the_default_without_variables_or_a_file_is_a_single_node() {
    for mounted in ["", " \n \n"] {
        let config = NodeConfig::from_settings(settings(&[("HOME", "/")], mounted).unwrap()).unwrap();
        assert!(config.is_broker && config.is_controller);
        assert!(!config.settings().contains_key("log.dirs"), "the mounts decide");
    }
}

#[test]
fn listeners_are_derived_from_advertised_ones() {
    let variables = [
        ("KAFKA_PROCESS_ROLES", "broker"),
        ("KAFKA_ADVERTISED_LISTENERS", "INTERNAL://kafka-1:19092,PLAINTEXT://localhost:9092"),
    ];
    let found = settings(&variables, "").unwrap();
    assert_eq!(found["listeners"], "INTERNAL://0.0.0.0:19092,PLAINTEXT://0.0.0.0:9092");
}

/// With images older than Kafka 4, Testcontainers runs ZooKeeper in the broker's container and sets these variables.
#[test]
fn a_zookeeper_in_the_same_container_is_replaced_by_a_single_voter_quorum() {
    let settings_with = |zookeeper| {
        settings(
            &[
                ("KAFKA_LISTENERS", "PLAINTEXT://0.0.0.0:9093,BROKER://0.0.0.0:9092"),
                ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT"),
                ("KAFKA_INTER_BROKER_LISTENER_NAME", "BROKER"),
                ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://localhost:32768,BROKER://3f1c:9092"),
                ("KAFKA_BROKER_ID", "7"),
                ("KAFKA_ZOOKEEPER_CONNECT", zookeeper),
            ],
            "",
        )
    };
    let found = settings_with("localhost:2181").unwrap();
    assert_eq!(found["controller.quorum.voters"], "7@127.0.0.1:9094");
    let config = NodeConfig::from_settings(found).unwrap();
    assert!(config.is_broker && config.is_controller);
    // A ZooKeeper on another host must be rejected, because several brokers may share it. Otherwise each of those
    // brokers would become a separate single-node cluster.
    assert!(
        settings_with("zookeeper:2181")
            .unwrap_err()
            .to_string()
            .contains("ZooKeeper at zookeeper:2181 is not supported")
    );
}

/// That library ends a list with a comma, and names a CONTROLLER listener with ZooKeeper as well as with KRaft.
#[test]
fn the_variables_of_testcontainers_for_dotnet_configure_a_node() {
    let common = [
        ("KAFKA_LISTENERS", "PLAINTEXT://:9092,BROKER://:9093,CONTROLLER://:9099"),
        ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://localhost:32768,BROKER://10.88.0.2:9093,"),
        ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "BROKER:PLAINTEXT,CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT"),
        ("KAFKA_INTER_BROKER_LISTENER_NAME", "BROKER"),
        ("KAFKA_NODE_ID", "1"),
        ("KAFKA_CONTROLLER_QUORUM_VOTERS", "1@127.0.0.1:9099"),
    ];
    let kraft = [("KAFKA_PROCESS_ROLES", "broker,controller"), ("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER")];
    let with_kraft = settings(&[&common[..], &kraft].concat(), "").unwrap();
    let with_zookeeper = settings(&[&common[..], &[("KAFKA_ZOOKEEPER_CONNECT", "localhost:2181")]].concat(), "");
    assert_eq!(with_zookeeper.unwrap(), with_kraft);
    assert_eq!(with_kraft["advertised.listeners"], "PLAINTEXT://localhost:32768,BROKER://10.88.0.2:9093");
    NodeConfig::from_settings(with_kraft).unwrap();
}

#[test]
fn empty_listeners_are_derived_from_advertised_ones() {
    let variables = [("KAFKA_LISTENERS", ""), ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://localhost:9092")];
    assert_eq!(settings(&variables, "").unwrap()["listeners"], "PLAINTEXT://0.0.0.0:9092");
}

const BITNAMI: [(&str, &str); 7] = [
    ("KAFKA_CFG_NODE_ID", "0"),
    ("KAFKA_CFG_PROCESS_ROLES", "controller,broker"),
    ("KAFKA_CFG_LISTENERS", "PLAINTEXT://:9092,CONTROLLER://:9093"),
    ("KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP", "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT"),
    ("KAFKA_CFG_CONTROLLER_QUORUM_VOTERS", "0@kafka:9093"),
    ("KAFKA_CFG_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
    ("KAFKA_KRAFT_CLUSTER_ID", "abcdefghijklmnopqrstuv"),
];

#[test]
fn bitnamis_variables_configure_a_node() {
    let with = |more: &[(&'static str, &'static str)]| settings(&[&BITNAMI, more].concat(), "");
    let one = with(&[("KAFKA_ENABLE_KRAFT", "yes"), ("KAFKA_CFG_NUM_PARTITIONS", ""), ("KAFKA_NODE_ID", "7")]).unwrap();
    assert_eq!((&*one["log.dirs"], &*one["offsets.topic.replication.factor"]), ("/bitnami/kafka/data", "1"));
    let config = NodeConfig::from_settings(one).unwrap();
    assert_eq!((config.node_id.0, config.unknown_keys().len()), (0, 0));

    let three = with(&[
        ("KAFKA_CFG_CONTROLLER_QUORUM_VOTERS", "0@a:9093,1@b:9093,2@c:9093"),
        ("KAFKA_CFG_LISTENER_NAME_SASL_SSL_SSL_CLIENT_AUTH", "required"),
    ]);
    let three = three.unwrap();
    assert_eq!(three["offsets.topic.replication.factor"], "3");
    assert_eq!(three["listener.name.sasl_ssl.ssl.client.auth"], "required");

    let error = with(&[("KAFKA_TLS_CLIENT_AUTH", "required")]).unwrap_err().to_string();
    assert!(error.contains("KAFKA_TLS_CLIENT_AUTH is not supported"), "{error}");
}

#[test]
fn bitnamis_variables_do_not_change_a_container_that_runs_without_them() {
    let variables = [&BITNAMI[..], &[("KAFKA_PROCESS_ROLES", "broker"), ("KAFKA_NODE_ID", "7")]].concat();
    let settings = settings(&variables, "").unwrap();
    assert_eq!((&*settings["log.dirs"], &*settings["node.id"]), ("/var/data", "7"));
    let cluster_id = |variables: &[(&str, &str)]| {
        super::container_cluster_id(variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())))
    };
    assert_eq!(cluster_id(&variables), None);
    assert_eq!(cluster_id(&[("CLUSTER_ID", " ")]), None);
    assert_eq!(cluster_id(&BITNAMI).unwrap(), "abcdefghijklmnopqrstuv");
}

#[test]
fn bitnamis_dynamic_quorum_becomes_a_static_one() {
    let node = [("KAFKA_CFG_NODE_ID", "1"), ("KAFKA_CFG_PROCESS_ROLES", "controller,broker")];
    let with = |more: &[(&'static str, &'static str)]| settings(&[&node, more].concat(), "");
    let voters = |more: &[_]| with(more).map(|settings| settings["controller.quorum.voters"].clone());
    let bootstrap = |servers| ("KAFKA_CFG_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS", servers);
    NodeConfig::from_settings(with(&[]).unwrap()).unwrap();
    assert_eq!(voters(&[]).unwrap(), "1@localhost:9093");
    assert_eq!(voters(&[bootstrap("kafka:9093"), ("HOSTNAME", "kafka")]).unwrap(), "1@kafka:9093");
    assert!(voters(&[bootstrap("other:9093"), ("HOSTNAME", "kafka")]).is_err());
    assert!(voters(&[bootstrap("localhost:9093,b:9093")]).is_err());
    let initial = ("KAFKA_INITIAL_CONTROLLERS", "1@a:9093:x,2@b:9093:y");
    assert_eq!(voters(&[bootstrap("a:9093,b:9093"), initial]).unwrap(), "1@a:9093,2@b:9093");

    let broker = with(&[
        ("KAFKA_CFG_PROCESS_ROLES", "broker"),
        ("KAFKA_CFG_CONTROLLER_QUORUM_VOTERS", "2@a:9093,3@b:9093,4@c:9093"),
        ("KAFKA_CFG_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM", ""),
    ]);
    let broker = broker.unwrap();
    assert_eq!(broker["offsets.topic.replication.factor"], "1");
    assert_eq!(broker["ssl.endpoint.identification.algorithm"], "");
}

#[test]
fn bitnamis_aliases_and_stricter_defaults_apply() {
    let with = |more: &[(&'static str, &'static str)]| settings(&[&BITNAMI, more].concat(), "");
    assert_eq!(with(&[("KAFKA_MAX_MESSAGE_BYTES", "9")]).unwrap()["message.max.bytes"], "9");
    let map = |text| ("KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP", text);
    assert!(!with(&[map("SSL:SSL")]).unwrap().contains_key("ssl.client.auth"));
    assert!(with(&[map("PLAINTEXT:SSL")]).unwrap_err().to_string().contains("config/certs"));
    let secure = with(&[map("PLAINTEXT:SASL_SSL"), ("KAFKA_CFG_SSL_KEYSTORE_LOCATION", "a.jks")]).unwrap();
    assert_eq!(secure["ssl.client.auth"], "required");
    assert!(secure["sasl.enabled.mechanisms"].starts_with("PLAIN,"));
}
