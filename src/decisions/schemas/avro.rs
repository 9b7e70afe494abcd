//! Avro schemas, as Apache Avro's Java library parses, prints and compares them.

mod compatibility;
mod defaults;
pub mod layout;
mod name;
mod parser;
mod printer;

use indexmap::{IndexMap, IndexSet};

use crate::json::Json;
pub use compatibility::compare;
use name::Name;
pub use parser::parse;
pub use printer::{Style, print};

const PRIMITIVES: [&str; 8] = ["null", "boolean", "int", "long", "float", "double", "bytes", "string"];

/// The members that Avro keeps without interpreting them, such as `logicalType`.
type Properties = Vec<(String, Json)>;

#[derive(Debug)]
pub struct Schema {
    root: Type,
    definitions: Vec<Definition>,
}

#[derive(Debug, PartialEq)]
enum Type {
    Primitive(&'static str, Properties),
    Array(Box<Type>, Properties),
    Map(Box<Type>, Properties),
    Union(Vec<Type>),
    /// An index into the definitions.
    Named(usize),
}

#[derive(Debug)]
struct Definition {
    name: Name,
    doc: Option<String>,
    aliases: IndexSet<Name>,
    properties: Properties,
    body: Body,
    /// True if a dependency defines the type.
    is_imported: bool,
}

#[derive(Debug, PartialEq)]
enum Body {
    Record { fields: IndexMap<String, Field>, is_error: bool },
    Enum { symbols: IndexSet<String>, default: Option<String> },
    Fixed { size: i32 },
}

#[derive(Debug, PartialEq)]
struct Field {
    of: Type,
    doc: Option<String>,
    default: Option<Json>,
    /// `None` stands for ascending.
    order: Option<&'static str>,
    aliases: IndexSet<String>,
    properties: Properties,
}

impl Schema {
    pub fn has_record_name(&self, name: &str) -> bool {
        match self.root {
            Type::Named(index) => self.definitions[index].name.full == name,
            _ => self.root.keyword() == name,
        }
    }
}

impl Type {
    /// Returns the branches of a union, or else the type itself.
    fn branches(&self) -> &[Type] {
        if let Self::Union(branches) = self { branches } else { std::slice::from_ref(self) }
    }

    fn keyword(&self) -> &'static str {
        match self {
            Self::Primitive(name, _) => name,
            Self::Array(..) => "array",
            Self::Map(..) => "map",
            Self::Union(_) => "union",
            Self::Named(_) => "named type",
        }
    }
}

impl Body {
    fn keyword(&self) -> &'static str {
        match self {
            Self::Record { is_error: false, .. } => "record",
            Self::Record { is_error: true, .. } => "error",
            Self::Enum { .. } => "enum",
            Self::Fixed { .. } => "fixed",
        }
    }
}
