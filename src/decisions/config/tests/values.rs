//! Compares the values of dynamic configs that are stored with those that Apache Kafka reads.

use config::*;

#[test]
fn only_values_that_kafka_reads_are_stored() {
    let node = NodeConfig::from_text(include_str!("../fixtures/server.properties"), &[]).unwrap();
    let mut lines = include_str!("../fixtures/values.tsv").lines().map(|line| Vec::from_iter(line.split('\t')));
    let values = lines.next().unwrap();
    let mut unreadable = Vec::new();
    for line in lines {
        let [kind, name, signs] = line[..] else { panic!("{line:?}") };
        let scope = match kind {
            "TOPIC" => Scope::Topic,
            "GROUP" => Scope::Group,
            "BROKER" => Scope::Broker,
            _ => Scope::ClientMetrics,
        };
        let readable = Vec::from_iter(values.iter().zip(signs.chars()).filter(|it| it.1 == '+').map(|it| *it.0));
        for value in &values {
            let stored = kafka_spelling(scope, name, value).unwrap_or_else(|| (*value).to_owned());
            assert_eq!(kafka_spelling(scope, name, &stored), None, "a value should be rewritten only once");
            if readable.contains(&&*stored) {
                continue;
            }
            let new = Settings::from([(name.to_owned(), stored)]);
            let verdict = match scope {
                Scope::Topic => validate_topic_configs(&node, &Settings::new(), &new),
                Scope::Group => validate_group_configs(&node, &new),
                Scope::Broker => validate_broker_configs(&node, &new, true),
                Scope::ClientMetrics => validate_client_metrics_configs(&new),
            };
            if verdict.is_ok() {
                unreadable.push(format!("{kind} {new:?}"));
            }
        }
    }
    assert!(unreadable.is_empty(), "{}", unreadable.join("\n"));
}

#[test]
fn spaces_of_all_kinds_go_at_once() {
    let spelled = kafka_spelling(Scope::Topic, "cleanup.policy", "compact,\u{1}\u{a0} delete");
    assert_eq!(spelled.as_deref(), Some("compact,delete"));
}
