//! A check as it is declared: its tier, what it needs, and what may run beside it.

use std::time::Duration;

use anyhow::Result;
use checks::Need;
use checks::options::Gate;
use seed::Dice;

use super::harness::Harness;

/// `cargo x ci` runs one in this many checks of [`Tier::Slice`].
const SLICE: u64 = 16;

/// The cheapest tier that runs a check. `cargo x test --all` runs the checks of all tiers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tier {
    /// `cargo x test`, which skips the check if a need is not met.
    Test,
    /// `cargo x ci`.
    Ci,
    /// `cargo x ci`, if the seed selects the check.
    Slice,
    /// Only with `--all` or by name: the check is slow, or its verdict may depend on luck.
    All,
}

/// A group of checks that run together. The phases run one after another, and differ in their parallelism.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// Checks that keep a core busy.
    Busy,
    /// Checks that spend most of their time waiting for timeouts. Twice as many of them run at a time.
    Waiting,
    /// Checks that measure a time, or take all cores. They run one by one.
    Alone,
}

impl Phase {
    pub const ALL: [Self; 3] = [Self::Busy, Self::Waiting, Self::Alone];

    /// Returns the number of checks that run at a time. With `--threads 1`, no checks overlap in any phase.
    pub fn threads(self, threads: usize) -> usize {
        match (self, threads) {
            (Self::Alone, _) | (_, 1) => 1,
            (Self::Busy, threads) => threads,
            (Self::Waiting, threads) => threads.saturating_mul(2),
        }
    }
}

/// An available check, which the command line may or may not select.
pub struct Entry {
    pub name: String,
    /// True if the check starts its own brokers, in its own directory. Such checks are left out when `--address` names
    /// an external broker.
    pub own_directory: bool,
    pub tier: Tier,
    pub needs: Vec<Need>,
    pub phase: Phase,
    /// True if the check bounds a time with [`Harness::allow`].
    pub bounds_time: bool,
    pub run: Box<Run>,
}

/// Runs a check, and returns a remark for the report. The text is the check's name, which also names its folder.
type Run = dyn Fn(&Harness, &str) -> Result<String> + Send + Sync;

impl Entry {
    /// A check that needs no broker of its own, and may share one with other checks. Unless it says otherwise, it is in
    /// [`Tier::Slice`], and needs Java and kcat.
    pub fn shared(name: impl Into<String>, run: fn(&Harness, &str) -> Result<String>) -> Self {
        Self::shared_with(name, run, |harness, name, run| run(harness, name))
    }

    /// The same as [`Entry::shared`], for one of several checks that differ in a `scenario`, which is passed to `run`.
    pub fn shared_with<S: Copy + Send + Sync + 'static>(
        name: impl Into<String>,
        scenario: S,
        run: fn(&Harness, &str, S) -> Result<String>,
    ) -> Self {
        Self {
            name: name.into(),
            own_directory: false,
            tier: Tier::Slice,
            needs: vec![Need::Java, Need::Kcat],
            phase: Phase::Busy,
            bounds_time: false,
            run: Box::new(move |harness, name| run(harness, name, scenario)),
        }
    }

    /// The same as [`Entry::shared`], for a check that starts and stops its own brokers.
    pub fn isolated(name: impl Into<String>, run: fn(&Harness, &str) -> Result<String>) -> Self {
        Self { own_directory: true, ..Self::shared(name, run) }
    }

    /// The same as [`Entry::shared_with`], for a check that starts and stops its own brokers.
    pub fn isolated_with<S: Copy + Send + Sync + 'static>(
        name: impl Into<String>,
        scenario: S,
        run: fn(&Harness, &str, S) -> Result<String>,
    ) -> Self {
        Self { own_directory: true, ..Self::shared_with(name, scenario, run) }
    }

    pub fn tier(self, tier: Tier) -> Self {
        Self { tier, ..self }
    }

    pub fn needs(self, needs: &[Need]) -> Self {
        Self { needs: needs.to_vec(), ..self }
    }

    pub fn in_phase(self, phase: Phase) -> Self {
        Self { phase, ..self }
    }

    pub fn bounding_time(self) -> Self {
        Self { bounds_time: true, ..self }
    }

    /// Returns true if this part of the gate runs the check. `ci` repeats the checks that `test` may have skipped.
    pub fn is_in(&self, gate: Gate, seed: u64) -> bool {
        match (gate, self.tier) {
            (Gate::Test, tier) => tier == Tier::Test,
            (Gate::Ci, Tier::Test) => !self.needs.is_empty(),
            (Gate::Ci, Tier::Ci) => true,
            (Gate::Ci, Tier::Slice) => {
                Dice::new(seed ^ (u64::from(crc32c::crc32c(self.name.as_bytes())) << 32)).below(SLICE) == 0
            }
            (Gate::Ci, Tier::All) => false,
        }
    }

    /// Returns the time limit. Beyond the first tier, it includes fetching and building clients.
    pub fn limit(&self, is_long_form: bool) -> Duration {
        Duration::from_mins(match self.tier {
            _ if is_long_form => 90,
            Tier::Test => 10,
            Tier::Ci | Tier::Slice => 20,
            Tier::All => 45,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_seed_selects_a_slice_and_some_seed_selects_each_check() {
        let entries: Vec<Entry> = (0..600).map(|n| Entry::shared(n.to_string(), |_, _| Ok(String::new()))).collect();
        for seed in 0..20 {
            let selected = entries.iter().filter(|entry| entry.is_in(Gate::Ci, seed)).count() as u64;
            assert!((300 / SLICE..1_000 / SLICE).contains(&selected), "seed {seed} selects {selected}");
        }
        assert!(entries.iter().all(|entry| (0..200).any(|seed| entry.is_in(Gate::Ci, seed))));
    }
}
