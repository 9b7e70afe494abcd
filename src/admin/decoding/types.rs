//! What the JSON of a value does not say: its type, and the branches that its unions have taken.

use std::collections::BTreeMap;
use std::fmt::Display;

/// The types within a value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Types {
    /// The full name of the Avro type or of the Protobuf message. If the schema is a union, the branch.
    pub name: Option<String>,
    /// By JSON pointer, the branch of each inner Avro union that has a choice beyond null.
    pub branches: BTreeMap<String, String>,
}

/// The JSON pointer to the part of a value that is being read or written.
#[derive(Debug)]
pub struct Pointer(Option<String>);

impl Pointer {
    /// Unless it `is_needed`, it costs nothing and stays unknown.
    pub fn new(is_needed: bool) -> Self {
        Self(is_needed.then(String::new))
    }

    pub fn get(&self) -> Option<&str> {
        self.0.as_deref()
    }

    pub fn enter(&mut self, step: impl Display) {
        if let Some(text) = &mut self.0 {
            text.push('/');
            text.push_str(&step.to_string().replace('~', "~0").replace('/', "~1"));
        }
    }

    pub fn leave(&mut self) {
        if let Some(text) = &mut self.0 {
            text.truncate(text.rfind('/').unwrap_or(0));
        }
    }
}

/// Returns the one of `choices` that has this full name, or else the only one that has it in another namespace.
pub fn find_named<'a, T>(name: &str, choices: impl IntoIterator<Item = (&'a str, T)>) -> Option<T> {
    let mut namesakes = Vec::new();
    for (own, choice) in choices {
        if own == name {
            return Some(choice);
        }
        if own.rsplit('.').next() == name.rsplit('.').next() {
            namesakes.push(choice);
        }
    }
    if namesakes.len() == 1 { namesakes.pop() } else { None }
}
