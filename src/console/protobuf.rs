//! Shows Protobuf messages without their schema, by field number, as `protoc --decode_raw` does.
//!
//! See the [encoding](https://protobuf.dev/programming-guides/encoding/).

use serde_json::{Map, Value, json};

/// The maximum nesting depth of a message.
const MAX_DEPTH: usize = 32;

/// Decodes the bytes that follow the schema id in Confluent's wire format. Returns `None` if the bytes are not a valid
/// message.
pub fn decode(bytes: &[u8]) -> Option<Value> {
    let mut reader = Reader(bytes);
    // Skip the message indexes, which locate the message type in the schema. They are zigzag varints: a count, then one
    // index per nesting level. A count of 0 means the first message type in the schema.
    let levels = reader.varint()? >> 1;
    for _ in 0..levels {
        reader.varint()?;
    }
    message(reader.0, 0)
}

fn message(bytes: &[u8], depth: usize) -> Option<Value> {
    let depth = Some(depth + 1).filter(|depth| *depth < MAX_DEPTH)?;
    let (mut reader, mut fields) = (Reader(bytes), Map::new());
    while !reader.0.is_empty() {
        let tag = reader.varint()?;
        let number = Some(tag >> 3).filter(|number| *number > 0 && *number < 1 << 29)?;
        let value = match tag & 7 {
            0 => json!(reader.varint()?),
            1 => json!(f64::from_le_bytes(reader.take(8)?.try_into().ok()?)),
            2 => {
                let length = usize::try_from(reader.varint()?).ok()?;
                nested(reader.take(length)?, depth)
            }
            5 => json!(f32::from_le_bytes(reader.take(4)?.try_into().ok()?)),
            _ => return None,
        };
        match fields.entry(number.to_string()).or_insert(Value::Null) {
            first @ Value::Null => *first = value,
            // The field is repeated, so collect its values in an array.
            Value::Array(values) => values.push(value),
            single => *single = Value::Array(vec![single.take(), value]),
        }
    }
    Some(Value::Object(fields))
}

/// Decodes a length-delimited field as text, a message, or bytes in hexadecimal.
fn nested(bytes: &[u8], depth: usize) -> Value {
    match std::str::from_utf8(bytes) {
        Ok(text) if !text.chars().any(|it| it.is_control() && !it.is_whitespace()) => json!(text),
        _ => message(bytes, depth).unwrap_or_else(|| json!(super::values::hexadecimal(bytes))),
    }
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn varint(&mut self) -> Option<u64> {
        let mut number = 0u64;
        for shift in (0..70).step_by(7) {
            let [byte] = *self.take(1)? else { return None };
            number |= u64::from(byte & 0x7f).checked_shl(shift)?;
            if byte & 0x80 == 0 {
                return Some(number);
            }
        }
        None
    }

    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(taken)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decoded_fields_are_keyed_by_field_number() {
        let message = [0, 0x08, 0xac, 0x02, 0x12, 2, b'o', b'k', 0x1a, 2, 0x08, 1, 0x1a, 2, 0x08, 2];
        assert_eq!(decode(&message), Some(json!({"1": 300, "2": "ok", "3": [{"1": 1}, {"1": 2}]})));
        assert_eq!(decode(&message[..5]), None);
        assert_eq!(decode(b"\0plain text"), None);
    }
}
