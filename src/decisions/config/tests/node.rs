//! The configuration of a node: defaults, overrides, dynamic configs, and rules that involve several keys.

use config::{Hint, NodeConfig, Settings, TopicConfig, preset};
use expect_test::expect;

fn pairs(text: &str) -> Settings {
    text.split_whitespace().filter_map(|p| p.split_once('=')).map(|(k, v)| (k.to_owned(), v.to_owned())).collect()
}

/// Returns the single-node preset with the changes in `text`: `key=value` sets a key, and `-key` removes it.
fn node(text: &str) -> Result<NodeConfig, config::ConfigError> {
    let mut settings = preset::single_node();
    settings.extend(pairs(text));
    for removed in text.split_whitespace().filter_map(|p| p.strip_prefix('-')) {
        settings.remove(removed);
    }
    NodeConfig::from_settings(settings)
}

#[test]
fn a_single_node_needs_no_configuration_file() {
    let node = node("").expect("the preset should be valid");
    assert!(node.is_broker && node.is_controller && node.unknown_keys().is_empty());
    assert_eq!((node.node_id.0, node.metadata_log_dir.as_str()), (1, "./ottla-data"));
    let shown: Vec<String> =
        node.listeners.all.iter().map(|l| format!("{} {:?} {:?}:{}", l.name, l.protocol, l.host, l.port)).collect();
    expect![[r#"
        PLAINTEXT Plaintext Some("127.0.0.1"):9092
        CONTROLLER Plaintext Some("127.0.0.1"):9093"#]]
    .assert_eq(&shown.join("\n"));
    assert_eq!(node.listeners.broker().count(), 1);
    assert_eq!(node.listeners.advertised.len(), 1);
    assert_eq!(node.socket.request_max_bytes, 104_857_600);
    assert_eq!(node.groups.offsets_topic_replication_factor, 1);
}

#[test]
fn configurations_are_accepted_and_rejected_as_in_apache_kafka() {
    for line in include_str!("../fixtures/rules.tsv").lines() {
        let (changes, expected) = line.split_once('\t').expect("each fixture line should contain a tab");
        let ours = node(changes).map(|_| "accepted".to_owned()).unwrap_or_else(|e| e.plain());
        assert_eq!(ours, expected, "{changes}");
    }
}

#[test]
fn topics_inherit_broker_defaults_converted_to_milliseconds() {
    let node = node("log.retention.minutes=5 log.roll.hours=2 log.flush.scheduler.interval.ms=7")
        .expect("the config should be valid");
    let topic = TopicConfig::new(&node, &pairs("max.message.bytes=9 cleanup.policy=compact max.compaction.lag.ms=50"))
        .expect("the config should be valid");
    assert_eq!((topic.retention_ms, topic.segment_ms, topic.flush_ms), (300_000, 7_200_000, 7));
    assert_eq!((topic.max_message_bytes, topic.compact, topic.delete, topic.max_segment_ms()), (9, true, false, 50));
    let (node, _) =
        node.with_dynamic(&pairs("log.retention.ms=-7"), &pairs("log.roll.ms=30")).expect("the config should be valid");
    let topic = TopicConfig::new(&node, &Settings::new()).expect("the config should be valid");
    assert_eq!((topic.retention_ms, topic.segment_ms), (-1, 30));
}

#[test]
fn unusable_dynamic_configs_are_ignored() {
    let node = node("").expect("the config should be valid");
    let cluster = pairs("num.io.threads=3 listeners=PLAINTEXT://:1 log.segment.bytes=x max.connections=5");
    let broker = pairs("num.io.threads=4 node.id=9 ssl.keystore.type=PEM group.consumer.assignment.interval.ms=99999");
    let (node, ignored) = node.with_dynamic(&cluster, &broker).expect("the config should be valid");
    assert_eq!(ignored, ["listeners", "log.segment.bytes", "node.id", "ssl.keystore.type"]);
    assert_eq!((node.value("num.io.threads"), node.socket.max_connections), (Some(&config::Value::Whole(4)), 5));
    assert_eq!(node.groups.consumer_assignment_interval_ms, 15_000, "the interval should be clamped to its maximum");
}

#[test]
fn no_dynamic_config_changes_a_listener() {
    let node = node(
        "listeners=PLAINTEXT://:1,CONTROLLER://:2,OLD://:3 advertised.listeners=PLAINTEXT://h:1 \
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,OLD:SASL_PLAINTEXT",
    )
    .expect("the config should be valid");
    let removal = pairs(
        "listeners=PLAINTEXT://:1,CONTROLLER://:2 listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
    );
    let refusal = config::validate_broker_configs(&node, &removal, true).expect_err("the removal should be refused");
    assert!(format!("{refusal:?}").contains("cannot add, remove or change a listener"), "{refusal:?}");
    // Apache Kafka may have stored such configs.
    let opening = pairs("listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,OLD:PLAINTEXT");
    for stored in [removal, opening] {
        let (changed, ignored) = node.with_dynamic(&Settings::new(), &stored).expect("the config should be valid");
        assert_eq!((changed.listeners.protocol("OLD").has_sasl(), ignored.len()), (true, stored.len()));
    }
    assert!(node.listeners.protocol("UNKNOWN").has_sasl());
}

#[test]
fn unknown_keys_are_reported_with_a_suggestion() {
    let node = node("log.retention.hour=5 my.plugin=1 listener.name.x.ssl.keystore.type=PEM")
        .expect("the config should be valid");
    assert_eq!(
        node.unknown_keys(),
        [("log.retention.hour".to_owned(), Hint::Similar("log.retention.hours")), ("my.plugin".to_owned(), Hint::None)]
    );
}

#[test]
fn overrides_win_over_the_file() {
    let file = "process.roles=broker,controller\nnode.id=1\nlisteners=PLAINTEXT://:0,CONTROLLER://:0\ncontroller.listener.names=CONTROLLER\ncontroller.quorum.voters=1@localhost:9093\nnum.partitions=2\n";
    let node = NodeConfig::from_text(file, &["num.partitions=3".to_owned()]).expect("the config should be valid");
    assert_eq!((node.topics.num_partitions, node.voters.len()), (3, 1));
    assert_eq!(node.listeners.advertised_controller.first().and_then(|l| l.host.as_deref()), Some("localhost"));
}

#[test]
fn assignors_are_given_by_name_or_class() {
    let node_with = |assignors: &str| node(&format!("group.consumer.assignors={assignors}"));
    assert!(node_with("range,org.apache.kafka.coordinator.group.assignor.UniformAssignor").is_ok());
    for unknown in ["odd", "uniform,com.example.Own", "org.apache.kafka.coordinator.group.assignor.SimpleAssignor"] {
        assert!(
            node_with(unknown).is_err_and(|error| error.to_string().contains("only the assignors uniform and range")),
            "{unknown}"
        );
    }
}

#[test]
fn the_java_classes_of_streams_groups_are_reported_and_do_not_stop_a_node() {
    for key in ["group.streams.assignors", "group.streams.topology.description.plugin.class"] {
        let node = node(&format!("{key}=com.example.Own")).expect("the config should be valid");
        assert!(config::without_effect([(config::Scope::Broker, key, "com.example.Own")]).is_some(), "{key}");
        assert!(config::validate_group_configs(&node, &pairs("streams.assignor.name=sticky")).is_ok());
        assert!(config::validate_group_configs(&node, &pairs("streams.assignor.name=com.example.Own")).is_err());
    }
}

#[test]
fn a_limit_for_decompression_that_is_out_of_range_is_clamped_in_the_file() {
    let key = "max.decompressed.message.bytes";
    for (given, used, warnings) in [("0", 1, 1), ("2147483647", 2_147_483_639, 1), ("100", 100, 0)] {
        let node = node(&format!("{key}={given}")).expect("the config should be valid");
        assert_eq!(node.value(key).and_then(config::Value::as_i64), Some(used));
        assert_eq!(node.layers().corrections.len(), warnings);
    }
    assert!(node(&format!("{key}=-1")).is_err());
}

#[test]
fn group_overrides_stay_within_the_brokers_bounds() {
    let node = node("group.consumer.max.session.timeout.ms=50000").expect("the config should be valid");
    let bounded = |value| config::bounded_group_value(&node, "consumer.session.timeout.ms", value);
    assert_eq!([1, 46_000, 60_000].map(bounded), [45_000, 46_000, 50_000]);
    assert_eq!(config::bounded_group_value(&node, "share.isolation.level", 7), 7);
}

#[test]
fn listener_prefixed_keys_are_validated_like_unprefixed_keys() {
    let rejected = ["ssl.client.auth=Required", "plain.connections.max.reauth.ms=soon"];
    for setting in rejected.map(|setting| format!("listener.name.external.{setting}")) {
        let error = node(&setting).unwrap_err().to_string();
        assert!(error.contains(setting.split('=').next().unwrap()), "{error}");
    }
    let node = node("listener.name.external.ssl.enabled.protocols=TLSv1.2").expect("the config should be valid");
    let protocols = node.listener_value("EXTERNAL", "ssl.enabled.protocols");
    assert_ne!(protocols, node.value("ssl.enabled.protocols"));
}

#[test]
fn a_dynamic_config_that_breaks_a_rule_does_not_affect_the_others() {
    let cluster = pairs("min.insync.replicas=2 max.connections.per.ip=0");
    let broker = pairs("cordoned.log.dirs=/typo max.connections.per.ip.overrides=127.0.0.1:5");
    let (node, ignored) = node("")
        .expect("the config should be valid")
        .with_dynamic(&cluster, &broker)
        .expect("the config should be valid");
    assert_eq!(ignored, ["cordoned.log.dirs"]);
    assert_eq!((node.topics.min_insync_replicas, node.socket.max_connections_per_ip), (2, 0));
}

#[test]
fn classes_that_restrict_clients_are_rejected() {
    for key in [
        "create.topic.policy.class.name",
        "alter.config.policy.class.name",
        "principal.builder.class",
        "listener.name.x.principal.builder.class",
        "client.quota.callback.class",
        "ssl.engine.factory.class",
        "listener.name.x.ssl.trustmanager.algorithm",
        "sasl.oauthbearer.jwt.validator.class",
        "listener.name.x.oauthbearer.sasl.oauthbearer.jwt.validator.class",
    ] {
        assert!(node(&format!("{key}=com.example.Own")).is_err_and(|error| error.plain().contains(key)), "{key}");
    }
    let default = "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder";
    assert!(node(&format!("principal.builder.class={default}")).is_ok());
    for harmless in [
        "ssl.trustmanager.algorithm=",
        "ssl.engine.factory.class=org.apache.kafka.common.security.ssl.DefaultSslEngineFactory",
        "ssl.trustmanager.algorithm=SunX509",
        "sasl.oauthbearer.jwt.validator.class=org.apache.kafka.common.security.oauthbearer.BrokerJwtValidator",
    ] {
        assert!(node(harmless).is_ok(), "{harmless}");
    }
}

#[test]
fn trailing_commas_in_maps_are_ignored() {
    let maps = "listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT, \
                max.connections.per.ip.overrides=a:1,,";
    let config = node(maps).expect("the config should be valid");
    assert_eq!((config.listeners.protocols.len(), config.max_connections_per_ip_overrides.len()), (2, 1));
    assert!(node("max.connections.per.ip.overrides=a:1,,b:2").is_err());
}

#[test]
fn only_dynamic_keys_are_applied_whatever_their_prefix() {
    let node = node("ssl.client.auth=requested").expect("the config should be valid");
    for (setting, is_applied, is_accepted, warning) in [
        ("listener.name.a.ssl.truststore.location=/a", true, true, ""),
        ("listener.name.a.max.connections=5", true, true, ""),
        ("listener.name.a.plain.sasl.jaas.config=a", true, true, "overrides"),
        ("ssl.client.auth=required", true, true, "overrides"),
        ("ssl.client.auth=none", false, false, "no effect"),
        ("listener.name.a.ssl.client.auth=none", false, false, "no effect"),
        ("listener.name.a.ssl.principal.mapping.rules=DEFAULT", false, false, "no effect"),
        ("listener.name.a.ssl.allow.dn.changes=true", false, false, "no effect"),
        ("listener.name.a.sasl.oauthbearer.jwks.endpoint.url=file:/a", false, false, "no effect"),
        ("listener.name.a.oauthbearer.sasl.server.callback.handler.class=A", false, false, "no effect"),
        ("listener.name.a.plain.connections.max.reauth.ms=0", false, false, "no effect"),
        ("super.users=User:a", false, true, "no effect"),
        ("ottla.remote.storage.url=file:///a", false, true, "no effect"),
        ("my.plugin=a", false, true, ""),
    ] {
        let stored = pairs(setting);
        assert_eq!(config::validate_broker_configs(&node, &stored, true).is_ok(), is_accepted, "{setting}");
        let (changed, _) = node.with_dynamic(&Settings::new(), &stored).expect("the config should be valid");
        assert_eq!(changed.settings() != node.settings(), is_applied, "{setting}");
        let warnings = changed.dynamic_warnings().concat();
        assert!(warnings.contains(warning) && warnings.is_empty() == warning.is_empty(), "{setting}: {warnings}");
        let more = pairs(&format!("{setting} log.retention.ms=5"));
        assert!(config::validate_broker_configs(&changed, &more, true).is_ok(), "{setting} blocks other changes");
    }
}

#[test]
fn the_caps_are_off_by_default_and_change_while_a_node_runs() {
    let node = NodeConfig::from_settings(config::preset::single_node()).unwrap();
    assert_eq!((node.guards.max_partitions, node.guards.max_groups), (-1, -1));
    let set = |value: &str| config::Settings::from([("ottla.max.partitions".to_owned(), value.to_owned())]);
    assert!(config::validate_broker_configs(&node, &set("many"), false).is_err());
    let (changed, ignored) = node.with_dynamic(&set("7"), &config::Settings::new()).unwrap();
    assert_eq!((changed.guards.max_partitions, ignored.len(), changed.dynamic_warnings().len()), (7, 0, 0));
}
