//! Compares with the results of Java 17, which `testdata/Record.java` writes.

use crate::*;

const RECORDED: &str = include_str!("testdata/java17.tsv");

fn fields(line: &str) -> Vec<String> {
    line.split('\t').map(|field| field.replace('␊', "\n").replace('␍', "\r")).collect()
}

/// Asserts that no pattern gives another result than in Java. Returns the patterns that only Java accepts.
fn refused<'a>(lines: impl Iterator<Item = &'a str>) -> Vec<String> {
    let texts = fields(RECORDED.lines().next().unwrap());
    let (mut refused, mut different) = (Vec::new(), Vec::new());
    for line in lines.map(fields) {
        let [pattern, replacement, expected @ ..] = &line[..] else { panic!("{line:?}") };
        let (whole, replacer) = (Pattern::new(pattern), Replacer::new(pattern, replacement));
        if expected.is_empty() && (whole.is_ok() || replacer.is_ok()) {
            different.push(format!("{pattern} is invalid"));
        } else if !expected.is_empty() && (whole.is_err() || replacer.is_err()) {
            refused.push(pattern.clone());
        }
        for (text, expected) in texts.iter().zip(expected) {
            let (sign, replaced) = expected.split_at(1);
            if whole.as_ref().is_ok_and(|whole| whole.matches(text) != Ok(sign == "+")) {
                different.push(format!("{pattern} on {text:?} should give {sign}"));
            }
            let found = replacer.as_ref().map(|it| it.replace(text, usize::MAX).unwrap_or_else(|_| "!".to_owned()));
            if found.as_ref().is_ok_and(|found| found != replaced) {
                different.push(format!("{pattern} by {replacement} in {text:?} gives {found:?}, not {replaced:?}"));
            }
        }
    }
    assert!(different.is_empty(), "{}", different.join("\n"));
    refused
}

#[test]
fn the_constructs_of_mapping_rules_work_as_in_java() {
    assert_eq!(refused(RECORDED.lines().skip(1).take_while(|line| !line.is_empty())), [""; 0]);
}

#[test]
fn a_random_pattern_works_as_in_java_or_is_refused() {
    let random = || RECORDED.lines().skip_while(|line| !line.is_empty()).skip(1);
    assert!(refused(random()).len() < random().count() / 2);
}

#[test]
fn what_is_not_supported_is_named() {
    for (pattern, reason) in [
        ("(?x)a b", "the flag (?x)"),
        ("(?U)\\w", "the flag (?U)"),
        ("\\p{javaLowerCase}", "the class \\p{javaLowerCase}"),
        ("a\\R", "the escape \\R"),
        ("[a-z&&b]", "an intersection"),
        ("(a*)*", "repeating what may be empty"),
        ("(?=(a))b|a", "a reference to group 1"),
        ("(?:(.),)*a", "a reference to group 1"),
        (&"(".repeat(100_000), "nesting"),
        (&"[".repeat(100_000), "nesting"),
        (&"\\pL".repeat(1_000), "size"),
    ] {
        let error = Replacer::new(pattern, "$1").unwrap_err().to_string();
        assert!(error.contains(reason) && error.ends_with("is not supported"), "{pattern}: {error}");
    }
}

#[test]
fn a_search_that_takes_too_long_is_an_error() {
    let pattern = Pattern::new(r"(a|a)+\1(?!x)b").unwrap();
    assert!(matches!(pattern.matches(&("a".repeat(60) + "cb")), Err(Error::Engine(_))));
}
