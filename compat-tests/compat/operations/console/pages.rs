//! Checks in a browser that the console's pages show what is true. `clients/node/console-pages.mjs` has a part for each
//! check. The script makes its own topics and faults, with the program and the process ids in its environment.

use anyhow::{Context, Result};
use checks::Need;

use super::{browse_with, layout};
use crate::compat::harness::Harness;
use crate::compat::libraries::serializers;
use crate::compat::{Entry, Tier};
use crate::kit::jars::Release;
use crate::kit::{Broker, Cluster, Kind, Layout, metrics, paths, programs, topology};

pub type Check = fn(&Harness, &str) -> Result<String>;

pub fn entries() -> Vec<Entry> {
    let entry = |name: &str, check: Check, tier, more: &[Need]| {
        Entry::isolated_with(name, check, run).tier(tier).needs(&[&[Need::Node, Need::Chromium], more].concat())
    };
    vec![
        entry("console searches by time", searches, Tier::Slice, &[]),
        entry("console keeps its pages current", stays_current, Tier::All, &[]),
        entry("console says what it cannot see", cannot_see, Tier::All, &[]),
        entry("console with a broker of Kafka", with_kafka, Tier::All, &[Need::Java]),
        entry("console with records of Confluent's serializers", with_serializers, Tier::All, &[Need::Python]),
    ]
}

pub fn run(harness: &Harness, name: &str, check: Check) -> Result<String> {
    if harness.options.against == Kind::Kafka {
        return Ok("Apache Kafka has no console".to_owned());
    }
    check(harness, name)
}

fn searches(harness: &Harness, name: &str) -> Result<String> {
    let broker = Broker::start(Kind::Ottla, &harness.folder(name)?, layout())?;
    browse(harness, &broker, "search", Vec::new())
}

fn stays_current(harness: &Harness, name: &str) -> Result<String> {
    let cluster = Cluster::start(Kind::Ottla, &harness.folder(name)?, &layout_of_three())?;
    browse(harness, first(&cluster)?, "live", vec![process_ids(&cluster)])
}

fn cannot_see(harness: &Harness, name: &str) -> Result<String> {
    let folder = harness.folder(name)?;
    let plain = "org.apache.kafka.common.security.plain.PlainLoginModule required user_admin=\"secret\" \
                 user_olga=\"secret\";";
    let layout = layout_of_three().with("listener.name.users.plain.sasl.jaas.config", plain);
    let cluster = Cluster::start(Kind::Ottla, &folder, &layout)?;
    let source = Broker::start(Kind::Ottla, &folder.join("source"), Layout::default())?;
    let variables = vec![
        process_ids(&cluster),
        ("OTTLA_SOURCE", source.address()),
        ("OTTLA_SOURCE_PID", source.process().pid().to_string()),
    ];
    // The script kills the active controller, so open the console of another node.
    let quorum = programs::ottla(&["cluster", "quorum", "--json", "-b", &cluster.addresses()], b"")?.ok()?;
    let quorum: serde_json::Value = serde_json::from_str(&quorum)?;
    let follower = cluster.running().find(|broker| quorum["leader"] != broker.id()).context("no follower runs")?;
    browse(harness, follower, "unseen", variables)
}

fn with_kafka(harness: &Harness, name: &str) -> Result<String> {
    let brokers = [Kind::Ottla, Kind::Ottla, Kind::Kafka];
    let mut cluster = topology::under(Kind::Ottla, &brokers, Release::default(), &harness.folder(name)?, false)?;
    cluster
        .configure(&[1], &[("ottla.metrics.listener", "0".to_owned()), ("ottla.console.enable", "true".to_owned())])?;
    cluster.start_nodes(&cluster.ids())?;
    cluster.wait_for_brokers()?;
    browse(harness, first(&cluster)?, "kafka", vec![("OTTLA_USER", String::new())])
}

fn with_serializers(harness: &Harness, name: &str) -> Result<String> {
    let layout = Layout::default().with("ottla.metrics.listener", "0").with("ottla.console.enable", "true");
    let broker = serializers::exchange(&harness.folder(name)?, layout, &serializers::CLIENTS[..2])?;
    browse(harness, &broker, "serializers", vec![("OTTLA_USER", "alice".to_owned())])
}

pub fn layout_of_three() -> Layout {
    layout().with("offsets.topic.num.partitions", "1").with("transaction.state.log.num.partitions", "1")
}

pub fn first(cluster: &Cluster) -> Result<&Broker> {
    cluster.running().next().context("no node runs")
}

/// Returns the variable that tells the script the process of each node, as in `3=4711,5=4712`.
pub fn process_ids(cluster: &Cluster) -> (&'static str, String) {
    let pairs = cluster.running().map(|broker| format!("{}={}", broker.id(), broker.process().pid()));
    ("OTTLA_PIDS", Vec::from_iter(pairs).join(","))
}

/// Runs a part of the script on the console of `broker`.
pub fn browse(harness: &Harness, broker: &Broker, part: &str, mut variables: Vec<(&str, String)>) -> Result<String> {
    variables.push(("OTTLA_PROGRAM", paths::ottla()?.display().to_string()));
    variables.push(("OTTLA_NODE", broker.id().to_string()));
    variables.push(("OTTLA_BROKER", broker.address()));
    browse_with(harness, &metrics::address(&broker.node().log(Kind::Ottla))?, part, &variables)
}
