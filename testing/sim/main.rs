//! `cargo x sim`: runs the brokers and controllers that ship on simulated machines, with clients and faults that are
//! drawn from a seed. See `docs/internals/simulation.md`.
//!
//! [`plan`] says what a seed stands for, and [`run`] plays it. [`invariants`] are checked after every step, and the
//! history of the [`clients`] at the end of the [`calm`].
#![allow(clippy::print_stdout, reason = "a command line program writes to the terminal")]

mod backup;
mod calm;
mod cleanup;
mod clients;
mod cluster;
mod destination;
mod dice;
mod dns;
mod faults;
mod full_disk;
mod full_stop;
mod invariants;
mod journal;
mod logs;
mod node;
mod options;
mod plan;
mod rare;
mod roles;
mod rot;
mod run;
mod scale;
mod search;
mod shrink;
mod siege;
mod site;
#[cfg(test)]
mod tests;
mod tuning;
mod unmounted;
mod watchdog;

use std::num::{NonZeroU64, NonZeroUsize};
use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{CommandFactory, Parser};

use crate::journal::Seconds;
use crate::options::Options;
use crate::plan::Plan;
use crate::search::Search;

fn main() -> ExitCode {
    let options = Options::parse();
    logs::log_panics();
    if let Some(brokers) = options.scale {
        return match scale::measure(brokers) {
            Ok(()) => ExitCode::SUCCESS,
            Err(reason) => {
                println!("{reason}");
                ExitCode::FAILURE
            }
        };
    }
    let tries = options.shrink.unwrap_or(if options.trace.is_some() { 0 } else { 20 });
    let draw = if options.mirror { Plan::draw_with_mirror } else { Plan::draw };
    let found = match options.seed {
        Some(seed) => {
            let mut plan = draw(seed);
            if let Some(number) = options.without.iter().find(|it| **it >= plan.parts().count()) {
                refuse(format!("the plan of seed {seed} has no client or fault {number}"));
            }
            plan.without.extend(options.without);
            if let Some(subject) = options.trace.as_ref().filter(|it| !plan.subjects().contains(it)) {
                refuse(format!("seed {seed} has no {subject:?}; --trace takes {}", plan.subjects().join(", ")));
            }
            print!("{plan}");
            // A story may wait for its reader, which is no hang.
            let outcome = if options.trace.is_some() { run::play(&plan, options.trace) } else { watchdog::play(&plan) };
            let run::Outcome { violation, records, simulated_ms, steps, hash, .. } = outcome;
            println!("{} simulated seconds, {steps} steps, {records} records, hash {hash:016x}", Seconds(simulated_ms));
            violation.map(|violation| (plan, violation))
        }
        None => {
            let first = seed::get();
            let minutes = options.minutes.map_or(if options.seeds.is_some() { u64::MAX } else { 1 }, NonZeroU64::get);
            let until = options.until.unwrap_or_default();
            let search = Search {
                draw,
                seeds: first..first.saturating_add(options.seeds.map_or(u64::MAX, NonZeroU64::get)),
                limit_ms: minutes.saturating_mul(60_000),
                threads: options.jobs.or(NonZeroUsize::new(host::task::processors())).unwrap_or(NonZeroUsize::MIN),
                until: (!options.keep_going).then(|| until.clone()),
            };
            println!("seeds from {first} on");
            let found = search.run().violations.into_iter().min_by_key(|(_, it)| !it.to_string().contains(&until));
            found.map(|(seed, violation)| (draw(seed), violation))
        }
    };
    let Some((plan, violation)) = found else { return ExitCode::SUCCESS };
    search::report(plan, &violation, tries);
    ExitCode::FAILURE
}

fn refuse(reason: String) -> ! {
    Options::command().error(ErrorKind::InvalidValue, reason).exit()
}
