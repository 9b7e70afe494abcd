//! What has passed on one tree with one seed.
//!
//! The folder of a tree has the file `seed`, and a folder for each seed. That has the journal `steps`, and the journal
//! of the checks of each step.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use checks::journal::{Journal, Note, State};
use checks::{Stopwatch, Tally};

use super::parts::{Step, Workplace};

pub struct Progress {
    of_tree: PathBuf,
    pub seed: u64,
}

impl Progress {
    /// Takes the given seed, or else that of the last run on this tree, so that a failure is not retried until it is
    /// lucky. The first run takes `fresh_seed`.
    pub fn open(of_tree: &Path, given_seed: Option<u64>, fresh_seed: u64) -> Self {
        let kept = std::fs::read_to_string(of_tree.join("seed")).unwrap_or_default();
        Self { of_tree: of_tree.to_owned(), seed: given_seed.or(kept.parse().ok()).unwrap_or(fresh_seed) }
    }

    /// Makes later runs on this tree continue this one. Call it before [`Self::run`].
    pub fn keep_seed(&self) -> Result<()> {
        std::fs::create_dir_all(self.of_seed())?;
        Ok(std::fs::write(self.of_tree.join("seed"), self.seed.to_string())?)
    }

    fn of_seed(&self) -> PathBuf {
        self.of_tree.join(self.seed.to_string())
    }

    fn steps(&self) -> Journal {
        Journal::at(self.of_seed().join("steps"))
    }

    fn journal(&self, step: &Step) -> Journal {
        Journal::at(self.of_seed().join(format!("checks-of-{}", step.file_name())))
    }

    /// Returns how a step's last run ended, and the time of all its runs that ended.
    pub fn note(&self, step: &Step) -> Result<Note> {
        Ok(self.steps().read()?.remove(&step.name).unwrap_or(Note { state: State::Pending, took: Duration::ZERO }))
    }

    /// Returns the checks of a step. The step itself counts as a check if it has no others, or if it has failed
    /// although none of them has.
    pub fn checks(&self, step: &Step) -> Result<Vec<(String, State)>> {
        let mut checks = Vec::from_iter(self.journal(step).read()?.into_iter().map(|(name, note)| (name, note.state)));
        let own = self.note(step)?.state;
        let is_explained = checks.iter().any(|(_, state)| *state == State::Failed);
        if checks.is_empty() || own == State::Failed && !is_explained {
            checks.push((step.name.clone(), own));
        }
        Ok(checks)
    }

    /// Runs the checks of a step that have not passed, each once.
    pub fn run(&self, step: &Step, scratch: &Path) -> Result<State> {
        let (journal, earlier, watch) = (self.journal(step), self.note(step)?.took, Stopwatch::start());
        self.steps().write(&step.name, State::Pending, earlier)?;
        journal.reopen()?;
        let mut tally = Tally::default();
        loop {
            let ended_before = count(&journal, |state| state != State::Pending)?;
            tally += (step.run)(Workplace { journal: &journal, scratch }).unwrap_or_else(|error| {
                println!("{error:#}");
                Tally::one(false)
            });
            // A check that exceeds its time limit ends its process, and leaves the others to a new one.
            let has_advanced = count(&journal, |state| state != State::Pending)? > ended_before;
            if !has_advanced || count(&journal, |state| state == State::Pending)? == 0 {
                break;
            }
        }
        let state = if !tally.is_green() || count(&journal, |it| matches!(it, State::Pending | State::Failed))? > 0 {
            State::Failed
        } else if tally.skipped > 0 {
            State::Skipped
        } else {
            State::Passed
        };
        self.steps().write(&step.name, state, earlier + watch.elapsed())?;
        Ok(state)
    }

    /// Makes a step and all its checks due again.
    pub fn forget(&self, step: &Step) -> Result<()> {
        self.steps().write(&step.name, State::Pending, Duration::ZERO)?;
        Ok(std::fs::write(self.journal(step).path(), "")?)
    }
}

fn count(journal: &Journal, is_wanted: impl Fn(State) -> bool) -> Result<usize> {
    Ok(journal.read()?.values().filter(|note| is_wanted(note.state)).count())
}
