use super::*;
use crate::{NodeConfig, Settings, parse_properties, preset};

fn state(overrides: &str) -> TopicState {
    let node = NodeConfig::from_settings(preset::single_node()).unwrap();
    let overrides = parse_properties(&overrides.replace(' ', "\n")).unwrap().into_iter().collect();
    TopicState::new(&node, &overrides).unwrap()
}

fn objects(rule: &str, before: &str, after: &str) -> bool {
    let rule = TopicRule::parse(&format!("topics=*;{rule}")).unwrap();
    rule.objection(Some(&state(before)), &state(after)).is_some()
}

#[test]
fn a_rule_is_read_as_it_is_written() {
    let text = "topics=a*,b;except=a?;protected=true;min-replicas=3;min-isr=2;max-partitions=9;\
                cleanup.policy=delete|compact,delete;retention.ms=5..";
    assert_eq!(TopicRule::parse(text).unwrap().to_string(), text);
}

#[test]
fn a_typo_in_a_rule_is_refused() {
    for text in [
        "protected=true",
        "topics=a",
        "topics=a b;protected=true",
        "topics=.*;protected=true",
        "topics=a;protected=yes",
        "topics=a;protect=true",
        "topics=a;min-isr=0",
        "topics=a;min-isr=2;min-isr=1",
        "topics=a;retention.ms=9..5",
        "topics=a;retention.ms=5..-1",
        "topics=a;cleanup.policy=compcat",
        "topics=a;cleanup.policy=1..2",
    ] {
        assert!(TopicRule::parse(text).is_err(), "{text}");
    }
}

#[test]
fn a_pattern_matches_the_whole_name() {
    for (pattern, name) in [("*", "a"), ("a*", "a"), ("*b", "abb"), ("a*b*c", "abbc"), ("a?c", "abc"), ("a**", "ab")] {
        assert!(matches(pattern, name), "{pattern} {name}");
    }
    for (pattern, name) in [("a", "ab"), ("ab", "a"), ("a*a", "a"), ("*b", "ba"), ("a*b*b", "ab"), ("a.b", "axb")] {
        assert!(!matches(pattern, name), "{pattern} {name}");
    }
}

#[test]
fn only_a_name_covers_internal_topics_and_stops_the_trims_of_streams() {
    let rule = TopicRule::parse("topics=*,_schemas,b-repartition;except=tmp*;protected=true").unwrap();
    assert_eq!(["t", "tmp1", "__consumer_offsets", "_schemas"].map(|it| rule.protects(it)), [true, false, false, true]);
    let join = "app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-0000000014-topic";
    let trimmed = ["t", "a-repartition", "b-repartition", join].map(|it| rule.forbids_trimming(it));
    assert_eq!(trimmed, [true, false, true, false]);
}

#[test]
fn a_stored_rule_that_cannot_be_read_protects_everything() {
    let configs = Settings::from([("ottla.rule.r".to_owned(), "topics=a;newer=1".to_owned())]);
    assert!(stored_rules(&configs)["r"].protects("b"));
}

#[test]
fn a_protected_topic_may_only_keep_more() {
    for (before, after) in [
        ("", "retention.ms=1000"),
        ("retention.ms=-1", ""),
        ("", "retention.bytes=1000000000000"),
        ("", "cleanup.policy=compact"),
        ("cleanup.policy=compact", "cleanup.policy=compact,delete"),
        ("cleanup.policy=compact", "cleanup.policy=compact delete.retention.ms=1"),
        ("remote.storage.enable=true", "remote.log.delete.on.disable=true"),
    ] {
        assert!(objects("protected=true", before, after), "{before} to {after}");
    }
    for (before, after) in [
        ("retention.ms=1000", ""),
        ("", "retention.ms=-1 segment.ms=1000"),
        ("cleanup.policy=delete,compact", "cleanup.policy=compact,delete"),
        ("cleanup.policy=compact", "cleanup.policy=compact retention.ms=1"),
    ] {
        assert!(!objects("protected=true", before, after), "{before} to {after}");
    }
}

#[test]
fn an_older_topic_may_come_closer_to_a_range() {
    let rule = "retention.ms=100..200";
    assert!(!objects(rule, "retention.ms=5", "retention.ms=5 segment.ms=9"));
    assert!(!objects(rule, "retention.ms=5", "retention.ms=50"));
    assert!(objects(rule, "retention.ms=50", "retention.ms=5"));
    assert!(objects(rule, "retention.ms=150", "retention.ms=-1"));
    assert!(!objects("retention.ms=100..", "retention.ms=150", "retention.ms=-1"));
}

#[test]
fn the_minimum_isr_counts_only_replicas_that_exist() {
    let rule = TopicRule::parse("topics=*;min-isr=2").unwrap();
    let topic = state("min.insync.replicas=2");
    assert_eq!(rule.breaches(&topic), ["the minimum ISR must be at least 2, not 1"]);
    assert!(rule.breaches(&topic.with_size(1, 2)).is_empty());
}
