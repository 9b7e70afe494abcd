//! Formatting, clippy, licences and security advisories.

use std::process::Command;

use anyhow::Result;
use checks::{Need, Tally, need, shell};

pub fn format() -> Result<Tally> {
    check(shell::cargo(&["fmt", "--all", "--check"])?)
}

pub fn clippy() -> Result<Tally> {
    check(clippy_with(&["--", "--deny", "warnings"])?)
}

/// Applies clippy's fixes, and formats the code. Returns true if both succeed.
pub fn fix() -> Result<bool> {
    let fixed = shell::succeeds(clippy_with(&["--fix", "--allow-dirty", "--allow-staged"])?)?;
    Ok(shell::succeeds(shell::cargo(&["fmt", "--all"])?)? && fixed)
}

/// Checks licences, banned crates and the sources of crates.
pub fn licences() -> Result<Tally> {
    check(deny(&["check", "bans", "licenses", "sources"])?)
}

/// Checks for security advisories. Their database changes daily, so they are not part of the gate.
pub fn advisories() -> Result<Tally> {
    if !shell::succeeds(deny(&["fetch", "db"])?)? {
        println!("skipped: the database of advisories at github.com cannot be reached");
        return Ok(Tally { skipped: 1, ..Tally::default() });
    }
    check(deny(&["check", "--disable-fetch", "advisories"])?)
}

fn check(command: Command) -> Result<Tally> {
    Ok(Tally::one(shell::succeeds(command)?))
}

fn clippy_with(args: &[&str]) -> Result<Command> {
    shell::cargo(&[&["clippy", "--quiet", "--workspace", "--all-targets"], args].concat())
}

fn deny(args: &[&str]) -> Result<Command> {
    need::install(&[Need::CargoDeny].into())?;
    shell::program(need::cargo_deny()?, &[&["--log-level", "error"], args].concat())
}
