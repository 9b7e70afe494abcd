//! The type information that the JSON of a value lacks: the value's type, and the branches that its unions have taken.

use std::collections::BTreeMap;
use std::fmt::Display;

/// The types within a value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Types {
    /// The full name of the Avro type or of the Protobuf message. If the schema is a union, this is the name of the
    /// branch.
    pub name: Option<String>,
    /// The branch that each nested Avro union has taken, keyed by the JSON pointer of its value. A union is left out if
    /// its value is null, or if it has only one type besides null.
    pub branches: BTreeMap<String, String>,
}

impl Types {
    /// Returns true if `whole` agrees with all that these types say.
    pub(crate) fn is_part_of(&self, whole: &Self) -> bool {
        let has_same_name = self.name.is_none() || self.name == whole.name;
        has_same_name && self.branches.iter().all(|(pointer, name)| whole.branches.get(pointer) == Some(name))
    }
}

/// The JSON pointer to the part of a value that is being read or written.
#[derive(Debug)]
pub struct Pointer(Option<String>);

impl Pointer {
    /// Creates a pointer. If `is_needed` is false, the position is not tracked, which costs nothing, and `get` returns
    /// `None`.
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

/// Returns the choice that has this full name. Failing that, returns the only choice that has the same name in another
/// namespace.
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
