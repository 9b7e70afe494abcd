//! Apache Kafka's own load generators, run against each broker in the benchmark.

use std::path::Path;

use anyhow::{Context, Result, ensure};

use crate::kit::jars;

/// The producer settings for the highest throughput.
pub const LARGE_BATCHES: [&str; 3] = ["acks=all", "batch.size=524288", "linger.ms=5"];

/// Runs `ProducerPerformance` with records of `size` bytes and these producer settings. Returns its result in MB/s.
///
/// # Errors
/// The tool fails.
pub fn produce(address: &str, topic: &str, (records, size): (u64, u64), properties: &[&str]) -> Result<f64> {
    let (count, size) = (records.to_string(), size.to_string());
    let server = format!("bootstrap.servers={address}");
    let args = ["--topic", topic, "--num-records", &count, "--record-size", &size, "--throughput", "-1"];
    let props = ["--producer-props", &server];
    let output = run("org.apache.kafka.tools.ProducerPerformance", &[&args[..], &props[..], properties].concat())?;
    let result_line = output.lines().rfind(|line| line.contains("MB/sec")).context("the tool printed no results")?;
    let throughput = result_line.split_once('(').and_then(|(_, rest)| rest.split_once(" MB/sec"));
    let mib: f64 = throughput.with_context(|| format!("no throughput in {result_line}"))?.0.parse()?;
    // The tool prints "MB/sec" but measures MiB/s, so convert.
    Ok(mib * 1.048_576)
}

/// Runs `ConsumerPerformance` with the properties in a file. Returns its result in MB/s.
///
/// # Errors
/// The tool fails.
pub fn consume(address: &str, topic: &str, records: u64, properties: &Path) -> Result<f64> {
    let (count, file) = (records.to_string(), properties.display().to_string());
    let args = ["--bootstrap-server", address, "--topic", topic, "--num-records", &count, "--command-config", &file];
    let output = run("org.apache.kafka.tools.ConsumerPerformance", &args)?;
    // The result line starts with a date. Its columns are start, end, MiB, MiB/s and so on: take the fourth.
    let result_line = output.lines().rfind(|line| line.starts_with("20")).context("the tool printed no results")?;
    let throughput = result_line.split(',').nth(3).with_context(|| format!("no throughput in {result_line}"))?;
    let mib: f64 = throughput.trim().parse()?;
    Ok(mib * 1.048_576)
}

fn run(main: &str, args: &[&str]) -> Result<String> {
    let mut java = jars::ensure()?.java(1024, "ERROR");
    // As in `kafka-run-class.sh`, all compilers run: without the last one, the tool is the limit.
    let process_output = java.arg("-XX:TieredStopAtLevel=4").arg(main).args(args).output()?;
    let output = String::from_utf8_lossy(&process_output.stdout).into_owned();
    ensure!(
        process_output.status.success(),
        "{main} failed: {output}{}",
        String::from_utf8_lossy(&process_output.stderr)
    );
    Ok(output)
}
