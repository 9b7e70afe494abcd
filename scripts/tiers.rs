//! The two tiers of the gate. Each is a list of steps, the cheap ones first; a step that fails ends the run.

use std::cell::OnceCell;

use anyhow::{Context, Result};
use checks::{Need, Stopwatch, Tally, need};

use crate::artifacts::Build;
use crate::rust_tests::{Form, Speed};
use crate::usage::Usage;
use crate::{judge, lints, rust_tests, schemas, sim, tidy};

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
        ("build", "cargo build --workspace --bins --tests", &|| Ok(dev.set(Build::quick()?))),
        ("Rust tests", "cargo x unit --only quick", &|| {
            rust_tests::run(dev.get()?, &[], Some(Speed::Quick), Form::Short, None)
        }),
        ("simulation", "cargo x sim --seeds 1", &|| sim::run(dev.get()?, seed::get(), &["--seeds", "1"])),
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
        ("tests of the checks", "cargo x unit compat-tests:: sim::", &|| {
            rust_tests::run(dev.get()?, &["compat-tests::", "sim::"].map(str::to_owned), None, Form::Short, None)
        }),
        ("slow Rust tests", "cargo x unit --only slow", &|| {
            rust_tests::run(dev.get()?, &[], Some(Speed::Slow), Form::Short, None)
        }),
        // `cargo x test` has played the first of the four seeds.
        ("simulation", "cargo x sim --seeds 4", &|| {
            sim::run(dev.get()?, seed::get().wrapping_add(1), &["--seeds", "3"])
        }),
        ("two clusters", "cargo x sim --mirror --seeds 2", &|| {
            sim::run(dev.get()?, seed::get(), &["--mirror", "--seeds", "2"])
        }),
        ("system checks", "cargo x compat --tier ci", &|| judge::run(dev.get()?, &["compat", "--tier", "ci"])),
    ])
}

/// Installs Java, and checks the generated message layouts.
pub fn schemas() -> Result<Tally> {
    need::install(&[Need::Java].into())?;
    schemas::check()
}

/// Runs steps until one fails. Then prints the time of each and of the whole run, and the tally as the last line.
fn run(steps: &[Step<'_>]) -> bool {
    println!("{}={}", seed::VARIABLE, seed::get());
    let (usage, mut total, mut times) = (Usage::start(), Tally::default(), Vec::new());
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
    println!("== {}\n== {usage}\n{total}", times.join(", "));
    total.is_green()
}
