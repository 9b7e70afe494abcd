//! Finds topics that would lose records if a single disk failed: those with too few replicas, and those whose
//! `min.insync.replicas` is too low. Also finds those whose minimum is so high that they refuse writes when one broker
//! stops.

use client::cluster::Cluster;
use model::InternalTopic;

use crate::frame::connect::command_line;
use crate::frame::report::counted;
use crate::queries::configs::{self, Configs};
use crate::queries::partition::state::PartitionState;
use crate::queries::problem::Severity::Risk;
use crate::queries::problem::{Problem, problem, topic_problem};

/// The number of topics that one warning names.
const MAX_NAMED: usize = 10;

/// The partitions of a topic, and those of its configurations that health reads.
pub type Topic<'a> = (&'a [PartitionState], Configs);

/// What the check has found.
#[derive(Default)]
pub struct Findings {
    pub problems: Vec<Problem>,
    pub warnings: Vec<Problem>,
}

/// Checks the topics of a cluster with this many registered brokers.
pub async fn check(cluster: &mut Cluster, topics: &[Topic<'_>], brokers: usize) -> Findings {
    let mut low_settings = Vec::new();
    if topics.iter().any(|(partitions, _)| lacks_replicas(partitions, brokers)) {
        for key in InternalTopic::REPLICATION_FACTOR_KEYS {
            let described = configs::of_bootstrap_broker(cluster, key).await;
            let factor = described.and_then(|it| it.value?.parse::<usize>().ok());
            // Also name a setting that the user may not read, since it may be too low.
            if factor.is_none_or(|factor| factor < InternalTopic::REPLICAS.min(brokers)) {
                low_settings.push(key);
            }
        }
    }
    findings(topics, brokers, &low_settings, &|arguments| command_line(cluster, arguments))
}

/// Returns true if this is an internal topic with fewer replicas than it should have.
fn lacks_replicas(partitions: &[PartitionState], brokers: usize) -> bool {
    let Some(first) = partitions.first() else { return false };
    InternalTopic::named_or_schemas(&first.topic).is_some_and(|it| first.target().len() < it.expected_replicas(brokers))
}

fn findings(topics: &[Topic<'_>], brokers: usize, low_settings: &[&str], command: &dyn Fn(&str) -> String) -> Findings {
    let (mut found, mut unreplicated) = (Findings::default(), Vec::new());
    for (partitions, configs) in topics {
        let Some(first) = partitions.first() else { continue };
        let Some(internal) = InternalTopic::named_or_schemas(&first.topic) else {
            if partitions.iter().any(|partition| partition.target().len() == 1) {
                unreplicated.push(first.topic.as_str());
            }
            continue;
        };
        if lacks_replicas(partitions, brokers) {
            found.problems.push(too_few_replicas(internal, first.target().len(), brokers, low_settings, command));
        } else if has_low_min_isr(internal, partitions, configs) {
            let set = command(&format!("config set --topic {} min.insync.replicas=2", first.topic));
            let message = "has min.insync.replicas=1, so an acknowledged record may be on one disk only";
            found.warnings.push(topic_problem(Risk, &first.topic, message, format!("run `{set}`")));
        }
    }
    if brokers >= InternalTopic::REPLICAS && !unreplicated.is_empty() {
        found.warnings.push(one_replica(&unreplicated, brokers, command));
    }
    if brokers >= InternalTopic::REPLICAS {
        found.warnings.extend(without_spare_replica(topics, brokers, command));
    }
    found
}

fn too_few_replicas(
    topic: InternalTopic,
    present: usize,
    brokers: usize,
    low_settings: &[&str],
    command: &dyn Fn(&str) -> String,
) -> Problem {
    let (name, expected) = (topic.name(), topic.expected_replicas(brokers));
    let message = format!("only {}, although there are {brokers} brokers", counted(present, "replica"));
    let mut advice =
        format!("run `{}`", command(&format!("partition move --topic {name} --replication-factor {expected}")));
    if !low_settings.is_empty() {
        let lines = Vec::from_iter(low_settings.iter().map(|key| format!("{key}={expected}"))).join(" and ");
        advice += &format!("; also set {lines} in the brokers' configuration files, for internal topics created later");
    }
    topic_problem(Risk, name, message, advice)
}

/// Returns true for an internal topic that still has `min.insync.replicas=1` from when it had a single replica,
/// although it has gained replicas since. `__consumer_offsets` is exempt, because it does not set `min.insync.replicas`
/// itself. Like the users' topics, it follows the cluster's default.
fn has_low_min_isr(topic: InternalTopic, partitions: &[PartitionState], configs: &Configs) -> bool {
    let is_replicated = |it: &PartitionState| it.replicas.len() >= InternalTopic::REPLICAS && !it.is_reassigning();
    topic != InternalTopic::Offsets
        && configs.get("min.insync.replicas").is_some_and(|value| value == "1")
        && partitions.iter().all(is_replicated)
}

/// Warns of the topics that need all of their replicas in sync. Those with two replicas share one warning, and should
/// get a third. Those with more share another, and should require fewer.
fn without_spare_replica(topics: &[Topic<'_>], brokers: usize, command: &dyn Fn(&str) -> String) -> Vec<Problem> {
    let mut with_two = Vec::new();
    let mut with_more = Vec::new();
    for (partitions, configs) in topics {
        let Some(weakest) = partitions.iter().min_by_key(|it| it.target().len()) else { continue };
        let replicas = weakest.target().len();
        let min_isr: usize = configs.get("min.insync.replicas").and_then(|value| value.parse().ok()).unwrap_or(1);
        let is_reported_already = replicas == 1 || lacks_replicas(partitions, brokers);
        if is_reported_already || replicas > min_isr {
            continue;
        }
        if replicas == 2 {
            with_two.push(weakest.topic.as_str());
        } else {
            with_more.push(weakest.topic.as_str());
        }
    }
    let remedies =
        [(with_two, "partition move", "--replication-factor 3"), (with_more, "config set", "min.insync.replicas=2")];
    let mut warnings = Vec::new();
    for (names, verb, change) in remedies {
        if names.is_empty() {
            continue;
        }
        let message =
            "min.insync.replicas leaves no replica to spare, so acks=all is rejected while one broker is down";
        warnings.push(risk(&names, message, advice(&names, verb, change, command)));
    }
    warnings
}

fn risk(topics: &[&str], message: &str, advice: String) -> Problem {
    match topics {
        [only] => topic_problem(Risk, only, message, advice),
        _ => problem(Risk, format!("{} topics", topics.len()), message, advice),
    }
}

/// Advises the command `verb` with the first few topics, followed by the argument `change`.
fn advice(topics: &[&str], verb: &str, change: &str, command: &dyn Fn(&str) -> String) -> String {
    let named = String::from_iter(topics.iter().take(MAX_NAMED).map(|topic| format!("--topic={topic} ")));
    let others = if topics.len() > MAX_NAMED { ", then do the same for the others" } else { "" };
    format!("run `{}`{others}", command(&format!("{verb} {named}{change}")))
}

/// Returns the one warning for all of the users' topics that have a single replica.
fn one_replica(topics: &[&str], brokers: usize, command: &dyn Fn(&str) -> String) -> Problem {
    let owner = if topics.len() == 1 { "its" } else { "their" };
    let message = format!("only one replica among {brokers} brokers, so a lost disk loses {owner} records");
    let replicate = advice(topics, "partition move", "--replication-factor 3", command);
    risk(topics, &message, replicate)
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;
    use crate::frame::report::lines;

    /// Takes the name, the replication factor and the minimum ISR of each topic.
    fn text(brokers: usize, topics: &[(&str, i32, &str)]) -> String {
        let mut all = Vec::new();
        for (name, factor, min_isr) in topics {
            let replicas = Vec::from_iter(1..=*factor);
            let partition = PartitionState { topic: (*name).to_owned(), replicas, ..PartitionState::default() };
            all.push(([partition], Configs::from([("min.insync.replicas".to_owned(), (*min_isr).to_owned())])));
        }
        let topics = Vec::from_iter(all.iter().map(|(partitions, configs)| (&partitions[..], configs.clone())));
        let found = findings(&topics, brokers, &["offsets.topic.replication.factor"], &str::to_owned);
        lines(&found.problems) + &lines(found.warnings.iter().map(|warning| format!("warning: {warning}")))
    }

    #[test]
    fn one_or_two_brokers_need_no_second_replica_of_schemas_or_of_a_users_topic() {
        for brokers in [1, 2] {
            assert_eq!(text(brokers, &[("_schemas", 1, "1"), ("orders", 1, "1")]), "");
        }
    }

    #[test]
    fn too_few_replicas_come_with_the_command_and_the_setting() {
        let topics =
            [("__consumer_offsets", 1, "1"), ("_schemas", 2, "1"), ("a", 1, "1"), ("b", 1, "1"), ("c", 2, "1")];
        expect![[r#"
            topic __consumer_offsets: only 1 replica, although there are 3 brokers; run `partition move --topic __consumer_offsets --replication-factor 3`; also set offsets.topic.replication.factor=3 in the brokers' configuration files, for internal topics created later
            topic _schemas: only 2 replicas, although there are 3 brokers; run `partition move --topic _schemas --replication-factor 3`; also set offsets.topic.replication.factor=3 in the brokers' configuration files, for internal topics created later
            warning: 2 topics: only one replica among 3 brokers, so a lost disk loses their records; run `partition move --topic=a --topic=b --replication-factor 3`
        "#]].assert_eq(&text(3, &topics));
    }

    #[test]
    fn a_repaired_internal_topic_needs_two_replicas_in_sync() {
        let topics =
            [("__consumer_offsets", 3, "1"), ("__transaction_state", 3, "1"), ("_schemas", 3, "2"), ("a", 3, "1")];
        expect![[r#"
            warning: topic __transaction_state: has min.insync.replicas=1, so an acknowledged record may be on one disk only; run `config set --topic __transaction_state min.insync.replicas=2`
        "#]].assert_eq(&text(3, &topics));
        assert_eq!(text(2, &[("__transaction_state", 2, "1")]), "");
    }

    #[test]
    fn a_topic_that_needs_all_of_its_replicas_gets_a_warning_among_three_brokers() {
        let topics = [("a", 2, "2"), ("b", 2, "3"), ("c", 3, "3"), ("d", 3, "2"), ("e", 2, "1"), ("f", 1, "2")];
        expect![[r#"
            warning: topic f: only one replica among 3 brokers, so a lost disk loses its records; run `partition move --topic=f --replication-factor 3`
            warning: 2 topics: min.insync.replicas leaves no replica to spare, so acks=all is rejected while one broker is down; run `partition move --topic=a --topic=b --replication-factor 3`
            warning: topic c: min.insync.replicas leaves no replica to spare, so acks=all is rejected while one broker is down; run `config set --topic=c min.insync.replicas=2`
        "#]].assert_eq(&text(3, &topics));
        assert_eq!(text(2, &topics[..2]), "");
    }
}
