//! Random messages, in which boundary values are frequent.

use seed::Dice;
use uuid::Uuid;

use super::read::{Field, FieldType, Schema};
use super::value::Value;

/// Arrays nested this deep or deeper are left empty, so that a recursive schema yields a finite message.
const DEEPEST: usize = 8;

/// Returns a random message of this schema and version.
pub fn random(schema: &Schema, version: i16, rng: &mut Dice) -> Value {
    group(&schema.fields, version, rng, 0)
}

fn group(fields: &[Field], version: i16, rng: &mut Dice, depth: usize) -> Value {
    let present = fields.iter().filter(|field| field.versions.has(version));
    Value::Struct(present.map(|field| (field.name.clone(), value(field, version, rng, depth))).collect())
}

fn value(field: &Field, version: i16, rng: &mut Dice, depth: usize) -> Value {
    if field.nullable.has(version) && rng.below(4) == 0 {
        return Value::Null;
    }
    if field.tag.is_some() && rng.below(3) == 0 {
        return Value::default_of(field, version);
    }
    one(&field.kind, version, rng, depth)
}

fn one(kind: &FieldType, version: i16, rng: &mut Dice, depth: usize) -> Value {
    match kind {
        FieldType::Bool => Value::Bool(rng.below(2) == 0),
        FieldType::Int(len, signed) => {
            let unused = 64 - 8 * *len as u32;
            let raw = match rng.below(6) {
                0 => 0,
                1 => -1,
                2 => i64::MIN >> unused,
                3 => i64::MAX >> unused,
                _ => rng.next_u64() as i64,
            };
            Value::Int(if *signed { raw << unused >> unused } else { ((raw as u64) << unused >> unused) as i64 })
        }
        FieldType::Float => Value::Float(rng.below(1000) as f64 / 8.0),
        FieldType::Uuid => Value::Uuid(Uuid::from_u128(u128::from(rng.next_u64()) << 64 | u128::from(rng.next_u64()))),
        FieldType::Text => Value::Text((0..length(rng)).map(|_| letter(rng)).collect()),
        FieldType::Bytes => {
            let length = length(rng);
            Value::Bytes(rng.bytes(length))
        }
        FieldType::Array(inner) => {
            let exclusive_max = if depth < DEEPEST { 4 } else { 1 };
            Value::Array((0..rng.below(exclusive_max)).map(|_| one(inner, version, rng, depth + 1)).collect())
        }
        FieldType::Struct(_, fields) => group(fields, version, rng, depth + 1),
    }
}

/// Returns a random length: mostly short, sometimes around 127, where the varint length prefix grows to two bytes.
fn length(rng: &mut Dice) -> usize {
    match rng.below(8) {
        0 => 0,
        1 => 126 + rng.index(3),
        _ => rng.index(12),
    }
}

fn letter(rng: &mut Dice) -> char {
    ['a', 'b', 'Z', '0', '.', '_', '-', ' ', '"', 'ö', '🦦'].get(rng.index(11)).copied().unwrap_or('a')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_reach_the_limits_of_their_type() {
        let mut rng = Dice::new(1);
        for (len, max) in [(2, i64::from(i16::MAX)), (4, i64::from(i32::MAX)), (8, i64::MAX)] {
            let values: Vec<Value> = (0..200).map(|_| one(&FieldType::Int(len, true), 0, &mut rng, 0)).collect();
            assert!(values.contains(&Value::Int(max)) && values.contains(&Value::Int(-max - 1)), "{len} bytes");
        }
    }
}
