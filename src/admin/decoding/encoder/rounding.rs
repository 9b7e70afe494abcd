//! Tells rounded numbers from edited ones in the JSON of a copy.
//!
//! JavaScript and jq 1.6 hold all numbers as doubles. So they turn the id 1790000000000000001 into 1790000000000000000,
//! even if nobody edits it. A number counts as rounded if it differs from the original, but equals it as a double.

use std::collections::{BTreeMap, BTreeSet};

use prost_reflect::prost::encoding::decode_varint;
use schemas::Json;

use super::{EncodeError, Encoded, tree};
use crate::number::Number;
use crate::{Decoded, json};

/// A double holds every integer below this one exactly.
const EXACT_BELOW: u64 = 1 << 53;

/// Checks that the JSON `copy` has no rounded form of a number in the JSON `original`.
///
/// # Errors
/// The error names the first such number.
pub fn check_not_rounded(original: &str, copy: &str) -> Result<(), EncodeError> {
    check(json::tokens(original), copy)
}

/// Works like [`check_not_rounded`] for an original whose schema we may lack, because it is in another registry. Unless
/// the payload is JSON, we try each position in it as the start of a 64-bit integer. Other bytes do not pass for the
/// original of a number by chance, because they would have to match its first 53 bits.
pub fn check_against_bytes(payload: &[u8], copy: &str) -> Encoded {
    if let Some(original) = json::checked(payload, true) {
        return check_not_rounded(original, copy);
    }
    let mut large = BTreeSet::new();
    for token in json::tokens(copy) {
        if let Ok(double) = token.parse::<f64>()
            && double.abs() >= EXACT_BELOW as f64
        {
            large.insert(double.to_bits());
        }
    }
    if large.is_empty() {
        return Ok(());
    }
    let mut originals = Vec::new();
    for start in 0..payload.len() {
        for integer in integers_at(&payload[start..]) {
            if large.contains(&(integer as f64).to_bits()) {
                originals.push(integer.to_string());
            }
        }
    }
    check(originals.iter().map(String::as_str), copy)
}

/// Returns each 64-bit integer that the start of `bytes` can be in Avro or Protobuf, once.
fn integers_at(bytes: &[u8]) -> Vec<i128> {
    let mut integers = Vec::new();
    if let Ok(bits) = decode_varint(&mut &*bytes) {
        let zigzag = (bits >> 1).cast_signed() ^ -(bits & 1).cast_signed();
        integers.extend([i128::from(zigzag), bits.into(), bits.cast_signed().into()]);
    }
    if let Some(fixed) = bytes.first_chunk() {
        integers.extend([i128::from(u64::from_le_bytes(*fixed)), i64::from_le_bytes(*fixed).into()]);
    }
    integers.dedup();
    integers
}

/// Compares the numbers wherever they are, because an edit may also have renamed a field or reordered an array.
fn check<'a>(originals: impl Iterator<Item = &'a str>, copy: &'a str) -> Encoded {
    // For each number: how much more often the copy has it than the original, and one of its spellings.
    let mut surplus = BTreeMap::<Number, (i64, &str)>::new();
    let mut count = |token: &'a str, change: i64| {
        if let Some(number) = Number::parse(token) {
            surplus.entry(number).or_insert((0, token)).0 += change;
        }
    };
    originals.for_each(|token| count(token, -1));
    json::tokens(copy).for_each(|token| count(token, 1));

    let mut lost = BTreeMap::new();
    for (_, token) in surplus.values().filter(|(surplus, _)| *surplus < 0) {
        lost.insert(as_double(token), token);
    }
    for (_, token) in surplus.values().filter(|(surplus, _)| *surplus > 0) {
        if let Some(original) = lost.get(&as_double(token)) {
            return Err(EncodeError::new(format!(
                "{token:.60} seems to be the stored number {original:.60}, rounded to a double as by jq 1.6: edit the lines \
                 with a program that keeps all digits; if you mean the change, set the stored `value` or `key` to \"\""
            )));
        }
    }
    Ok(())
}

/// Returns the bits of the nearest double.
fn as_double(number: &str) -> Option<u64> {
    let double: f64 = number.parse().ok()?;
    // The addition turns -0 into 0.
    Some((double + 0.0).to_bits())
}

impl Decoded {
    /// Returns true if `copy` has the same value and types, apart from what passing it through `jq` does: numbers may
    /// be rounded, members may be in another order, and the types may be left out.
    pub fn is_same_as(&self, copy: &Self) -> bool {
        copy.types.is_part_of(&self.types) && is_same_text(&self.text, &copy.text)
    }
}

fn is_same_text(one: &str, other: &str) -> bool {
    one == other || matches!((tree::parse(one), tree::parse(other)), (Ok(one), Ok(other)) if is_same(&one, &other))
}

fn is_same(one: &Json, other: &Json) -> bool {
    match (one, other) {
        (Json::Number(one), Json::Number(other)) => as_double(one) == as_double(other),
        (Json::Array(one), Json::Array(other)) => {
            one.len() == other.len() && one.iter().zip(other).all(|(one, other)| is_same(one, other))
        }
        (Json::Object(one), Json::Object(other)) => {
            let is_in_other = |(name, value)| other.get::<String>(name).is_some_and(|it| is_same(value, it));
            one.len() == other.len() && one.iter().all(is_in_other)
        }
        _ => one == other,
    }
}
