//! Runs `Traffic.java`, whose clients load a cluster and verify what they read.

use std::io::{BufRead, BufReader, Lines, PipeReader, PipeWriter, Write};
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use crate::kit::jars::Release;
use crate::kit::paths;
use crate::kit::process::Process;

/// The topics with idempotent or transactional records.
pub const TOPICS: [&str; 3] = ["orders", "copies", "slow"];
pub const PARTITIONS: i32 = 3;

/// The running clients. They bound their own waits, and exit at the first fault.
pub struct Traffic {
    process: Process,
    input: Option<PipeWriter>,
    output: Lines<BufReader<PipeReader>>,
}

impl Traffic {
    /// Starts the Java clients of `release`, and waits until all of them work.
    pub fn start(release: Release, admin_file: &Path, dir: &Path) -> Result<Self> {
        let mut java = release.jars()?.java(256, "WARN");
        java.arg(paths::checkout()?.join("compat-tests/applications/kafka/Traffic.java")).arg(admin_file);
        java.arg(if release == Release::Second { "classic" } else { "consumer" });
        Self::of(java, &dir.join("traffic.log"))
    }

    /// Starts any program that answers as `Traffic.java` does, and waits until its clients work.
    pub fn of(command: Command, log: &Path) -> Result<Self> {
        let (process, input, output) = Process::start_piped(command, log)?;
        let mut traffic = Self { process, input: Some(input), output: BufReader::new(output).lines() };
        traffic.answer()?;
        Ok(traffic)
    }

    /// Waits until all clients work, and returns their longest waits since the previous step.
    pub fn end_step(&mut self) -> Result<String> {
        // If the clients have exited, the missing answer reports it with their log.
        let _ = self.input.as_mut().map(|input| writeln!(input));
        self.answer()
    }

    /// Stops the load, and verifies all records and offsets. Returns a summary.
    pub fn finish(mut self) -> Result<String> {
        self.input = None;
        self.answer()
    }

    fn answer(&mut self) -> Result<String> {
        Ok(self.output.next().with_context(|| format!("the clients have failed:\n{}", self.process.log_tail()))??)
    }
}
