//! Matches property names against `patternProperties`, without backtracking.

use std::collections::BTreeMap;

use regex::{Regex, RegexBuilder};

use crate::Result;
use crate::limits::Budget;

const MAX_PATTERN_BYTES: usize = 500;
const MAX_COMPILED_BYTES: usize = 64 << 10;
const STEPS_PER_NAME_BYTE: usize = 256;

#[derive(Default)]
pub struct Patterns<'a>(BTreeMap<&'a str, Option<Regex>>);

impl<'a> Patterns<'a> {
    /// Returns `None` if the pattern is too large or needs backtracking.
    pub fn matches(&mut self, pattern: &'a str, name: &str, budget: &Budget) -> Result<Option<bool>> {
        budget.spend((1 + name.len()) * STEPS_PER_NAME_BYTE)?;
        if pattern.len() > MAX_PATTERN_BYTES {
            return Ok(None);
        }
        if !self.0.contains_key(pattern) {
            budget.spend(MAX_COMPILED_BYTES)?;
            self.0.insert(pattern, compile(pattern));
        }
        Ok(self.0[pattern].as_ref().map(|regex| regex.is_match(name)))
    }
}

fn compile(pattern: &str) -> Option<Regex> {
    // ECMA 262 has no inline flags, and folding the case of large classes is slow.
    if pattern.split("(?").skip(1).any(|group| !group.starts_with([':', '<'])) {
        return None;
    }
    // In ECMA 262, `\w` and `\d` match only ASCII characters.
    let pattern = pattern.replace(r"\\", r"\x5c").replace(r"\w", "[[:word:]]").replace(r"\d", "[0-9]");
    let mut builder = RegexBuilder::new(&pattern);
    builder.size_limit(MAX_COMPILED_BYTES).dfa_size_limit(MAX_COMPILED_BYTES).nest_limit(20).build().ok()
}
