//! Runs Kafka's VerifiableProducer, with idempotence, alongside the crash test's own producers while the broker is
//! killed repeatedly.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::verify;
use crate::kit::jars;
use crate::kit::process::Process;
use crate::raw::Connection;

pub const TOPIC: &str = "java";
const TIMEOUT: Duration = Duration::from_secs(150);

/// Producer configuration that keeps retrying for the whole test; by default the tool does not retry.
const CONFIG: &str = "enable.idempotence=true\nretries=2147483647\ndelivery.timeout.ms=3600000\nmax.block.ms=600000\n\
    request.timeout.ms=10000\nlinger.ms=0\nreconnect.backoff.ms=20\nreconnect.backoff.max.ms=100\n";

/// A running VerifiableProducer.
pub struct Producer {
    process: Process,
    output: PathBuf,
}

impl Producer {
    /// # Errors
    /// The tool cannot be started.
    pub fn start(address: &str, dir: &Path) -> Result<Self> {
        let config = dir.join("verifiable-producer.properties");
        std::fs::write(&config, CONFIG)?;
        let mut java = jars::ensure()?.java(256, "ERROR");
        java.arg("org.apache.kafka.tools.VerifiableProducer")
            .args(["--bootstrap-server", address, "--topic", TOPIC, "--acks", "-1", "--throughput", "2000"])
            .args(["--value-prefix", "7", "--command-config"])
            .arg(config);
        let output = dir.join("verifiable-producer.txt");
        Ok(Self { process: Process::start(java, &output)?, output })
    }

    /// Stops the tool, and compares the topic with the acknowledgements that it printed.
    ///
    /// # Errors
    /// A record is lost, duplicated, out of order, or not at its acknowledged offset.
    pub fn finish(self, connection: &mut Connection) -> Result<String> {
        // On a busy machine, the rounds may be over before the JVM has started.
        let since = crate::kit::Stopwatch::start();
        while !std::fs::read_to_string(&self.output)?.contains("producer_send_success")
            && since.left_of(TIMEOUT).is_some()
        {
            crate::pause::short();
        }
        self.process.terminate(TIMEOUT)?;
        let output = std::fs::read_to_string(&self.output)?;
        let (mut acknowledged, mut errors) = (BTreeMap::new(), 0);
        for line in output.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()) {
            match line["name"].as_str() {
                Some("producer_send_success") => {
                    let value = line["value"].as_str().context("an acknowledgement has no value")?.to_owned();
                    acknowledged.insert(line["offset"].as_i64().context("an acknowledgement has no offset")?, value);
                }
                Some("producer_send_error") => errors += 1,
                _ => (),
            }
        }
        ensure!(
            !acknowledged.is_empty(),
            "VerifiableProducer has no acknowledged records:\n{}",
            self.process.log_tail()
        );
        let found = verify::read(connection, TOPIC, 0)?;
        let mut last = -1;
        for (offset, value) in &found {
            let value = String::from_utf8_lossy(value);
            let n: i64 = value
                .strip_prefix("7.")
                .and_then(|n| n.parse().ok())
                .context("a record was not written by VerifiableProducer")?;
            ensure!(n > last, "VerifiableProducer's record {n} at offset {offset} is duplicated or out of order");
            last = n;
            if let Some(expected) = acknowledged.remove(offset) {
                ensure!(expected == value, "offset {offset} has {value}, but {expected} was acknowledged");
            }
        }
        ensure!(acknowledged.is_empty(), "records acknowledged to VerifiableProducer were lost: {acknowledged:?}");
        Ok(format!("VerifiableProducer: {} records, {errors} send errors, none lost, duplicated or moved", found.len()))
    }
}
