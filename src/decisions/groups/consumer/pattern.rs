//! Subscriptions by regular expression (KIP-848), in the syntax of RE2/J.
//! An expression must match the whole topic name.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use java_regex::re2::{Alphabet, Pattern};
use model::TopicName;
use sorting::Collect as _;

/// Returns RE2/J's error message if `pattern` is invalid.
pub fn check(pattern: &str) -> Result<(), &'static str> {
    Pattern::new(pattern, Alphabet::Ascii).map(|_| ())
}

/// Returns the topics that each of `patterns` matches. An invalid pattern matches no topics. Patterns are compiled and
/// dropped one at a time, because each can take a few hundred kilobytes.
pub fn resolve<'a>(
    patterns: impl Iterator<Item = &'a Arc<str>>,
    topics: impl Iterator<Item = &'a TopicName>,
) -> BTreeMap<Arc<str>, BTreeSet<TopicName>> {
    let topics: Vec<_> = topics.collect();
    let matched = |pattern: &str| match Pattern::new(pattern, Alphabet::Ascii) {
        Ok(regex) => topics.iter().filter(|topic| regex.matches(topic)).map(|topic| (*topic).clone()).collect_set(),
        Err(_) => BTreeSet::new(),
    };
    patterns.map(|pattern| (pattern.clone(), matched(pattern))).collect_map()
}
