//! Loads of Java's clients and librdkafka, which get a row's settings as they are.
//!
//! The consumer reads only half of the backlog, because every broker waits at its end.

use anyhow::{Context, Result, ensure};

use super::counts::{Count, Counts};
use super::producer::text;
use super::row::Settings;
use super::stage::{Stage, TOPIC};
use crate::kit::programs::kcat;
use crate::kit::{Stopwatch, Tools};
use crate::raw::admin;

/// The consumer's longest wait, which is far more than it needs to start and to read.
const WAIT_MS: u64 = 25_000;

pub fn java(stage: &Stage<'_>, tools: &Tools, kib: usize) -> Result<Counts> {
    let row = stage.row;
    let address = stage.address()?;
    let records = (kib << 10) / row.record_bytes;
    let run = |tool: &str, options: String| {
        let line = format!("--bootstrap-server {address} --topic {TOPIC} {options}");
        tools.run(&format!("org.apache.kafka.tools.{tool}"), &Vec::from_iter(line.split_whitespace()))?.ok()
    };
    let settings = options("", &row.producer);
    let size = row.record_bytes;
    run(
        "ProducerPerformance",
        format!("--num-records {records} --record-size {size} --throughput -1 --command-property {settings}"),
    )?;
    admin::wait_for_coordinator(&mut stage.connect()?, TOPIC)?;
    read_half(stage, records, &|half| {
        let settings = options("--command-property", &row.consumer);
        // The tool overrides this setting with an option of its own.
        let size = row.consumer.get("max.partition.fetch.bytes", 1 << 20)?;
        let waits = format!("--timeout {} --command-property fetch.max.wait.ms={WAIT_MS}", 2 * WAIT_MS);
        let output = run(
            "ConsumerPerformance",
            format!("--group {TOPIC} --num-records {half} --fetch-size {size} {waits} {settings}"),
        )?;
        let count = output.lines().last().and_then(|line| line.split(',').nth(4));
        Ok(count.with_context(|| format!("no count in {output}"))?.trim().parse()?)
    })
}

pub fn librdkafka(stage: &Stage<'_>, kib: usize) -> Result<Counts> {
    let row = stage.row;
    let address = stage.address()?;
    let records = (kib << 10) / row.record_bytes;
    let run = |line: String, input: &[u8]| kcat(&address, &Vec::from_iter(line.split_whitespace()), input)?.ok();
    let lines = Vec::from_iter((0..records).map(|number| text(number, row.record_bytes))).join(&b'\n');
    run(format!("-P -t {TOPIC} {}", options("-X", &row.producer)), &lines)?;
    read_half(stage, records, &|half| {
        let settings = options("-X", &row.consumer);
        Ok(run(format!("-C -t {TOPIC} -o beginning -c {half} -X fetch.wait.max.ms={WAIT_MS} {settings}"), &[])?
            .lines()
            .count())
    })
}

fn options(flag: &str, settings: &Settings) -> String {
    Vec::from_iter(settings.all().iter().map(|(key, value)| format!("{flag} {key}={value}"))).join(" ")
}

/// `consume` reads so many records or a few more, and returns their number.
fn read_half(stage: &Stage<'_>, records: usize, consume: &dyn Fn(usize) -> Result<usize>) -> Result<Counts> {
    let since = Stopwatch::start();
    let read = consume(records / 2)?;
    let expired_waits = u64::try_from(since.elapsed().as_millis())? / WAIT_MS;
    ensure!(read >= records / 2, "the consumer has read {read} of {records} records");
    let lost = (records as u64).saturating_sub(stage.committed()?);
    Ok(Counts::default().with(Count::Lost, lost).with(Count::ExpiredWaits, expired_waits))
}
