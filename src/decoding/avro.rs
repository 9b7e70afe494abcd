//! Writes Avro values as JSON. A union is written as the value of its branch, and a logical type as what it means.
//!
//! See the [specification](https://avro.apache.org/docs/1.12.0/specification/).

mod schema;

use apache_avro::schema::{InnerDecimalSchema, UuidSchema};
use apache_avro::{Schema as Type, Uuid};
use chrono::{DateTime, NaiveTime};
use num_bigint::BigInt;
use prost_reflect::prost::encoding::decode_varint;

use crate::output::{DecodeError, Output, Written, take_at_most};
pub use schema::Schema;

/// The maximum length of a decimal, whose conversion to digits takes quadratic time. This is room for 2,400 digits.
pub const MAX_DECIMAL_BYTES: usize = 1_024;
/// A decimal with more places than this is written with an exponent.
const MAX_PLACES: i64 = 100;
pub const DURATION_UNITS: [&str; 3] = ["months", "days", "milliseconds"];
pub const NANOS_PER_SECOND: i64 = 1_000_000_000;

pub fn write(schema: &Schema, bytes: &[u8], out: &mut Output) -> Written {
    let mut decoder = Decoder { schema, input: Input(bytes), out };
    decoder.value(&schema.root)?;
    if decoder.input.0.is_empty() { Ok(()) } else { Err(DecodeError::Mismatch("bytes are left over")) }
}

struct Decoder<'a> {
    schema: &'a Schema,
    input: Input<'a>,
    out: &'a mut Output,
}

impl Decoder<'_> {
    /// Unions do not contain unions, and names stand for neither, so the recursion soon opens an object or an array,
    /// where the output counts the depth.
    fn value(&mut self, schema: &Type) -> Written {
        match schema {
            Type::Ref { name } => {
                self.value(self.schema.named(name).ok_or(DecodeError::Mismatch("a type is unknown"))?)
            }
            Type::Union(union) => {
                let branch = self.input.choice(union.variants())?;
                self.value(branch)
            }
            Type::Record(record) => {
                self.out.open("{")?;
                for field in &record.fields {
                    self.out.key(&field.name)?;
                    self.value(&field.schema)?;
                }
                self.out.close("}")
            }
            Type::Array(array) => {
                self.out.open("[")?;
                self.blocks(&array.items, false)?;
                self.out.close("]")
            }
            Type::Map(map) => {
                self.out.open("{")?;
                self.blocks(&map.types, true)?;
                self.out.close("}")
            }
            _ => scalar(schema, &mut self.input, self.out),
        }
    }

    /// Writes the items of an array or a map, which come in blocks.
    fn blocks(&mut self, items: &Type, has_keys: bool) -> Written {
        loop {
            let count = self.input.long()?;
            if count == 0 {
                return Ok(());
            }
            // A negative count is followed by the block's size in bytes.
            if count < 0 {
                self.input.long()?;
            }
            for _ in 0..count.unsigned_abs() {
                self.out.item()?;
                if has_keys {
                    scalar(&Type::String, &mut self.input, self.out)?;
                    self.out.raw(":")?;
                }
                self.value(items)?;
            }
        }
    }
}

fn scalar(schema: &Type, input: &mut Input<'_>, out: &mut Output) -> Written {
    match schema {
        Type::Null => out.raw("null"),
        Type::Boolean => match input.array()? {
            [byte @ (0 | 1)] => out.plain(byte == 1),
            _ => Err(DecodeError::Mismatch("a boolean is neither 0 nor 1")),
        },
        Type::Int | Type::Long => out.plain(input.long()?),
        Type::Float => out.float(f32::from_le_bytes(input.array()?)),
        Type::Double => out.float(f64::from_le_bytes(input.array()?)),
        Type::String | Type::Uuid(UuidSchema::String) => {
            let length = input.length()?;
            let (bytes, is_whole) = take_at_most(&mut input.0, length);
            out.utf8(bytes, is_whole)
        }
        Type::Bytes | Type::Uuid(UuidSchema::Bytes) => binary(input.length()?, input, out),
        Type::Fixed(fixed) => binary(fixed.size as u64, input, out),
        Type::Enum(it) => out.string(input.choice(&it.symbols)?),
        Type::Uuid(UuidSchema::Fixed(_)) => out.string(&Uuid::from_bytes(input.array()?).to_string()),
        Type::Decimal(it) => {
            let unscaled = match &it.inner {
                InnerDecimalSchema::Bytes => input.bytes()?,
                InnerDecimalSchema::Fixed(fixed) => input.take(fixed.size as u64)?,
            };
            decimal(unscaled, i64::try_from(it.scale).unwrap_or(i64::MAX), out)
        }
        Type::BigDecimal => {
            let mut inner = Input(input.bytes()?);
            decimal(inner.bytes()?, inner.long()?, out)
        }
        Type::Duration(_) => {
            out.open("{")?;
            for unit in DURATION_UNITS {
                out.key(unit)?;
                out.plain(u32::from_le_bytes(input.array()?))?;
            }
            out.close("}")
        }
        _ => time(schema, input.long()?, out),
    }
}

/// Writes bytes with one code point for each, as Avro's JSON encoding does.
fn binary(length: u64, input: &mut Input<'_>, out: &mut Output) -> Written {
    let (bytes, is_whole) = take_at_most(&mut input.0, length);
    out.characters(bytes.iter().copied().map(char::from), is_whole)
}

/// Writes a decimal with all its digits.
fn decimal(unscaled: &[u8], scale: i64, out: &mut Output) -> Written {
    if unscaled.len() > MAX_DECIMAL_BYTES {
        return Err(DecodeError::Mismatch("a decimal has too many digits"));
    }
    let text = BigInt::from_signed_bytes_be(unscaled).to_string();
    match scale {
        0 => out.raw(&text),
        1..=MAX_PLACES => {
            let (sign, digits) = text.split_at(usize::from(text.starts_with('-')));
            let digits = format!("{digits:0>width$}", width = scale as usize + 1);
            let (whole, fraction) = digits.split_at(digits.len() - scale as usize);
            out.raw(&format!("{sign}{whole}.{fraction}"))
        }
        _ => out.raw(&format!("{text}e{}", -i128::from(scale))),
    }
}

/// Writes a date or time as in ISO 8601, or as its number if the calendar does not reach that far.
fn time(schema: &Type, number: i64, out: &mut Output) -> Written {
    let per_second = units_per_second(schema);
    let seconds = number.div_euclid(per_second);
    let nanos = (number.rem_euclid(per_second) * (NANOS_PER_SECOND / per_second)) as u32;
    let instant = DateTime::from_timestamp(seconds, nanos);
    let text = match (schema, instant) {
        (Type::Date, _) => {
            DateTime::from_timestamp(number.saturating_mul(86_400), 0).map(|it| it.date_naive().to_string())
        }
        (Type::TimeMillis | Type::TimeMicros, _) => {
            let time =
                u32::try_from(seconds).ok().and_then(|it| NaiveTime::from_num_seconds_from_midnight_opt(it, nanos));
            time.map(|it| it.to_string())
        }
        (Type::TimestampMillis | Type::TimestampMicros | Type::TimestampNanos, Some(instant)) => {
            return out.time(instant);
        }
        _ => instant.map(|it| format!("{}T{}", it.date_naive(), it.time())),
    };
    match text {
        Some(text) => out.string(&text),
        None => out.plain(number),
    }
}

/// Returns the resolution of a time or a timestamp.
pub fn units_per_second(schema: &Type) -> i64 {
    match schema {
        Type::TimeMillis | Type::TimestampMillis | Type::LocalTimestampMillis => 1_000,
        Type::TimeMicros | Type::TimestampMicros | Type::LocalTimestampMicros => 1_000_000,
        _ => NANOS_PER_SECOND,
    }
}

/// The bytes that are left to read.
struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    /// Reads a zigzag varint, which Avro shares with Protobuf.
    fn long(&mut self) -> Result<i64, DecodeError> {
        let error =
            if self.0.len() < 10 { DecodeError::Truncated } else { DecodeError::Mismatch("a number is too long") };
        let number = decode_varint(&mut self.0).map_err(|_| error)?;
        Ok((number >> 1) as i64 ^ -((number & 1) as i64))
    }

    fn length(&mut self) -> Result<u64, DecodeError> {
        u64::try_from(self.long()?).map_err(|_| DecodeError::Mismatch("a length is negative"))
    }

    /// Reads the index of a union's branch or an enum's symbol.
    fn choice<'b, T>(&mut self, choices: &'b [T]) -> Result<&'b T, DecodeError> {
        let chosen = usize::try_from(self.long()?).ok().and_then(|index| choices.get(index));
        chosen.ok_or(DecodeError::Mismatch("a union or an enum has no such index"))
    }

    fn bytes(&mut self) -> Result<&'a [u8], DecodeError> {
        let length = self.length()?;
        self.take(length)
    }

    fn take(&mut self, length: u64) -> Result<&'a [u8], DecodeError> {
        let (taken, is_whole) = take_at_most(&mut self.0, length);
        if is_whole { Ok(taken) } else { Err(DecodeError::Truncated) }
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        self.take(N as u64)?.try_into().map_err(|_| DecodeError::Truncated)
    }
}
