//! `cargo x`: the development commands of this project.
#![allow(clippy::print_stdout, reason = "a command line program writes to the terminal")]

mod all;
mod artifacts;
mod cluster;
mod dist;
mod fuzz;
mod hot_code;
mod judge;
mod lints;
mod recording;
mod rust_tests;
mod schemas;
mod sim;
mod tidy;
mod tiers;
mod usage;

use std::process::ExitCode;

use anyhow::Result;
use checks::options::Suite;
use checks::{Need, need};
use clap::{Parser, ValueEnum};

use crate::rust_tests::{Form, Speed};

/// The development commands of Ottla. OTTLA_SEED sets the seed of all random tests, and OTTLA_CACHE the folder for
/// downloads (~/.cache/ottla).
#[derive(Parser)]
#[command(bin_name = "cargo x")]
enum Command {
    /// Runs the quick tests, which need only Rust and a C compiler
    Test(all::Options),
    /// Runs what CI adds to `test`: lints, slow tests, real clients, Apache Kafka; installs what they need
    Ci,
    /// Runs the Rust tests only
    Unit {
        /// Only the test with this name, or else those whose names contain it. If it starts with a crate, as
        /// storage::log does, only that crate is built
        names: Vec<String>,
        /// Only the quick tests, or only the slow ones
        #[arg(long, value_name = "SPEED")]
        only: Option<Speed>,
        /// Runs the slow searches in their long form
        #[arg(long)]
        long: bool,
    },
    /// Formats, and lets clippy fix what it can
    Fix,
    /// Checks project rules, such as permitted crate dependencies and maximum file length
    Tidy,
    /// Writes the message layouts from the JSON schemas in Apache Kafka's jars
    Schemas {
        /// Writes nothing, and fails if a file is stale
        #[arg(long)]
        check: bool,
    },
    /// Writes the list of the functions that the linker puts together, from profiles of busy nodes
    HotCode {
        /// Files of `perf record`
        #[arg(required = true)]
        profiles: Vec<std::path::PathBuf>,
    },
    /// Lints the Python code, the shell scripts, the chart and the workflows
    Lint,
    /// Checks that the program and its tests compile for macOS
    Macos,
    /// Builds the tarball, the Debian package, the Python wheel and the images in target/packages
    Dist(dist::Options),
    /// Prints the licences of the libraries in the program
    Licences {
        #[arg(default_value = std::env::consts::ARCH)]
        arch: dist::Arch,
    },
    /// Installs what the checks need
    Setup {
        /// Only these [default: all but kerberos, linters, packaging, debootstrap and kubernetes]
        needs: Vec<Need>,
        /// Installs those too
        #[arg(long, conflicts_with = "needs")]
        all: bool,
    },
    /// Fuzzes the code that parses untrusted bytes, from a stored corpus
    Fuzz(fuzz::Options),
    /// Simulates whole clusters with their clients and faults, each from one seed
    #[command(disable_help_flag = true)]
    Sim {
        #[arg(allow_hyphen_values = true, trailing_var_arg = true)]
        options: Vec<String>,
    },
    /// Checks that the simulation finds bugs that are planted in a copy of the sources
    Planted(sim::planted::Options),
    #[command(flatten)]
    Suite(Suite),
}

fn main() -> ExitCode {
    match run(Command::parse()) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("cargo x: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Runs a command and returns whether it succeeded.
fn run(command: Command) -> Result<bool> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    Ok(match command {
        Command::Test(options) if options.all => all::all(&options)?,
        Command::Test(_) => tiers::test(),
        Command::Ci => tiers::ci(),
        Command::Unit { names, only, long } => {
            let form = if long { Form::Long } else { Form::Short };
            rust_tests::run(&rust_tests::build_for(&names, only)?, &names, only, form, None)?.is_green()
        }
        Command::Fix => lints::fix()?,
        Command::Tidy => tidy::tidy()?.is_green(),
        Command::Schemas { check: true } => schemas::check()?.is_green(),
        Command::Schemas { check: false } => schemas::write().map(|()| true)?,
        Command::HotCode { profiles } => hot_code::write(&profiles).map(|()| true)?,
        Command::Lint => lints::scripts()?.is_green(),
        Command::Macos => lints::macos()?.is_green(),
        Command::Dist(options) => dist::dist(&options).map(|()| true)?,
        Command::Licences { arch } => {
            dist::licences::text(&arch.triple(), "").map(|text| print!("{text}")).map(|()| true)?
        }
        Command::Setup { needs, all } => {
            let rare = [Need::Kerberos, Need::Linters, Need::Packaging, Need::Debootstrap, Need::Kubernetes];
            let by_default = Need::value_variants().iter().copied().filter(|need| all || !rare.contains(need));
            need::install(&if needs.is_empty() { by_default.collect() } else { needs.into_iter().collect() })?;
            true
        }
        Command::Fuzz(options) => fuzz::fuzz(&options, None)?.is_green(),
        Command::Sim { options } => sim::build_and_run(&Vec::from_iter(options.iter().map(String::as_str)))?.is_green(),
        Command::Planted(options) => sim::planted::run(&options)?.is_green(),
        Command::Suite(Suite::Cluster(options)) => cluster::cluster(&options, &args)?,
        Command::Suite(suite) => judge::build_and_run(&suite, &args)?.is_green(),
    })
}
