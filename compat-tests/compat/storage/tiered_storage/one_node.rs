//! The life of a tiered topic on one node, for each kind of store.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::accounts::{Segment, settled};
use super::history::History;
use super::{MIB, Shape, layout};
use crate::compat::harness::Harness;
use crate::kit::remote_store::{Azurite, Folder, Keys, SeaweedFs, Store};
use crate::kit::{Broker, Kind, http, metrics, programs, segments, stopwatch};
use crate::raw::leader::{EARLIEST, EARLIEST_LOCAL, EARLIEST_PENDING_UPLOAD, LATEST_TIERED};
use crate::raw::share::{self, Session};
use crate::raw::{Connection, admin};
use crate::wait::eventually;

const TOPIC: &str = "long";
/// Segments of this size are uploaded in several parts.
const LARGE: Shape = Shape { segment: 32 * MIB, local: 64 * MIB };

/// Uses the default store, which takes no configuration.
pub fn folder(harness: &Harness, name: &str) -> Result<String> {
    let dir = harness.folder(name)?;
    run(&dir, &Folder(dir.join("data-0-remote")), Keys::new(), Shape::SMALL, 8 * MIB)
}

pub fn s3(harness: &Harness, name: &str) -> Result<String> {
    let dir = harness.folder(name)?;
    let store = SeaweedFs::start(&dir.join("store"))?;
    let summary = run(&dir, &store, SeaweedFs::keys(store.address()), LARGE, volume(harness))?;
    drop(store);
    std::fs::remove_dir_all(dir)?;
    Ok(summary)
}

pub fn azure(harness: &Harness, name: &str) -> Result<String> {
    let dir = harness.folder(name)?;
    let store = Azurite::start(&dir.join("store"))?;
    let summary = run(&dir, &store, store.keys(), LARGE, volume(harness))?;
    drop(store);
    std::fs::remove_dir_all(dir)?;
    Ok(summary)
}

fn volume(harness: &Harness) -> u64 {
    if harness.options.all { 2048 * MIB } else { 256 * MIB }
}

fn run(dir: &Path, store: &dyn Store, keys: Keys, shape: Shape, bytes: u64) -> Result<String> {
    let layout = layout(keys).with("ottla.metrics.listener", "127.0.0.1:0").with("ottla.console.enable", "true");
    let (id, broker) = (layout.node_id, Broker::start(Kind::Ottla, dir, layout)?);
    let address = broker.address();
    let mut history = shape.create(std::slice::from_ref(&address), TOPIC, &[id])?;
    ensure!(history.leader.offset(LATEST_TIERED)? == -1, "an empty topic has a tiered offset");
    history.write_transactions(bytes, shape.segment)?;
    shape.wait_until_tiered(&mut history)?;
    let partition = dir.join(format!("data-0/{TOPIC}-0"));
    let active = segments::active_base(&partition)?;
    let segments = settled(&address, store, "all sealed segments are copied", |all| {
        all.last().is_some_and(|last| last.end + 1 == active)
    })?;
    eventually("the special offsets and the disk agree with the store", || {
        let offsets = [history.leader.offset(LATEST_TIERED)?, history.leader.offset(EARLIEST_PENDING_UPLOAD)?];
        ensure!(offsets == [active - 1, active], "they are {offsets:?}, and the active segment starts at {active}");
        let first = segments::segments(&partition)?.into_keys().next();
        ensure!(first == Some(history.leader.offset(EARLIEST_LOCAL)?), "the first file starts at {first:?}");
        Ok(())
    })?;
    history.verify(0)?;
    eventually("the sizes are shown", || check_shown(&broker, &segments))?;
    check_share_fetch(&address)?;
    let memory = match broker.process().resident_kib() {
        Ok((_, peak_kib)) => format!("; at most {} MiB resident", peak_kib / 1024),
        Err(_) => String::new(),
    };

    let broker = broker.kill().start(Kind::Ottla)?;
    let middle = history.batch_from(history.end() / 2)?;
    history.read(0, middle.min(2_000), true).context("after a kill")?;
    expire(&mut history, &address, store, middle, &partition)?;
    broker.stop()?;
    let (mib, count) = (bytes / MIB, segments.len());
    Ok(format!("{mib} MiB in {count} remote segments came back whole{memory}"))
}

/// Checks the metrics, `ottla topic describe` and the console.
fn check_shown(broker: &Broker, segments: &[Segment]) -> Result<()> {
    let (bytes, count) = (segments.iter().map(|it| it.bytes).sum::<u64>(), segments.len());
    let web = metrics::address(&broker.node().log(Kind::Ottla))?;
    let page = metrics::scrape(&web)?;
    let value = |name: &str| {
        let series = format!("kafka_server_brokertopicmetrics_{name}{{topic=\"{TOPIC}\"}} ");
        let found = page.lines().find_map(|line| line.strip_prefix(&series)?.parse::<u64>().ok());
        found.with_context(|| format!("there is no series {series}"))
    };
    let names = ["remotelogsizebytes", "remotecopybytes_total", "remotelogmetadatacount", "remotecopylagsegments"];
    for (name, expected) in names.into_iter().zip([bytes, bytes, count as u64, 0]) {
        ensure!(value(name)? == expected, "{name} is {}, not {expected}", value(name)?);
    }
    ensure!(value("remotefetchbytes_total")? >= bytes / 2, "remote reads are not counted");
    let describe = ["topic", "describe", TOPIC, "--json", "-b", &broker.address()];
    let described: Value = serde_json::from_str(&programs::ottla(&describe, b"")?.ok()?)?;
    let remote_bytes = described.pointer("/topics/0/partitions/0/remote/size_bytes").and_then(Value::as_u64);
    ensure!(remote_bytes == Some(bytes), "expected {bytes} remote bytes in {described}");
    let (status, html) = http::request(&web, "GET", &format!("/topic?name={TOPIC}"), &[])?;
    ensure!(html.contains("In remote storage"), "the console shows no remote size (status {status})");
    Ok(())
}

fn check_share_fetch(address: &str) -> Result<()> {
    let mut connection = Connection::open(address)?;
    share::configure(&mut connection, "queue", &[("share.auto.offset.reset", "earliest")])?;
    let id = share::initialize(&mut connection, "queue", TOPIC)?;
    let acquired = Session::new(address, ("queue", "member"), (id, 0))?.fetch_some(10)?;
    ensure!(matches!(acquired.first(), Some((0, _, 1))), "a share group starts with {acquired:?}");
    Ok(())
}

/// Removes remote segments in every way: by DeleteRecords, by size, by time, with their tier, and with their topic.
fn expire(history: &mut History, address: &str, store: &dyn Store, middle: i64, partition: &Path) -> Result<()> {
    history.leader.call("records are deleted", |it, topic| admin::delete_records(it, topic, 0, middle))?;
    let left = settled(address, store, "the first segment has the log start", |all| {
        all.first().is_some_and(|first| (first.start..=first.end).contains(&middle))
    })?;
    history.verify(middle).context("after DeleteRecords")?;

    // The active segment counts too, so exactly the oldest remote segment exceeds this limit.
    let (_, active) = segments::segments(partition)?.pop_last().context("no segment")?;
    let limit = left.iter().skip(1).map(|it| it.bytes).sum::<u64>() + active.metadata()?.len() - 1;
    let [_, second, ..] = left.as_slice() else { anyhow::bail!("too few segments are left: {left:?}") };
    history.leader.alter(&[("retention.bytes", &limit.to_string())])?;
    settled(address, store, "retention.bytes holds", |all| all.first().is_some_and(|it| it.start == second.start))?;
    let start = history.leader.offset(EARLIEST)?;
    ensure!(start == second.start, "the log starts at {start}, and its first segment at {}", second.start);
    history.read(start, history.end(), false)?;

    let id = history.leader.id().context("no leader")?;
    let mut old = Shape::SMALL.create(&[address.to_owned()], "old", &[id])?;
    old.timestamp = i64::try_from(stopwatch::now_ms())? - 7_200_000;
    old.write(3 * MIB)?;
    Shape::SMALL.wait_until_tiered(&mut old)?;
    old.leader.alter(&[("retention.ms", "3600000")])?;
    let is_alone = |all: &[Segment]| !all.is_empty() && all.iter().all(|it| it.topic == TOPIC);
    settled(address, store, "retention.ms holds", is_alone)?;

    let mut off = Shape::SMALL.create(&[address.to_owned()], "off", &[id])?;
    off.write(3 * MIB)?;
    Shape::SMALL.wait_until_tiered(&mut off)?;
    off.leader.alter(&[("remote.storage.enable", "false"), ("remote.log.delete.on.disable", "true")])?;
    settled(address, store, "a tier that is off is empty (KIP-950)", is_alone)?;
    let local_start = off.leader.offset(EARLIEST_LOCAL)?;
    off.verify(local_start).context("with the tier off")?;

    history.leader.call("the topic is deleted", admin::delete)?;
    settled(address, store, "nothing is left", <[Segment]>::is_empty).map(drop)
}
