//! `cargo x compat`: selects compatibility checks, starts the brokers that they need, and reports the results.

mod applications;
mod clients;
mod cluster;
mod compaction;
mod console;
mod containers;
mod differences;
mod differential;
mod directory;
mod dump;
mod groups;
mod harness;
mod kcat;
mod kerberos;
mod kills;
mod metrics;
mod node_logins;
mod options;
mod page;
mod quotas;
mod replicas;
mod schemas;
mod script;
mod scripts;
mod secure_cluster;
mod start;
mod state;
mod suites;
mod tokens;

use anyhow::{Result, ensure};

use crate::kit::{Check, Report};
use harness::Harness;
use options::Options;

/// An available check, which the command line may or may not select.
struct Entry {
    name: String,
    /// True if the check starts its own brokers, in its own directory. Such checks are skipped when `--address` names
    /// an external broker.
    own_directory: bool,
    phase: Phase,
    run: fn(&Harness, &str) -> Result<String>,
}

/// A group of checks that run together. The phases run one after another, and differ in their parallelism.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// Checks that measure startup time. They run one by one, so that no other check slows them down.
    Timed,
    /// Checks that keep a core busy.
    Busy,
    /// Checks that spend most of their time waiting for timeouts. Twice as many of them run at a time.
    Waiting,
}

impl Phase {
    const ALL: [Self; 3] = [Self::Timed, Self::Busy, Self::Waiting];

    /// Returns the number of checks that run at a time. With `--threads 1`, no checks overlap in any phase.
    fn threads(self, options: &Options) -> usize {
        match (self, options.threads) {
            (Self::Timed, _) | (_, 1) => 1,
            (Self::Busy, threads) => threads,
            (Self::Waiting, threads) => threads.saturating_mul(2),
        }
    }
}

impl Entry {
    /// A check that needs no broker of its own, and may share one with other checks.
    fn shared(name: impl Into<String>, run: fn(&Harness, &str) -> Result<String>) -> Self {
        Self { name: name.into(), own_directory: false, phase: Phase::Busy, run }
    }

    /// A check that starts and stops its own brokers.
    fn isolated(name: impl Into<String>, run: fn(&Harness, &str) -> Result<String>) -> Self {
        Self { name: name.into(), own_directory: true, phase: Phase::Busy, run }
    }

    fn in_phase(self, phase: Phase) -> Self {
        Self { phase, ..self }
    }
}

/// Runs the selected checks. Returns true if all passed.
///
/// # Errors
/// Invalid arguments, or a missing program that a check needs.
#[expect(clippy::print_stdout, reason = "the report is for the person at the terminal")]
pub fn compat(args: &[String]) -> Result<bool> {
    let options = Options::read(args)?;
    let entries: Vec<Entry> = [
        directory::entries(&options),
        start::entries(),
        containers::entries(&options),
        compaction::entries(),
        schemas::entries(),
        kcat::entries(),
        scripts::entries(&options),
        quotas::entries(),
        metrics::entries(),
        console::entries(),
        tokens::entries(),
        secure_cluster::entries(),
        kerberos::entries(&options),
        node_logins::entries(&options),
        groups::entries(),
        cluster::entries(&options),
        replicas::entries(&options),
        applications::entries(&options),
        differential::entries(),
        suites::entries(&options)?,
        clients::entries(&options),
    ]
    .into_iter()
    .flatten()
    .filter(|entry| options.names.is_empty() || options.names.iter().any(|part| entry.name.contains(part.as_str())))
    .filter(|entry| !(entry.own_directory && options.address.is_some()))
    .collect();
    for part in &options.names {
        let is_known = entries.iter().any(|entry| entry.name.contains(part.as_str()));
        ensure!(is_known, "`{part}` selects no check with these options; `--list --all` prints all names");
    }
    if options.list {
        entries.iter().for_each(|entry| println!("{}", entry.name));
        return Ok(true);
    }
    let harness = Harness::new(&options)?;
    let report = Report::default();
    for phase in Phase::ALL {
        let checks: Vec<Check<'_>> = entries
            .iter()
            .filter(|entry| entry.phase == phase)
            .map(|entry| Check::new(entry.name.as_str(), || (entry.run)(&harness, &entry.name)))
            .collect();
        report.run(&checks, phase.threads(&options));
    }
    let all_passed = report.conclude();
    if options.page && harness.judges_ottla() {
        clients::write_page(&page::today())?;
    }
    if !all_passed {
        harness.keep();
    }
    Ok(all_passed)
}
