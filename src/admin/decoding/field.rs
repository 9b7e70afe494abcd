//! Finds a field in JSON text, without building its values.

use std::str::FromStr;

use crate::json::{self, unquoted};
use crate::number::Number;

/// A condition on JSON. `customer.id=7` requires that the field has this value, and `customer.id` only that the field
/// exists. If the path leads through an array, any of its items may match.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    /// The names, each after a dot. A name may itself contain dots.
    path: String,
    value: Option<String>,
}

impl FromStr for Field {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (path, value) = match text.split_once('=') {
            Some((path, value)) => (path.trim(), Some(value.trim())),
            None => (text.trim(), None),
        };
        let path = path.strip_prefix("$.").or(path.strip_prefix('.')).unwrap_or(path);
        let has_operator =
            path.contains(['[', '*', '<', '>', '!', '~', '"']) || value.is_some_and(|it| it.starts_with('='));
        if path.is_empty() || has_operator {
            return Err("it must be PATH or PATH=VALUE, such as customer.id=7, without indexes or other operators");
        }
        Ok(Self { path: format!(".{path}"), value: value.map(str::to_owned) })
    }
}

impl Field {
    /// Returns true if the condition requires a value, and not only that the field exists.
    pub fn has_value(&self) -> bool {
        self.value.is_some()
    }

    /// Returns true if the bytes are JSON with this field.
    pub fn is_in(&self, bytes: &[u8]) -> bool {
        let Some(text) = json::checked(bytes, true) else { return false };
        let mut tokens = json::tokens(text).peekable();
        // `left` is the part of the path that remains to be matched at the current value. `objects` is a stack with the
        // value that `left` had at the start of each enclosing object.
        let (mut left, mut objects) = (self.path.as_str(), Vec::new());
        while let Some(token) = tokens.next() {
            match token {
                "{" => objects.push(left),
                "}" => left = objects.pop().unwrap_or_default(),
                "[" | "]" | "," => {}
                name if tokens.next_if_eq(&":").is_some() => match objects.last().and_then(|path| below(path, name)) {
                    Some("") if self.value.is_none() => return true,
                    Some(rest) => left = rest,
                    None => skip_value(&mut tokens),
                },
                value if left.is_empty() && self.value.as_ref().is_some_and(|it| is_value(value, it)) => return true,
                _ => {}
            }
        }
        false
    }
}

/// Returns true if a JSON value equals the text that a user has typed. The user may leave out the quotes of a string.
/// Numbers are compared by their exact values.
pub fn is_value(json: &str, typed: &str) -> bool {
    if json.starts_with('"') {
        return json == typed || unquoted(json).is_some_and(|text| text == typed);
    }
    json == typed || Number::parse(json).is_some_and(|number| Some(number) == Number::parse(typed))
}

/// Returns the rest of a path that starts with this quoted name.
fn below<'a>(path: &'a str, name: &str) -> Option<&'a str> {
    let rest = path.strip_prefix('.')?.strip_prefix(&*unquoted(name)?)?;
    (rest.is_empty() || rest.starts_with('.')).then_some(rest)
}

fn skip_value<'a>(tokens: &mut impl Iterator<Item = &'a str>) {
    let mut depth = 0i64;
    for token in tokens {
        match token {
            "{" | "[" => depth += 1,
            "}" | "]" => depth -= 1,
            _ => {}
        }
        if depth == 0 {
            return;
        }
    }
}
