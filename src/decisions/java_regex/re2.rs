//! Regular expressions as RE2/J reads them, for the patterns in requests.
//!
//! Clients choose these patterns. So matching takes linear time, and the work and the memory for compiling are capped.

mod syntax;
#[cfg(test)]
mod tests;

use regex::{Regex, RegexBuilder};

/// The maximum size of a compiled expression, in bytes: enough for thousands of alternative names.
const SIZE_LIMIT: usize = 1 << 20;

/// The characters that can occur in the texts to be matched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Alphabet {
    /// Only ASCII, as in topic names. A class such as `\pL` then compiles to only its ASCII letters, so that larger
    /// patterns fit the limit on the compiled size.
    Ascii,
    /// All characters.
    Unicode,
}

/// A pattern that must match a whole text.
#[derive(Clone, Debug)]
pub struct Pattern(Regex);

impl Pattern {
    /// Compiles a pattern.
    ///
    /// # Errors
    /// RE2/J's message for an invalid pattern, or the limit that the pattern exceeds.
    pub fn new(pattern: &str, alphabet: Alphabet) -> Result<Self, &'static str> {
        let anchored = format!(r"\A(?:{})\z", syntax::parse(pattern, alphabet)?);
        let regex = RegexBuilder::new(&anchored).size_limit(SIZE_LIMIT).dfa_size_limit(SIZE_LIMIT).build();
        regex.map(Self).map_err(|_| syntax::errors::SIZE)
    }

    /// Returns true if the pattern matches all of `text`.
    pub fn matches(&self, text: &str) -> bool {
        self.0.is_match(text)
    }
}
