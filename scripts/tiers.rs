//! The three tiers of tests. Each is a list of steps, the cheap ones first; a step that fails ends the run.

use std::cell::OnceCell;
use std::os::unix::process::CommandExt;

use anyhow::{Context, Result};
use checks::stopwatch::now_ms;
use checks::{Need, Stopwatch, Tally, need, shell};

use crate::artifacts::Build;
use crate::{fuzz, judge, lints, rust_tests, schemas, sim, tidy};

/// A step's name, the command that runs it alone, and the step itself.
type Step<'a> = (&'a str, &'a str, &'a dyn Fn() -> Result<Tally>);

/// A build that one step makes and later steps use.
#[derive(Default)]
struct Built(OnceCell<Build>);

impl Built {
    fn set(&self, build: Build) -> Tally {
        self.0.get_or_init(|| build);
        Tally::default()
    }

    fn get(&self) -> Result<&Build> {
        self.0.get().context("the build has not run")
    }
}

/// `cargo x test`.
pub fn test() -> bool {
    let dev = Built::default();
    run(&[
        ("format", "cargo fmt --all --check", &lints::format),
        ("tidy", "cargo x tidy", &tidy::tidy),
        ("build", "cargo build --workspace --all-targets", &|| Ok(dev.set(Build::dev()?))),
        ("Rust tests", "cargo x unit", &|| rust_tests::run(dev.get()?, &[])),
        ("simulation", "cargo x sim --minutes 1", &|| sim::run(dev.get()?, &["--minutes", "1"])),
        ("system checks", "cargo x compat --tier test", &|| judge::run(dev.get()?, &["compat", "--tier", "test"])),
    ])
}

/// `cargo x ci`.
pub fn ci() -> bool {
    let dev = Built::default();
    run(&[
        ("licences", "cargo deny check bans licenses sources", &lints::licences),
        ("other linters", "cargo x lint", &lints::scripts),
        ("schemas", "cargo x schemas --check", &schemas),
        ("clippy", "cargo clippy --workspace --all-targets", &lints::clippy),
        ("build", "cargo build --workspace --all-targets", &|| Ok(dev.set(Build::dev()?))),
        ("system checks", "cargo x compat --tier ci", &|| judge::run(dev.get()?, &["compat", "--tier", "ci"])),
    ])
}

/// `cargo x test --all`.
///
/// # Errors
/// This program cannot be started again with a fresh seed.
pub fn all() -> Result<bool> {
    if std::env::var_os(seed::VARIABLE).is_none_or(|seed| seed.is_empty()) {
        let mut again = shell::program(std::env::current_exe()?, &["test", "--all"])?;
        return Err(again.env(seed::VARIABLE, (now_ms() % (1 << 32)).to_string()).exec().into());
    }
    let release = Built::default();
    let fuzz = || need::install(&[Need::Cxx].into()).and_then(|()| fuzz::fuzz(&fuzz::Options::default()));
    Ok(run(&[
        ("format", "cargo fmt --all --check", &lints::format),
        ("tidy", "cargo x tidy", &tidy::tidy),
        ("licences", "cargo deny check bans licenses sources", &lints::licences),
        ("advisories", "cargo deny check advisories", &lints::advisories),
        ("other linters", "cargo x lint", &lints::scripts),
        ("schemas", "cargo x schemas --check", &schemas),
        ("clippy", "cargo clippy --workspace --all-targets", &lints::clippy),
        ("macOS", "cargo x macos", &lints::macos),
        ("Rust tests", "cargo x unit", &|| rust_tests::run(&Build::dev()?, &[])),
        ("simulation", "cargo x sim --minutes 30", &|| sim::build_and_run(&["--minutes", "30"])),
        ("planted bugs", "cargo x planted", &|| sim::planted::run(&sim::planted::Options::default())),
        ("fuzz", "cargo x fuzz", &fuzz),
        ("release build", "cargo build --release", &|| Ok(release.set(judge::release_with_kerberos()?))),
        ("system checks", "cargo x compat --all", &|| judge::run(release.get()?, &["compat", "--all"])),
        ("time limits", "cargo x compat --tight", &|| judge::run(release.get()?, &["compat", "--tight"])),
    ]))
}

fn schemas() -> Result<Tally> {
    need::install(&[Need::Java].into())?;
    schemas::check()
}

/// Runs steps until one fails. Then prints the time of each, and the total as the last line.
fn run(steps: &[Step<'_>]) -> bool {
    println!("{}={}", seed::VARIABLE, seed::get());
    let (mut total, mut times) = (Tally::default(), Vec::new());
    for (name, command, step) in steps {
        println!("== {name}");
        let watch = Stopwatch::start();
        total += step().unwrap_or_else(|error| {
            println!("{error:#}");
            Tally::one(false)
        });
        times.push(format!("{name} {} s", watch.elapsed().as_secs()));
        if !total.is_green() {
            println!("== {name}: FAILED; run the step alone: {}={} {command}", seed::VARIABLE, seed::get());
            break;
        }
    }
    println!("== {}\n{total}", times.join(", "));
    total.is_green()
}
