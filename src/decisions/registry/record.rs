//! The records of `_schemas`, in Confluent's format.

use serde_json::Value;

use crate::content::int;
use crate::{Content, Object, Subject, Version};

/// The key of the record with the highest ids. It is a NOOP key, which other registries write as a barrier and ignore
/// when they read it. Its members are in a different order than theirs, so compaction does not replace our record with
/// one of their barriers.
const HIGHEST_IDS: &str = r#"{"magic":0,"keytype":"NOOP"}"#;

/// A record to write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The key.
    pub key: Vec<u8>,
    /// The value; `None` for a tombstone.
    pub value: Option<Vec<u8>>,
}

impl Record {
    pub(crate) fn is_of_version(&self) -> bool {
        matches!(Key::decode(&self.key), Some(Key::Schema(..)))
    }
}

/// What a key means, however it is spelled.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    Schema(Subject, i32),
    Config(Subject),
    Mode(Subject),
    Context(Subject),
    DeleteSubject(Subject),
    ClearSubject(Subject),
    HighestIds,
    /// A barrier (NOOP), or a record of a feature that we do not support.
    Other,
}

impl Key {
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        if bytes == HIGHEST_IDS.as_bytes() {
            return Some(Self::HighestIds);
        }
        let key: Value = serde_json::from_slice(bytes).ok()?;
        let subject = Subject::new(key["subject"].as_str().unwrap_or_default());
        Some(match key["keytype"].as_str()? {
            "SCHEMA" => Self::Schema(subject, int(&key["version"])?),
            "CONFIG" => Self::Config(subject),
            "MODE" => Self::Mode(subject),
            "CONTEXT" => Self::Context(Subject::of_context(key["context"].as_str()?)),
            "DELETE_SUBJECT" => Self::DeleteSubject(subject),
            "CLEAR_SUBJECT" => Self::ClearSubject(subject),
            _ => Self::Other,
        })
    }

    /// Encodes the key with its members in Confluent's order, because compaction compares keys byte by byte.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let named = |subject: &Subject| match subject.as_str() {
            "" => String::new(),
            name => format!(r#""subject":{},"#, Value::from(name)),
        };
        let (kind, members) = match self {
            Self::Schema(subject, number) => ("SCHEMA", format!(r#"{}"version":{number},"#, named(subject))),
            Self::Config(scope) => ("CONFIG", named(scope)),
            Self::Mode(scope) => ("MODE", named(scope)),
            Self::Context(context) => {
                ("CONTEXT", format!(r#""tenant":"default","context":{},"#, Value::from(context.context_name())))
            }
            Self::DeleteSubject(subject) => ("DELETE_SUBJECT", named(subject)),
            Self::ClearSubject(scope) => ("CLEAR_SUBJECT", named(scope)),
            Self::HighestIds => return HIGHEST_IDS.into(),
            Self::Other => ("NOOP", String::new()),
        };
        let magic = u8::from(matches!(self, Self::Schema(..)));
        format!(r#"{{"keytype":"{kind}",{members}"magic":{magic}}}"#).into()
    }

    pub(crate) fn with(&self, value: impl Into<Value>) -> Record {
        let mut value = value.into();
        if let Self::Config(scope) | Self::Mode(scope) | Self::DeleteSubject(scope) = self
            && !scope.as_str().is_empty()
        {
            value["subject"] = scope.as_str().into();
        }
        Record { key: self.encode(), value: Some(value.to_string().into()) }
    }

    pub(crate) fn tombstone(&self) -> Record {
        Record { key: self.encode(), value: None }
    }
}

impl Version {
    pub(crate) fn key(&self) -> Key {
        Key::Schema(self.subject.clone(), self.number)
    }

    pub(crate) fn record(&self) -> Record {
        let mut members = self.unknown.clone();
        members.extend(self.members(&["guid", "ts"]));
        self.key().with(members)
    }

    pub(crate) fn decode(subject: Subject, number: i32, mut members: Object, timestamp: i64) -> Option<Self> {
        let content = Content::take(&mut members).ok().filter(|content| !content.text.is_empty())?;
        let (id, is_deleted) = (int(members.get("id")?)?, members.get("deleted") == Some(&Value::Bool(true)));
        let is_unknown =
            |(name, _): &(String, Value)| !["subject", "version", "id", "deleted"].contains(&name.as_str());
        let unknown = members.into_iter().filter(is_unknown).collect();
        Some(Self { is_deleted, timestamp, unknown, ..Self::new(subject, number, id, content) })
    }
}

/// Looks for the id in a value that cannot be decoded.
pub(crate) fn salvage_id(value: &[u8]) -> Option<i32> {
    let text = String::from_utf8_lossy(value);
    let rest = text.split_once(r#""id""#)?.1.trim_start_matches([' ', ':']);
    rest.split(|it: char| !it.is_ascii_digit()).next()?.parse().ok()
}
