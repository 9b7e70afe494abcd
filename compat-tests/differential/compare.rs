//! Compares the responses of two brokers to the same requests. Each difference must be in [`LISTED`].

use std::collections::BTreeSet;

use anyhow::{Result, bail, ensure};
use regex::Regex;

use super::client::Step;
use super::differences::{Difference, LISTED};
use crate::kit::Kind;

/// A script is a fixed sequence of requests, called steps. These prefixes of step labels identify scripts that run
/// separately from the main script. The `three:` and `trouble:` scripts use a three-node cluster, and the `controller:`
/// script uses the controller listener.
const OWN_SCRIPTS: [&str; 4] = ["three:", "trouble:", "controller:", "streams:"];

/// Maximum number of distinct differences that are printed.
const PRINTED: usize = 400;

/// Compares two runs of a script: `expected` on Apache Kafka, and `actual` on the broker under test (`judged`). A line
/// that occurs in only one run must match an entry of [`LISTED`]. If Ottla is under test, every entry that applies to
/// the script must also match at least one line.
///
/// # Errors
/// There are unlisted differences or unused entries; the error lists them.
#[expect(clippy::print_stdout, reason = "--show is for the person at the terminal")]
pub fn compare(expected: &[Step], actual: &[Step], judged: Kind, show: bool) -> Result<String> {
    ensure!(expected.len() == actual.len(), "expected {} steps, got {}", expected.len(), actual.len());
    let listed: Vec<(Regex, Regex)> =
        LISTED.iter().map(|it| Ok((Regex::new(it.step)?, Regex::new(it.line)?))).collect::<Result<_>>()?;
    let mut used = vec![false; listed.len()];
    let mut faults = Vec::new();
    let mut differing_steps = 0;
    for (expected, actual) in expected.iter().zip(actual) {
        ensure!(expected.label == actual.label, "expected step `{}`, got `{}`", expected.label, actual.label);
        if show {
            println!("> {}\n{}", actual.label, actual.lines.join("\n"));
        }
        let mut lines = difference(&expected.lines, &actual.lines);
        if show && !lines.is_empty() {
            println!("~ {}\n    {}", actual.label, lines.join("\n    "));
        }
        let all = lines.len();
        lines.retain(|line| {
            let found = listed.iter().position(|(step, it)| step.is_match(&actual.label) && it.is_match(&line[2..]));
            if let Some(at) = found.and_then(|at| used.get_mut(at)) {
                *at = true;
            }
            found.is_none()
        });
        differing_steps += usize::from(all > 0);
        if !lines.is_empty() {
            let same = faults.iter_mut().find(|(_, of, _): &&mut (String, Vec<String>, usize)| *of == lines);
            match same {
                Some((_, _, times)) => *times += 1,
                None => faults.push((actual.label.clone(), lines, 1)),
            }
        }
    }
    let slow: Vec<&Step> = expected.iter().chain(actual).filter(|step| step.took_ms > 2000).collect();
    if show {
        slow.iter().for_each(|step| println!("slow: {} ms `{}`", step.took_ms, step.label));
    }
    let failed_steps: usize = faults.iter().map(|(_, _, times)| times).sum();
    let mut faults: Vec<String> = faults
        .into_iter()
        .map(|(label, lines, times)| format!("`{label}` and {} more like it\n    {}", times - 1, lines.join("\n    ")))
        .collect();
    let has_prefix = |part: &str| expected.iter().any(|step| step.label.starts_with(part));
    let script = OWN_SCRIPTS.into_iter().find(|part| has_prefix(part));
    if judged == Kind::Ottla && (script.is_some() || has_prefix("cluster:")) {
        let script_of =
            |it: &Difference| OWN_SCRIPTS.into_iter().find(|part| it.step.trim_start_matches('^').starts_with(part));
        let applies = |it: &Difference| script_of(it) == script;
        for (it, _) in LISTED.iter().zip(&used).filter(|(it, used)| applies(it) && !**used) {
            faults.push(format!("the listed difference `{}` `{}` ({}) no longer occurs", it.step, it.line, it.reason));
        }
    }
    if faults.is_empty() {
        return Ok(format!("{} responses compared, {differing_steps} with listed differences", actual.len()));
    }
    faults.truncate(PRINTED);
    bail!("{failed_steps} of {} responses differ (-: Apache Kafka, +: under test)\n{}", actual.len(), faults.join("\n"))
}

/// Checks that the script sends every advertised version of every API.
///
/// # Errors
/// A version is not sent; the error lists all such versions.
pub fn coverage(steps: &[Step], advertised: &[(i16, i16, i16)]) -> Result<()> {
    let sent: BTreeSet<(i16, i16)> = steps.iter().filter_map(|step| step.api).collect();
    let all = advertised.iter().flat_map(|(key, low, high)| (*low..=*high).map(|version| (*key, version)));
    // Skip Produce (API key 0) v0 to v2, which are advertised but not served (KIP-896).
    let served = all.filter(|(key, version)| *key != 0 || *version >= 3);
    // The other removed versions have a script of their own.
    let served = served.filter(|(key, version)| {
        wire::RemovedVersion::of(&[key.to_be_bytes(), version.to_be_bytes()].concat()).is_none()
    });
    let missing: Vec<_> = served.filter(|it| !sent.contains(it)).collect();
    ensure!(missing.is_empty(), "the script never sends these supported versions (API key, version): {missing:?}");
    Ok(())
}

/// Returns the lines that occur only in `expected` (marked `-`) or only in `actual` (marked `+`). If the two differ
/// only in order, returns a single line that says so.
pub fn difference(expected: &[String], actual: &[String]) -> Vec<String> {
    if expected == actual {
        return Vec::new();
    }
    let only = |these: &[String], others: &[String], sign: char| -> Vec<String> {
        let mut others = others.to_vec();
        let mut rest = Vec::new();
        for line in these {
            match others.iter().position(|other| other == line) {
                Some(at) => drop(others.swap_remove(at)),
                None => rest.push(format!("{sign} {line}")),
            }
        }
        rest
    };
    let mut lines = only(expected, actual, '-');
    lines.extend(only(actual, expected, '+'));
    if lines.is_empty() {
        lines.push("~ the same lines in another order".to_owned());
    }
    lines
}
