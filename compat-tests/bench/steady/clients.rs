//! The Java clients of a steady load. They run until they are dropped.

use std::io::{BufRead, BufReader, PipeReader, PipeWriter, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow};
use seed::Dice;

use crate::bench::java_tools::{self, CONSUMER, PRODUCER};
use crate::kit::process::Process;

const PROGRAM: &str = include_str!("Steady.java");
/// More records than any run sends.
const ENDLESS: &str = "2000000000";
const PAYLOADS: usize = 5000;

/// What the clients send and read.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    /// Also the name of the group.
    pub topic: &'static str,
    pub partitions: i32,
    /// The records a second of all producers together.
    pub rate: u64,
    pub producers: u32,
    pub has_keys: bool,
    /// `None` is the producer's default.
    pub linger_ms: Option<u32>,
}

pub struct Clients {
    processes: Vec<Process>,
    /// The input and the output of `Steady.java`.
    pipes: Option<(PipeWriter, BufReader<PipeReader>)>,
}

impl Clients {
    /// Starts Kafka's two load generators, which make one producer without keys. `security` has lines of settings
    /// for both.
    ///
    /// # Errors
    /// A file cannot be written, or Java is missing.
    pub fn tools(dir: &Path, load: &Load, servers: &str, security: &str) -> Result<Self> {
        let common = ["--bootstrap-server", servers, "--topic", load.topic, "--num-records", ENDLESS];
        let mut consumer = java_tools::java()?;
        consumer.arg(CONSUMER).args(common).args(["--group", load.topic, "--timeout", "600000"]);
        consumer.arg("--command-config").arg(write(dir, "consumer.properties", security)?);
        let mut producer = java_tools::java()?;
        producer.arg(PRODUCER).args(common).args(["--throughput", &load.rate.to_string()]);
        producer.arg("--payload-file").arg(write(dir, "payloads", &payloads())?);
        producer.arg("--command-config").arg(write(dir, "producer.properties", &(settings(load) + security))?);
        let consumer = Process::start(consumer, &dir.join("consumer.log"))?;
        let producer = Process::start(producer, &dir.join("producer.log"))?;
        Ok(Self { processes: vec![consumer, producer], pipes: None })
    }

    /// Starts `Steady.java`, for what the load generators lack: many producers, and the latency to the consumer.
    ///
    /// # Errors
    /// The same as for [`Clients::tools`].
    pub fn program(dir: &Path, load: &Load, servers: &str) -> Result<Self> {
        let mut java = java_tools::java()?;
        java.arg(write(dir, "Steady.java", PROGRAM)?).args([servers, load.topic]);
        java.args([load.rate.to_string(), load.producers.to_string(), load.has_keys.to_string()]);
        java.arg(write(dir, "payloads", &payloads())?).arg(write(dir, "producer.properties", &settings(load))?);
        let (process, input, output) = Process::start_piped(java, &dir.join(format!("{}.log", load.topic)))?;
        Ok(Self { processes: vec![process], pipes: Some((input, BufReader::new(output))) })
    }

    /// # Errors
    /// A client has exited.
    pub fn ensure_running(&self) -> Result<()> {
        self.processes.iter().try_for_each(Process::ensure_running)
    }

    /// Returns p50, p99 and p99.9 from producer to consumer since the last call, in milliseconds. They are infinite if
    /// no record has arrived.
    ///
    /// # Errors
    /// The clients are not those of [`Clients::program`], or have exited.
    pub fn latencies(&mut self) -> Result<[f64; 3]> {
        let (input, output) = self.pipes.as_mut().context("the load generators measure no latency to the consumer")?;
        input.write_all(b"\n")?;
        let mut line = String::new();
        output.read_line(&mut line)?;
        let figures = line.split_whitespace().map(str::parse).collect::<Result<Vec<f64>, _>>()?;
        figures.try_into().map_err(|_| anyhow!("the clients have printed {line:?}"))
    }
}

/// Returns the producers' settings. Their defaults have acks=all and idempotence.
fn settings(load: &Load) -> String {
    match load.linger_ms {
        Some(linger_ms) => format!("compression.type=lz4\nlinger.ms={linger_ms}\n"),
        None => "compression.type=lz4\n".to_owned(),
    }
}

/// Returns lines of JSON, each an order of about 400 bytes.
pub fn payloads() -> String {
    let mut dice = Dice::new(1);
    let mut text = String::new();
    for _ in 0..PAYLOADS {
        let id = format!("{:016x}{:016x}", dice.next_u64(), dice.next_u64());
        let mut items = Vec::new();
        for _ in 0..7 {
            let sku = dice.below(1_000_000);
            let price = dice.below(10_000);
            items.push(format!(r#"{{"sku": {sku}, "price": {price}, "currency": "EUR"}}"#));
        }
        text += &format!("{{\"id\": \"{id}\", \"items\": [{}]}}\n", items.join(", "));
    }
    text
}

fn write(dir: &Path, name: &str, text: &str) -> Result<PathBuf> {
    let path = dir.join(name);
    std::fs::write(&path, text)?;
    Ok(path)
}
