//! Runs the benchmark. Each [`Row`] is a workload that yields one or more results. A contender is a broker being
//! measured, or the minimal server (`Floor`). The contenders take turns over several rounds.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};

use super::commits::{Measurement, Operation, measure};
use super::contender::{Contender, Running, Site};
use super::latency::Pace;
use super::sheet::{Aim, Sheet, Unit};
use super::{
    beside, compaction, crowd, hung, java_tools, latency, members, mirror, offsets, replicated, scale, share_groups,
    sizing, stall, sustained, throttled, throughput, tiers, tls, transactions, waiting, wide,
};
use crate::kit::Stopwatch;
use crate::kit::process::used_cpu;
use crate::pause;
use crate::raw::{Connection, admin, frames};

// Targets for the ratio of Ottla's figure to Kafka's.
pub const NOT_WORSE: Aim = Aim::AtLeast(1.0);
pub const NOT_MORE: Aim = Aim::AtMost(1.0);
const A_TENTH: Aim = Aim::AtMost(0.1);
pub const A_TWENTIETH: Aim = Aim::AtMost(0.05);
pub const A_QUARTER: Aim = Aim::AtMost(0.25);
pub const A_FIFTH: Aim = Aim::AtMost(0.2);
pub const THRICE: Aim = Aim::AtLeast(3.0);
/// Number of clients in the measurement of concurrent offset commits.
const MANY: usize = 32;
/// Number of transactional producers in the measurement of concurrent transactions.
const TRANSACTIONAL: i32 = 8;
/// The size of the topic that [`Contender::Scrubbing`] reads during its turn.
const SCRUBBED_BYTES: u64 = 256 << 20;
pub const GIB: f64 = (1u64 << 30) as f64;

/// Sizes and durations of the workloads.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    pub rounds: u64,
    /// Data volume of each produce and consume row, in MiB.
    pub mib: u64,
    /// Duration of each latency row. The other timed rows derive their durations from it.
    pub seconds: u64,
    /// Number of partitions in the `start` row.
    pub partitions: i32,
    /// Number of partitions in the `wide` row, which measures the startup and failover of a cluster, and of idle
    /// ones in `mirror`.
    pub wide: i32,
    /// Number of members of the large group.
    pub members: usize,
    /// Number of small groups.
    pub groups: usize,
    /// Number of committed offsets to load.
    pub offsets: usize,
    /// Number of keys in a compacted log.
    pub keys: u64,
    /// Number of partitions in the rows `scale` and `crowd`.
    pub scale: i32,
}

/// Rows that `--only` can select.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Row {
    /// Throughput with one partition.
    One,
    /// Throughput with twelve partitions.
    Twelve,
    /// Latency at 1,000 records per second.
    Slow,
    /// Latency at 20,000 records per second.
    Fast,
    Memory,
    Start,
    Tools,
    Throttled,
    Tls,
    Commits,
    Transactions,
    Share,
    Waiting,
    Join,
    Groups,
    Offsets,
    Compaction,
    Replicated,
    Wide,
    Stall,
    Beside,
    Tiers,
    Scale,
    ReplicatedLoad,
    Sustained,
    Crowd,
    Hung,
    Sizing,
    Mirror,
}

impl Row {
    pub const ALL: [Self; 29] = [
        Self::One,
        Self::Twelve,
        Self::Slow,
        Self::Fast,
        Self::Memory,
        Self::Start,
        Self::Tools,
        Self::Throttled,
        Self::Tls,
        Self::Commits,
        Self::Transactions,
        Self::Share,
        Self::Waiting,
        Self::Join,
        Self::Groups,
        Self::Offsets,
        Self::Compaction,
        Self::Replicated,
        Self::Wide,
        Self::Stall,
        Self::Beside,
        Self::Tiers,
        Self::Scale,
        Self::ReplicatedLoad,
        Self::Sustained,
        Self::Crowd,
        Self::Hung,
        Self::Sizing,
        Self::Mirror,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::One => "load-1",
            Self::Twelve => "load-12",
            Self::Slow => "latency-1000",
            Self::Fast => "latency-20000",
            Self::Memory => "memory",
            Self::Start => "start",
            Self::Tools => "tools",
            Self::Throttled => "throttled",
            Self::Tls => "tls",
            Self::Commits => "commits",
            Self::Transactions => "transactions",
            Self::Share => "share",
            Self::Waiting => "waiting",
            Self::Join => "join",
            Self::Groups => "groups",
            Self::Offsets => "offsets",
            Self::Compaction => "compaction",
            Self::Replicated => "replicated",
            Self::Wide => "wide",
            Self::Stall => "stall",
            Self::Beside => "beside",
            Self::Tiers => "tiers",
            Self::Scale => "scale",
            Self::ReplicatedLoad => "replicated-load",
            Self::Sustained => "sustained",
            Self::Crowd => "crowd",
            Self::Hung => "hung",
            Self::Sizing => "sizing",
            Self::Mirror => "mirror",
        }
    }
}

type Rounds = fn(&Path, &Plan, &[Contender], &mut Sheet) -> Result<()>;

/// The rows that start their own brokers, and play their own rounds.
const IN_ROUNDS: [(Row, Rounds); 13] = [
    (Row::Tls, tls::rounds),
    (Row::ReplicatedLoad, replicated::load_rounds),
    (Row::Replicated, replicated::rounds),
    (Row::Wide, wide::rounds),
    (Row::Stall, stall::rounds),
    (Row::Beside, beside::rounds),
    (Row::Tiers, tiers::rounds),
    (Row::Scale, scale::rounds),
    (Row::Crowd, crowd::rounds),
    (Row::Hung, hung::rounds),
    (Row::Sizing, sizing::rounds),
    (Row::Mirror, mirror::rounds),
    (Row::Sustained, sustained::rounds),
];

/// Runs these rows for these contenders.
///
/// # Errors
/// A contender fails. The run then stops, because that contender's figures would be meaningless.
pub fn run(dir: &Path, plan: &Plan, rows: &[Row], contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    // These rows start their own brokers. The other rows share one process per contender.
    let mut standalone = vec![Row::Start, Row::Groups, Row::Offsets, Row::Compaction];
    standalone.extend(IN_ROUNDS.map(|(row, _)| row));
    let load_rows: Vec<Row> = rows.iter().copied().filter(|row| !standalone.contains(row)).collect();
    if !load_rows.is_empty() {
        under_load(dir, plan, &load_rows, contenders, sheet)?;
    }
    let brokers: Vec<Contender> =
        contenders.iter().copied().filter(|contender| *contender != Contender::Floor).collect();
    for contender in brokers.iter().copied() {
        if rows.contains(&Row::Groups) {
            sheet.begin(Row::Groups.name());
            small_groups(&dir.join("groups"), plan, contender, sheet).with_context(|| contender.text())?;
        }
        if rows.contains(&Row::Offsets) {
            sheet.begin(Row::Offsets.name());
            let dir = dir.join("offsets");
            let aim = Aim::NoMoreAndUnder(3000.0);
            offsets::measure(&dir, plan.offsets, plan.rounds, contender, aim, sheet)
                .with_context(|| contender.text())?;
        }
    }
    if rows.contains(&Row::Compaction) {
        sheet.begin(Row::Compaction.name());
        for contender in brokers.iter().copied() {
            compaction::passes(&dir.join("compaction"), plan.keys, plan.rounds, contender, sheet)
                .with_context(|| contender.text())?;
        }
    }
    for (row, rounds) in IN_ROUNDS.into_iter().filter(|(row, _)| rows.contains(row)) {
        sheet.begin(row.name());
        rounds(&dir.join(row.name()), plan, &brokers, sheet)?;
    }
    if rows.contains(&Row::Start) {
        sheet.begin(Row::Start.name());
        for round in 0..plan.rounds {
            for contender in brokers.iter().copied() {
                starts(&dir.join(format!("start-{round}")), plan, contender, sheet)
                    .with_context(|| contender.text())?;
            }
        }
    }
    Ok(())
}

fn under_load(dir: &Path, plan: &Plan, rows: &[Row], contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    let mut running = Vec::new();
    for contender in contenders {
        let it = Site::new(*contender, dir, &[("log.segment.delete.delay.ms", "0")])?
            .start()
            .with_context(|| contender.text())?;
        // Let the broker's threads and caches settle before its idle memory is measured.
        pause::until(it.process.started(), it.ready + Duration::from_secs(2));
        memory(&it, rows, "memory idle", sheet)?;
        running.push(it);
    }
    let mut warm_up_sheet = Sheet::default();
    let warm_up_plan = Plan { mib: plan.mib.min(256), seconds: 1, ..*plan };
    for it in &running {
        for row in rows.iter().filter(|row| !matches!(row, Row::Tools | Row::Join)) {
            one(it, *row, &warm_up_plan, "warm", &mut warm_up_sheet).with_context(|| it.site.name.text())?;
        }
    }
    for round in 0..plan.rounds {
        for row in rows {
            sheet.begin(row.name());
            for it in &running {
                // The scrubber has work only in its own turn, so that it disturbs no other contender.
                let scrubbed = (it.site.name == Contender::Scrubbing).then(|| format!("cold-{}-{round}", row.name()));
                if let Some(topic) = &scrubbed {
                    admin::create(&mut Connection::open(&it.address())?, topic, 1)?;
                    throughput::produce(&it.address(), topic, 1, SCRUBBED_BYTES)?;
                }
                // Flush now, so that the writeback of earlier rows does not disturb the next one.
                rustix::fs::sync();
                one(it, *row, plan, &round.to_string(), sheet)
                    .with_context(|| format!("{}: {}", it.site.name.text(), row.name()))?;
                if let Some(topic) = &scrubbed {
                    admin::delete(&mut Connection::open(&it.address())?, topic)?;
                }
            }
        }
        // Let another contender go first in the next round, so that the order favours none of them.
        running.rotate_left(1);
    }
    for it in running {
        memory(&it, rows, "memory after load", sheet)?;
        std::fs::remove_dir_all(it.stop()?.0.dir())?;
    }
    Ok(())
}

fn memory(it: &Running, rows: &[Row], title: &str, sheet: &mut Sheet) -> Result<()> {
    if rows.contains(&Row::Memory) {
        sheet.begin(Row::Memory.name());
        let (resident_kib, _) = it.process.resident_kib()?;
        sheet.add(title, Unit::Mib, A_TENTH, it.site.name, resident_kib as f64 / 1024.0);
    }
    Ok(())
}

fn one(it: &Running, row: Row, plan: &Plan, round: &str, sheet: &mut Sheet) -> Result<()> {
    let topic = format!("{}-{round}", row.name());
    let partitions = match row {
        Row::Twelve => 12,
        Row::Commits => MANY as i32,
        Row::Transactions => TRANSACTIONAL,
        Row::Share => share_groups::PARTITIONS,
        Row::Waiting => waiting::PARTITIONS,
        Row::Throttled => 2,
        _ => 1,
    };
    let has_topics = it.site.name != Contender::Floor;
    if matches!(
        row,
        Row::Tools | Row::Throttled | Row::Commits | Row::Transactions | Row::Share | Row::Waiting | Row::Join
    ) && !has_topics
    {
        return Ok(());
    }
    if has_topics && row != Row::Memory {
        admin::create(&mut Connection::open(&it.address())?, &topic, partitions)?;
    }
    match row {
        Row::One | Row::Twelve => load(it, &topic, partitions, plan.mib << 20, sheet)?,
        Row::Slow => percentiles(it, &topic, 1000, plan.seconds, sheet)?,
        Row::Fast => percentiles(it, &topic, 20_000, plan.seconds, sheet)?,
        // Generate load here, so that "memory after load" is meaningful even if no other row is selected.
        Row::Memory => memory_load(it, plan, &topic, has_topics)?,
        Row::Tls | Row::Start | Row::Groups | Row::Offsets | Row::Compaction | Row::Replicated | Row::Wide => (),
        Row::Stall
        | Row::Beside
        | Row::Tiers
        | Row::Scale
        | Row::ReplicatedLoad
        | Row::Sustained
        | Row::Mirror
        | Row::Hung
        | Row::Sizing
        | Row::Crowd => (),
        Row::Throttled => {
            let (alone, beside) = throttled::measure(&it.address(), &topic, plan.seconds)?;
            let title = "quiet client beside a throttled one, p99";
            sheet.add(title, Unit::Milliseconds, NOT_MORE, it.site.name, beside);
            sheet.add(
                &format!("{title}, relative to running alone"),
                Unit::Times,
                Aim::Under(2.0),
                it.site.name,
                beside / alone,
            );
        }
        Row::Commits => paces(it, &topic, plan.seconds, sheet)?,
        Row::Transactions => transactional(it, &topic, plan.seconds, sheet)?,
        Row::Share => share_groups::measure(it, &topic, plan.mib, sheet)?,
        Row::Waiting => {
            let measurement = waiting::measure(it, &topic, partitions, plan.seconds.div_ceil(4))?;
            let (fetches, producers) = (waiting::FETCHES, waiting::PRODUCERS);
            let title = format!("{partitions} partitions, {fetches} fetches waiting, {producers} producers");
            sheet.add(&title, Unit::PerSecond, NOT_WORSE, it.site.name, measurement.per_second());
            let p99 = measurement.latency.value_at_quantile(0.99) as f64 / 1000.0;
            sheet.add(&format!("{title}, p99"), Unit::Milliseconds, NOT_MORE, it.site.name, p99);
        }
        Row::Join => {
            let took = members::join_all(&it.address(), &topic, plan.members)?;
            let title = format!("a group of {} becomes stable", plan.members);
            sheet.add(&title, Unit::Milliseconds, NOT_MORE, it.site.name, took.as_secs_f64() * 1000.0);
        }
        Row::Tools => tools(it, &topic, plan.mib << 10, sheet)?,
    }
    if has_topics && row != Row::Memory {
        admin::delete(&mut Connection::open(&it.address())?, &topic)?;
    }
    Ok(())
}

/// Runs Kafka's own load generators with their default settings, and records of 1 KiB.
fn tools(it: &Running, topic: &str, records: u64, sheet: &mut Sheet) -> Result<()> {
    let no_settings = it.site.dir().join("client.properties");
    std::fs::write(&no_settings, "")?;
    let before = it.process.cpu()?;
    let produced = java_tools::produce(&it.address(), topic, (records, 1024), &[])?;
    let between = it.process.cpu()?;
    let consumed = java_tools::consume(&it.address(), topic, records, &no_settings)?;
    let after = it.process.cpu()?;
    for (tool, speed, cpu) in [("producer", produced, between - before), ("consumer", consumed, after - between)] {
        let title = format!("kafka-{tool}-perf-test");
        sheet.add(&title, Unit::MegabytesPerSecond, NOT_WORSE, it.site.name, speed);
        let cpu = cpu.as_secs_f64() / ((records << 10) as f64 / GIB);
        sheet.add(&format!("{title}, CPU"), Unit::CpuSecondsPerGib, A_QUARTER, it.site.name, cpu);
    }
    Ok(())
}

fn memory_load(it: &Running, plan: &Plan, topic: &str, has_topics: bool) -> Result<()> {
    if has_topics {
        admin::create(&mut Connection::open(&it.address())?, topic, 12)?;
    }
    let (_, bytes) = throughput::produce(&it.address(), topic, 12, plan.mib << 20)?;
    throughput::consume(&it.address(), topic, 12, bytes)?;
    if has_topics {
        admin::delete(&mut Connection::open(&it.address())?, topic)?;
    }
    Ok(())
}

fn load(it: &Running, topic: &str, partitions: i32, bytes: u64, sheet: &mut Sheet) -> Result<()> {
    let cpu = || anyhow::Ok((it.process.cpu()?, used_cpu()?));
    let mut measure = |what: &str, work: &dyn Fn() -> Result<(Duration, u64)>| {
        let before = cpu()?;
        let (took, bytes) = work()?;
        // The write-back counts, whichever thread does it.
        rustix::fs::sync();
        let (after, contender) = (cpu()?, it.site.name);
        let title = format!("{what}, {partitions} partition{}", if partitions == 1 { "" } else { "s" });
        sheet.add(&title, Unit::MegabytesPerSecond, NOT_WORSE, contender, bytes as f64 / 1e6 / took.as_secs_f64());
        for (whose, aim, cpu) in [("", A_FIFTH, after.0 - before.0), (" of the machine", NOT_MORE, after.1 - before.1)]
        {
            let cpu = cpu.as_secs_f64() / (bytes as f64 / GIB);
            sheet.add(&format!("{title}, CPU{whose}"), Unit::CpuSecondsPerGib, aim, contender, cpu);
        }
        anyhow::Ok(bytes)
    };
    let produced = measure("produce", &|| throughput::produce(&it.address(), topic, partitions, bytes))?;
    measure("consume", &|| throughput::consume(&it.address(), topic, partitions, produced)).map(drop)
}

fn percentiles(it: &Running, topic: &str, rate: u64, seconds: u64, sheet: &mut Sheet) -> Result<()> {
    let pace = Pace { topic, partition: 0, rate, linger_ms: 1 };
    let histogram = latency::measure(&it.address(), pace, seconds)?;
    let millis = |quantile| histogram.value_at_quantile(quantile) as f64 / 1000.0;
    for (name, quantile, aim) in [("p50", 0.5, NOT_MORE), ("p99", 0.99, A_QUARTER), ("p99.9", 0.999, A_QUARTER)] {
        sheet.add(&format!("{name} at {rate} rec/s"), Unit::Milliseconds, aim, it.site.name, millis(quantile));
    }
    let title = format!("p99.9 relative to p99 at {rate} rec/s");
    sheet.add(&title, Unit::Times, Aim::Under(3.0), it.site.name, millis(0.999) / millis(0.99));
    Ok(())
}

/// Measures offset commits, and small produce requests for comparison.
fn paces(it: &Running, topic: &str, seconds: u64, sheet: &mut Sheet) -> Result<()> {
    let groups = (0..MANY).map(|n| format!("committer-{n}"));
    let mut connection = Connection::open(&it.address())?;
    for group in groups {
        admin::wait_for_coordinator(&mut connection, &group)?;
    }
    for (clients, how) in [((1, 1), "1 client"), ((1, 16), "1 client, 16 in flight"), ((MANY, 1), "32 clients")] {
        let mut rows = [
            // An offset commit writes a record of about 100 bytes, so include a produce request of that size.
            (Operation::Commit, "commit", Measurement::new()?),
            (Operation::Produce(100), "produce of 100 B", Measurement::new()?),
            (Operation::Produce(1024), "produce of 1 KiB", Measurement::new()?),
        ];
        // Alternate short measurements, so that noise from other processes affects all request types equally.
        for _ in 0..seconds.div_ceil(4) {
            for (what, _, measurement) in &mut rows {
                measurement.add(&measure(it, topic, *what, clients)?)?;
            }
        }
        for (what, operation, measurement) in &rows {
            let title = format!("{operation}, {how}");
            let aim = if *what == Operation::Commit { THRICE } else { NOT_WORSE };
            sheet.add(&title, Unit::PerSecond, aim, it.site.name, measurement.per_second());
            let p99 = measurement.latency.value_at_quantile(0.99) as f64 / 1000.0;
            sheet.add(&format!("{title}, p99"), Unit::Milliseconds, NOT_MORE, it.site.name, p99);
            sheet.add(&format!("{title}, CPU"), Unit::CpuMicroseconds, NOT_MORE, it.site.name, measurement.cpu_us());
        }
        let [(_, _, commits), produces @ ..] = &rows;
        for (_, operation, measurement) in produces {
            let title = format!("CPU of a commit relative to a {operation}, {how}");
            sheet.add(&title, Unit::Times, NOT_MORE, it.site.name, commits.cpu_us() / measurement.cpu_us());
        }
    }
    Ok(())
}

/// Measures transactions of several sizes.
fn transactional(it: &Running, topic: &str, seconds: u64, sheet: &mut Sheet) -> Result<()> {
    let time = Duration::from_secs(seconds.div_ceil(4));
    for (producers, records) in [(1, 1), (1, 10), (1, 100), (TRANSACTIONAL, 10)] {
        let measurement = transactions::measure(it, topic, producers, records, time)?;
        let title = format!("transactions of {records}, {producers} producer{}", if producers == 1 { "" } else { "s" });
        sheet.add(&title, Unit::PerSecond, THRICE, it.site.name, measurement.per_second);
        let p99 = measurement.commit.value_at_quantile(0.99) as f64 / 1000.0;
        sheet.add(&format!("{title}, p99 of a commit"), Unit::Milliseconds, NOT_MORE, it.site.name, p99);
        sheet.add(&format!("{title}, CPU"), Unit::CpuMicroseconds, NOT_MORE, it.site.name, measurement.cpu_us);
    }
    Ok(())
}

/// Measures the memory use and heartbeat throughput of one broker with many small groups.
fn small_groups(dir: &Path, plan: &Plan, contender: Contender, sheet: &mut Sheet) -> Result<()> {
    let running = Site::new(contender, dir, &[])?.start()?;
    pause::until(running.process.started(), running.ready + Duration::from_secs(2));
    let small_groups = members::small_groups(&running, plan.groups, plan.seconds.div_ceil(4))?;
    let many = format!("{} groups of 3", plan.groups);
    sheet.add(&format!("memory of {many}"), Unit::Mib, NOT_MORE, contender, small_groups.kib as f64 / 1024.0);
    sheet.add(
        &format!("heartbeats in {many}"),
        Unit::PerSecond,
        NOT_WORSE,
        contender,
        small_groups.heartbeats_per_second,
    );
    let cpu = small_groups.cpu.as_secs_f64() * 1e6;
    sheet.add(&format!("a heartbeat in {many}, CPU"), Unit::CpuMicroseconds, NOT_MORE, contender, cpu);
    running.stop()?;
    Ok(())
}

/// Measures the first start on an empty directory, then two restarts with many partitions: one after SIGTERM and one
/// after SIGKILL.
fn starts(dir: &Path, plan: &Plan, contender: Contender, sheet: &mut Sheet) -> Result<()> {
    let millis = |took: Duration| took.as_secs_f64() * 1000.0;
    let running = Site::new(contender, dir, &[])?.start()?;
    sheet.add("start, empty directory", Unit::Milliseconds, A_TWENTIETH, contender, millis(running.ready));
    let many = format!("{} partitions", plan.partitions);
    let topics: Vec<String> = (0..plan.partitions / 100).map(|n| format!("many-{n}")).collect();
    let mut connection = Connection::open(&running.address())?;
    let batch = throughput::filled(16)?;
    for topic in &topics {
        admin::create(&mut connection, topic, 100)?;
        let parts: Vec<(i32, &[u8])> = (0..100).map(|n| (n, batch.as_slice())).collect();
        let (_, parts) = frames::decode_produce(connection.exchange(frames::produce(topic, -1, &parts)?)?)?;
        anyhow::ensure!(parts.iter().all(|(_, code, _)| *code == 0), "Produce returned an error");
    }
    let (resident, _) = running.process.resident_kib()?;
    sheet.add(&format!("memory, {many}"), Unit::Mib, A_TENTH, contender, resident as f64 / 1024.0);
    let (site, _) = running.stop()?;
    let mut site = site;
    for (previous_signal, start) in [("SIGTERM", "start after SIGTERM"), ("SIGKILL", "start after SIGKILL")] {
        let running = site.start()?;
        let served = served(&running, &topics)?;
        sheet.add(&format!("{start}, {many}"), Unit::Milliseconds, A_TWENTIETH, contender, millis(running.ready));
        sheet.add(&format!("{start}, {many}, all serving"), Unit::Milliseconds, A_TWENTIETH, contender, millis(served));
        // Kill the broker after the first restart, so that the second restart follows a SIGKILL.
        site = if previous_signal == "SIGTERM" { running.kill() } else { running.stop()?.0 };
    }
    Ok(())
}

/// Returns the time from the start of the process until ListOffsets returns the expected end offset for every
/// partition.
fn served(running: &Running, topics: &[String]) -> Result<Duration> {
    let waited = Stopwatch::start();
    let mut connection = Connection::open(&running.address())?;
    for topic in topics {
        loop {
            let ends = admin::end_offsets(&mut connection, topic, 100)?;
            if ends.iter().all(|end| *end == Some(16)) {
                break;
            }
            anyhow::ensure!(waited.left_of(Duration::from_secs(60)).is_some(), "{topic}: wrong end offsets {ends:?}");
            pause::short();
        }
    }
    Ok(running.process.started().elapsed())
}
