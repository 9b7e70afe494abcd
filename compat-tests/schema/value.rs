//! Messages as generic values, without a type for each message.

use bytes::Bytes;
use uuid::Uuid;

use super::read::{Field, FieldType};

/// Placeholder in the strings and UUIDs of a [`Value::Repeated`] element. In each copy of the element, the placeholder
/// becomes the copy's number, encoded in characters that are valid in topic names.
pub const NUMBERED: [u8; 4] = *b"####";
/// The equivalent of [`NUMBERED`] for int32 fields.
pub const NUMBERED_INT: i32 = i32::from_be_bytes(*b"$$$$");

/// Value of a field or a message.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    Null,
    Bool(bool),
    Int(i64),
    Float(f64),
    Uuid(Uuid),
    Text(String),
    Bytes(Vec<u8>),
    Array(Vec<Value>),
    /// An array with this many copies of an element. In each copy, placeholders ([`NUMBERED`]) become that copy's
    /// number.
    Repeated(Box<Value>, usize),
    /// The fields that exist in the message's version, in schema order.
    Struct(Vec<(String, Value)>),
}

impl Value {
    /// Returns the default of a field.
    pub fn default_of(field: &Field, version: i16) -> Self {
        let text = field.default.as_str();
        if text == "null" {
            return Self::Null;
        }
        match &field.kind {
            FieldType::Bool => Self::Bool(text == "true"),
            FieldType::Int(..) => Self::Int(match text.strip_prefix("0x") {
                Some(hex) => i64::from_str_radix(hex, 16).unwrap_or_default(),
                None => text.parse().unwrap_or_default(),
            }),
            FieldType::Float => Self::Float(text.parse().unwrap_or_default()),
            FieldType::Uuid => Self::Uuid(Uuid::nil()),
            FieldType::Text => Self::Text(text.to_owned()),
            FieldType::Bytes => Self::Bytes(Vec::new()),
            FieldType::Array(_) => Self::Array(Vec::new()),
            FieldType::Struct(_, fields) => Self::Struct(
                fields
                    .iter()
                    .filter(|it| it.versions.has(version))
                    .map(|it| (it.name.clone(), Self::default_of(it, version)))
                    .collect(),
            ),
        }
    }

    /// Returns one line for each scalar value or empty array, in the format that the differential tests use for
    /// responses: `topics[0].partitions[1].errorcode: 3`. Names are in lower case without underscores, since Java and
    /// Rust spell them differently.
    pub fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        self.walk("", &mut lines);
        lines
    }

    fn walk(&self, path: &str, lines: &mut Vec<String>) {
        let leaf = match self {
            Self::Struct(fields) => {
                for (name, value) in fields {
                    let name = plain(name);
                    value.walk(&if path.is_empty() { name } else { format!("{path}.{name}") }, lines);
                }
                return;
            }
            Self::Array(values) if !values.is_empty() => {
                for (at, value) in values.iter().enumerate() {
                    value.walk(&format!("{path}[{at}]"), lines);
                }
                return;
            }
            Self::Null => "None".to_owned(),
            Self::Bool(it) => it.to_string(),
            Self::Int(it) => it.to_string(),
            Self::Float(it) => format!("{it:?}"),
            Self::Uuid(it) => it.to_string(),
            Self::Text(it) => format!("{it:?}"),
            Self::Bytes(it) => format!("{:?}", Bytes::copy_from_slice(it)),
            Self::Array(_) => "[]".to_owned(),
            Self::Repeated(one, count) => format!("{count} times {one:?}"),
        };
        lines.push(format!("{path}: {leaf}"));
    }
}

/// Returns a name in lower case without underscores.
pub fn plain(name: &str) -> String {
    name.chars().filter(|it| *it != '_').flat_map(char::to_lowercase).collect()
}

/// Encodes copies of a template, with the copy's number in place of each placeholder.
pub struct Copies<'a> {
    template: &'a [u8],
    /// The position of each placeholder in the template, and whether it is an int32.
    marks: Vec<(usize, bool)>,
}

impl<'a> Copies<'a> {
    pub fn new(template: &'a [u8]) -> Self {
        let (text, int) = (NUMBERED, NUMBERED_INT.to_be_bytes());
        let marks = template.windows(4).enumerate().filter(|(_, four)| **four == text || **four == int);
        Self { template, marks: marks.map(|(at, four)| (at, *four == int)).collect() }
    }

    /// Appends the copy with this number.
    pub fn put(&self, out: &mut Vec<u8>, number: usize) {
        const LETTERS: &[u8; 64] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_";
        let from = out.len();
        out.extend_from_slice(self.template);
        for (at, is_int) in &self.marks {
            let digits = match is_int {
                true => (number as u32).to_be_bytes(),
                false => [18, 12, 6, 0].map(|shift| LETTERS[number >> shift & 63]),
            };
            if let Some(place) = out.get_mut(from + at..from + at + 4) {
                place.copy_from_slice(&digits);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholders_are_replaced_with_the_number_of_the_copy() {
        let copies = Copies::new(b"x-####:$$$$");
        let mut out = Vec::new();
        [0, 65].into_iter().for_each(|number| copies.put(&mut out, number));
        assert_eq!(out, b"x-aaaa:\0\0\0\0x-aabb:\0\0\0\x41");
    }
}
