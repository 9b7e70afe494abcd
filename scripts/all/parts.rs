//! The parts of `cargo x test --all`, and their steps. No part depends on another.

use std::path::Path;

use anyhow::Result;
use checks::journal::Journal;
use checks::{Need, SystemPart, Tally, need, paths};

use crate::artifacts::Build;
use crate::rust_tests::Form;
use crate::{fuzz, judge, lints, rust_tests, sim, tidy, tiers};

/// Steps that take at most about 30 minutes together, on two cores.
pub struct Part {
    pub name: String,
    pub steps: Vec<Step>,
}

/// One check, or many that it notes in a journal.
pub struct Step {
    pub name: String,
    /// The command that runs the step alone.
    pub command: String,
    /// The folders of cargo's target directory that only this step uses.
    pub builds: Vec<String>,
    pub run: Box<dyn Fn(Workplace<'_>) -> Result<Tally>>,
}

/// What a step gets for a run.
#[derive(Clone, Copy)]
pub struct Workplace<'a> {
    /// The step runs only the checks that are pending here.
    pub journal: &'a Journal,
    /// A folder for temporary files.
    pub scratch: &'a Path,
}

impl Step {
    pub fn new(name: &str, command: &str, run: impl Fn(Workplace<'_>) -> Result<Tally> + 'static) -> Self {
        Self { name: name.to_owned(), command: command.to_owned(), builds: Vec::new(), run: Box::new(run) }
    }

    fn building(self, folders: &[&str]) -> Self {
        Self { builds: folders.iter().map(|folder| folder.to_string()).collect(), ..self }
    }

    pub fn file_name(&self) -> String {
        self.name.replace(' ', "-")
    }
}

/// Returns all parts, the cheap ones first.
pub fn all() -> Vec<Part> {
    let lints = vec![
        Step::new("format", "cargo fmt --all --check", |_| lints::format()),
        Step::new("tidy", "cargo x tidy", |_| tidy::tidy()),
        Step::new("licences", "cargo deny check bans licenses sources", |_| lints::licences()),
        Step::new("other linters", "cargo x lint", |_| lints::scripts()),
        Step::new("schemas", "cargo x schemas --check", |_| tiers::schemas()),
        Step::new("clippy", "cargo clippy --workspace --all-targets", |_| lints::clippy()),
    ];
    let before_system = [
        Step::new("advisories", "cargo deny check advisories", |_| lints::advisories()),
        Step::new("macos", "cargo x macos", |_| lints::macos()).building(&["macos"]),
        Step::new("unit", "cargo x unit --long", |place| {
            rust_tests::run(&Build::dev()?, &[], None, Form::Long, Some(place.journal))
        }),
        Step::new("simulation", "cargo x sim --minutes 25", |_| sim::build_and_run(&["--minutes", "25"])),
        Step::new("two-clusters", "cargo x sim --mirror --minutes 5", |_| {
            sim::build_and_run(&["--mirror", "--minutes", "5"])
        }),
        Step::new("planted", "cargo x planted", |_| sim::planted::run(&Default::default())).building(&["planted"]),
        Step::new("fuzz", "cargo x fuzz --seconds 120", run_fuzzers).building(&["fuzz"]),
        Step::new("release", "cargo build --release", |_| judge::release_with_kerberos().map(|_| Tally::one(true))),
    ];
    let steps = before_system.into_iter().chain(SystemPart::all().map(system_checks));
    let mut parts = vec![Part { name: "lints".to_owned(), steps: lints }];
    for step in steps.chain([compat("time-limits", "--tight".to_owned())]) {
        parts.push(Part { name: step.name.clone(), steps: vec![step] });
    }
    parts
}

fn run_fuzzers(place: Workplace<'_>) -> Result<Tally> {
    need::install(&[Need::Cxx].into())?;
    fuzz::fuzz(&fuzz::Options { targets: Vec::new(), seconds: 120 }, Some(place.journal))
}

fn system_checks(part: SystemPart) -> Step {
    let step = compat(&part.name(), format!("--all --part {}", part.name()));
    let musl = format!("{}-unknown-linux-musl", std::env::consts::ARCH);
    match part {
        SystemPart::InstallCargo => step.building(&["install"]),
        SystemPart::InstallPackages => step.building(&["packaging", "dist", &musl]),
        _ => step,
    }
}

fn compat(name: &str, flags: String) -> Step {
    Step::new(name, &format!("cargo x compat {flags}"), move |place| {
        let mut command = judge::command(&judge::release_with_kerberos()?, &["compat"])?;
        command.args(flags.split(' ')).arg("--journal").arg(place.journal.path());
        command.env(paths::SCRATCH_VARIABLE, place.scratch);
        judge::tally_of(command)
    })
}
