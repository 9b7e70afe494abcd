//! The names of Avro's records, enums and fixed types.

use super::PRIMITIVES;
use crate::{Result, malformed};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Name {
    pub full: String,
    /// The position in `full` where the part after the namespace starts.
    start: usize,
}

impl Name {
    /// Builds a full name. If `name` contains a dot, it has its own namespace, and `namespace` is ignored.
    pub fn new(name: &str, namespace: &str) -> Self {
        match name.rsplit_once('.').unwrap_or((namespace, name)) {
            ("", simple) => Self { full: simple.to_owned(), start: 0 },
            (namespace, simple) => Self { full: format!("{namespace}.{simple}"), start: namespace.len() + 1 },
        }
    }

    pub fn simple(&self) -> &str {
        &self.full[self.start..]
    }

    pub fn namespace(&self) -> &str {
        &self.full[..self.start.saturating_sub(1)]
    }

    /// Returns the name as it is written inside `namespace`: the simple name if that is unambiguous, or else the full
    /// name.
    pub fn relative_to(&self, namespace: &str) -> &str {
        let simple = self.simple();
        let is_keyword =
            PRIMITIVES.contains(&simple) || matches!(simple, "record" | "enum" | "array" | "map" | "union" | "fixed");
        if self.namespace() == namespace && !is_keyword { simple } else { &self.full }
    }
}

pub fn check_identifier(name: &str) -> Result<()> {
    let starts_well = name.starts_with(|c: char| c.is_alphabetic() || c == '_');
    if starts_well && name.chars().all(|c| (c.is_alphanumeric() && c.len_utf16() == 1) || c == '_') {
        return Ok(());
    }
    Err(malformed!("'{name}' is not a valid name: use letters, digits and '_', and no digit first"))
}
