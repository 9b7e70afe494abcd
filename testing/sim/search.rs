//! Plays many seeds on all cores, and reports what they have found.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::ops::Range;

use host::clock::{Instant, monotonic};
use parking_lot::Mutex;

use crate::journal::Violation;
use crate::plan::Plan;
use crate::rare::Rare;
use crate::run::Outcome;
use crate::shrink::shrink;
use crate::watchdog::play;

const PROGRESS_INTERVAL_MS: u64 = 10_000;

pub struct Search {
    pub draw: fn(u64) -> Plan,
    pub seeds: Range<u64>,
    /// No seed is begun after this time.
    pub limit_ms: u64,
    pub threads: NonZeroUsize,
    /// The search ends at the first violation whose text contains this. `None` never ends it.
    pub until: Option<String>,
}

#[derive(Default)]
pub struct Findings {
    seeds: u64,
    records: usize,
    simulated_ms: u64,
    steps: u64,
    rare_events: BTreeMap<Rare, Tally>,
    pub violations: BTreeMap<u64, Violation>,
    last_progress_ms: u64,
}

/// How often an event has happened.
struct Tally {
    seeds: u64,
    times: u64,
    first_seed: u64,
}

impl Search {
    pub fn run(self) -> Findings {
        let began = monotonic();
        let (seeds, findings) = (Mutex::new(self.seeds), Mutex::new(Findings::default()));
        let next = || {
            let is_over = began.elapsed_ms() >= self.limit_ms;
            let is_wanted = |it: &Violation| self.until.as_ref().is_some_and(|text| it.to_string().contains(text));
            let has_failed = findings.lock().violations.values().any(is_wanted);
            if is_over || has_failed { None } else { seeds.lock().next() }
        };
        host::task::parallel("sim", self.threads, vec![(); self.threads.get()], |()| {
            while let Some(seed) = next() {
                let outcome = play(&(self.draw)(seed));
                findings.lock().add(seed, outcome, began);
            }
        });
        let findings = findings.into_inner();
        findings.print_events("rare event", Rare::ALL.iter().copied());
        findings.print_progress(began);
        findings
    }
}

impl Findings {
    fn add(&mut self, seed: u64, outcome: Outcome, began: Instant) {
        self.seeds += 1;
        self.records += outcome.records;
        self.simulated_ms += outcome.simulated_ms;
        self.steps += outcome.steps;
        for (event, count) in outcome.rare_events {
            let tally = self.rare_events.entry(event).or_insert(Tally { seeds: 0, times: 0, first_seed: seed });
            tally.seeds += 1;
            tally.times += count;
        }
        if let Some(violation) = outcome.violation {
            println!("seed {seed}: {violation}");
            self.violations.insert(seed, violation);
        }
        if began.elapsed_ms() >= self.last_progress_ms + PROGRESS_INTERVAL_MS {
            self.last_progress_ms = began.elapsed_ms();
            self.print_progress(began);
        }
    }

    fn print_progress(&self, began: Instant) {
        let Self { seeds, records, steps, .. } = self;
        let (seconds, minutes, violations) =
            (began.elapsed_ms() / 1_000, self.simulated_ms / 60_000, self.violations.len());
        println!(
            "{seeds} seeds in {seconds} s: {minutes} simulated minutes, {steps} steps, {records} records, \
             {violations} violations"
        );
    }

    fn print_events(&self, title: &str, events: impl Iterator<Item = Rare>) {
        println!("{:>7} {:>8} {:>20}  {title}", "seeds", "times", "such as");
        for event in events {
            let text = event.text();
            match self.rare_events.get(&event) {
                Some(Tally { seeds, times, first_seed }) => println!("{seeds:>7} {times:>8} {first_seed:>20}  {text}"),
                None => println!("{:>7} {:>29}  {text}", "never", ""),
            }
        }
    }
}

/// Prints a violation and the command that replays it, and then the same for the smallest plan found in `tries` runs.
pub fn report(plan: Plan, violation: &Violation, tries: usize) {
    println!("\nseed {}: {violation}\nreplay: {} --trace all", plan.seed, plan.command());
    let mut smallest = None;
    let plan = shrink(plan, tries, |plan| {
        let same = play(plan).violation.filter(|other| other.kind == violation.kind);
        println!(
            "with {} faults and clients: {}",
            plan.parts().count(),
            if same.is_some() { "fails" } else { "passes" }
        );
        same.map(|same| smallest = Some(same)).is_some()
    });
    if let Some(violation) = smallest {
        println!("\n{plan}{violation}\nreplay: {} --trace all", plan.command());
    }
}
