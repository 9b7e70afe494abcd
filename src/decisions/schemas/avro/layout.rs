//! The types of an Avro schema as its values are encoded, with the logical types that are valid.

use indexmap::{IndexMap, IndexSet};

use super::{Body, Properties};

/// A schema with all the types that it names.
#[derive(Debug)]
pub struct Layout {
    /// The type of a value.
    pub root: Type,
    /// The records, enums and fixed types.
    pub named: Vec<Named>,
}

/// A record, an enum or a fixed type.
#[derive(Debug)]
pub struct Named {
    /// The full name.
    pub name: String,
    /// The definition, which is never [`Type::Named`].
    pub of: Type,
}

/// A type.
#[derive(Debug)]
#[expect(missing_docs, reason = "the names are Avro's")]
pub enum Type {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
    Array(Box<Type>),
    Map(Box<Type>),
    Union(Vec<Type>),
    /// An index into [`Layout::named`].
    Named(usize),
    Record(Box<IndexMap<String, Field>>),
    Enum(Box<IndexSet<String>>),
    /// A fixed type, with its size in bytes.
    Fixed(usize),
    /// A logical type, with its underlying type.
    Logical(Logical, Box<Type>),
}

/// A field of a record.
#[derive(Debug)]
pub struct Field {
    /// The type.
    pub of: Type,
    /// The default as JSON, in the form of the underlying types.
    pub default: Option<String>,
}

/// A logical type. The variants for times and timestamps hold the number of their units in a second: for example,
/// `timestamp-millis` is `Timestamp(1_000)`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are Avro's")]
pub enum Logical {
    Decimal { precision: u32, scale: u32 },
    BigDecimal,
    Uuid,
    Duration,
    Date,
    Time(i64),
    Timestamp(i64),
    LocalTimestamp(i64),
}

impl Layout {
    pub(crate) fn of(schema: &super::Schema) -> Self {
        Self { root: any_type(&schema.root), named: schema.definitions.iter().map(named).collect() }
    }

    /// Returns the definition of a named type, and any other type itself.
    pub fn resolved<'a>(&'a self, of: &'a Type) -> &'a Type {
        if let Type::Named(index) = of { &self.named[*index].of } else { of }
    }

    /// Returns the name by which Avro's JSON encoding tells the branches of a union apart.
    pub fn name<'a>(&'a self, of: &'a Type) -> &'a str {
        match of {
            Type::Null => "null",
            Type::Boolean => "boolean",
            Type::Int => "int",
            Type::Long => "long",
            Type::Float => "float",
            Type::Double => "double",
            Type::Bytes => "bytes",
            Type::String => "string",
            Type::Array(_) => "array",
            Type::Map(_) => "map",
            Type::Union(_) => "union",
            Type::Named(index) => &self.named[*index].name,
            Type::Record(_) => "record",
            Type::Enum(_) => "enum",
            Type::Fixed(_) => "fixed",
            Type::Logical(_, underlying) => self.name(underlying),
        }
    }
}

fn named(definition: &super::Definition) -> Named {
    let of = match &definition.body {
        Body::Record { fields, .. } => {
            let mut all = IndexMap::with_capacity(fields.len());
            for (name, field) in fields {
                let default = field.default.as_ref().map(|default| default.to_text());
                all.insert(name.clone(), Field { of: any_type(&field.of), default });
            }
            Type::Record(Box::new(all))
        }
        Body::Enum { symbols, .. } => Type::Enum(Box::new(symbols.clone())),
        Body::Fixed { size } => with_meaning(Type::Fixed(*size as usize), &definition.properties),
    };
    Named { name: definition.name.full.clone(), of }
}

fn any_type(of: &super::Type) -> Type {
    match of {
        super::Type::Primitive(name, properties) => with_meaning(primitive(name), properties),
        super::Type::Array(items, _) => Type::Array(Box::new(any_type(items))),
        super::Type::Map(values, _) => Type::Map(Box::new(any_type(values))),
        super::Type::Union(branches) => Type::Union(branches.iter().map(any_type).collect()),
        super::Type::Named(index) => Type::Named(*index),
    }
}

fn primitive(name: &str) -> Type {
    match name {
        "boolean" => Type::Boolean,
        "int" => Type::Int,
        "long" => Type::Long,
        "float" => Type::Float,
        "double" => Type::Double,
        "bytes" => Type::Bytes,
        "string" => Type::String,
        _ => Type::Null,
    }
}

/// As the specification says, a logical type that is unknown or invalid is ignored.
fn with_meaning(underlying: Type, properties: &Properties) -> Type {
    match logical(&underlying, properties) {
        Some(logical) => Type::Logical(logical, Box::new(underlying)),
        None => underlying,
    }
}

fn logical(underlying: &Type, properties: &Properties) -> Option<Logical> {
    let property = |name: &str| properties.iter().find(|(key, _)| key == name).map(|(_, value)| value);
    Some(match (property("logicalType")?.as_str()?, underlying) {
        ("decimal", Type::Bytes | Type::Fixed(_)) => {
            let precision = property("precision")?.as_number()?;
            let scale = property("scale").map_or(Some(0), |scale| scale.as_number())?;
            if precision == 0 || scale > precision {
                return None;
            }
            Logical::Decimal { precision, scale }
        }
        ("big-decimal", Type::Bytes) => Logical::BigDecimal,
        ("uuid", Type::String | Type::Fixed(16)) => Logical::Uuid,
        ("duration", Type::Fixed(12)) => Logical::Duration,
        ("date", Type::Int) => Logical::Date,
        ("time-millis", Type::Int) => Logical::Time(1_000),
        ("time-micros", Type::Long) => Logical::Time(1_000_000),
        ("timestamp-millis", Type::Long) => Logical::Timestamp(1_000),
        ("timestamp-micros", Type::Long) => Logical::Timestamp(1_000_000),
        ("timestamp-nanos", Type::Long) => Logical::Timestamp(1_000_000_000),
        ("local-timestamp-millis", Type::Long) => Logical::LocalTimestamp(1_000),
        ("local-timestamp-micros", Type::Long) => Logical::LocalTimestamp(1_000_000),
        ("local-timestamp-nanos", Type::Long) => Logical::LocalTimestamp(1_000_000_000),
        _ => return None,
    })
}
