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

use std::num::NonZeroUsize;
use std::process::ExitCode;

use clap::Parser;

use crate::journal::Seconds;
use crate::plan::Plan;
use crate::search::Search;

/// Simulates whole clusters with their clients and faults, each from one seed. Without options, for a minute.
#[derive(Parser)]
#[command(bin_name = "cargo x sim")]
struct Options {
    /// Plays this many seeds, from OTTLA_SEED on
    #[arg(long, value_name = "N")]
    seeds: Option<u64>,
    /// Begins no more seeds after this time
    #[arg(long, value_name = "M")]
    minutes: Option<u64>,
    /// The number of seeds that are played at once [default: one for each core]
    #[arg(long, value_name = "N")]
    jobs: Option<NonZeroUsize>,
    /// Goes on after a violation
    #[arg(long)]
    keep_going: bool,
    /// Plays only this seed, and prints its plan
    #[arg(long, value_name = "S", conflicts_with_all = ["seeds", "minutes", "jobs", "keep_going"])]
    seed: Option<u64>,
    /// Leaves out the faults and clients with these numbers in the plan
    #[arg(long, value_name = "N,...", value_delimiter = ',', requires = "seed")]
    without: Vec<usize>,
    /// Tells the story of a partition, such as ledger-0, of a node or a client, or of `all`
    #[arg(long, value_name = "NAME", requires = "seed", num_args = 0..=1, default_missing_value = "ledger-0")]
    trace: Option<String>,
    /// The most runs with fewer faults and clients after a violation [default: 20, with --trace 0]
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
            plan.without.extend(options.without);
            print!("{plan}");
            let run::Outcome { violation, records, simulated_ms, steps, hash, .. } = run::play(&plan, options.trace);
            println!("{} simulated seconds, {steps} steps, {records} records, hash {hash:016x}", Seconds(simulated_ms));
            violation.map(|violation| (plan, violation))
        }
        None => {
            let first = seed::get();
            let minutes = options.minutes.unwrap_or(if options.seeds.is_some() { u64::MAX } else { 1 });
            let search = Search {
                seeds: first..first.saturating_add(options.seeds.unwrap_or(u64::MAX)),
                limit_ms: minutes.saturating_mul(60_000),
                threads: options.jobs.or(NonZeroUsize::new(host::task::processors())).unwrap_or(NonZeroUsize::MIN),
                keeps_going: options.keep_going,
            };
            println!("seeds from {first} on");
            search.run().violations.pop_first().map(|(seed, violation)| (Plan::draw(seed), violation))
        }
    };
    let Some((plan, violation)) = found else { return ExitCode::SUCCESS };
    search::report(plan, &violation, tries);
    ExitCode::FAILURE
}
