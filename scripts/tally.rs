//! Counts passed and failed checks, and keeps the output of the failed ones.

use std::fmt;
use std::ops::AddAssign;

/// The number of passed and failed checks, printed as `N passed, N failed`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    pub passed: u64,
    pub failed: u64,
}

impl Tally {
    /// Returns the tally of a single check.
    pub fn one(passed: bool) -> Self {
        Self { passed: u64::from(passed), failed: u64::from(!passed) }
    }

    pub fn is_green(self) -> bool {
        self.failed == 0
    }

    /// Parses a summary line: `N passed, N failed`, or cargo's `test result: ok. N passed; N failed; ...`. Returns
    /// `None` for other lines.
    pub fn read(line: &str) -> Option<Self> {
        let line = line.trim();
        let (line, separator) = match line.strip_prefix("test result: ") {
            Some(rest) => (rest.split_once(". ")?.1, "; "),
            None => (line, ", "),
        };
        let (passed, rest) = line.split_once(" passed")?;
        let failed = rest.strip_prefix(separator)?;
        let failed = failed.split_once(" failed")?.0;
        Some(Self { passed: passed.parse().ok()?, failed: failed.parse().ok()? })
    }

    /// Counts one failure if the program failed without reporting a failed check.
    pub fn with_exit(mut self, succeeded: bool) -> Self {
        if !succeeded && self.failed == 0 {
            self.failed = 1;
        }
        self
    }
}

impl AddAssign for Tally {
    fn add_assign(&mut self, other: Self) {
        self.passed += other.passed;
        self.failed += other.failed;
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} passed, {} failed", self.passed, self.failed)
    }
}

/// The output of the failed checks, to be repeated at the end of a long run.
#[derive(Debug, Default)]
pub struct Failures {
    lines: Vec<String>,
    is_inside: bool,
}

impl Failures {
    /// The maximum number of lines that are kept.
    const MAX_LINES: usize = 200;

    /// Reads the next line of a program's output. Failure details start at a `failures:` line (cargo) or a `-- NAME`
    /// line (the compatibility test runner), and end at the summary line.
    pub fn read(&mut self, line: &str) {
        if Tally::read(line).is_some() {
            self.is_inside = false;
        } else if line == "failures:" || line.starts_with("-- ") {
            self.is_inside = true;
        }
        if self.is_inside && self.lines.len() < Self::MAX_LINES {
            self.lines.push(line.to_owned());
        }
    }
}

impl fmt::Display for Failures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.lines.iter().try_for_each(|line| writeln!(f, "{line}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_output_of_failed_checks_is_kept() {
        let cases = [
            "ok 0.1 s  a\nFAILED 0.2 s  b\nno answer\n\n-- b (0.2 s)\nno answer\n\n1 passed, 1 failed\nmore",
            "running 2 tests\n.F\nfailures:\n\n---- b stdout ----\nno answer\n\ntest result: FAILED. 1 passed; 1 failed; 0\n",
            "running 1 test\n.\ntest result: ok. 1 passed; 0 failed; 0 ignored\n",
        ];
        let kept = cases.map(|text| {
            let mut failures = Failures::default();
            text.lines().for_each(|line| failures.read(line));
            failures.to_string()
        });
        assert_eq!(kept, ["-- b (0.2 s)\nno answer\n\n", "failures:\n\n---- b stdout ----\nno answer\n\n", ""]);
    }

    #[test]
    fn both_summary_formats_are_parsed() {
        let cases = [
            ("3 passed, 1 failed", Some(Tally { passed: 3, failed: 1 })),
            ("test result: FAILED. 7 passed; 2 failed; 0 ignored; 0 measured", Some(Tally { passed: 7, failed: 2 })),
            ("running 3 tests", None),
            ("a passed, b failed", None),
        ];
        for (line, expected) in cases {
            assert_eq!(Tally::read(line), expected, "{line}");
        }
    }
}
