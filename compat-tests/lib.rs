//! Test suites that check Ottla with real clients and compare it with Apache Kafka.

#![allow(missing_docs, reason = "test code with descriptive names; no other crate depends on it")]

mod bench;
mod cluster;
pub mod compat;
mod crash;
mod differential;
mod flat;
mod hostile;
pub mod kit;
mod options;
mod pause;
mod raw;
mod rng;
mod schema;

use anyhow::{Result, bail};

/// Runs `cargo x compat|bench|crash|cluster|hostile ARGS`. Returns true if all checks passed.
///
/// # Errors
/// Invalid arguments, or a missing program that a check needs.
pub fn judge(args: &[String]) -> Result<bool> {
    match args.split_first() {
        Some((command, rest)) if command == "compat" => compat::compat(rest),
        Some((command, rest)) if command == "bench" => bench::bench(rest),
        Some((command, rest)) if command == "floor" => bench::floor::serve(rest),
        Some((command, rest)) if command == "crash" => crash::crash(rest),
        Some((command, rest)) if command == "cluster" => cluster::cluster(rest),
        Some((command, rest)) if command == "hostile" => hostile::hostile(rest),
        Some((command, rest)) if command == "seeds" => hostile::seeds::write(rest),
        other => bail!("there is no command {other:?}"),
    }
}
