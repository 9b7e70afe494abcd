//! Compares the protocol with Apache Kafka 4.4.0: the advertised APIs and versions, and the bytes of each message.

mod codec;
mod controllers;
mod declared;
mod table;

use std::collections::BTreeMap;
use std::net::ToSocketAddrs;

use anyhow::{Context, Result, bail, ensure};
use checks::Need;

use super::harness::{Harness, Target};
use super::{Entry, Tier};
use crate::compat::support::page;
use crate::kit::broker::api_versions;
use crate::kit::{Broker, Kind, Layout};
use crate::recorded;
use crate::schema::Schemas;

pub fn entries() -> Vec<Entry> {
    let with_kafka = [
        Entry::shared("schemas advertised versions", run),
        Entry::shared("schemas BrokerApiVersionsCommand", versions_command),
        Entry::isolated("schemas controllers", controllers::run),
        Entry::shared("schemas codec", codec::run),
        Entry::shared("recording of schemas", is_current),
    ];
    let recorded =
        [Entry::shared("schemas guards", codec::guards), Entry::shared("schemas declarations", declared::run)];
    let with_kafka = with_kafka.map(|entry| entry.tier(Tier::Ci).needs(&[Need::Java]));
    with_kafka.into_iter().chain(recorded.map(|entry| entry.tier(Tier::Test).needs(&[]))).collect()
}

/// Records the schemas in Kafka's jars. Other recordings are made with them, so this comes first.
pub fn record() -> Result<()> {
    recorded::write(Schemas::RECORDING, &Schemas::text_from_jars()?)
}

fn is_current(_: &Harness, _: &str) -> Result<String> {
    let is_current = recorded::read(Schemas::RECORDING)? == Schemas::text_from_jars()?;
    ensure!(is_current, "the recorded schemas differ from those in the jars: `cargo x compat --record` renews them");
    Ok(String::new())
}

/// Lowest and highest version by API key.
pub type Versions = BTreeMap<i16, (i16, i16)>;

/// Checks that each advertised API has the same version range as in Apache Kafka, so that clients negotiate the same
/// version with both. Ottla also has versions that Kafka 4 has removed.
fn run(harness: &Harness, name: &str) -> Result<String> {
    let (ours, theirs) = (advertised(harness.judged()?)?, advertised(harness.reference()?)?);
    let mut mismatches = Vec::new();
    for (key, range) in &ours {
        match theirs.get(key) {
            Some(expected) if expected == range => {}
            Some((_, high)) if wire::RemovedVersion::exists_for(*key) && *range == (0, *high) => {}
            other => mismatches.push(format!("API {key}: {range:?}, Apache Kafka has {other:?}")),
        }
    }
    if !mismatches.is_empty() {
        bail!("{}", mismatches.join("\n"));
    }
    let schemas = Schemas::kafka()?;
    if harness.options.page && harness.judges_ottla() {
        let layout = Layout::default().with("ottla.metrics.listener", "0");
        let broker = Broker::start(Kind::Ottla, &harness.folder(name)?, layout)?;
        page::replace("apis", &table::markdown(schemas, &versions_of(&broker.address())?, &theirs)?)?;
    }
    let mut missing = Vec::new();
    for (key, (low, high)) in theirs.iter().filter(|(key, _)| !ours.contains_key(key)) {
        missing.push(format!("{} {low}-{high}", table::name(schemas, *key)?));
    }
    Ok(format!(
        "advertises {} of Apache Kafka's {} APIs; missing: {}",
        ours.len(),
        theirs.len(),
        if missing.is_empty() { "none".to_owned() } else { missing.join(", ") }
    ))
}

/// Returns the versions in the ApiVersions response of a broker.
pub fn advertised(target: &Target) -> Result<Versions> {
    versions_of(&target.address)
}

/// Returns the versions in the ApiVersions response of the node at this address.
fn versions_of(address: &str) -> Result<Versions> {
    let address = address.to_socket_addrs()?.next().context("the address does not resolve")?;
    Ok(api_versions(address)?.into_iter().map(|(key, low, high)| (key, (low, high))).collect())
}

/// Checks that `BrokerApiVersionsCommand` prints the same line for each API as it does for Apache Kafka.
fn versions_command(harness: &Harness, _: &str) -> Result<String> {
    let lines = |target: &Target| -> Result<Vec<String>> {
        let main = "org.apache.kafka.tools.BrokerApiVersionsCommand";
        let text = harness.tools.run(main, &["--bootstrap-server", &target.address])?.ok()?;
        // `run` compares the oldest versions.
        let text = regex::Regex::new(r": \d+ to ")?.replace_all(&text, ": up to ");
        Ok(text.lines().map(|line| line.trim().trim_end_matches(',').to_owned()).collect())
    };
    let (ours, theirs) = (lines(harness.judged()?)?, lines(harness.reference()?)?);
    // Skip the first line: it contains the broker's address, which always differs.
    let mismatches: Vec<&String> = ours.iter().skip(1).filter(|line| !theirs.contains(line)).collect();
    if !mismatches.is_empty() || ours.len() < 10 {
        bail!("the output is too short, or has lines that are not printed for Apache Kafka: {mismatches:#?}");
    }
    let absent = ours.iter().filter(|line| line.contains("UNSUPPORTED"));
    let absent: Vec<&str> = absent.filter_map(|line| line.split('(').next()).collect();
    Ok(if absent.is_empty() {
        "all APIs are served".to_owned()
    } else {
        format!("{} APIs are served by neither: {}", absent.len(), absent.join(" "))
    })
}
