//! The account of what has passed on a tree, and of what has not.

use std::fmt::Write;
use std::time::Duration;

use anyhow::Result;
use checks::Tally;
use checks::journal::State;

use super::parts::Part;
use super::progress::Progress;

/// The most checks of one step that are named because they have not run.
const NAMED_PENDING: usize = 10;

/// Returns a line for each part, the checks that have not passed, and the command that continues the run.
pub fn text(parts: &[Part], progress: &Progress) -> Result<String> {
    let (mut text, mut left) = (String::new(), Vec::new());
    for part in parts {
        text += &of_part(part, progress)?;
        if !have_passed(&[part], progress)? {
            left.push(part.name.as_str());
        }
    }
    if left.is_empty() {
        writeln!(text, "every part has passed")?;
    } else {
        writeln!(text, "left: cargo x test --all --part {}", left.join(","))?;
    }
    Ok(text)
}

fn of_part(part: &Part, progress: &Progress) -> Result<String> {
    let (mut details, mut took, mut is_started) = (String::new(), Duration::ZERO, false);
    for step in &part.steps {
        let (note, checks) = (progress.note(step)?, progress.checks(step)?);
        took += note.took;
        is_started |= checks.iter().any(|(_, state)| *state != State::Pending);
        let mut pending = 0;
        for (name, state) in checks.iter().filter(|(_, state)| *state != State::Passed) {
            pending += usize::from(*state == State::Pending);
            if *state != State::Pending || pending <= NAMED_PENDING {
                writeln!(details, "    {}: {name}", state.name())?;
            }
        }
        if pending > NAMED_PENDING {
            writeln!(details, "    not run: {} more", pending - NAMED_PENDING)?;
        }
        if note.state == State::Failed {
            writeln!(details, "    run the step alone: {}={} {}", seed::VARIABLE, progress.seed, step.command)?;
        }
    }
    if !is_started {
        return Ok(format!("{:20} not run\n", part.name));
    }
    Ok(format!("{:20} {} in {} s\n{details}", part.name, tally(&[part], progress)?, took.as_secs()))
}

/// Counts the checks that have ended, in this run or in an earlier one.
pub fn tally(parts: &[&Part], progress: &Progress) -> Result<Tally> {
    let mut tally = Tally::default();
    for step in parts.iter().flat_map(|part| &part.steps) {
        for (_, state) in progress.checks(step)? {
            match state {
                State::Pending => {}
                State::Passed => tally.passed += 1,
                State::Skipped => tally.skipped += 1,
                State::Failed => tally.failed += 1,
            }
        }
    }
    Ok(tally)
}

pub fn have_passed(parts: &[&Part], progress: &Progress) -> Result<bool> {
    for step in parts.iter().flat_map(|part| &part.steps) {
        if progress.note(step)?.state != State::Passed {
            return Ok(false);
        }
    }
    Ok(true)
}
