//! Compares DescribeConfigs results and config validation errors with responses recorded from Apache Kafka. The order
//! of the entries and the error messages must match.

use config::{
    AlterConfigError, DescribedConfig, Describer, NodeConfig, Resource, Scope, Settings, describe, describe_new_topic,
    parse_properties, validate_broker_configs, validate_client_metrics_configs, validate_group_configs,
    validate_resource_name, validate_topic_configs,
};
use expect_test::expect;

fn settings(pairs: &[(&str, &str)]) -> Settings {
    pairs.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect()
}

/// Returns the configuration of the broker that the fixtures were recorded from, including its dynamic configs.
fn node() -> NodeConfig {
    let node =
        NodeConfig::from_text(include_str!("../fixtures/server.properties"), &[]).expect("the config should be valid");
    let cluster =
        settings(&[("log.retention.ms", "2000000"), ("message.max.bytes", "2000000"), ("min.insync.replicas", "1")]);
    let broker = settings(&[("log.retention.ms", "3000000"), ("leader.replication.throttled.rate", "1000000")]);
    let (node, ignored) = node.with_dynamic(&cluster, &broker).expect("the config should be valid");
    assert_eq!(ignored, [""; 0]);
    node
}

fn line(d: &DescribedConfig) -> String {
    let null = || "null".to_owned();
    let flags = [(d.is_sensitive, "S"), (d.read_only, "R"), (d.doc.is_some(), "D")];
    let flags: String = flags.map(|(set, letter)| if set { letter } else { "-" }).concat();
    let synonyms: Vec<String> = d
        .synonyms
        .iter()
        .map(|s| format!("{}:{}={}", s.source.code(), s.name, s.value.clone().unwrap_or_else(null)))
        .collect();
    let value = d.value.clone().unwrap_or_else(null);
    let numbers = format!("{}\t{}", d.source.code(), d.kind_code());
    [d.name.clone(), value, numbers, flags, synonyms.join(" ")].join("\t")
}

#[track_caller]
fn check(resource: Resource<'_>, kafkas: &str) {
    check_of(&node(), resource, kafkas);
}

#[track_caller]
fn check_of(node: &NodeConfig, resource: Resource<'_>, kafkas: &str) {
    let ours: Vec<String> = describe(node, resource).expect("describe should succeed").iter().map(line).collect();
    for (ours, kafkas) in ours.iter().zip(kafkas.lines()) {
        assert_eq!(ours, kafkas);
    }
    assert_eq!(ours.len(), kafkas.lines().count());

    // A request for some keys gets them in the same order, and with the same synonyms.
    let some: Vec<&str> = kafkas.lines().step_by(2).collect();
    let is_requested = |name: &str| some.iter().any(|line| line.split('\t').next() == Some(name));
    let ours = Describer::new(node).describe(resource, &is_requested).expect("describe should succeed");
    assert_eq!(ours.iter().map(line).collect::<Vec<_>>(), some);
}

#[test]
fn a_broker_is_described() {
    check(Resource::Broker, include_str!("../fixtures/describe-broker.tsv"));
}

#[test]
fn a_broker_with_passwords_and_listener_overrides_is_described() {
    let node =
        NodeConfig::from_text(include_str!("../fixtures/secured.properties"), &[]).expect("the config should be valid");
    let dynamic =
        parse_properties(include_str!("../fixtures/secured-dynamic.properties")).expect("the fixture should parse");
    let (node, _) =
        node.with_dynamic(&Settings::new(), &dynamic.into_iter().collect()).expect("the config should be valid");
    check_of(&node, Resource::Broker, include_str!("../fixtures/describe-broker-secured.tsv"));
}

#[test]
fn the_dynamic_defaults_of_all_brokers_are_described() {
    check(Resource::BrokerDefault, include_str!("../fixtures/describe-broker-default.tsv"));
}

#[test]
fn a_topic_is_described() {
    let overrides = settings(&[("retention.ms", "1000"), ("cleanup.policy", "compact,delete")]);
    check(Resource::Topic(&overrides), include_str!("../fixtures/describe-topic.tsv"));
}

#[test]
fn a_group_is_described() {
    let overrides = settings(&[("consumer.session.timeout.ms", "50000")]);
    check(Resource::Group(&overrides), include_str!("../fixtures/describe-group.tsv"));
}

#[test]
fn a_client_metrics_subscription_is_described() {
    let overrides = settings(&[("interval.ms", "1000")]);
    check(Resource::ClientMetrics(&overrides), include_str!("../fixtures/describe-client-metrics.tsv"));
}

#[test]
fn configs_of_a_new_topic_are_sorted_by_name() {
    let overrides = settings(&[("segment.bytes", "2000000")]);
    let all = describe_new_topic(&node(), &overrides);
    assert!(all.is_sorted_by_key(|d| d.name.clone()) && all.len() == 37);
    let shown: Vec<String> = all.iter().filter(|d| !d.is_default()).map(line).collect();
    expect![[r#"
        max.message.bytes	2000000	3	3	--D	
        min.cleanable.dirty.ratio	0.25 	4	6	--D	
        min.insync.replicas	1	3	3	--D	
        retention.ms	3000000	2	5	--D	
        segment.bytes	2000000	1	3	--D	
        segment.ms	3600000	4	5	--D	"#]]
    .assert_eq(&shown.join("\n"));
}

fn attempt(node: &NodeConfig, kind: &str, name: &str, changes: &str) -> Result<(), AlterConfigError> {
    let mut new = Settings::new();
    for part in changes.split(',') {
        match part.split_once('=') {
            Some((key, value)) => drop(new.insert(key.to_owned(), value.to_owned())),
            // A part without `=` continues a value that contains a comma. A fixture line with such a value sets only
            // one key, so `new` has just one value to extend.
            None => new.values_mut().for_each(|value| *value = format!("{value},{part}")),
        }
    }
    let layers = node.layers();
    match kind {
        "BROKER" => {
            let mut all = if name.is_empty() { (*layers.cluster).clone() } else { (*layers.broker).clone() };
            all.extend(new);
            validate_broker_configs(node, &all, !name.is_empty())
        }
        "TOPIC" => {
            validate_resource_name(Scope::Topic, name)?;
            validate_topic_configs(node, &Settings::new(), &new)
        }
        "GROUP" => {
            validate_resource_name(Scope::Group, name)?;
            validate_group_configs(node, &new)
        }
        _ => validate_client_metrics_configs(&new),
    }
}

/// KAFKA-21041.
#[test]
fn a_pattern_for_clients_may_contain_equals_signs() {
    let attempt = |change| attempt(&node(), "CLIENT_METRICS", "m", change);
    assert!(attempt("match=client_id=team=billing.*").is_ok());
    assert!(attempt("match=team=client_id=billing").is_err());
}

#[test]
fn invalid_changes_are_rejected_with_kafkas_messages() {
    let node = node();
    for line in include_str!("../fixtures/refusals.tsv").lines() {
        let (tried, kafkas) = line.split_once('\t').expect("each fixture line should contain a tab");
        let mut parts = tried.splitn(3, '|');
        let [kind, name, changes] = std::array::from_fn(|_| parts.next().unwrap_or_default());
        let ours = match attempt(&node, kind, name, changes) {
            Ok(()) => "ok".to_owned(),
            Err(error) => format!("{}\t{}", error.code, error.message),
        };
        assert_eq!(ours, kafkas, "{tried}");
    }
}

#[test]
fn describe_returns_invalid_stored_values_unchanged() {
    // This segment size is below the minimum, but Apache Kafka 3 accepted it, so a topic may still have it.
    let overrides = settings(&[("segment.bytes", "1000"), ("consumer.session.timeout.ms", "0"), ("interval.ms", "x")]);
    for (resource, name) in [
        (Resource::Topic(&overrides), "segment.bytes"),
        (Resource::Group(&overrides), "consumer.session.timeout.ms"),
        (Resource::ClientMetrics(&overrides), "interval.ms"),
    ] {
        let all = describe(&node(), resource).expect("describe should succeed");
        let described = all.iter().find(|d| d.name == name).expect("the key should be listed");
        assert_eq!(described.value.as_ref(), overrides.get(name));
        assert!(!described.is_default());
    }
}

#[test]
fn the_fetchers_of_a_large_host_are_described_and_changed_from_the_number_that_runs() {
    const KEY: &str = "num.replica.fetchers";
    let unset = NodeConfig::from_settings(config::preset::single_node()).unwrap().with_default_fetchers(4).unwrap();
    let with = |value: Option<&str>| Settings::from_iter(value.map(|value| (KEY.to_owned(), value.to_owned())));
    let node = |value| unset.with_dynamic(&with(value), &Settings::new()).unwrap().0;
    for (value, runs) in [(None, 4), (Some("1"), 1)] {
        let described = describe(&node(value), Resource::Broker).unwrap();
        let described = described.into_iter().find(|config| config.name == KEY).unwrap();
        assert_eq!((described.value, node(value).replication.fetchers), (Some(runs.to_string()), runs));
        assert_eq!(described.synonyms.last().unwrap().value.as_deref(), Some("4"));
    }
    for (old, new, is_accepted) in [
        (None, Some("8"), true),
        (None, Some("9"), false),
        (None, Some("1"), true),
        (Some("1"), None, true),
        (Some("8"), None, true),
        (Some("1"), Some("4"), false),
    ] {
        let result = validate_broker_configs(&node(old), &with(new), false);
        assert_eq!(result.is_ok(), is_accepted, "from {old:?} to {new:?}");
    }
}

#[test]
fn the_default_of_fetchers_leaves_a_container_its_right_to_format() {
    let mut config = NodeConfig::from_settings(config::preset::single_node()).unwrap();
    config.container_cluster_id = Some("id".to_owned());
    assert_eq!(config.with_default_fetchers(4).unwrap().container_cluster_id.as_deref(), Some("id"));
}
