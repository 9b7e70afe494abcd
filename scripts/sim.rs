//! `cargo x sim`: builds and runs the simulation of whole clusters, `src/sim`.

pub mod planted;

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};
use checks::{Tally, shell};

use crate::artifacts::Build;

/// The dev profile, which has the assertions, with the workspace's own crates optimized. With `--workspace` and an
/// example, other crates have the features that they have in the tests, and are not compiled again.
const BUILD: [&str; 7] =
    ["--workspace", "--bin", "sim", "--example", "throughput", "--config", "profile.dev.opt-level=1"];

/// Builds the simulation, and runs it with `args`.
pub fn build_and_run(args: &[&str]) -> Result<Tally> {
    run(&Build::default().and(&BUILD)?, args)
}

pub fn run(build: &Build, args: &[&str]) -> Result<Tally> {
    let program = build.program("sim").context("sim was not built")?;
    Ok(Tally::one(shell::succeeds(command(program, args)?)?))
}

fn command(program: &Path, args: &[&str]) -> Result<Command> {
    let mut command = shell::program(program, args)?;
    command.env(seed::VARIABLE, seed::get().to_string());
    Ok(command)
}
