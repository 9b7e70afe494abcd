//! Tests of RE2/J's dialect.

use super::*;

fn matches<'a>(pattern: &str, names: &[&'a str]) -> Vec<&'a str> {
    let pattern = Pattern::new(pattern, Alphabet::Ascii).unwrap();
    let mut found = Vec::from_iter(names.iter().copied().filter(|name| pattern.matches(name)));
    found.sort_unstable();
    found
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
    let error_of = |pattern| Pattern::new(pattern, Alphabet::Ascii).unwrap_err();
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

/// Classes and characters for which RE2/J's tables differ from today's Unicode.
const OTHER_TABLES: [(&str, &str); 5] = [
    (r"\p{Common}", "٣"),
    (r"(?i)\pL", "\u{345}"),
    (r"(?i)\PL", "\u{345}"),
    (r"(?i)\p{Ll}", "\u{345}"),
    (r"(?i)\p{Ll}", "\u{212a}"),
];

#[test]
fn patterns_match_what_they_match_in_re2j() {
    let mut lines = include_str!("../testdata/re2j.tsv").lines();
    let texts = lines.next().unwrap_or_default().replace('␊', "\n");
    let mut different = Vec::new();
    assert!(lines.clone().count() > 100);
    for (source, signs) in lines.map(|line| line.split_once('\t').unwrap()) {
        for alphabet in [Alphabet::Ascii, Alphabet::Unicode] {
            let pattern = Pattern::new(source, alphabet);
            if pattern.is_err() != signs.is_empty() {
                different.push(format!("{source}: {:?}", pattern.as_ref().err()));
            }
            let Ok(pattern) = pattern else { continue };
            for (text, sign) in texts.split('\t').zip(signs.chars()) {
                if OTHER_TABLES.iter().any(|(class, character)| source.contains(class) && text == *character) {
                    continue;
                }
                if (alphabet == Alphabet::Unicode || text.is_ascii()) && pattern.matches(text) != (sign == '+') {
                    different.push(format!("{source} on {text:?} should give {sign}"));
                }
            }
        }
    }
    assert!(different.is_empty(), "{}", different.join("\n"));
}

#[test]
fn the_work_for_large_classes_is_limited() {
    for (flags, class) in [("", r"\pL"), ("(?i)", r"\p{Any}"), ("(?i)", r"a-\x{ffff}")] {
        let compile = |count| Pattern::new(&format!("{flags}[{}]", class.repeat(count)), Alphabet::Unicode).err();
        assert_eq!([compile(8), compile(3_000)], [None, Some("expression is too large")], "{class}");
    }
    assert!(Pattern::new(&r"(?i)orders\.[0-9]|".repeat(200), Alphabet::Unicode).is_ok());
    assert!(Pattern::new(r"\pL{1,249}", Alphabet::Ascii).is_ok());
}
