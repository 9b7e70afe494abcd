//! The list of a suite's tests, one per line, with the expected outcomes.
//!
//! The format is `VERDICT SECONDS TEST [REASON]`, where SECONDS is the test's time limit. When a `not-yet` test starts
//! to pass, change its verdict to `pass`.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

/// Expected outcome of a test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Passes.
    Pass,
    /// Passes, but takes so long that it runs only with `--all`. If the line gives a reason, the test also counts as
    /// [`Verdict::Racy`].
    Long,
    /// Passes, but is flaky because of a race in the test, even against Apache Kafka. It is retried once. The reason
    /// says what was observed.
    Racy,
    /// Passes against Apache Kafka, but not yet against Ottla. The reason names what is missing. The number of
    /// `not-yet` tests must never grow.
    NotYet,
    /// Fails or is skipped against Apache Kafka in this test setup, so it is not run. The reason describes what was
    /// observed.
    KafkaFails,
    /// Does not use the broker under test, so it is not run.
    NoBroker,
}

/// A line of the list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    pub verdict: Verdict,
    pub limit: Duration,
    pub test: &'static str,
    pub reason: &'static str,
}

/// Parses a list.
///
/// # Errors
/// A line is malformed, a reason is missing or superfluous, or a test is listed twice.
pub fn read(text: &'static str) -> Result<Vec<Row>> {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    let mut rows: Vec<Row> = Vec::new();
    for line in lines {
        let row = row(line).with_context(|| format!("invalid line `{line}`"))?;
        ensure!(rows.iter().all(|other| other.test != row.test), "{} is listed twice", row.test);
        rows.push(row);
    }
    Ok(rows)
}

fn row(line: &'static str) -> Result<Row> {
    let (verdict, rest) = line.split_once(char::is_whitespace).context("nothing follows the verdict")?;
    let (seconds, rest) = rest.trim_start().split_once(char::is_whitespace).context("the test name is missing")?;
    let (test, reason) = rest.trim_start().split_once(char::is_whitespace).unwrap_or((rest.trim_start(), ""));
    let reason = reason.trim_start();
    let verdict = match verdict {
        "pass" => Verdict::Pass,
        "long" => Verdict::Long,
        "racy" => Verdict::Racy,
        "not-yet" => Verdict::NotYet,
        "kafka-fails" => Verdict::KafkaFails,
        "no-broker" => Verdict::NoBroker,
        other => bail!("`{other}` is not one of pass, long, racy, not-yet, kafka-fails, no-broker"),
    };
    let needs_reason = matches!(verdict, Verdict::Racy | Verdict::NotYet | Verdict::KafkaFails);
    let is_valid = verdict == Verdict::Long || needs_reason != reason.is_empty();
    ensure!(is_valid, "racy, not-yet and kafka-fails need a reason, long may have one, and the others must not");
    Ok(Row { verdict, limit: Duration::from_secs(seconds.parse()?), test, reason })
}

impl Row {
    /// Returns true if the test is retried once after a failure.
    pub fn is_racy(&self) -> bool {
        self.verdict == Verdict::Racy || (self.verdict == Verdict::Long && !self.reason.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_verdict_limit_test_and_reason() {
        let rows = read("# a remark\n\npass 30 one\nnot-yet  5   two   groups: JoinGroup\n").unwrap();
        let row = |verdict, seconds, test, reason| Row { verdict, limit: Duration::from_secs(seconds), test, reason };
        assert_eq!(rows, [row(Verdict::Pass, 30, "one", ""), row(Verdict::NotYet, 5, "two", "groups: JoinGroup")]);
    }

    #[test]
    fn a_long_test_with_a_reason_is_racy() {
        let rows = read("long 30 one\nlong 30 two it loses a race\nracy 30 three so does it\npass 30 four\n").unwrap();
        assert_eq!(rows.iter().map(Row::is_racy).collect::<Vec<_>>(), [false, true, true, false]);
    }

    #[test]
    fn malformed_lines_are_rejected() {
        for text in
            ["pass 30 one\npass 30 one", "not-yet 30 one", "pass 30 one because", "maybe 30 one", "pass one", "pass"]
        {
            assert!(read(text).is_err(), "{text}");
        }
    }
}
