//! The schemas that a topic requires its records to have.

/// How the schema registry's subject for a key or a value is named.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SubjectStrategy {
    /// `TOPIC-key` or `TOPIC-value`.
    Topic,
    /// The full name of the record's type.
    Record,
    /// `TOPIC-`, followed by the full name of the record's type.
    TopicRecord,
}

/// The parts of a record that must have the id of a registered schema.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SchemaDemand {
    /// `None` if any key will do.
    pub key: Option<SubjectStrategy>,
    /// `None` if any value will do.
    pub value: Option<SubjectStrategy>,
}

impl SchemaDemand {
    /// Returns true if no schema is required.
    pub fn is_none(self) -> bool {
        self == Self::default()
    }
}
