//! The names of Avro's records, enums and fixed types.

use super::PRIMITIVES;
use crate::{Result, malformed};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Name {
    pub full: String,
    /// Where the part after the namespace starts.
    start: usize,
}

impl Name {
    /// `namespace` applies unless the name has a dot.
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

    /// Returns the spelling for use within a namespace.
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
