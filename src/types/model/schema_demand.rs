//! What a topic demands of the schemas of its records.

/// How the subject of a key or a value is named.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SubjectStrategy {
    /// `TOPIC-key` or `TOPIC-value`.
    Topic,
    /// The full name of the record's type.
    Record,
    /// `TOPIC-`, and the full name of the record's type.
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
    /// Returns true if any record will do.
    pub fn is_none(self) -> bool {
        self == Self::default()
    }
}
