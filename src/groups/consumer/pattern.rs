//! Subscriptions by regular expression (KIP-848), in the syntax of RE2/J.
//!
//! Like RE2/J, the regex engine matches in linear time. The size of a compiled expression is capped. An expression
//! must match the whole topic name.

mod syntax;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::TopicName;
use regex::{Regex, RegexBuilder};

/// The maximum size of a compiled expression, in bytes: enough for thousands of alternative topic names.
const SIZE_LIMIT: usize = 1 << 20;

/// Returns RE2/J's error message if `pattern` is invalid.
pub fn check(pattern: &str) -> Result<(), &'static str> {
    compile(pattern).map(|_| ())
}

/// Returns the topics that each of `patterns` matches. An invalid pattern matches no topics. Patterns are compiled and
/// dropped one at a time, because each can take a few hundred kilobytes.
pub fn resolve<'a>(
    patterns: impl Iterator<Item = &'a Arc<str>>,
    topics: impl Iterator<Item = &'a TopicName>,
) -> BTreeMap<Arc<str>, BTreeSet<TopicName>> {
    let topics: Vec<_> = topics.collect();
    let matched = |pattern: &str| match compile(pattern) {
        Ok(regex) => topics.iter().filter(|topic| regex.is_match(topic)).map(|topic| (*topic).clone()).collect(),
        Err(_) => BTreeSet::new(),
    };
    patterns.map(|pattern| (pattern.clone(), matched(pattern))).collect()
}

fn compile(pattern: &str) -> Result<Regex, &'static str> {
    let parsed = syntax::parse(pattern)?;
    RegexBuilder::new(&format!("\\A(?:{parsed})\\z"))
        .size_limit(SIZE_LIMIT)
        .dfa_size_limit(SIZE_LIMIT)
        .build()
        .map_err(|_| syntax::errors::SIZE)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matches(pattern: &str, names: &[&str]) -> Vec<String> {
        let pattern: Arc<str> = pattern.into();
        let names: Vec<TopicName> = names.iter().map(|name| TopicName::from(*name)).collect();
        let resolved = resolve([&pattern].into_iter(), names.iter());
        resolved[&pattern].iter().map(|name| name.to_string()).collect()
    }

    #[test]
    fn a_regex_must_match_the_whole_name() {
        assert_eq!(matches("foo", &["foo", "foobar", "afoo"]), ["foo"]);
        assert_eq!(matches("foo|bar.*", &["foo", "foobar", "barn"]), ["barn", "foo"]);
        assert_eq!(matches("(?i)FOO", &["foo", "Foo"]), ["Foo", "foo"]);
        assert_eq!(matches("f.o$", &["f.o", "fzo"]), ["f.o", "fzo"]);
        assert_eq!(matches(r"\Qf.o\E", &["f.o", "fzo"]), ["f.o"]);
        assert_eq!(matches("", &["f"]), [""; 0]);
    }

    #[test]
    fn syntax_is_parsed_as_in_re2() {
        assert_eq!(matches("[a&&b]", &["a", "b", "&"]), ["&", "a", "b"], "`&&` should not be an intersection");
        assert_eq!(matches("[[:alpha:]_]+", &["a_b", "a1"]), ["a_b"]);
        assert_eq!(matches("[a[b]+", &["ab", "a"]), ["a", "ab"], "a bracket in a class should be literal");
        assert_eq!(matches("a{,2}", &["a", "aa"]), [""; 0], "a count without a minimum should be literal");
        assert_eq!(matches(r"\141\x62\x{63}", &["abc"]), ["abc"]);
        assert_eq!(matches(r"[\w-z]+", &["a-z"]), ["a-z"]);
        assert_eq!(matches(r"[\p{Greek}\pN]+|\P{Lu}z", &["12", "az", "Az"]), ["12", "az"]);
        assert_eq!(matches("a?(?i)*b", &["a", "AAB", "aab"]), ["aab"], "`*` should repeat `a?`, skipping `(?i)`");
        assert_eq!(matches("(?:a{1,2})?", &["a", "aa"]), ["a", "aa"]);
        assert_eq!(matches("a{1,2}(?i)?", &["a", "aaa"]), ["a"]);
    }

    #[test]
    fn an_unclosed_repeat_count_or_posix_class_is_literal_text() {
        assert_eq!(matches("a{1b{2}", &["a{1bb", "abb"]), ["a{1bb"]);
        assert_eq!(matches(&format!("[{}]", "[:a".repeat(10_000)), &["a", "b"]), ["a"]);
    }

    #[test]
    fn ignoring_case_works_for_wide_ranges() {
        assert_eq!(matches(r"(?i)[\x{80}-\x{10ffff}]", &["a", "k", "S"]), ["S", "k"]);
        assert_eq!(matches(&format!("(?i)[{}]", r"\p{Any}".repeat(4_000)), &["a"]), ["a"]);
    }

    #[test]
    fn error_messages_match_re2j() {
        let error_of = |pattern| check(pattern).unwrap_err();
        assert_eq!(error_of("["), "missing closing ]");
        assert_eq!(error_of("(a"), "missing closing )");
        assert_eq!(error_of("*"), "missing argument to repetition operator");
        assert_eq!(error_of("a**"), "invalid nested repetition operator");
        assert_eq!(error_of("a{1001}"), "invalid repeat count");
        assert_eq!(error_of("[[:odd:]]"), "invalid character class range");
        assert_eq!(error_of(r"\p{Odd}"), "invalid character class range");
        assert_eq!(error_of("(?=a)"), "invalid or unsupported Perl syntax");
        assert_eq!(error_of("{*"), "invalid nested repetition operator");
        assert_eq!(error_of(r"\x{}"), "invalid escape sequence");
        assert_eq!(error_of("(?P<n>a)(?P<n>b)"), "duplicate capture group name");
        assert_eq!(error_of("(?<=a)"), "invalid named capture");
        assert_eq!(error_of("a)"), "regexp/syntax: internal error");
        assert_eq!(error_of("(?x)a"), "invalid or unsupported Perl syntax");
        assert_eq!(error_of("[b-a]"), "invalid character class range");
        assert_eq!(error_of(r"\1"), "invalid escape sequence");
        assert_eq!(error_of(r"\u0041"), "invalid escape sequence");
        assert_eq!(error_of("\\"), "trailing backslash at end of expression");
        assert_eq!(error_of("((((a{100}){100}){100}){100})"), "expression is too large");
        let deep = "(".repeat(100_000) + "a" + &")".repeat(100_000);
        assert_eq!(error_of(&deep), "expression nests too deeply");
    }
}
