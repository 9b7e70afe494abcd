//! JSON Schema as a graph of the constraints that a compatibility check looks at.

mod compatibility;
mod compiler;
mod containers;
mod patterns;
mod references;
mod scalars;
mod uri;

use std::collections::{BTreeMap, BTreeSet};

pub use compatibility::compare;
pub use compiler::compile;
use scalars::{Number, Size, Text};

/// An index into the nodes of a schema.
type Id = usize;

/// The node that stands for a keyword that is absent.
const ANYTHING: Id = 0;

#[derive(Debug)]
pub struct Schema {
    nodes: Vec<Node>,
    root: Id,
}

/// One kind of constraint. A schema with several kinds, such as `type` and `enum`, is an `allOf` of them.
#[derive(Debug)]
enum Node {
    Anything,
    Nothing,
    Null,
    Boolean,
    Number(Box<Number>),
    String(Box<Text>),
    Array(Box<Array>),
    Object(Box<Object>),
    /// The allowed values, in a canonical spelling, so that equal values are equal strings.
    Enum(BTreeSet<String>),
    Const(String),
    Not(Id),
    AllOf(Vec<Id>),
    AnyOf(Vec<Id>),
    OneOf(Vec<Id>),
    Ref(Id),
    /// A `$ref` whose target is neither in the schema nor in its dependencies.
    Unresolved(String),
}

#[derive(Debug)]
struct Array {
    /// The schema of all items, if the array is not a tuple.
    items: Id,
    tuple: Vec<Id>,
    after_tuple: Id,
    size: Size,
    is_unique: bool,
}

#[derive(Debug, Default)]
struct Object {
    properties: BTreeMap<String, Id>,
    patterns: BTreeMap<String, Id>,
    additional: Id,
    required: BTreeSet<String>,
    with_default: BTreeSet<String>,
    dependent_names: BTreeSet<(String, String)>,
    dependent_schemas: BTreeMap<String, Id>,
    size: Size,
}

impl Node {
    fn describe(&self) -> &str {
        match self {
            Self::Anything => "unconstrained value",
            Self::Nothing => "schema 'false'",
            Self::Null => "null",
            Self::Boolean => "boolean",
            Self::Number(number) if number.is_integer => "integer",
            Self::Number(_) => "number",
            Self::String(_) => "string",
            Self::Array(_) => "array",
            Self::Object(_) => "object",
            Self::Enum(_) => "enum",
            Self::Const(_) => "const",
            Self::Not(_) => "'not'",
            Self::AllOf(_) => "combination of constraints (allOf)",
            Self::AnyOf(_) => "choice of types (anyOf)",
            Self::OneOf(_) => "oneOf",
            Self::Ref(_) => "$ref",
            Self::Unresolved(uri) => uri,
        }
    }

    fn is_combination(&self) -> bool {
        matches!(self, Self::AllOf(_) | Self::AnyOf(_) | Self::OneOf(_))
    }
}
