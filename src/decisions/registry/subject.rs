//! The names of subjects and contexts.

use std::fmt;
use std::sync::Arc;

use crate::{Code, Result};

const MAX_NAME_BYTES: usize = 1_024;
const MAX_CONTEXT_BYTES: usize = 255;
/// The global context. All other contexts fall back to its settings.
const GLOBAL: &str = ":.__GLOBAL:";

/// A subject, written as `NAME` or `:.CONTEXT:NAME`. A value without a name stands for the context itself: `:.east:` is
/// the context `east`, and the empty string is the default context.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Subject(Arc<str>);

impl Subject {
    /// Reads a subject, which is in the default context unless it names another.
    pub fn new(mut text: &str) -> Self {
        while let Some(rest) = text.strip_prefix(":.:") {
            text = rest;
        }
        match text.strip_prefix(":.") {
            Some("") => Self::default(),
            Some(context) if !context.contains(':') => Self(format!("{text}:").into()),
            _ => Self(text.into()),
        }
    }

    /// Returns the context with a name such as `.east`, `east` or `:.east:`.
    pub fn of_context(name: &str) -> Self {
        let name = name.trim_matches(':');
        Self::new(&format!(":.{}:", name.strip_prefix('.').unwrap_or(name))).context()
    }

    pub(crate) fn global() -> Self {
        Self(GLOBAL.into())
    }

    /// Parses another subject, which is in the same context as `self` unless `text` names a context.
    pub fn sibling(&self, text: &str) -> Self {
        if text.starts_with(":.") { Self::new(text) } else { Self::new(&format!("{}{text}", self.prefix())) }
    }

    /// Returns the name with its context.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the name without its context.
    pub fn name(&self) -> &str {
        self.0.strip_prefix(":.").and_then(|rest| rest.split_once(':')).map_or(&self.0, |(_, name)| name)
    }

    pub(crate) fn prefix(&self) -> &str {
        &self.0[..self.0.len() - self.name().len()]
    }

    /// Returns the context.
    pub fn context(&self) -> Self {
        if self.is_in_default_context() { Self::default() } else { Self(self.prefix().into()) }
    }

    /// Returns the context as `.` or `.east`.
    pub(crate) fn context_name(&self) -> &str {
        if self.is_in_default_context() { "." } else { self.prefix().trim_matches(':') }
    }

    pub(crate) fn is_in_default_context(&self) -> bool {
        !self.0.starts_with(":.")
    }

    pub(crate) fn is_context(&self) -> bool {
        self.name().is_empty()
    }

    /// Returns true if `self` is `subject`, the context of `subject`, or the global context.
    pub(crate) fn covers(&self, subject: &Self) -> bool {
        [subject.as_str(), subject.prefix(), GLOBAL].contains(&self.as_str())
    }

    /// Checks the name of a subject or a context for which a config or a mode is to be set.
    pub(crate) fn check_scope(&self) -> Result<()> {
        let fault = if self.name().len() > MAX_NAME_BYTES || self.context_name().len() > MAX_CONTEXT_BYTES {
            format!("a name may have {MAX_NAME_BYTES} bytes, and a context {MAX_CONTEXT_BYTES}")
        } else if self.0.chars().any(char::is_control) {
            "it has a control character".to_owned()
        } else if ["__GLOBAL", "__EMPTY"].contains(&self.name()) || self.0.starts_with(":*:") {
            "the name is reserved".to_owned()
        } else if self.prefix() == GLOBAL && !self.is_context() {
            "the global context has only settings".to_owned()
        } else {
            return Ok(());
        };
        Err(Code::InvalidSubject.with(format!("Invalid subject: {fault}")))
    }

    /// Checks the name of a subject under which a version is to be registered.
    pub(crate) fn check(&self) -> Result<()> {
        if self.is_context() {
            Err(Code::InvalidSubject.with("Invalid subject: it is empty"))
        } else {
            self.check_scope()
        }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_context() {
            write!(f, "Context '{}'", self.context_name())
        } else {
            write!(f, "Subject '{}'", self.0)
        }
    }
}
