//! Ottla accepts a few spellings of dynamic config values that Apache Kafka refuses. Such values are converted to
//! Kafka's spelling before they are stored, because a Kafka broker drops all configs of a resource if it cannot read
//! one of them.

use model::java_trim;

use crate::{ConfigType, OffsetReset, Scope, Validator, key};

/// Returns the value to store in place of `text`; `None` if it is stored as it is.
pub fn kafka_spelling(scope: Scope, name: &str, text: &str) -> Option<String> {
    let key = key(scope, name)?;
    let separators: &[char] = match (key.validator, name) {
        (Validator::OffsetReset, _) => return OffsetReset::respelled(java_trim(text)),
        (Validator::List { of: [_, ..], .. } | Validator::ThrottledReplicas, _) => &[','],
        (_, "cordoned.log.dirs" | "listeners" | "streams.assignor.name") => &[','],
        (_, "listener.security.protocol.map" | "max.connections.per.ip.overrides") => &[',', ':'],
        (_, "match") => &[',', '='],
        _ if key.kind == ConfigType::Class => &[],
        _ => return None,
    };
    without_wide_spaces(java_trim(text), separators)
}

/// Removes Unicode spaces that Java's `trim` would leave, such as the no-break space, from both ends of each part of a
/// value. The parts are divided by `separators`. Returns `None` if no part begins or ends with such a space.
fn without_wide_spaces(text: &str, separators: &[char]) -> Option<String> {
    if text.split(separators).all(|part| java_trim(part).trim() == java_trim(part)) {
        return None;
    }
    let parts = text.split(separators).map(|part| part.trim_matches(|c: char| c <= ' ' || c.is_whitespace()));
    let ends = text.matches(separators).chain([""]);
    Some(parts.zip(ends).flat_map(|(part, end)| [part, end]).collect())
}
