//! Test suites that check Ottla with real clients and compare it with Apache Kafka.

#![allow(missing_docs, reason = "test code with descriptive names; no other crate depends on it")]

mod bench;
mod compat;
mod crash;
mod demo;
mod differential;
mod flat;
mod fuzz_seeds;
mod hostile;
pub mod kit;
mod pause;
mod raw;
mod recorded;
mod released;
mod schema;
mod soak;
mod wait;

use std::path::PathBuf;

use anyhow::Result;
use checks::options::Suite;

/// Runs the test suites for `cargo x`.
#[derive(clap::Parser)]
pub enum Judge {
    #[command(flatten)]
    Suite(Suite),
    /// Writes the first inputs of the fuzz targets
    Seeds { dir: PathBuf },
}

impl Judge {
    /// Returns true if all checks passed.
    ///
    /// # Errors
    /// Invalid arguments, or a missing program that a check needs.
    pub fn run(self) -> Result<bool> {
        match self {
            Self::Suite(Suite::Compat(options)) => compat::compat(&options),
            Self::Suite(Suite::Bench(options)) => bench::bench(&options),
            Self::Suite(Suite::Crash(options)) => crash::crash(&options),
            Self::Suite(Suite::Cluster(options)) => demo::demo(&options),
            Self::Suite(Suite::Hostile(options)) => hostile::hostile(&options),
            Self::Suite(Suite::Soak(options)) => soak::soak(&options),
            Self::Seeds { dir } => fuzz_seeds::write(&dir),
        }
    }
}
