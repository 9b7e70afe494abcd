//! Checks that run no code: formatting, linters, licences, security advisories, and compiling for macOS.

use std::process::Command;

use anyhow::Result;
use checks::need::environment::{LINTERS, PYTHON_LINTERS};
use checks::{Need, Tally, need, paths, shell};

/// The Python programs that are linted and type-checked, and the tests that are only linted.
const PYTHON: [&str; 3] = ["scripts/dist/pack_wheel.py", "scripts/dist/python/ottla", "compat-tests/chart"];
const PYTHON_TESTS: [&str; 2] = ["compat-tests/clients/python/produce_once.py", "compat-tests/install"];
/// The shell scripts that are linted, as git's patterns.
const SHELL: [&str; 8] = [
    "compat-tests/compat/*.sh",
    "docker/kafka",
    ":!docker/kafka/server.properties",
    ":!docker/kafka/tools.txt",
    "compat-tests/containers/*.sh",
    "compat-tests/install/*.sh",
    "scripts/dist/debian/DEBIAN/p*",
    "scripts/dist/*/completions/*",
];
const MACOS: &str = "aarch64-apple-darwin";

pub fn format() -> Result<Tally> {
    check(shell::cargo(&["fmt", "--all", "--check"])?)
}

pub fn clippy() -> Result<Tally> {
    // In the workspace, `host` always has its simulation. The shipped program has it without.
    let shipped = shell::cargo(&["clippy", "--quiet", "--package", "host", "--", "--deny", "warnings"])?;
    let mut tally = check(clippy_with(&["--", "--deny", "warnings"])?)?;
    tally += check(shipped)?;
    Ok(tally)
}

/// Lints the files that are not Rust, and tests the alerts.
pub fn scripts() -> Result<Tally> {
    need::install(&[Need::Linters].into())?;
    let python = [&PYTHON[..], &PYTHON_TESTS].concat();
    let mypy_cache = format!("--cache-dir={}", paths::target()?.join("mypy").display());
    let shell_scripts = shell::output(shell::program("git", &[&["ls-files", "--"], &SHELL[..]].concat())?)?;
    let commands = [
        PYTHON_LINTERS.command("ruff", &[&["check", "--quiet", "--no-cache"], &python[..]].concat())?,
        PYTHON_LINTERS.command("ruff", &[&["format", "--check", "--quiet", "--no-cache"], &python[..]].concat())?,
        PYTHON_LINTERS.command("mypy", &[&["--strict", "--no-error-summary", &mypy_cache], &PYTHON[..]].concat())?,
        LINTERS.command("shellcheck", &shell_scripts.lines().collect::<Vec<_>>())?,
        LINTERS.command("helm", &["lint", "--strict", "--quiet", "--set", "image=ottla", "docker/chart"])?,
        LINTERS.command("actionlint", &[])?,
        shell::program("promtool", &["test", "rules", "compat-tests/alerts.yml"])?,
    ];
    let mut tally = Tally::default();
    for command in commands {
        tally += check(command)?;
    }
    Ok(tally)
}

/// Type-checks the program and its tests for macOS. Nothing is linked, so the C libraries are not compiled.
pub fn macos() -> Result<Tally> {
    let args = ["check", "--quiet", "--locked", "--workspace", "--all-targets", "--target", MACOS];
    shell::output(shell::program("rustup", &["target", "add", MACOS])?)?;
    let mut cargo = shell::cargo(&args)?;
    cargo.env("CC_aarch64_apple_darwin", "true").env("AR_aarch64_apple_darwin", "true");
    cargo.env("CARGO_TARGET_DIR", paths::target()?.join("macos"));
    cargo.env("CARGO_TARGET_AARCH64_APPLE_DARWIN_RUSTFLAGS", "--deny warnings");
    // Build scripts and macros run once, so do not optimize them.
    cargo.args(["--config", "profile.dev.package.'*'.opt-level=0"]);
    check(cargo)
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
    check(deny(&["check", "advisories"])?)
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
