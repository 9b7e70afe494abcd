//! `cargo x sim`: builds and runs the simulation of whole clusters, `testing/sim`.

#[path = "../testing/sim/options.rs"]
#[allow(dead_code, reason = "the simulation reads the values")]
mod options;
pub mod planted;

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};
use checks::{Tally, shell};
use clap::Parser;

use crate::artifacts::Build;

const BUILD: [&str; 4] = ["--package", "sim", "--profile", "sim"];

/// Builds the simulation, and runs it with `args`. Exits before the build if they are wrong, or ask for help.
pub fn build_and_run(args: &[&str]) -> Result<Tally> {
    options::Options::parse_from(["sim"].iter().chain(args));
    run(&Build::default().and(&BUILD)?, seed::get(), args)
}

/// Runs the simulation of a build, with the seeds from `first_seed` on.
pub fn run(build: &Build, first_seed: u64, args: &[&str]) -> Result<Tally> {
    let program = build.program("sim").context("sim was not built")?;
    let mut command = command(program, args)?;
    command.env(seed::VARIABLE, first_seed.to_string());
    Ok(Tally::one(shell::succeeds(command)?))
}

fn command(program: &Path, args: &[&str]) -> Result<Command> {
    let mut command = shell::program(program, args)?;
    command.env(seed::VARIABLE, seed::get().to_string());
    Ok(command)
}
