//! `cargo x sim`: runs the brokers and controllers that ship on simulated machines, with clients and faults that are
//! drawn from a seed. See `docs/internals/simulation.md`.
//!
//! [`plan`] says what a seed stands for, and [`run`] plays it. [`invariants`] are checked after every step, and the
//! history of the [`clients`] at the end of the [`calm`].
#![allow(clippy::print_stdout, reason = "a command line program writes to the terminal")]

mod calm;
mod clients;
mod cluster;
mod dice;
mod faults;
mod invariants;
mod journal;
mod logs;
mod node;
mod plan;
mod rare;
mod run;
mod search;
mod shrink;
#[cfg(test)]
mod tests;

use std::num::{NonZeroU64, NonZeroUsize};
use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{CommandFactory, Parser};

use crate::journal::Seconds;
use crate::plan::Plan;
use crate::search::Search;

/// Simulates whole clusters with their clients and faults, each from one seed. Without options, for a minute.
#[derive(Parser)]
#[command(bin_name = "cargo x sim")]
struct Options {
    /// Plays this many seeds, from OTTLA_SEED on
    #[arg(long, value_name = "N")]
    seeds: Option<NonZeroU64>,
    /// Begins no more seeds after this time
    #[arg(long, value_name = "M")]
    minutes: Option<NonZeroU64>,
    /// The number of seeds that are played at once [default: one for each core]
    #[arg(long, value_name = "N")]
    jobs: Option<NonZeroUsize>,
    /// Goes on after a violation
    #[arg(long)]
    keep_going: bool,
    /// Goes on until a violation with this text, and reports that one
    #[arg(long, value_name = "TEXT", conflicts_with = "keep_going")]
    until: Option<String>,
    /// Plays only this seed, and prints its plan
    #[arg(long, value_name = "S", conflicts_with_all = ["seeds", "minutes", "jobs", "keep_going", "until"])]
    seed: Option<u64>,
    /// Leaves out the faults and clients with these numbers in the plan
    #[arg(long, value_name = "N,...", value_delimiter = ',', requires = "seed")]
    without: Vec<usize>,
    /// Tells the story of a partition, such as ledger-0, of a node or a client, or of `all`
    #[arg(long, value_name = "NAME", requires = "seed", num_args = 0..=1, default_missing_value = "ledger-0")]
    trace: Option<String>,
    /// The most runs with fewer faults and clients after a violation [default: 20, but none when tracing]
    #[arg(long, value_name = "N")]
    shrink: Option<usize>,
}

fn main() -> ExitCode {
    let options = Options::parse();
    logs::log_panics();
    let tries = options.shrink.unwrap_or(if options.trace.is_some() { 0 } else { 20 });
    let found = match options.seed {
        Some(seed) => {
            let mut plan = Plan::draw(seed);
            if let Some(number) = options.without.iter().find(|it| **it >= plan.parts().count()) {
                refuse(format!("the plan of seed {seed} has no client or fault {number}"));
            }
            plan.without.extend(options.without);
            if let Some(subject) = options.trace.as_ref().filter(|it| !plan.subjects().contains(it)) {
                refuse(format!("seed {seed} has no {subject:?}; --trace takes {}", plan.subjects().join(", ")));
            }
            print!("{plan}");
            let run::Outcome { violation, records, simulated_ms, steps, hash, .. } = run::play(&plan, options.trace);
            println!("{} simulated seconds, {steps} steps, {records} records, hash {hash:016x}", Seconds(simulated_ms));
            violation.map(|violation| (plan, violation))
        }
        None => {
            let first = seed::get();
            let minutes = options.minutes.map_or(if options.seeds.is_some() { u64::MAX } else { 1 }, NonZeroU64::get);
            let until = options.until.unwrap_or_default();
            let search = Search {
                seeds: first..first.saturating_add(options.seeds.map_or(u64::MAX, NonZeroU64::get)),
                limit_ms: minutes.saturating_mul(60_000),
                threads: options.jobs.or(NonZeroUsize::new(host::task::processors())).unwrap_or(NonZeroUsize::MIN),
                until: (!options.keep_going).then(|| until.clone()),
            };
            println!("seeds from {first} on");
            let found = search.run().violations.into_iter().min_by_key(|(_, it)| !it.to_string().contains(&until));
            found.map(|(seed, violation)| (Plan::draw(seed), violation))
        }
    };
    let Some((plan, violation)) = found else { return ExitCode::SUCCESS };
    search::report(plan, &violation, tries);
    ExitCode::FAILURE
}

fn refuse(reason: String) -> ! {
    Options::command().error(ErrorKind::InvalidValue, reason).exit()
}
