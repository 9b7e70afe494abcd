//! A file that remembers how checks ended, so that a run can be stopped and continued.

use std::collections::BTreeMap;
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};

/// What is known about a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// The check is due, and has not ended.
    Pending,
    Passed,
    Skipped,
    Failed,
}

impl State {
    const ALL: [Self; 4] = [Self::Pending, Self::Passed, Self::Skipped, Self::Failed];

    pub fn name(self) -> &'static str {
        match self {
            Self::Pending => "not run",
            Self::Passed => "passed",
            Self::Skipped => "skipped",
            Self::Failed => "failed",
        }
    }
}

/// The last line about a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Note {
    pub state: State,
    pub took: Duration,
}

/// A file of lines with a name, a time in milliseconds and a state. Lines are only appended, and the last one about a
/// check counts.
#[derive(Clone, Debug)]
pub struct Journal(PathBuf);

impl Journal {
    /// Returns the journal in a file, which need not exist. Its folder must exist before the first write.
    pub fn at(path: impl Into<PathBuf>) -> Self {
        Self(path.into())
    }

    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Returns the notes by the names of their checks.
    pub fn read(&self) -> Result<BTreeMap<String, Note>> {
        match std::fs::read(&self.0) {
            Ok(bytes) => Ok(String::from_utf8_lossy(&bytes).lines().filter_map(parse).collect()),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(BTreeMap::new()),
            Err(error) => Err(error).with_context(|| format!("cannot read {}", self.0.display())),
        }
    }

    pub fn write(&self, name: &str, state: State, took: Duration) -> Result<()> {
        // A line that a full disk cuts short lacks its state, and the next one still starts on a line of its own.
        let line = format!("\n{name}\t{}\t{}", took.as_millis(), state.name());
        let file = std::fs::File::options().create(true).append(true).open(&self.0);
        file.and_then(|mut file| file.write_all(line.as_bytes()))
            .with_context(|| format!("cannot write {}", self.0.display()))
    }

    /// Returns the checks that have not ended. Notes those that are new, so that the journal lists all of them.
    pub fn pending<T>(&self, checks: Vec<T>, name: impl Fn(&T) -> &str) -> Result<Vec<T>> {
        let (notes, mut pending) = (self.read()?, Vec::new());
        for check in checks {
            match notes.get(name(&check)) {
                None => self.write(name(&check), State::Pending, Duration::ZERO)?,
                Some(Note { state: State::Pending, .. }) => {}
                Some(_) => continue,
            }
            pending.push(check);
        }
        Ok(pending)
    }

    /// Makes the checks that failed or were skipped due again.
    pub fn reopen(&self) -> Result<()> {
        for (name, note) in self.read()? {
            if matches!(note.state, State::Skipped | State::Failed) {
                self.write(&name, State::Pending, Duration::ZERO)?;
            }
        }
        Ok(())
    }
}

fn parse(line: &str) -> Option<(String, Note)> {
    let (name, rest) = line.split_once('\t')?;
    let (ms, state) = rest.split_once('\t')?;
    let state = State::ALL.into_iter().find(|known| known.name() == state)?;
    Some((name.to_owned(), Note { state, took: Duration::from_millis(ms.parse().ok()?) }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_that_is_cut_short_is_no_pass_and_spoils_no_other() {
        let dir = tempfile::tempdir().unwrap();
        let journal = Journal::at(dir.path().join("journal"));
        journal.write("a b", State::Passed, Duration::from_secs(1)).unwrap();
        let line = std::fs::read(journal.path()).unwrap();
        for length in 0..line.len() {
            std::fs::write(journal.path(), &line[..length]).unwrap();
            journal.write("c", State::Passed, Duration::ZERO).unwrap();
            assert_eq!(Vec::from_iter(journal.read().unwrap().into_keys()), ["c"], "cut at {length}");
        }
    }
}
