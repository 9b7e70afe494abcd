//! Describes the messages declared with `schema!`. A test compares these descriptions with Kafka's JSON schemas.

/// An inclusive range of versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Versions {
    /// The first version.
    pub min: i16,
    /// The last version; `i16::MAX` if the range is open-ended.
    pub max: i16,
}

impl Versions {
    /// The empty range.
    pub const NONE: Self = Self { min: 1, max: 0 };

    /// Returns whether `version` is in the range.
    pub const fn contains(self, version: i16) -> bool {
        self.min <= version && version <= self.max
    }
}

/// A message, record or nested structure.
#[derive(Clone, Copy, Debug)]
pub struct Layout {
    /// Its name in Kafka's JSON schemas.
    pub name: &'static str,
    /// Kafka's `apiKey`; -1 if there is none.
    pub key: i16,
    /// Its valid versions. A nested structure is valid in all versions.
    pub versions: Versions,
    /// The versions with compact lengths and tagged fields (KIP-482); empty for a nested structure, which inherits them
    /// from its message.
    pub flexible: Versions,
    /// Its fields, in encoding order.
    pub fields: &'static [Field],
}

impl Layout {
    /// Returns the placement of the field with this name, for a constant.
    ///
    /// # Panics
    /// There is no such field.
    pub const fn placement(&self, name: &str) -> Placement {
        let mut at = 0;
        // `==` is not available in constants, and the names have no capitals.
        while !self.fields[at].name.eq_ignore_ascii_case(name) {
            at += 1;
        }
        let Field { name, versions, tag, nullable, ignorable, .. } = self.fields[at];
        Placement { name, versions, tag, nullable, ignorable }
    }
}

/// The part of a [`Field`] that encoding and decoding need. It is a separate type because code that refers to a whole
/// field makes the compiler generate the field's `default` function, and those of all fields nested in it.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs)] // As in `Field`.
pub struct Placement {
    pub name: &'static str,
    pub versions: Versions,
    pub tag: Option<u32>,
    pub nullable: Versions,
    pub ignorable: bool,
}

/// A field.
#[derive(Clone, Copy, Debug)]
pub struct Field {
    /// Kafka's name in snake case: `BrokerId` is `broker_id`.
    pub name: &'static str,
    /// Its type.
    pub kind: Kind,
    /// The versions that have it.
    pub versions: Versions,
    /// Its tag, if it is a tagged field.
    pub tag: Option<u32>,
    /// The versions in which it may be null.
    pub nullable: Versions,
    /// True if its value is silently dropped when encoding a version that lacks the field.
    pub ignorable: bool,
    /// Its default in Rust's debug notation.
    pub default: fn() -> String,
}

/// The type of a field.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs)] // The names are Kafka's own.
pub enum Kind {
    Bool,
    Int8,
    Int16,
    Uint16,
    Int32,
    Uint32,
    Int64,
    Float64,
    Uuid,
    String,
    Bytes,
    Array(&'static Kind),
    Struct(&'static Layout),
}
