//! Estimates the memory of requests and of the state, and keeps both within limits.

use serde_json::Value;

use crate::request::Turn;
use crate::{Code, Object, Record, Result, State, Subject, Version};

/// The most that one request asks [`crate::Caller::has_room`] for: enough to compare two of the largest schemas.
pub const MAX_REQUEST_BYTES: usize = 2 * MAX_PARSED_BYTES;
/// The memory of a parsed schema at the limits of the crate `schemas`, including the copies that printing makes.
const MAX_PARSED_BYTES: usize = 112 << 20;
/// The most memory that one byte of JSON or Protobuf takes once it is parsed. The factor is large because each parsed
/// name repeats its namespace.
const EXPANSION: usize = 512;

/// Configs and modes may exceed the limit of the state by this much. Otherwise a full registry could not change its mode, which may
/// be necessary before a delete.
const SETTINGS_RESERVE_BYTES: usize = 4 << 20;

/// The fixed cost of a version, including its entries in the indexes.
const VERSION_BYTES: usize = 1_200;
/// The cost of an entry in a persistent map.
const ENTRY_BYTES: usize = 400;
/// The cost of a node of a `BTreeMap`. Even a JSON object with one member has such a node.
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

/// Returns the memory of a config, or of a mode if `config` is `None`.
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
pub(crate) fn check_growth(before: &State, after: &State, records: &[Record], max_bytes: usize) -> Result<()> {
    let adds_version = records.iter().any(|record| record.value.is_some() && record.is_of_version());
    let limit = if adds_version { max_bytes } else { max_bytes + SETTINGS_RESERVE_BYTES };
    if after.bytes <= limit || after.bytes <= before.bytes {
        return Ok(());
    }
    Err(Code::TooLarge.with(format!(
        "the registry is full: its schemas may take {} MiB of memory; delete unused subjects permanently",
        max_bytes >> 20
    )))
}

impl Turn<'_> {
    /// Reserves memory for the request. `bytes` is the total that the request is about to use, not an increment.
    pub(crate) fn reserve(&self, bytes: usize) -> Result<()> {
        if self.caller.has_room(bytes.min(MAX_REQUEST_BYTES)) { Ok(()) } else { Err(crate::Error::busy()) }
    }
}
