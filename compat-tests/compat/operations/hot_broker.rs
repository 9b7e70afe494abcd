//! One of six brokers in three racks is hot: `ottla cluster traffic` shows it, and one `cluster balance` cools it.

mod load;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use checks::Need;
use serde_json::Value;

use super::entry::{Entry, Phase, Tier};
use super::harness::Harness;
use crate::kit::jars::Release;
use crate::kit::{Kind, Stopwatch, programs, topology};
use crate::raw::leader::Leader;
use crate::wait::{self, ready_if};
use load::Load;

/// The replicas of each topic's only partition, and its records per second. Broker 6 has none of the busy ones, so new
/// leaders alone are not enough.
const TOPICS: [([i32; 3], u64); 14] = [
    ([1, 2, 3], 9),
    ([1, 5, 3], 8),
    ([1, 2, 3], 7),
    ([1, 2, 3], 6),
    ([1, 5, 3], 6),
    ([1, 2, 3], 5),
    ([1, 2, 3], 4),
    ([2, 1, 3], 5),
    ([2, 4, 3], 4),
    ([3, 1, 2], 4),
    ([3, 4, 5], 3),
    ([4, 5, 3], 2),
    ([5, 4, 6], 2),
    ([6, 4, 5], 1),
];
const BROKERS: usize = 6;
const RACKS: i32 = 3;
const RATES: [&str; 2] = ["bytes_in_per_second", "bytes_out_per_second"];
/// An old kcat finds a new leader within five minutes, and rates are averaged over three.
const SETTLING: Duration = Duration::from_mins(12);

pub fn entries() -> Vec<Entry> {
    vec![
        Entry::isolated("cluster with a hot broker", run).tier(Tier::All).needs(&[Need::Kcat]).in_phase(Phase::Waiting),
    ]
}

fn run(harness: &Harness, name: &str) -> Result<String> {
    let dir = harness.folder(name)?;
    let mut nodes = topology::under(Kind::Ottla, &[Kind::Ottla; BROKERS], Release::default(), &dir, false)?;
    for id in nodes.ids() {
        nodes.configure(&[id], &[("broker.rack", format!("rack-{}", id % RACKS))])?;
    }
    nodes.start_nodes(&nodes.ids())?;
    nodes.wait_for_brokers()?;
    let addresses = nodes.addresses();
    let mut partitions = Vec::new();
    let mut loads = Vec::new();
    for (index, (replicas, rate)) in TOPICS.iter().enumerate() {
        let topic = format!("topic-{index}");
        partitions.push(Leader::create(&nodes.address_list(), &topic, replicas, &[("min.insync.replicas", "2")])?);
        loads.push(Load::start(&addresses, &topic, *rate, &dir)?);
    }

    let before = measure(&addresses, &loads, &|_| Ok(()))?;
    ensure!(before >= 2.0, "the busiest broker has only {before:.2} times the mean");
    let throttle = advised_throttle(&addresses)?;
    let done = ottla(&addresses, &format!("cluster balance --traffic --throttle {throttle}"))?;
    ensure!(done["bytes_to_copy"].as_u64() > Some(0), "no replica has moved: {done}");
    let after = measure(&addresses, &loads, &moves_nothing)?;
    ensure!(after <= 1.25, "the busiest broker still has {after:.2} times the mean");
    moves_nothing(&ottla(&addresses, "cluster balance --traffic")?)?;

    for partition in &mut partitions {
        let (state, _) = partition.describe()?;
        let racks = BTreeSet::from_iter(state.replica_nodes.iter().map(|id| id.0 % RACKS));
        ensure!(racks.len() == 3, "a partition has left a rack: {state:?}");
        ensure!(state.replica_nodes.first() == Some(&state.leader_id), "a leader is not the preferred one: {state:?}");
    }
    let records = loads.into_iter().map(Load::stop).sum::<Result<u64>>()?;
    Ok(format!("from {before:.2} to {after:.2} times the mean, with a throttle of {throttle}; {records} records"))
}

fn moves_nothing(plan: &Value) -> Result<()> {
    ensure!(list(&plan["moves"])?.is_empty() && plan["elections"] == 0, "a second run moves something: {plan}");
    Ok(())
}

/// Waits until the rates are mature and all consumers read from leaders, and checks the plans meanwhile. Then compares
/// the rates with the clients', and returns the busiest broker's bytes over the mean.
fn measure(addresses: &str, loads: &[Load], check_plan: &dyn Fn(&Value) -> Result<()>) -> Result<f64> {
    let watch = Stopwatch::start();
    let earlier = Vec::from_iter(loads.iter().map(Load::bytes));
    let traffic = wait::until_every(SETTLING, Duration::from_secs(10), || {
        let plan = ottla(addresses, "cluster balance --traffic --dry-run")?;
        ready_if!(plan["too_young"] == 0, "some rates are too young: {plan}")?;
        check_plan(&plan)?;
        let traffic = ottla(addresses, "cluster traffic --top 100")?;
        for broker in list(&traffic["brokers"])? {
            let [written, read] = RATES.map(|field| broker[field].as_u64().unwrap_or_default());
            ready_if!(read.abs_diff(written) <= written / 20, "consumers read from a former leader: {traffic}")?;
        }
        Ok(traffic)
    })?;
    let mut by_broker = BTreeMap::new();
    for (load, earlier) in loads.iter().zip(earlier) {
        let rate = (load.bytes() - earlier) as f64 / watch.elapsed().as_secs_f64();
        let shown = list(&traffic["partitions"])?.iter().find(|it| it["topic"] == load.topic);
        let shown = shown.with_context(|| format!("{} is missing: {traffic}", load.topic))?;
        check_rates(shown, rate)?;
        *by_broker.entry(shown["leader"].as_i64()).or_insert(0.0) += rate;
    }
    for shown in list(&traffic["brokers"])? {
        check_rates(shown, by_broker.get(&shown["id"].as_i64()).copied().unwrap_or_default())?;
    }
    let mean = by_broker.values().sum::<f64>() / BROKERS as f64;
    Ok(by_broker.into_values().fold(0.0, f64::max) / mean)
}

fn check_rates(shown: &Value, rate: f64) -> Result<()> {
    for field in RATES {
        let value = shown[field].as_f64().with_context(|| format!("{field} is unknown: {shown}"))?;
        ensure!((value - rate).abs() <= rate / 10.0, "the clients have measured {rate:.0} bytes a second: {shown}");
    }
    Ok(())
}

/// Returns the throttle that a dry run names in place of one that is too low.
fn advised_throttle(addresses: &str) -> Result<String> {
    let plan = ottla(addresses, "cluster balance --traffic --dry-run --throttle 10KiB")?;
    let warnings = plan["warnings"].to_string();
    let advice = warnings.split('`').find_map(|code| code.strip_prefix("--throttle "));
    Ok(advice.with_context(|| format!("no throttle is advised: {plan}"))?.to_owned())
}

fn ottla(addresses: &str, line: &str) -> Result<Value> {
    let args = Vec::from_iter(line.split(' ').chain(["--json", "-b", addresses]));
    let output = programs::ottla(&args, b"")?.ok().with_context(|| format!("ottla {line}"))?;
    Ok(serde_json::from_str(&output)?)
}

fn list(value: &Value) -> Result<&Vec<Value>> {
    value.as_array().with_context(|| format!("{value} is not a list"))
}
