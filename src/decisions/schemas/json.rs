//! A JSON tree that keeps the order of members and the digits of numbers, and prints as Java's Jackson does.

mod numbers;
mod parser;

use indexmap::IndexMap;
use sorting::Order as _;

pub use numbers::double;
pub use parser::{Dialect, parse};

/// The members of an object, in their order.
pub type Members = IndexMap<String, Json>;

/// A JSON value.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the variants are the types of JSON")]
pub enum Json {
    Null,
    Bool(bool),
    /// A number as it is printed.
    Number(String),
    String(String),
    Array(Vec<Json>),
    Object(Box<Members>),
}

impl Json {
    /// Parses the data of a record, with the digits of its numbers as they were written.
    ///
    /// # Errors
    /// The text is not JSON, repeats a name in an object, or is nested more than `max_depth` levels deep.
    pub fn parse_record(text: &str, max_depth: usize) -> crate::Result<Self> {
        parse(text, Dialect::Record { max_depth }, &crate::Budget::default())
    }

    pub(crate) fn get(&self, key: &str) -> Option<&Json> {
        self.as_object()?.get(key)
    }

    /// Returns a member if it is a string.
    pub(crate) fn get_str(&self, key: &str) -> Option<&str> {
        self.get(key)?.as_str()
    }

    pub(crate) fn as_object(&self) -> Option<&Members> {
        if let Self::Object(members) = self { Some(members) } else { None }
    }

    pub(crate) fn as_array(&self) -> Option<&[Json]> {
        if let Self::Array(items) = self { Some(items) } else { None }
    }

    pub(crate) fn as_str(&self) -> Option<&str> {
        if let Self::String(text) = self { Some(text) } else { None }
    }

    pub(crate) fn as_strings(&self) -> Option<Vec<&str>> {
        self.as_array()?.iter().map(Self::as_str).collect()
    }

    pub(crate) fn as_bool(&self) -> Option<bool> {
        if let Self::Bool(value) = self { Some(*value) } else { None }
    }

    pub(crate) fn as_number<T: std::str::FromStr>(&self) -> Option<T> {
        if let Self::Number(digits) = self { digits.parse().ok() } else { None }
    }

    /// Sorts the members of all objects, in the order of Java's strings.
    pub(crate) fn sorted(mut self) -> Self {
        self.sort();
        self
    }

    fn sort(&mut self) {
        match self {
            Self::Array(items) => items.iter_mut().for_each(Self::sort),
            Self::Object(members) => {
                members.sort_by(|a, _, b, _| a.encode_utf16().cmp(b.encode_utf16()));
                members.values_mut().for_each(Self::sort);
            }
            _ => {}
        }
    }

    pub(crate) fn to_text(&self) -> String {
        let mut out = Writer::default();
        out.value(self);
        out.text
    }
}

/// Writes JSON without white space, and places the commas.
#[derive(Default)]
pub struct Writer {
    pub text: String,
}

impl Writer {
    /// Writes a number, a literal or an opening bracket.
    pub fn begin(&mut self, token: &str) {
        if !self.text.is_empty() && !self.text.ends_with(['[', '{', ':']) {
            self.text.push(',');
        }
        self.text.push_str(token);
    }

    pub fn end(&mut self, bracket: &str) {
        self.text.push_str(bracket);
    }

    pub fn key(&mut self, key: &str) -> &mut Self {
        self.string(key);
        self.text.push(':');
        self
    }

    pub fn string(&mut self, text: &str) {
        self.begin("\"");
        for character in text.chars() {
            match character {
                '"' | '\\' => self.text.extend(['\\', character]),
                '\x08' => self.text.push_str("\\b"),
                '\x0c' => self.text.push_str("\\f"),
                '\n' => self.text.push_str("\\n"),
                '\r' => self.text.push_str("\\r"),
                '\t' => self.text.push_str("\\t"),
                ..' ' => self.text.push_str(&format!("\\u{:04X}", u32::from(character))),
                _ => self.text.push(character),
            }
        }
        self.end("\"");
    }

    /// Writes a value with its members in the order of [`Json::sorted`], without copying the value.
    pub fn sorted_value(&mut self, value: &Json) {
        match value {
            Json::Array(items) => {
                self.begin("[");
                for item in items {
                    self.sorted_value(item);
                }
                self.end("]");
            }
            Json::Object(members) => {
                let mut members = Vec::from_iter(members.iter());
                members.order_by(|(a, _), (b, _)| a.encode_utf16().cmp(b.encode_utf16()));
                self.begin("{");
                for (key, value) in members {
                    self.key(key).sorted_value(value);
                }
                self.end("}");
            }
            scalar => self.value(scalar),
        }
    }

    pub fn value(&mut self, value: &Json) {
        match value {
            Json::Null => self.begin("null"),
            Json::Bool(value) => self.begin(if *value { "true" } else { "false" }),
            Json::Number(digits) => self.begin(digits),
            Json::String(text) => self.string(text),
            Json::Array(items) => {
                self.begin("[");
                for item in items {
                    self.value(item);
                }
                self.end("]");
            }
            Json::Object(members) => {
                self.begin("{");
                for (key, value) in members.iter() {
                    self.key(key).value(value);
                }
                self.end("}");
            }
        }
    }
}
