//! Strings that are not valid UTF-8, in every request that has strings. Kafka replaces invalid bytes with U+FFFD.

use anyhow::Result;
use uuid::Uuid;

use super::client::Client;
use super::{generated, groups};
use crate::schema::{Schemas, Value};

/// The placeholder for every string in a request. After the request is encoded, each placeholder is overwritten with
/// [`BYTES`], which has the same length.
const MARK: &str = "a-mark-of-17-long";
/// A byte that never occurs in UTF-8, an invalid continuation byte, incomplete sequences of two, three and four bytes,
/// half a surrogate pair, and an overlong zero.
const BYTES: &[u8; MARK.len()] = b"a\xff\xc3(\xe2\x82b\xf0\x9f\xa6c\xed\xa0\x80\xc0\x80d";

pub fn run(client: &mut Client) -> Result<()> {
    // The generated group ids may hash to any partition of `__consumer_offsets`, so wait until all partitions are
    // loaded. The topic has four partitions in these tests, and the groups "a" to "d" each hash to a different one.
    groups::requests::wait_for_coordinators(client, &["a", "b", "c", "d"])?;
    // Skip InitProducerId: its only string is the transactional id, and setting that would make the producer
    // transactional.
    for key in generated::APIS.iter().filter(|key| **key != 22) {
        let schema = Schemas::kafka()?.of(*key, "request")?;
        let version = schema.versions.max;
        let value = marked(generated::one_of_each(schema, version, ("", Uuid::nil())));
        let mut body = schema.write(&value, version)?;
        for at in 0..body.len() {
            if let Some(place) = body.get_mut(at..at + MARK.len()).filter(|it| *it == MARK.as_bytes()) {
                place.copy_from_slice(BYTES);
            }
        }
        client.send_body("invalid UTF-8", *key, version, &body, |response| {
            let mut lines = generated::sorted(response).lines();
            lines.retain(|line| !line.contains("usablebytes: "));
            lines
        })?;
    }
    Ok(())
}

/// Returns the value with the placeholder in place of every string.
fn marked(value: Value) -> Value {
    match value {
        Value::Text(_) => Value::Text(MARK.to_owned()),
        Value::Array(values) => Value::Array(values.into_iter().map(marked).collect()),
        Value::Struct(fields) => Value::Struct(fields.into_iter().map(|(name, it)| (name, marked(it))).collect()),
        other => other,
    }
}
