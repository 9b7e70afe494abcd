//! Decides whether a record names a schema that is registered for its topic. The bytes after the schema id are not
//! read.

use model::{SchemaId, SchemaTag, SubjectStrategy};

use crate::{Guid, State, Subject, Version};

/// Says why a tag is refused.
pub fn tag_refusal(tag: SchemaTag, topic: &str) -> String {
    let part = tag.part.name();
    let id = match tag.id {
        Some(SchemaId::Number(number)) => number.to_string(),
        Some(SchemaId::Guid(guid)) => Guid(guid).to_string(),
        None => return format!("the {part} has no schema id, and {topic} has confluent.{part}.schema.validation"),
    };
    let subject = match tag.strategy {
        SubjectStrategy::Topic => format!("{topic}-{part}"),
        SubjectStrategy::Record => "with its record's name".to_owned(),
        SubjectStrategy::TopicRecord => format!("{topic}-NAME, with its record's name"),
    };
    format!("the {part} has the schema id {id}, which is not registered under the subject {subject}")
}

impl State {
    /// Returns true if the tag matches a version of a schema that is not deleted, in any context. May parse that
    /// version's schema.
    pub fn admits(&self, topic: &str, tag: SchemaTag) -> bool {
        let mut versions = match tag.id {
            Some(SchemaId::Number(id)) => Vec::from_iter(self.with_id_anywhere(id)),
            Some(SchemaId::Guid(guid)) => Vec::from_iter(self.with_guid(Guid(guid))),
            None => return false,
        };
        versions.retain(|version| !version.is_deleted);
        let prefix = match tag.strategy {
            SubjectStrategy::Record => String::new(),
            SubjectStrategy::TopicRecord => format!("{topic}-"),
            SubjectStrategy::Topic => {
                let name = format!("{topic}-{}", tag.part.name());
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
