//! Scripts that call command line tools. Each runs against both the broker under test and Apache Kafka.

use anyhow::{Context, Result};

use super::harness::Harness;
use super::{Entry, Tier};
use crate::compat::support::output_comparison;
use crate::kit::Layout;

const SCRIPTS: &[(&str, &str)] = &[
    ("tools configs", include_str!("../../scripts/configs.txt")),
    ("tools quotas", include_str!("../../scripts/quotas.txt")),
    ("tools topics", include_str!("../../scripts/topics.txt")),
    ("tools offsets", include_str!("../../scripts/offsets.txt")),
    ("tools log-dirs", include_str!("../../scripts/log-dirs.txt")),
    ("ottla topic", include_str!("../../scripts/ottla-topic.txt")),
    ("ottla produce", include_str!("../../scripts/ottla-produce.txt")),
    ("tools clients", include_str!("../../scripts/clients.txt")),
];

/// These scripts list all groups or quotas, or reconfigure the broker, so they run on brokers of their own.
const ISOLATED: &[(&str, &str)] = &[
    ("tools groups", include_str!("../../scripts/groups.txt")),
    ("tools consumer groups", include_str!("../../scripts/groups-consumer.txt")),
    ("tools share groups", include_str!("../../scripts/share-groups.txt")),
    ("tools streams groups", include_str!("../../scripts/groups-streams.txt")),
    ("ottla config", include_str!("../../scripts/ottla-config.txt")),
    ("ottla group", include_str!("../../scripts/ottla-group.txt")),
    ("ottla quota", include_str!("../../scripts/ottla-quota.txt")),
];

/// The script that runs on a node with two log directories.
const TWO_LOG_DIRS: (&str, &str) = ("tools log-dirs move", include_str!("../../scripts/log-dirs-move.txt"));

/// Scripts that create hanging transactions, and so need `transaction.partition.verification.enable=false`.
const TRANSACTIONS: &[(&str, &str)] = &[
    ("tools transactions", include_str!("../../scripts/transactions.txt")),
    ("ottla txn", include_str!("../../scripts/ottla-txn.txt")),
];

/// Scripts for brokers with an authorizer.
const ACLS: &[(&str, &str)] = &[
    ("tools acls", include_str!("../../scripts/acls.txt")),
    ("ottla acl", include_str!("../../scripts/ottla-acl.txt")),
];

/// Sets of scripts. The scripts of a set run in order. Each set gets two clusters of three nodes. One cluster runs the
/// broker under test, and the other runs Apache Kafka.
const CLUSTER: &[(&str, &[&str])] = &[
    (
        "tools cluster",
        &[
            include_str!("../../scripts/cluster-topics.txt"),
            include_str!("../../scripts/cluster-quorum.txt"),
            include_str!("../../scripts/cluster-groups.txt"),
            include_str!("../../scripts/cluster-reassign.txt"),
        ],
    ),
    ("ottla cluster", &[include_str!("../../scripts/ottla-cluster.txt")]),
];

pub fn entries() -> Vec<Entry> {
    let scripts = SCRIPTS.iter().map(|(name, _)| Entry::shared(*name, run));
    scripts
        .chain(ISOLATED.iter().map(|(name, _)| Entry::isolated(*name, run_isolated)))
        .chain([Entry::isolated(TWO_LOG_DIRS.0, run_on_two_dirs)])
        .chain(TRANSACTIONS.iter().map(|(name, _)| Entry::isolated(*name, run_without_verification)))
        .chain(ACLS.iter().map(|(name, _)| Entry::isolated(*name, run_with_authorizer)))
        // Run the cluster scripts only with `--all`: they take two minutes, mostly waiting for Apache Kafka to detect a
        // dead broker.
        .chain(CLUSTER.iter().map(|(name, _)| Entry::isolated(*name, run_on_clusters).tier(Tier::All)))
        .collect()
}

fn run(harness: &Harness, name: &str) -> Result<String> {
    let (_, script) = SCRIPTS.iter().find(|(it, _)| *it == name).context("no such script")?;
    output_comparison::compare(harness, name, script, harness.judged()?, harness.reference()?)
}

fn run_isolated(harness: &Harness, name: &str) -> Result<String> {
    let (_, script) = ISOLATED.iter().find(|(it, _)| *it == name).context("no such script")?;
    let (judged, reference) = harness.pair(name, &Layout::default())?;
    output_comparison::compare(harness, name, script, &judged, &reference)
}

fn run_on_two_dirs(harness: &Harness, name: &str) -> Result<String> {
    let (judged, reference) = harness.pair(name, &Layout { dirs: 2, ..Layout::default() })?;
    output_comparison::compare(harness, name, TWO_LOG_DIRS.1, &judged, &reference)
}

fn run_without_verification(harness: &Harness, name: &str) -> Result<String> {
    let (_, script) = TRANSACTIONS.iter().find(|(it, _)| *it == name).context("no such script")?;
    let layout = Layout::default().with("transaction.partition.verification.enable", "false");
    let (judged, reference) = harness.pair(name, &layout)?;
    output_comparison::compare(harness, name, script, &judged, &reference)
}

fn run_with_authorizer(harness: &Harness, name: &str) -> Result<String> {
    let layout = Layout::default()
        .with("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .with("super.users", "User:ANONYMOUS");
    let (_, script) = ACLS.iter().find(|(it, _)| *it == name).context("no such script")?;
    let (judged, reference) = harness.pair(name, &layout)?;
    output_comparison::compare(harness, name, script, &judged, &reference)
}

fn run_on_clusters(harness: &Harness, name: &str) -> Result<String> {
    // Disable the periodic election of preferred leaders: it would run at different times in the two clusters.
    let layout =
        Layout::default().with("offsets.topic.num.partitions", "6").with("auto.leader.rebalance.enable", "false");
    let (_, scripts) = CLUSTER.iter().find(|(it, _)| *it == name).context("no such script")?;
    let (judged, reference) = harness.clusters(name, &layout)?;
    output_comparison::compare(harness, name, &scripts.concat(), &judged, &reference)
}
