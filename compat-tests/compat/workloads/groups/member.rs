//! Runs a VerifiableConsumer and parses the events that it prints. Each consumer has its own JVM, so that it can be
//! killed.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;

use crate::kit::jars;
use crate::kit::process::Process;

const STOP_TIMEOUT: Duration = Duration::from_secs(40);

/// A running VerifiableConsumer.
pub struct Member {
    pub name: &'static str,
    process: Process,
    output: PathBuf,
}

/// The partitions that a member owns, and how many assignment and revocation events it has reported.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OwnedPartitions {
    pub now: BTreeSet<i32>,
    pub assigned: usize,
    pub revoked: usize,
}

impl OwnedPartitions {
    /// Returns a value with these partitions and both counters at zero.
    pub fn only(now: &BTreeSet<i32>) -> Self {
        Self { now: now.clone(), ..Self::default() }
    }
}

/// The range that a member read in one poll: partition, first offset, last offset.
pub type ReadOffsets = (i32, i64, i64);

impl Member {
    /// # Errors
    /// The JVM does not start.
    pub fn start(
        name: &'static str,
        address: &str,
        dir: &Path,
        topic: &str,
        group: &str,
        args: &[&str],
    ) -> Result<Self> {
        let config = dir.join(format!("{name}.properties"));
        // Set the heartbeat interval only for the classic protocol. In the consumer protocol, the broker sets it.
        let heartbeat = if args.contains(&"classic") { "heartbeat.interval.ms=500\n" } else { "" };
        std::fs::write(&config, format!("{heartbeat}metadata.max.age.ms=2000\nreconnect.backoff.max.ms=100\n"))?;
        let mut java = jars::ensure()?.java(96, "ERROR");
        java.arg("org.apache.kafka.tools.VerifiableConsumer")
            .args(["--bootstrap-server", address, "--topic", topic, "--group-id", group])
            .args(args)
            .arg("--command-config")
            .arg(config);
        let output = dir.join(format!("{name}.txt"));
        Ok(Self { name, process: Process::start(java, &output)?, output })
    }

    /// Sends SIGTERM: the member commits, and leaves the group if it is dynamic.
    ///
    /// # Errors
    /// The process does not exit in time, or has an unexpected exit status.
    pub fn stop(&self) -> Result<()> {
        let status = self.process.terminate(STOP_TIMEOUT)?;
        ensure!(status.code() == Some(143), "{} ended with {status}:\n{}", self.name, self.process.log_tail());
        Ok(())
    }

    /// Sends SIGKILL: the member does not leave the group.
    pub fn kill(&self) {
        self.process.kill();
    }

    /// # Errors
    /// The process has exited unexpectedly.
    pub fn owned(&self) -> Result<OwnedPartitions> {
        self.process.ensure_running()?;
        let mut owned = OwnedPartitions::default();
        for event in self.events()? {
            let partitions = || partitions(&event).map(|part| part.context("an event lacks a partition number"));
            match event["name"].as_str() {
                Some("partitions_assigned") => {
                    owned.assigned += 1;
                    let more = partitions().collect::<Result<Vec<_>>>()?;
                    owned.now.extend(more);
                }
                Some("partitions_revoked") => {
                    owned.revoked += 1;
                    for part in partitions() {
                        owned.now.remove(&part?);
                    }
                }
                _ => (),
            }
        }
        Ok(owned)
    }

    /// Returns the offsets that the member has read, in order.
    ///
    /// # Errors
    /// An event is malformed, or a commit failed for a reason other than a rebalance.
    pub fn read(&self) -> Result<Vec<ReadOffsets>> {
        let mut read = Vec::new();
        for event in self.events()? {
            match event["name"].as_str() {
                Some("records_consumed") => {
                    for part in event["partitions"].as_array().into_iter().flatten() {
                        let number = |field: &str| part[field].as_i64().with_context(|| format!("no {field}"));
                        let (first, last) = (number("minOffset")?, number("maxOffset")?);
                        let count = number("count")?;
                        ensure!(count == last - first + 1, "{}: offsets {first}-{last} had {count} records", self.name);
                        read.push((i32::try_from(number("partition")?)?, first, last));
                    }
                }
                Some("offsets_committed") if event["success"] != true => {
                    let error = event["error"].as_str().unwrap_or_default();
                    // Tolerate a commit that fails in a rebalance: the partition's next owner reads the records again.
                    if !error.contains("rebalance") {
                        bail!("{} could not commit: {error}", self.name);
                    }
                }
                _ => (),
            }
        }
        Ok(read)
    }

    fn events(&self) -> Result<Vec<Value>> {
        let output = std::fs::read_to_string(&self.output)?;
        // Skip lines that are not valid JSON: the last one may be only partly written.
        Ok(output.lines().filter_map(|line| serde_json::from_str(line).ok()).collect())
    }
}

fn partitions(event: &Value) -> impl Iterator<Item = Option<i32>> {
    let list = event["partitions"].as_array().into_iter().flatten();
    list.map(|part| part["partition"].as_i64().and_then(|part| i32::try_from(part).ok()))
}
