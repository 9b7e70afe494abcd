//! kgo's ETL tests are not written for brokers that die: a subtest ends at its first error, even one that any broker's
//! death can cause. Such a try never compares its records and proves nothing, so the subtest must run again to its end.

/// What a client may report when a broker dies: only the errors that these tests meet on Apache Kafka too.
const ERRORS_OF_A_KILL: &[&str] = &["connect: connection refused"];

/// Returns the failed subtests of a run of `go test -v`, if a kill has interrupted each of them. Returns none if
/// anything else has gone wrong.
pub fn subtests<'a>(output: &'a str, test: &str) -> Vec<&'a str> {
    if output.contains("panic: ") || output.contains("--- SKIP") {
        return Vec::new();
    }
    let failed = output.lines().filter_map(|line| line.trim_start().strip_prefix("--- FAIL: ")?.split(' ').next());
    let failed: Vec<&str> = failed.filter(|name| *name != test).collect();
    if failed.iter().all(|name| error_of(output, name).is_some()) { failed } else { Vec::new() }
}

/// Returns the pattern for `-test.run` that selects a test or a subtest.
pub fn pattern(name: &str) -> String {
    format!("^{}$", name.replace('/', "$/^"))
}

/// Returns the error of a kill, if one is the first thing that a subtest has logged.
pub fn error_of(output: &str, subtest: &str) -> Option<&'static str> {
    let mut speaker = "";
    for line in output.lines() {
        if line.starts_with("=== ") {
            speaker = line.split_whitespace().last().unwrap_or_default();
        } else if speaker == subtest && line.contains("_test.go:") {
            return ERRORS_OF_A_KILL.iter().copied().find(|error| line.contains(error));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn output(error_of_b: &str) -> String {
        format!(
            "=== CONT  T/a\n=== CONT  T/b/c\n    helpers_test.go:983: {error_of_b}\n\
             === NAME  T/a\n    helpers_test.go:983: dial tcp 127.0.0.1:1: connect: connection refused\n\
             --- FAIL: T (2s)\n    --- FAIL: T/a (1s)\n    --- FAIL: T/b/c (1s)\n    --- PASS: T/d (1s)\n"
        )
    }

    #[test]
    fn only_the_errors_of_a_kill_allow_another_try() {
        assert_eq!(subtests(&output("connect: connection refused"), "T"), ["T/a", "T/b/c"]);
        assert!(subtests(&output("unable to join group session: UNKNOWN_MEMBER_ID"), "T").is_empty());
        assert!(subtests(&output("saw double offset"), "T").is_empty());
        assert!(subtests(&output("connect: connection refused\npanic: consumed too much"), "T").is_empty());
    }
}
