//! Settings from the environment variables of Kafka's container images.

use config::{NodeConfig, Settings, container_settings};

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
        assert_eq!(config.log_dirs, ["/tmp/kraft-combined-logs"]);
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

#[test]
fn empty_listeners_are_derived_from_advertised_ones() {
    let variables = [("KAFKA_LISTENERS", ""), ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://localhost:9092")];
    assert_eq!(settings(&variables, "").unwrap()["listeners"], "PLAINTEXT://0.0.0.0:9092");
}
