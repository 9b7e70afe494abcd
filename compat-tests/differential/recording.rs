//! The text form of a script's responses.
//!
//! `> LABEL` starts a step, and the lines of its response follow, each after a space. Responses repeat each other, so
//! `= STEP FROM COUNT` stands for `COUNT` lines of an earlier step from its line `FROM` on. `STEP` counts backwards.

use std::collections::BTreeMap;
use std::fmt::Write;

use anyhow::{Context, Result, bail, ensure};

use super::client::Step;

/// Shorter runs of repeated lines are written out.
const MIN_RUN: usize = 3;

/// Returns the text of these steps.
///
/// # Errors
/// A label or a line has a line break.
pub fn write(steps: &[Step]) -> Result<String> {
    let mut text = String::new();
    // The latest places, as step and line, at which each run of `MIN_RUN` lines occurred.
    let mut places: BTreeMap<&[String], Vec<(usize, usize)>> = BTreeMap::new();
    for (number, step) in steps.iter().enumerate() {
        ensure!(!step.label.contains('\n') && !step.lines.concat().contains('\n'), "{:?} has a line break", step.label);
        writeln!(text, "> {}", step.label)?;
        let mut rest = &step.lines[..];
        while let Some(line) = rest.first() {
            let earlier = rest.get(..MIN_RUN).and_then(|run| places.get(run)).into_iter().flatten();
            let length = |(of, from): (usize, usize)| {
                steps[of].lines[from..].iter().zip(rest).take_while(|(one, other)| one == other).count()
            };
            match earlier.rev().take(50).map(|place| (length(*place), *place)).max() {
                Some((count, (of, from))) => {
                    writeln!(text, "= {} {from} {count}", number - of)?;
                    rest = &rest[count..];
                }
                None => {
                    writeln!(text, " {line}")?;
                    rest = &rest[1..];
                }
            }
        }
        for (from, run) in step.lines.windows(MIN_RUN).enumerate() {
            places.entry(run).or_default().push((number, from));
        }
    }
    Ok(text)
}

/// Parses the text that [`write`] returns.
///
/// # Errors
/// The text is malformed.
pub fn read(text: &str) -> Result<Vec<Step>> {
    let mut steps: Vec<Step> = Vec::new();
    for line in text.split_terminator('\n') {
        let lines = match line.split_once(' ') {
            Some((">", label)) => {
                steps.push(Step { label: label.to_owned(), lines: Vec::new(), api: None, took_ms: 0 });
                continue;
            }
            Some(("", line)) => vec![line.to_owned()],
            Some(("=", numbers)) => repeated(&steps, numbers).with_context(|| format!("`{line}` refers to nothing"))?,
            _ => bail!("the recording has the malformed line `{line}`"),
        };
        steps.last_mut().context("the recording does not start with a step")?.lines.extend(lines);
    }
    Ok(steps)
}

fn repeated(steps: &[Step], numbers: &str) -> Option<Vec<String>> {
    let mut numbers = numbers.split(' ').map(|number| number.parse::<usize>().ok());
    let (back, from, count) = (numbers.next()??, numbers.next()??, numbers.next()??);
    Some(steps.iter().nth_back(back)?.lines.get(from..from + count)?.to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_lines_are_written_once_and_read_back() {
        let step = |label: &str, lines: &str| {
            let lines = lines.split(',').map(str::to_owned).collect();
            Step { label: label.to_owned(), lines, api: None, took_ms: 0 }
        };
        let steps = [step("one", "a,b,c,d"), step("two", "= 1,"), step("three", "x,b,c,d,> y")];
        let text = write(&steps).unwrap();
        assert_eq!(text, "> one\n a\n b\n c\n d\n> two\n = 1\n \n> three\n x\n= 2 1 3\n > y\n");
        assert_eq!(format!("{:?}", read(&text).unwrap()), format!("{steps:?}"));
    }
}
