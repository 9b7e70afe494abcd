//! Finds topics that would lose records if a single disk failed: those with too few replicas, and those whose
//! `min.insync.replicas` is too low.

use client::cluster::Cluster;
use model::InternalTopic;

use super::problem::Severity::Risk;
use super::problem::{Problem, problem};
use crate::configs::{self, Configs};
use crate::connect::command_line;
use crate::partition::state::PartitionState;
use crate::report::counted;

/// The number of topics that one warning names.
const MAX_NAMED: usize = 10;

/// The partitions of a topic, and its [`super::topics::CONFIGS`].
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
            found.warnings.push(problem(Risk, format!("topic {}", first.topic), message, format!("run `{set}`")));
        }
    }
    if brokers >= InternalTopic::REPLICAS && !unreplicated.is_empty() {
        found.warnings.push(one_replica(&unreplicated, brokers, command));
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
    problem(Risk, format!("topic {name}"), message, advice)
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

/// Returns the one warning for all of the users' topics that have a single replica.
fn one_replica(topics: &[&str], brokers: usize, command: &dyn Fn(&str) -> String) -> Problem {
    let (subject, owner) = match topics {
        [only] => (format!("topic {only}"), "its"),
        _ => (format!("{} topics", topics.len()), "their"),
    };
    let message = format!("only one replica among {brokers} brokers, so a lost disk loses {owner} records");
    let named = String::from_iter(topics.iter().take(MAX_NAMED).map(|topic| format!("--topic={topic} ")));
    let replicate = command(&format!("partition move {named}--replication-factor 3"));
    let others = if topics.len() > MAX_NAMED { ", then do the same for the others" } else { "" };
    let advice = format!("run `{replicate}`{others}; new topics get default.replication.factor");
    problem(Risk, subject, message, advice)
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;
    use crate::report::lines;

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
            warning: 2 topics: only one replica among 3 brokers, so a lost disk loses their records; run `partition move --topic=a --topic=b --replication-factor 3`; new topics get default.replication.factor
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
}
