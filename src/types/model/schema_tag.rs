//! The schema that a record's key or value says it has.

use crate::SubjectStrategy;

/// A part of a record that can have a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RecordPart {
    /// The key.
    Key,
    /// The value.
    Value,
}

/// How a serializer names a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SchemaId {
    /// The number that the registry has given to the schema.
    Number(i32),
    /// The digest of the schema's content.
    Guid(u128),
}

/// The schema that a key or a value says it has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SchemaTag {
    /// The part that has this tag.
    pub part: RecordPart,
    /// How the topic names the subject under which the schema must be registered.
    pub strategy: SubjectStrategy,
    /// `None` if the part does not name a schema.
    pub id: Option<SchemaId>,
}

impl SchemaId {
    /// The encoded length of a GUID, with the byte that announces it.
    pub(crate) const MAX_LEN: usize = 17;

    /// Reads the id at the start of `bytes`.
    #[inline]
    pub(crate) fn read(bytes: &[u8]) -> Option<Self> {
        match bytes.split_first()? {
            (0, rest) => Some(Self::Number(i32::from_be_bytes(*rest.first_chunk()?))),
            (1, rest) => Some(Self::Guid(u128::from_be_bytes(*rest.first_chunk()?))),
            _ => None,
        }
    }
}

impl RecordPart {
    /// Returns the word for this part in subjects and in settings.
    pub fn name(self) -> &'static str {
        match self {
            Self::Key => "key",
            Self::Value => "value",
        }
    }
}

impl SchemaTag {
    /// Returns false if the key or value has no schema id, so that no state of the registry can admit it.
    pub fn has_id(self) -> bool {
        self.id.is_some()
    }

    /// Encodes tags for a request to another broker. Each tag has one byte for its part, one for its strategy and one
    /// for the length of its id. The id follows, in the same format as in a record.
    pub fn encode_all(tags: impl IntoIterator<Item = Self>) -> Vec<u8> {
        let mut bytes = Vec::new();
        for tag in tags {
            let strategy = match tag.strategy {
                SubjectStrategy::Topic => 0,
                SubjectStrategy::Record => 1,
                SubjectStrategy::TopicRecord => 2,
            };
            let id = match tag.id {
                Some(SchemaId::Number(number)) => [&[0][..], &number.to_be_bytes()].concat(),
                Some(SchemaId::Guid(guid)) => [&[1][..], &guid.to_be_bytes()].concat(),
                None => Vec::new(),
            };
            bytes.extend([u8::from(tag.part == RecordPart::Value), strategy, id.len() as u8]);
            bytes.extend(id);
        }
        bytes
    }

    /// Reads what [`Self::encode_all`] writes. Returns `None` for other bytes.
    pub fn decode_all(mut bytes: &[u8]) -> Option<Vec<Self>> {
        let mut tags = Vec::new();
        while !bytes.is_empty() {
            let (&[part, strategy, id_len], rest) = bytes.split_first_chunk()?;
            let (id, rest) = rest.split_at_checked(id_len.into())?;
            let part = *[RecordPart::Key, RecordPart::Value].get(usize::from(part))?;
            let strategies = [SubjectStrategy::Topic, SubjectStrategy::Record, SubjectStrategy::TopicRecord];
            let strategy = *strategies.get(usize::from(strategy))?;
            tags.push(Self { part, strategy, id: SchemaId::read(id) });
            bytes = rest;
        }
        Some(tags)
    }
}
