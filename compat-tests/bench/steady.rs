//! Ordinary loads at a fixed rate on three nodes: Java producers with acks=all and lz4, and a Java group at the tail.

mod clients;
mod floor;

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::OffsetFetchRequest;

use super::contender::Contender;
use super::plan::Plan;
use super::settling::{self, Meter, Usage};
use super::sheet::{A_FIFTH, A_QUARTER, A_TENTH, Aim, NOT_MORE, Sheet, Unit};
use super::three::Three;
use crate::kit::process::used_cpu;
use crate::kit::secure::Authority;
use crate::kit::{Layout, Stopwatch};
use crate::pause;
use crate::raw::{Connection, admin};
use crate::wait::{self, eventually, ready_if};
pub use clients::payloads;
use clients::{Clients, Load};

const PLAIN: Load =
    Load { topic: "steady", partitions: 48, rate: 5000, producers: 1, has_keys: false, linger_ms: None };
/// The time for which the group may be behind. Its offsets show that late, because it commits every five seconds.
const MOST_LAG: Duration = Duration::from_secs(15);

/// Returns the configuration of the cluster.
pub fn layout() -> Layout {
    Layout::default()
        .with("min.insync.replicas", "1")
        .with("offsets.topic.num.partitions", "5")
        .with("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector")
}

/// # Errors
/// A node or a client fails, or the group falls behind.
pub fn plain(cluster: &Three, dir: &Path, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
    let start = || Clients::tools(dir, &PLAIN, &cluster.nodes.addresses(), "");
    measure(cluster, plan, &PLAIN, start, sheet, |window, _, sheet| {
        window.add("steady load", A_FIFTH, cluster.name, sheet);
        if sheet.is_warmed_up() {
            let floor = floor::measure(dir, plan.short_window())?;
            let times = window.usage.cost() * 1000.0 / floor;
            sheet.add("steady load, floor", Unit::CpuMillisecondsPerSecond, Aim::None, cluster.name, floor);
            sheet.add("steady load, CPU relative to the floor", Unit::Times, Aim::Under(3.0), cluster.name, times);
        }
        sheet.add("steady load, memory per node", Unit::Mib, A_TENTH, cluster.name, cluster.resident_mib()?);
        Ok(())
    })
}

/// # Errors
/// The same as for [`plain`].
pub fn latency(cluster: &Three, dir: &Path, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
    let load = Load { topic: "prompt", linger_ms: Some(0), ..PLAIN };
    let start = || Clients::program(dir, &load, &cluster.nodes.addresses());
    measure(cluster, plan, &load, start, sheet, |window, clients, sheet| {
        let [p50, p99, p999] = clients.latencies()?;
        for (name, millis, aim) in [("p50", p50, NOT_MORE), ("p99", p99, Aim::AtMost(0.5)), ("p99.9", p999, NOT_MORE)] {
            sheet.add(&format!("producer to consumer, {name}"), Unit::Milliseconds, aim, cluster.name, millis);
        }
        window.add("linger.ms=0", NOT_MORE, cluster.name, sheet);
        Ok(())
    })
}

/// # Errors
/// The same as for [`plain`].
pub fn keyed(cluster: &Three, dir: &Path, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
    let load = Load { topic: "keyed", partitions: 1000, rate: plan.keyed_rate, producers: 50, has_keys: true, ..PLAIN };
    let start = || Clients::program(dir, &load, &cluster.nodes.addresses());
    measure(cluster, plan, &load, start, sheet, |window, _, sheet| {
        window.add("50 producers, 1000 partitions", A_QUARTER, cluster.name, sheet);
        Ok(())
    })
}

/// Measures a new cluster of each contender. The benchmark's own requests use the plaintext listener.
///
/// # Errors
/// The same as for [`plain`].
pub fn over_tls(dir: &Path, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    for contender in contenders {
        eprintln!("  {}", contender.text());
        let dir = dir.join(contender.text());
        one_over_tls(&dir, plan, *contender, sheet).with_context(|| contender.text())?;
        std::fs::remove_dir_all(&dir)?;
    }
    Ok(())
}

fn one_over_tls(dir: &Path, plan: &Plan, contender: Contender, sheet: &mut Sheet) -> Result<()> {
    std::fs::create_dir_all(dir)?;
    Authority::new(dir)?.issue("node")?;
    let authority = dir.join("ca.pem").display().to_string();
    let layout = layout()
        .with_listener("SECURE", "SSL", 0)
        .with("inter.broker.listener.name", "SECURE")
        .with("ssl.keystore.type", "PEM")
        .with("ssl.keystore.location", &dir.join("node-all.pem").display().to_string())
        .with("ssl.truststore.type", "PEM")
        .with("ssl.truststore.location", &authority);
    let cluster = Three::start(contender, dir, layout)?;
    let listener = cluster.nodes.nodes()[0].layout().listeners.first().context("there is no listener with TLS")?;
    let address = format!("localhost:{}", listener.port);
    let security = format!("security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location={authority}\n");
    let start = || Clients::tools(dir, &PLAIN, &address, &security);
    measure(&cluster, plan, &PLAIN, start, sheet, |window, _, sheet| {
        window.add("over TLS", A_QUARTER, contender, sheet);
        Ok(())
    })
}

/// Runs a load without a break, and takes the rounds as windows on it. `report` adds the figures of one.
fn measure(
    cluster: &Three,
    plan: &Plan,
    load: &Load,
    start: impl FnOnce() -> Result<Clients>,
    sheet: &mut Sheet,
    report: impl Fn(&Window, &mut Clients, &mut Sheet) -> Result<()>,
) -> Result<()> {
    cluster.create(load.topic, load.partitions)?;
    let mut clients = start()?;
    wait::until_every(wait::TIMEOUT, Duration::from_millis(500), || {
        clients.ensure_running()?;
        ready_if!(committed(cluster, load)? != 0, "the group reads nothing")
    })?;
    settling::measure(plan, plan.window, cluster.name, sheet, |sheet| {
        let window = Window::watch(cluster, load, plan.window)?;
        clients.ensure_running()?;
        report(&window, &mut clients, sheet)?;
        Ok(window.usage)
    })?;
    // A group that has stopped reading would make the brokers look cheap.
    let lag = written(cluster, load)? - committed(cluster, load)?;
    ensure!(lag <= i64::try_from(load.rate * MOST_LAG.as_secs())?, "the group is {lag} records behind");
    drop(clients);
    admin::delete(&mut cluster.nodes.any()?, load.topic)
}

/// What happened in some seconds of a load.
struct Window {
    /// The unit of work is the records that are due in one second.
    usage: Usage,
    records_per_second: f64,
    /// The share of all cores that was in use, also by the clients.
    busy: f64,
}

impl Window {
    fn watch(cluster: &Three, load: &Load, length: Duration) -> Result<Self> {
        let counting = Stopwatch::start();
        let written_before = written(cluster, load)?;
        // The requests that count the records stay outside of the meter.
        let machine_before = used_cpu()?;
        let meter = Meter::start(cluster.processes())?;
        pause::until(Stopwatch::start(), length);
        let usage = meter.read(0.0)?;
        let machine = used_cpu()? - machine_before;
        let between_counts = counting.elapsed().as_secs_f64();
        let records_per_second = (written(cluster, load)? - written_before) as f64 / between_counts;
        let work = records_per_second / load.rate as f64 * usage.wall.as_secs_f64();
        let cores = std::thread::available_parallelism()?.get() as f64;
        let busy = machine.div_duration_f64(usage.wall) / cores;
        Ok(Self { usage: Usage { work, ..usage }, records_per_second, busy })
    }

    /// Adds the CPU, and the two figures that show whether the machine has limited the load.
    fn add(&self, title: &str, aim: Aim, contender: Contender, sheet: &mut Sheet) {
        let mut add =
            |what: &str, unit, aim, sample| sheet.add(&format!("{title}, {what}"), unit, aim, contender, sample);
        add("CPU", Unit::CpuMillisecondsPerSecond, aim, self.usage.cost() * 1000.0);
        add("records", Unit::PerSecond, Aim::AtLeast(0.95), self.records_per_second);
        add("use of the machine", Unit::Percent, NOT_MORE, self.busy * 100.0);
    }
}

/// Returns the number of records in the topic.
fn written(cluster: &Three, load: &Load) -> Result<i64> {
    eventually("each partition has one leader", || {
        let mut ends = Vec::new();
        for node in cluster.nodes.running() {
            let mut connection = Connection::open(&node.address())?;
            ends.extend(admin::end_offsets(&mut connection, load.topic, load.partitions)?.into_iter().flatten());
        }
        ensure!(ends.len() == load.partitions as usize, "{} are led", ends.len());
        Ok(ends.iter().sum())
    })
}

/// Returns the number of records that the group has committed. Only its coordinator responds with offsets.
fn committed(cluster: &Three, load: &Load) -> Result<i64> {
    let request = OffsetFetchRequest::default().with_group_id(admin::group(load.topic)).with_topics(None);
    let mut sum = 0;
    for node in cluster.nodes.running() {
        let response = Connection::open(&node.address())?.call(7, &request)?;
        let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        sum += partitions.map(|partition| partition.committed_offset.max(0)).sum::<i64>();
    }
    Ok(sum)
}
