//! Apache Kafka's own load generators at full speed, with their default settings.

use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::contender::Running;
use super::plan::Plan;
use super::settling::{self, Meter};
use super::sheet::{Aim, GIB, NOT_WORSE, Sheet, Unit};
use super::throughput::RECORD;
use crate::kit::jars;
use crate::raw::{Connection, admin};

pub const PRODUCER: &str = "org.apache.kafka.tools.ProducerPerformance";
pub const CONSUMER: &str = "org.apache.kafka.tools.ConsumerPerformance";
const READ: &str = "tools-read";
/// The tools print "MB" for MiB.
const MB_PER_MIB: f64 = 1.048_576;

/// # Errors
/// The broker or a tool fails.
pub fn at_full_speed(node: &Running, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
    let address = node.address();
    let mut connection = Connection::open(&address)?;
    let measure = |title: &str, aim, records: u64, sheet: &mut Sheet, tool: &dyn Fn() -> Result<f64>| {
        rustix::fs::sync();
        let meter = Meter::start([&node.process])?;
        let speed = tool()?;
        let usage = meter.read(records as f64 * RECORD as f64 / GIB)?;
        sheet.add(title, Unit::MegabytesPerSecond, NOT_WORSE, node.site.name, speed);
        sheet.add(&format!("{title}, CPU"), Unit::CpuSecondsPerGib, Aim::AtMost(aim), node.site.name, usage.cost());
        anyhow::Ok(usage)
    };
    let read = plan.bytes / RECORD as u64;
    let written = read / 4;
    let mut topics = (0..).map(|number| format!("tools-{number}"));
    settling::measure(plan, plan.short_window(), node.site.name, sheet, |sheet| {
        let topic = topics.next().unwrap_or_default();
        admin::create(&mut connection, &topic, 1)?;
        let usage = measure("kafka-producer-perf-test", 0.4, written, sheet, &|| produce(&address, &topic, written))?;
        node.delete_topic(&topic)?;
        Ok(usage)
    })?;
    admin::create(&mut connection, READ, 1)?;
    produce(&address, READ, read)?;
    settling::measure(plan, plan.short_window(), node.site.name, sheet, |sheet| {
        measure("kafka-consumer-perf-test", 0.35, read, sheet, &|| consume(&address, READ, read))
    })?;
    node.delete_topic(READ)
}

/// Runs `ProducerPerformance`, and returns its result in MB/s.
fn produce(address: &str, topic: &str, records: u64) -> Result<f64> {
    let output = run(PRODUCER, address, topic, records, &["--record-size", &RECORD.to_string(), "--throughput", "-1"])?;
    let result = output.lines().rfind(|line| line.contains("MB/sec")).context("the tool printed no results")?;
    ensure!(result.starts_with(&format!("{records} records sent")), "not all {records} records were sent: {result}");
    let throughput = result.split_once('(').and_then(|(_, rest)| rest.split_once(" MB/sec"));
    let mib: f64 = throughput.with_context(|| format!("no throughput in {result}"))?.0.parse()?;
    Ok(mib * MB_PER_MIB)
}

/// Runs `ConsumerPerformance` in a new group, and returns its result in MB/s.
fn consume(address: &str, topic: &str, records: u64) -> Result<f64> {
    // The tool's own name for the group is one of only 100,000.
    let group = format!("tools-{}", crate::kit::stopwatch::now_ms());
    let output = run(CONSUMER, address, topic, records, &["--group", &group])?;
    // The result line starts with a date.
    let result = output.lines().rfind(|line| line.starts_with("20")).context("the tool printed no results")?;
    let columns: Vec<&str> = result.split(',').map(str::trim).collect();
    let [_start, _end, _mib, mib_per_second, count, ..] = columns[..] else {
        anyhow::bail!("no throughput in {result}");
    };
    ensure!(count.parse::<u64>()? >= records, "not all {records} records were read: {result}");
    Ok(mib_per_second.parse::<f64>()? * MB_PER_MIB)
}

/// Returns the `java` command for a client.
///
/// # Errors
/// Kafka's jars cannot be fetched.
pub fn java() -> Result<Command> {
    let mut java = jars::ensure()?.java(1024, "ERROR");
    // As in `kafka-run-class.sh`, all compilers run: without the last one, the tool is the limit.
    java.arg("-XX:TieredStopAtLevel=4");
    Ok(java)
}

fn run(main: &str, address: &str, topic: &str, records: u64, options: &[&str]) -> Result<String> {
    let common = ["--bootstrap-server", address, "--topic", topic, "--num-records", &records.to_string()];
    let result = java()?.arg(main).args(common).args(options).output()?;
    let output = String::from_utf8_lossy(&result.stdout).into_owned();
    ensure!(result.status.success(), "{main} failed: {output}{}", String::from_utf8_lossy(&result.stderr));
    Ok(output)
}
