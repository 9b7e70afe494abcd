//! Estimates the memory of requests and of the state, and keeps both within limits.

use serde_json::Value;

use crate::request::Turn;
use crate::{Code, Object, Record, Result, State, Subject, Version};

/// The most that one request asks [`crate::Caller::has_room`] for: enough to compare two of the largest schemas.
pub const MAX_REQUEST_BYTES: usize = 2 * MAX_PARSED_BYTES;
/// What a schema takes at the limits of the crate `schemas`, with the copies that printing makes.
const MAX_PARSED_BYTES: usize = 112 << 20;
/// The most that a byte of JSON or Protobuf takes once it is parsed. Names repeat their namespaces.
const EXPANSION: usize = 512;

/// No version is added beyond this. What is stored is loaded whatever its size.
const MAX_STATE_BYTES: usize = 256 << 20;
/// Settings may exceed the limit by this much, because a delete may need another mode first.
const SETTINGS_RESERVE_BYTES: usize = 4 << 20;

/// A version with its entries in the indexes.
const VERSION_BYTES: usize = 1_200;
/// An entry of a persistent map.
const ENTRY_BYTES: usize = 400;
/// A node of a `BTreeMap`, which even an object with one member has.
const OBJECT_BYTES: usize = 640;

/// Returns the memory for parsing this much text.
pub(crate) fn parsed_bytes(text_bytes: usize) -> usize {
    text_bytes.saturating_mul(EXPANSION).min(MAX_PARSED_BYTES)
}

pub(crate) fn version_bytes(version: &Version) -> usize {
    let (content, subject) = (&version.content, version.subject.as_str());
    let mut bytes = VERSION_BYTES + 2 * subject.len() + content.text.len();
    for reference in &content.references {
        bytes += ENTRY_BYTES + reference.name.len() + 2 * reference.subject.len() + version.subject.prefix().len();
    }
    let objects = content.metadata.iter().chain(&content.rules).chain([&version.unknown]);
    bytes + objects.map(object_bytes).sum::<usize>()
}

/// Returns the memory of a config, or with `None` of a mode.
pub(crate) fn setting_bytes(scope: &Subject, config: Option<&Object>) -> usize {
    ENTRY_BYTES + scope.as_str().len() + config.map_or(0, object_bytes)
}

fn object_bytes(members: &Object) -> usize {
    if members.is_empty() {
        return 0;
    }
    OBJECT_BYTES + members.iter().map(|(name, member)| 64 + name.len() + value_bytes(member)).sum::<usize>()
}

fn value_bytes(value: &Value) -> usize {
    2 * size_of::<Value>()
        + match value {
            Value::String(text) => text.len(),
            Value::Array(items) => items.iter().map(value_bytes).sum(),
            Value::Object(members) => object_bytes(members),
            _ => 0,
        }
}

/// Refuses records that take the state beyond its limit.
pub(crate) fn check_growth(before: &State, after: &State, records: &[Record]) -> Result<()> {
    let adds_version = records.iter().any(|record| record.value.is_some() && record.is_of_version());
    let limit = if adds_version { MAX_STATE_BYTES } else { MAX_STATE_BYTES + SETTINGS_RESERVE_BYTES };
    if after.bytes <= limit || after.bytes <= before.bytes {
        return Ok(());
    }
    Err(Code::TooLarge.with(format!(
        "the registry is full: its schemas may take {} MiB of memory; delete unused subjects permanently",
        MAX_STATE_BYTES >> 20
    )))
}

impl Turn<'_> {
    /// Asks for the memory that the request is about to use, in all.
    pub(crate) fn reserve(&self, bytes: usize) -> Result<()> {
        if self.caller.has_room(bytes.min(MAX_REQUEST_BYTES)) { Ok(()) } else { Err(crate::Error::busy()) }
    }
}
