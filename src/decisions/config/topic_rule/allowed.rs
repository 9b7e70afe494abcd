//! The values that a rule allows for one topic config.

use std::fmt;

use sorting::Order as _;

use crate::{ConfigType, Scope, Value};

/// The values that a topic config may have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Allowed {
    /// `MIN..MAX`. Both ends are inclusive, and one of them may be missing.
    Range {
        /// The lowest value.
        min: Option<i64>,
        /// The highest value.
        max: Option<i64>,
    },
    /// `A|B|C`.
    OneOf(Vec<String>),
}

impl Allowed {
    /// Parses `MIN..MAX` or `A|B|C` for a topic config.
    ///
    /// # Errors
    /// The key is unknown, or the text does not fit it.
    pub fn parse(key: &str, text: &str) -> Result<Self, String> {
        let declared = crate::key(Scope::Topic, key).ok_or_else(|| format!("{key} is no topic config"))?;
        let Some((min, max)) = text.split_once("..") else {
            let mut values = Vec::new();
            for choice in text.split('|') {
                let value = declared.parse(choice).map_err(|error| error.plain())?;
                values.push(spelling(&value));
            }
            if values.iter().any(|value| value.contains(';')) {
                return Err(format!("{key}: a value cannot have a semicolon"));
            }
            return Ok(Self::OneOf(values));
        };
        if !matches!(declared.kind, ConfigType::Short | ConfigType::Int | ConfigType::Long) {
            return Err(format!("{key} is no whole number, so it has no range: list its values as A|B"));
        }
        let min = bound(key, min)?;
        let max = bound(key, max)?;
        match (min, max) {
            (None, None) => Err(format!("{key}: a range needs at least one end")),
            (Some(min), Some(max)) if min > max => Err(format!("{key}: the range {min}..{max} is empty")),
            _ => Ok(Self::Range { min, max }),
        }
    }

    /// Returns how far a value is from the allowed values, or 0 if it is allowed.
    pub(super) fn distance(&self, key: &str, value: Option<&Value>) -> u64 {
        match (self, value) {
            (Self::OneOf(values), Some(value)) => u64::from(!values.contains(&spelling(value))),
            (Self::Range { min, max }, Some(Value::Whole(number))) => {
                let number = if key.contains("retention.") { unlimited_as_max(*number) } else { *number };
                let nearest = number.max(min.unwrap_or(i64::MIN)).min(max.unwrap_or(i64::MAX));
                number.abs_diff(nearest)
            }
            _ => u64::MAX,
        }
    }
}

impl fmt::Display for Allowed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let end = |end: &Option<i64>| end.map(|number| number.to_string()).unwrap_or_default();
        match self {
            Self::Range { min, max } => write!(f, "{}..{}", end(min), end(max)),
            Self::OneOf(values) => f.write_str(&values.join("|")),
        }
    }
}

fn bound(key: &str, text: &str) -> Result<Option<i64>, String> {
    let text = text.trim();
    if text.is_empty() {
        return Ok(None);
    }
    match text.parse() {
        Ok(..0) if key.contains("retention.") => Err(format!("{key}: for no limit, leave that end of the range out")),
        Ok(number) => Ok(Some(number)),
        Err(_) => Err(format!("{key}: {text} is no whole number")),
    }
}

/// Converts a negative retention, which means no limit, to the largest number.
pub(super) fn unlimited_as_max(retention: i64) -> i64 {
    if retention < 0 { i64::MAX } else { retention }
}

/// Returns the text by which values are compared. The order of a list does not count.
pub(super) fn spelling(value: &Value) -> String {
    let Value::List(items) = value else { return value.to_string() };
    let mut items = items.clone();
    items.order();
    items.join(",")
}
