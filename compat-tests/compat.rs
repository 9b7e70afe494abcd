//! `cargo x compat`: selects compatibility checks, starts the brokers that they need, and reports the results.

mod deployment;
mod entry;
mod harness;
mod libraries;
mod operations;
mod parts;
mod protocol;
mod resilience;
mod resources;
mod security;
mod storage;
mod support;
mod workloads;

use anyhow::{Result, ensure};
use checks::journal::Journal;
use checks::options::{Compat as Options, Gate};
use checks::{SystemPart, need};

use crate::kit::{Check, Kind, Report};
use entry::{Entry, Phase, Tier};
use harness::Harness;

/// Runs the selected checks. Returns true if all passed.
///
/// # Errors
/// Invalid arguments, or something that the checks need cannot be installed.
#[expect(clippy::print_stdout, reason = "the list is for the person at the terminal")]
pub fn compat(options: &Options) -> Result<bool> {
    let selected = selected(options)?;
    if options.list {
        for (part, entry) in &selected {
            let needs: Vec<String> = entry.needs.iter().map(|need| need.name()).collect();
            let tier = format!("{:?}", entry.tier).to_lowercase();
            println!("{tier:5}  {:19}  {}  [{}]", part.name(), entry.name, needs.join(" "));
        }
        return Ok(true);
    }
    ensure!(!selected.is_empty(), "these options select no check");
    let mut entries: Vec<Entry> = selected.into_iter().map(|(_, entry)| entry).collect();
    let journal = options.journal.as_ref().map(Journal::at);
    if let Some(journal) = &journal {
        entries = journal.pending(entries, |entry| &entry.name)?;
    }
    if options.all || options.tier == Some(Gate::Ci) || journal.is_some() {
        need::install(&entries.iter().flat_map(|entry| entry.needs.iter().copied()).collect())?;
    }
    if options.record {
        protocol::message_formats::record()?;
    }
    let harness = Harness::new(options)?;
    let is_strict = options.tier == Some(Gate::Ci) || options.record || !options.names.is_empty();
    let report = Report::of(command_for_one(options)).strict(is_strict).noting(journal.as_ref());
    for phase in Phase::ALL {
        let checks: Vec<Check<'_>> = entries
            .iter()
            .filter(|entry| entry.phase == phase)
            .map(|entry| Check { limit: entry.limit(options.all), ..Check::new(&entry.name, || run(entry, &harness)) })
            .collect();
        report.run(&checks, if options.tight { 1 } else { phase.threads(options.threads) });
    }
    if options.page && harness.judges_ottla() {
        libraries::clients::write_page(&support::page::today())?;
    }
    if !report.is_green() {
        harness.keep();
    }
    Ok(report.conclude().is_green())
}

fn run(entry: &Entry, harness: &Harness) -> Result<String> {
    need::require(&entry.needs)?;
    let remark = (entry.run)(harness, &entry.name)?;
    harness.remove_folders(&entry.name);
    Ok(remark)
}

fn selected(options: &Options) -> Result<Vec<(SystemPart, Entry)>> {
    let is_wanted = |entry: &Entry| match options.tier {
        _ if entry.own_directory && options.address.is_some() => false,
        _ if options.record => entry.name.starts_with("recording of") || entry.name.starts_with("released"),
        _ if options.tight => entry.bounds_time,
        Some(gate) => entry.is_in(gate, seed::get()),
        None => options.all || entry.tier != Tier::All || !options.names.is_empty(),
    };
    let mut wanted = Vec::new();
    for part in SystemPart::all().filter(|part| options.part.is_none_or(|only| only == *part)) {
        wanted.extend(parts::entries(part, options)?.into_iter().filter(is_wanted).map(|entry| (part, entry)));
    }
    checks::select(wanted, &options.names, |(_, entry)| &entry.name)
}

/// Returns the command that runs one check in the same way, given its name.
fn command_for_one(options: &Options) -> String {
    let flags = [
        (options.dev || options.tier.is_some(), " --dev"),
        (options.all, " --all"),
        (options.tight, " --tight"),
        (options.record, " --record"),
        (options.against == Kind::Kafka, " --against kafka"),
    ];
    let flags: String = flags.iter().filter(|(is_set, _)| *is_set).map(|(_, flag)| *flag).collect();
    let address = options.address.as_ref().map_or_else(String::new, |address| format!(" --address {address}"));
    format!("cargo x compat{flags}{address}")
}
