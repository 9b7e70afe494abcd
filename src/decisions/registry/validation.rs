//! Decides whether a record names a schema that is registered for its topic. The bytes after the schema id are not
//! read.

use model::batch::Record;
use model::{SchemaDemand, SubjectStrategy};

use crate::{Guid, State, Subject, Version};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Key,
    Value,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum SchemaId {
    Number(i32),
    Guid(Guid),
}

/// The schema that a key or a value says it has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SchemaTag {
    part: Part,
    strategy: SubjectStrategy,
    id: Option<SchemaId>,
}

impl SchemaId {
    fn read(bytes: &[u8]) -> Option<Self> {
        match bytes.split_first()? {
            (0, rest) => Some(Self::Number(i32::from_be_bytes(*rest.first_chunk()?))),
            (1, rest) => Some(Self::Guid(Guid(u128::from_be_bytes(*rest.first_chunk()?)))),
            _ => None,
        }
    }
}

impl SchemaTag {
    /// Returns the tags of a record that must be checked. A null key or value needs no schema. As in deserializers, a
    /// schema id in a header takes precedence over the id in the key or value.
    pub fn all_of(record: &Record<'_>, demand: SchemaDemand) -> impl Iterator<Item = Self> + use<> {
        let tag = |part, strategy: Option<SubjectStrategy>, bytes: Option<&[u8]>, header: &[u8]| {
            let (strategy, bytes) = (strategy?, bytes?);
            let in_header = record.headers.iter().filter(|it| it.key == header).last().and_then(|it| it.value);
            Some(Self { part, strategy, id: SchemaId::read(in_header.unwrap_or(bytes)) })
        };
        let key = tag(Part::Key, demand.key, record.key, b"__key_schema_id");
        key.into_iter().chain(tag(Part::Value, demand.value, record.value, b"__value_schema_id"))
    }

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
                Some(SchemaId::Guid(guid)) => [&[1][..], &guid.0.to_be_bytes()].concat(),
                None => Vec::new(),
            };
            bytes.extend([u8::from(tag.part == Part::Value), strategy, id.len() as u8]);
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
            let part = *[Part::Key, Part::Value].get(usize::from(part))?;
            let strategies = [SubjectStrategy::Topic, SubjectStrategy::Record, SubjectStrategy::TopicRecord];
            let strategy = *strategies.get(usize::from(strategy))?;
            tags.push(Self { part, strategy, id: SchemaId::read(id) });
            bytes = rest;
        }
        Some(tags)
    }

    /// Says why the tag is refused.
    pub fn refusal(self, topic: &str) -> String {
        let part = self.part_name();
        let id = match self.id {
            Some(SchemaId::Number(number)) => number.to_string(),
            Some(SchemaId::Guid(guid)) => guid.to_string(),
            None => return format!("the {part} has no schema id, and {topic} has confluent.{part}.schema.validation"),
        };
        let subject = match self.strategy {
            SubjectStrategy::Topic => format!("{topic}-{part}"),
            SubjectStrategy::Record => "with its record's name".to_owned(),
            SubjectStrategy::TopicRecord => format!("{topic}-NAME, with its record's name"),
        };
        format!("the {part} has the schema id {id}, which is not registered under the subject {subject}")
    }

    fn part_name(self) -> &'static str {
        match self.part {
            Part::Key => "key",
            Part::Value => "value",
        }
    }
}

impl State {
    /// Returns true if the tag matches a version of a schema that is not deleted, in any context. May parse that
    /// version's schema.
    pub fn admits(&self, topic: &str, tag: SchemaTag) -> bool {
        let mut versions = match tag.id {
            Some(SchemaId::Number(id)) => Vec::from_iter(self.with_id_anywhere(id)),
            Some(SchemaId::Guid(guid)) => Vec::from_iter(self.with_guid(guid)),
            None => return false,
        };
        versions.retain(|version| !version.is_deleted);
        let prefix = match tag.strategy {
            SubjectStrategy::Record => String::new(),
            SubjectStrategy::TopicRecord => format!("{topic}-"),
            SubjectStrategy::Topic => {
                let name = format!("{topic}-{}", tag.part_name());
                let is_meant =
                    |it: &Subject| [Subject::new(&name), it.sibling(&name)].map(|own| self.unaliased(own)).contains(it);
                return versions.iter().any(|version| is_meant(&version.subject));
            }
        };
        let is_named_after_record = |same: &[&Version]| {
            let mut names = same.iter().filter_map(|version| version.subject.name().strip_prefix(&prefix)).peekable();
            names.peek().is_some() && self.parse(same[0]).is_ok_and(|it| names.any(|name| it.has_record_name(name)))
        };
        versions.chunk_by(|a, b| a.guid == b.guid).any(is_named_after_record)
    }
}
