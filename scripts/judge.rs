//! Runs `judge`, the program of `compat-tests`.

use std::process::Command;

use anyhow::{Context, Result};
use checks::options::{Kind, Suite};
use checks::{Need, Tally, need, shell};

use crate::artifacts::Build;

/// Builds what a suite needs, and runs it. `args` are the words that `suite` was parsed from.
pub fn build_and_run(suite: &Suite, args: &[&str]) -> Result<Tally> {
    let build = match suite {
        Suite::Compat(it) if it.dev || it.list || it.record || it.tier.is_some() => Build::quick()?,
        Suite::Compat(it) if it.address.is_some() || it.against == Kind::Kafka && !it.all => Build::quick()?,
        Suite::Compat(it) if it.all => release_with_kerberos()?,
        Suite::Compat(it) if it.wants_kerberos() => {
            need::require(&[Need::Kerberos])?;
            release(true)?
        }
        _ => release(false)?,
    };
    tally_of(command(&build, args)?)
}

/// Installs Kerberos, and builds the release binary with it.
pub fn release_with_kerberos() -> Result<Build> {
    need::install(&[Need::Kerberos].into())?;
    release(true)
}

fn release(with_kerberos: bool) -> Result<Build> {
    // Optimize `judge` too: unoptimized load generators would be the bottleneck.
    Build::release(with_kerberos)?.and(&["--release", "--package", "compat-tests", "--bin", "judge"])
}

/// Runs `judge ARGS`, and returns the last tally that it printed.
pub fn run(build: &Build, args: &[&str]) -> Result<Tally> {
    tally_of(command(build, args)?)
}

/// Runs a [`command`], and returns the last tally that it printed.
pub fn tally_of(command: Command) -> Result<Tally> {
    let mut last_tally = None;
    let succeeded = shell::watched(command, |line| last_tally = Tally::read(line).or(last_tally))?;
    Ok(last_tally.unwrap_or_default().with_exit(succeeded))
}

/// Returns the command `judge ARGS`. It tests the `ottla` of the build, unless the variable OTTLA names another.
pub fn command(build: &Build, args: &[&str]) -> Result<Command> {
    let mut command = shell::program(build.program("judge").context("judge was not built")?, args)?;
    match std::env::var_os("OTTLA") {
        Some(program) => eprintln!("testing {}, from the environment variable OTTLA", program.display()),
        None => drop(command.env("OTTLA", build.program("ottla").context("ottla was not built")?)),
    }
    command.env(seed::VARIABLE, seed::get().to_string());
    Ok(command)
}
