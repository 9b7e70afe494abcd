//! Writes Avro values as JSON. A union is written as the value of its branch. A logical type is written in its readable
//! form, such as a date instead of a number of days.
//!
//! See the [specification](https://avro.apache.org/docs/1.12.0/specification/).

use chrono::{DateTime, NaiveTime};
use num_bigint::BigInt;
use prost_reflect::prost::encoding::decode_varint;
use schemas::avro_layout::{Layout, Logical, Type};
use uuid::Uuid;

use crate::output::{DecodeError, Detail, Output, Written, take_at_most};
use crate::types::Pointer;

/// The maximum length of a decimal, enough for 2,400 digits. It is limited because the conversion to digits takes
/// quadratic time.
pub const MAX_DECIMAL_BYTES: usize = 1_024;
/// A decimal with more places than this is written with an exponent.
const MAX_PLACES: i64 = 100;
pub const DURATION_UNITS: [&str; 3] = ["months", "days", "milliseconds"];
pub const NANOS_PER_SECOND: i64 = 1_000_000_000;

/// Returns true if the whole schema is `bytes`, with or without a logical type. Confluent's serializers write such a
/// value without the length that Avro's encoding puts before bytes.
pub fn has_no_length(layout: &Layout) -> bool {
    match &layout.root {
        Type::Logical(_, underlying) => matches!(**underlying, Type::Bytes),
        root => matches!(root, Type::Bytes),
    }
}

/// Writes a value. Unless `is_whole`, `bytes` may be only its start.
pub fn write(layout: &Layout, bytes: &[u8], is_whole: bool, out: &mut Output) -> Written {
    if has_no_length(layout) {
        return match layout.root {
            Type::Logical(..) if !is_whole => Err(DecodeError::Truncated),
            Type::Logical(Logical::Decimal { scale, .. }, _) => decimal(bytes, scale.into(), out),
            Type::Logical(Logical::BigDecimal, _) => big_decimal(bytes, out),
            _ => out.characters(bytes.iter().copied().map(char::from), is_whole),
        };
    }
    let mut decoder =
        Decoder { layout, input: Input(bytes), pointer: Pointer::new(out.detail == Detail::Branches), out };
    let mut root = &layout.root;
    if let Type::Union(branches) = root {
        root = &branches[decoder.input.index(branches.len())?];
    }
    if matches!(layout.root, Type::Union(_) | Type::Named(_)) {
        decoder.out.types.name = Some(layout.name(root).to_owned());
    }
    decoder.value(root)?;
    if decoder.input.0.is_empty() { Ok(()) } else { Err(DecodeError::Mismatch("bytes are left over")) }
}

struct Decoder<'a> {
    layout: &'a Layout,
    input: Input<'a>,
    pointer: Pointer,
    out: &'a mut Output,
}

impl Decoder<'_> {
    /// Writes one value. The recursion needs no depth check of its own, because the output limits how deeply objects
    /// and arrays are nested. Only unions and references to named types recurse without opening an object or an array,
    /// and they cannot form a long chain: a union never contains a union, and a named type is never a union or another
    /// reference.
    fn value(&mut self, of: &Type) -> Written {
        let (input, out) = (&mut self.input, &mut *self.out);
        match of {
            Type::Null => out.raw("null"),
            Type::Boolean => match input.array()? {
                [byte @ (0 | 1)] => out.plain(byte == 1),
                _ => Err(DecodeError::Mismatch("a boolean is neither 0 nor 1")),
            },
            Type::Int | Type::Long => out.plain(input.long()?),
            Type::Float => out.float(f32::from_le_bytes(input.array()?)),
            Type::Double => out.float(f64::from_le_bytes(input.array()?)),
            Type::String => string(input, out).map(drop),
            Type::Bytes => binary(input.length()?, input, out),
            Type::Fixed(size) => binary(*size as u64, input, out),
            Type::Enum(symbols) => out.string(&symbols[input.index(symbols.len())?]),
            Type::Logical(meaning, underlying) => logical(*meaning, underlying, input, out),
            Type::Named(_) => self.value(self.layout.resolved(of)),
            Type::Union(branches) => self.union(branches),
            Type::Record(fields) => {
                self.out.open("{")?;
                for (name, field) in fields.iter() {
                    self.out.key(name)?;
                    self.pointer.enter(name);
                    self.value(&field.of)?;
                    self.pointer.leave();
                }
                self.out.close("}")
            }
            Type::Array(items) => {
                self.out.open("[")?;
                self.blocks(items, false)?;
                self.out.close("]")
            }
            Type::Map(values) => {
                self.out.open("{")?;
                self.blocks(values, true)?;
                self.out.close("}")
            }
        }
    }

    fn union(&mut self, branches: &[Type]) -> Written {
        let branch = &branches[self.input.index(branches.len())?];
        let is_evident = matches!(branch, Type::Null) || has_one_type(branches);
        if !is_evident && let Some(pointer) = self.pointer.get() {
            self.out.branch(pointer, self.layout.name(branch))?;
        }
        self.value(branch)
    }

    /// Writes the items of an array or a map, which come in blocks.
    fn blocks(&mut self, items: &Type, has_keys: bool) -> Written {
        let mut index = 0u64;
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
                    self.pointer.enter(String::from_utf8_lossy(string(&mut self.input, self.out)?));
                    self.out.raw(":")?;
                } else {
                    self.pointer.enter(index);
                }
                self.value(items)?;
                self.pointer.leave();
                index += 1;
            }
        }
    }
}

/// Returns true if a union has only one type besides null.
pub fn has_one_type(branches: &[Type]) -> bool {
    matches!(branches, [_] | [Type::Null, _] | [_, Type::Null])
}

/// Writes a string, and returns its bytes.
fn string<'a>(input: &mut Input<'a>, out: &mut Output) -> Result<&'a [u8], DecodeError> {
    let length = input.length()?;
    let (bytes, is_whole) = take_at_most(&mut input.0, length);
    out.utf8(bytes, is_whole)?;
    Ok(bytes)
}

fn logical(meaning: Logical, underlying: &Type, input: &mut Input<'_>, out: &mut Output) -> Written {
    match (meaning, underlying) {
        (Logical::Uuid, Type::String) => string(input, out).map(drop),
        (Logical::Uuid, _) => out.string(&Uuid::from_bytes(input.array()?).to_string()),
        (Logical::Decimal { scale, .. }, Type::Fixed(size)) => decimal(input.take(*size as u64)?, scale.into(), out),
        (Logical::Decimal { scale, .. }, _) => decimal(input.bytes()?, scale.into(), out),
        (Logical::BigDecimal, _) => big_decimal(input.bytes()?, out),
        (Logical::Duration, _) => {
            out.open("{")?;
            for unit in DURATION_UNITS {
                out.key(unit)?;
                out.plain(u32::from_le_bytes(input.array()?))?;
            }
            out.close("}")
        }
        _ => time(meaning, input.long()?, out),
    }
}

/// Writes bytes as a string with one code point for each byte, as Avro's JSON encoding does.
fn binary(length: u64, input: &mut Input<'_>, out: &mut Output) -> Written {
    let (bytes, is_whole) = take_at_most(&mut input.0, length);
    out.characters(bytes.iter().copied().map(char::from), is_whole)
}

fn big_decimal(bytes: &[u8], out: &mut Output) -> Written {
    let mut input = Input(bytes);
    decimal(input.bytes()?, input.long()?, out)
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

/// Writes a date or time in the format of ISO 8601, or as a plain number if it is outside the range of the calendar.
fn time(meaning: Logical, number: i64, out: &mut Output) -> Written {
    let per_second = units_per_second(meaning);
    let seconds = number.div_euclid(per_second);
    let nanos = (number.rem_euclid(per_second) * (NANOS_PER_SECOND / per_second)) as u32;
    let instant = DateTime::from_timestamp(seconds, nanos);
    let text = match (meaning, instant) {
        (Logical::Date, _) => {
            DateTime::from_timestamp(number.saturating_mul(86_400), 0).map(|it| it.date_naive().to_string())
        }
        (Logical::Time(_), _) => {
            let time =
                u32::try_from(seconds).ok().and_then(|it| NaiveTime::from_num_seconds_from_midnight_opt(it, nanos));
            time.map(|it| it.to_string())
        }
        (Logical::Timestamp(_), Some(instant)) => {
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
pub fn units_per_second(meaning: Logical) -> i64 {
    match meaning {
        Logical::Time(units) | Logical::Timestamp(units) | Logical::LocalTimestamp(units) => units,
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
    fn index(&mut self, count: usize) -> Result<usize, DecodeError> {
        let chosen = usize::try_from(self.long()?).ok().filter(|index| *index < count);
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
