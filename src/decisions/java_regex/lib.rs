//! Regular expressions as Java 17 reads them (`java.util.regex`), for the patterns in a node's configuration.
//!
//! [`Pattern`] matches whole texts, and [`Replacer`] replaces matches. Both translate the pattern into the syntax of
//! `fancy_regex`, which this crate calls the engine. These patterns decide who a client is, so we refuse any pattern
//! that could give a different result than in Java.
//!
//! The patterns in requests have another dialect: [`re2`].

mod class;
pub mod re2;
mod replacer;
mod scanner;
#[cfg(test)]
mod tests;
mod translate;

use fancy_regex::{Regex, RegexBuilder};
pub use replacer::Replacer;
use translate::{Extent, translate};

/// Why a pattern cannot be compiled, or cannot be applied to a particular text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The pattern is invalid in Java too.
    #[error("{0}")]
    Invalid(&'static str),
    /// The pattern has a construct that we do not support, although Java may accept it.
    #[error("{0} is not supported")]
    Unsupported(String),
    /// The engine has reached one of its limits.
    #[error("{0}")]
    Engine(String),
}

impl From<fancy_regex::Error> for Error {
    fn from(error: fancy_regex::Error) -> Self {
        Self::Engine(error.to_string())
    }
}

fn unsupported(construct: impl Into<String>) -> Error {
    Error::Unsupported(construct.into())
}

fn compile(translated: &str) -> Result<Regex, Error> {
    Ok(RegexBuilder::new(translated).optimize(false).build()?)
}

/// A pattern that must match a whole text (`Matcher.matches`).
#[derive(Clone, Debug)]
pub struct Pattern {
    regex: Regex,
    group_count: usize,
}

impl Pattern {
    /// Compiles a pattern.
    ///
    /// # Errors
    /// The pattern is invalid, or has a construct that is not supported.
    pub fn new(pattern: &str) -> Result<Self, Error> {
        let translated = translate(pattern, Extent::Whole)?;
        let regex = compile(&format!(r"\A(?:{})\z", translated.text))?;
        Ok(Self { regex, group_count: translated.groups.count })
    }

    /// Returns true if the pattern matches all of `text`.
    ///
    /// # Errors
    /// The search took too many steps.
    pub fn matches(&self, text: &str) -> Result<bool, Error> {
        Ok(self.regex.is_match(text)?)
    }

    /// Returns the number of capturing groups.
    pub fn group_count(&self) -> usize {
        self.group_count
    }
}
