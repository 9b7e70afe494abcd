//! Renders record keys and values as text.

use std::collections::BTreeMap;
use std::sync::Arc;

use maud::{Markup, html};
use serde_json::Value;

use crate::protobuf;
use crate::schemas::Schema;

/// JSON is pretty-printed only up to this size, because indentation can make it much longer.
const MAX_INDENTED_BYTES: usize = 32 << 10;
/// The maximum number of characters shown per key or value in a list.
const SHOWN_CHARACTERS: usize = 400;
/// The size of the schema registry prefix: a zero magic byte and the schema id.
const SCHEMA_PREFIX_BYTES: usize = 5;

/// The schemas of the values on a page, by schema id.
pub type Schemas = BTreeMap<i32, Arc<Schema>>;

/// Splits a value into schema id and payload; `None` if it has no schema registry prefix.
pub fn schema_id(bytes: &[u8]) -> Option<(i32, &[u8])> {
    let (prefix, rest) = bytes.split_at_checked(SCHEMA_PREFIX_BYTES)?;
    match prefix {
        [0, id @ ..] => Some((i32::from_be_bytes(id.try_into().ok()?), rest)).filter(|(id, _)| *id > 0),
        _ => None,
    }
}

/// Decodes a value with the schema that its prefix names. Returns the schema id and the value; `None` if the schema is
/// unknown or does not match.
fn decode(bytes: &[u8], schemas: &Schemas) -> Option<(i32, Value)> {
    let (id, rest) = schema_id(bytes)?;
    let value = match schemas.get(&id).map(|schema| &**schema) {
        Some(Schema::Avro(schema)) => schema.decode(rest),
        Some(Schema::Json) => serde_json::from_slice(rest).ok(),
        Some(Schema::Protobuf) => protobuf::decode(rest),
        None => return None,
    };
    Some((id, value?))
}

/// Renders the start of a key or value for a list: decoded with its schema if possible, otherwise as text or hex.
pub fn short(bytes: Option<&[u8]>, schemas: &Schemas) -> Markup {
    let Some(bytes) = bytes else { return html! { span.quiet { "null" } } };
    if let Some((id, value)) = decode(bytes, schemas) {
        let text: String = value.to_string().chars().take(SHOWN_CHARACTERS).collect();
        return html! { span.quiet { "schema " (id) } " " (text) };
    }
    // The record search keeps only the first bytes of a long field, so `bytes` may end inside a UTF-8 character. Drop
    // that incomplete character.
    let text = match std::str::from_utf8(bytes) {
        Ok(text) => Some(text),
        Err(error) if error.error_len().is_none() => std::str::from_utf8(&bytes[..error.valid_up_to()]).ok(),
        Err(_) => None,
    };
    let is_printable = |text: &&str| !text.chars().any(|it| it.is_control() && !it.is_whitespace());
    if let Some(text) = text.filter(is_printable) {
        return html! { (text.chars().take(SHOWN_CHARACTERS).collect::<String>()) };
    }
    match schema_id(bytes) {
        Some((id, rest)) => html! { span.quiet { "schema " (id) } " " (hexadecimal(&rest[..rest.len().min(32)])) },
        None => html! { (hexadecimal(&bytes[..bytes.len().min(32)])) },
    }
}

/// Renders a key or value for a record's own page: as pretty-printed JSON, plain text, or a hex dump.
pub fn long(bytes: Option<&[u8]>, schemas: &Schemas) -> Markup {
    let Some(bytes) = bytes else { return html! { span.quiet { "null" } } };
    if let Some((_, value)) = decode(bytes, schemas) {
        return match bytes.len() {
            ..=MAX_INDENTED_BYTES => html! { (format!("{value:#}")) },
            _ => html! { (value) },
        };
    }
    if bytes.len() <= MAX_INDENTED_BYTES
        && let Ok(json @ (Value::Object(_) | Value::Array(_))) = serde_json::from_slice(bytes)
    {
        return html! { (format!("{json:#}")) };
    }
    match std::str::from_utf8(bytes) {
        Ok(text) => html! { (text) },
        Err(_) => html! { @for line in bytes.chunks(16) { (hexadecimal(line)) "\n" } },
    }
}

/// Returns bytes in hexadecimal, with spaces between them.
pub fn hexadecimal(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().join(" ")
}
