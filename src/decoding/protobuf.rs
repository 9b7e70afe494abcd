//! Writes Protobuf messages as JSON, with the field names of the `.proto` file. Only stored fields are written. A field
//! that the schema lacks is written under its number, as `protoc --decode_raw` does.
//!
//! See the [encoding](https://protobuf.dev/programming-guides/encoding/).

mod fields;
mod schema;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use chrono::DateTime;
use prost_reflect::prost::encoding::WireType;
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use crate::output::{DecodeError, Output, Written, is_printable, utf8};
use fields::{Fields, Wire};
pub use schema::Schema;

/// The maximum number of message indexes, which is how deeply `protoc` lets definitions be nested.
const MAX_INDEXES: u64 = 32;
/// Bytes of an unknown field are taken for a message down to this depth.
const MAX_GUESSED_DEPTH: usize = 16;

pub fn write(schema: Option<&Schema>, mut bytes: &[u8], is_whole: bool, out: &mut Output) -> Written {
    // The message indexes say which of the file's messages this is. They are zigzag varints: a count, then an index for
    // each level. A count of 0 stands for the first message.
    let count = fields::varint(&mut bytes)? >> 1;
    if count > MAX_INDEXES {
        return Err(DecodeError::Mismatch("it has no message indexes"));
    }
    let indexes = (0..count).map(|_| Ok((fields::varint(&mut bytes)? >> 1) as usize));
    let indexes = if count == 0 { vec![0] } else { indexes.collect::<Result<_, DecodeError>>()? };
    let mut fields = Fields::default();
    fields.read(bytes, is_whole)?;
    message(schema.and_then(|it| it.message(&indexes)).as_ref(), &fields, 0, out)
}

/// `guesses` counts the enclosing messages that are only presumed to be messages.
fn message(descriptor: Option<&MessageDescriptor>, fields: &Fields<'_>, guesses: usize, out: &mut Output) -> Written {
    if descriptor.is_some_and(|it| it.full_name() == "google.protobuf.Timestamp")
        && let Some(time) = timestamp(fields)
    {
        return out.time(time);
    }
    out.open("{")?;
    for (number, values) in &fields.values {
        let known = descriptor.and_then(|it| it.get_field(*number));
        match known.filter(|field| values.iter().all(|value| fits(field, value))) {
            Some(field) => {
                out.key(field.name())?;
                known_field(&field, values, out)?;
            }
            None => {
                out.key(&number.to_string())?;
                unknown_field(values, guesses, out)?;
            }
        }
    }
    if fields.has_more { Err(DecodeError::Truncated) } else { out.close("}") }
}

fn timestamp(fields: &Fields<'_>) -> Option<DateTime<chrono::Utc>> {
    let number = |field| match fields.values.get(&field).map(Vec::as_slice) {
        None => Some(0),
        Some([Wire::Varint(number)]) => Some(*number as i64),
        Some(_) => None,
    };
    let is_plain = !fields.has_more && fields.values.keys().all(|field| *field <= 2);
    DateTime::from_timestamp(number(1)?, u32::try_from(number(2)?).ok()?).filter(|_| is_plain)
}

/// Returns true if the field can be encoded like this. Otherwise the value counts as an unknown field.
fn fits(field: &FieldDescriptor, value: &Wire<'_>) -> bool {
    match (value, field.kind().wire_type()) {
        (Wire::Bytes(..), wire_type) => wire_type == WireType::LengthDelimited || field.is_list(),
        (Wire::Varint(_), wire_type) => wire_type == WireType::Varint,
        (Wire::Fixed32(_), wire_type) => wire_type == WireType::ThirtyTwoBit,
        (Wire::Fixed64(_), wire_type) => wire_type == WireType::SixtyFourBit,
    }
}

fn known_field(field: &FieldDescriptor, values: &[Wire<'_>], out: &mut Output) -> Written {
    let kind = field.kind();
    if let (true, Kind::Message(entry)) = (field.is_map(), &kind) {
        out.open("{")?;
        values.iter().try_for_each(|value| map_entry(entry, value, out))?;
        return out.close("}");
    }
    if !field.is_list() {
        return single(&kind, values, out);
    }
    out.open("[")?;
    for value in values {
        match (*value, kind.wire_type()) {
            (Wire::Bytes(mut packed, is_whole), wire_type) if wire_type != WireType::LengthDelimited => {
                while !packed.is_empty() {
                    let number = fields::value(wire_type, &mut packed)?;
                    out.item()?;
                    single(&kind, &[number], out)?;
                }
                if !is_whole {
                    return Err(DecodeError::Truncated);
                }
            }
            _ => {
                out.item()?;
                single(&kind, &[*value], out)?;
            }
        }
    }
    out.close("]")
}

fn map_entry(entry: &MessageDescriptor, value: &Wire<'_>, out: &mut Output) -> Written {
    let fields = merged(&[*value])?;
    let part = |number: u32| fields.values.get(&number).map_or(&[][..], Vec::as_slice);
    if fields.has_more && part(2).is_empty() {
        return Err(DecodeError::Truncated);
    }
    let key = entry.map_entry_key_field().kind();
    let quote = if key == Kind::String { "" } else { "\"" };
    out.item()?;
    out.raw(quote)?;
    single(&key, part(1), out)?;
    out.raw(quote)?;
    out.raw(":")?;
    single(&entry.map_entry_value_field().kind(), part(2), out)
}

/// The occurrences of a message field make one message together.
fn merged<'a>(values: &[Wire<'a>]) -> Result<Fields<'a>, DecodeError> {
    let mut fields = Fields::default();
    for value in values {
        let Wire::Bytes(bytes, is_whole) = value else { return Err(DecodeError::Mismatch("a number is no message")) };
        fields.read(bytes, *is_whole)?;
    }
    Ok(fields)
}

/// Writes a field that is not repeated. Its last occurrence counts; without one, it has its type's default.
fn single(kind: &Kind, values: &[Wire<'_>], out: &mut Output) -> Written {
    if let Kind::Message(descriptor) = kind {
        return message(Some(descriptor), &merged(values)?, 0, out);
    }
    let (number, bytes, is_whole) = match values.last().copied().unwrap_or(Wire::Varint(0)) {
        Wire::Varint(number) | Wire::Fixed64(number) => (number, &[][..], true),
        Wire::Fixed32(number) => (number.into(), &[][..], true),
        Wire::Bytes(bytes, is_whole) => (0, bytes, is_whole),
    };
    match kind {
        Kind::Double => out.float(f64::from_bits(number)),
        Kind::Float => out.float(f32::from_bits(number as u32)),
        Kind::Int32 | Kind::Sfixed32 => out.plain(number as i32),
        Kind::Int64 | Kind::Sfixed64 => out.plain(number as i64),
        Kind::Uint32 | Kind::Fixed32 => out.plain(number as u32),
        Kind::Uint64 | Kind::Fixed64 => out.plain(number),
        Kind::Sint32 | Kind::Sint64 => out.plain((number >> 1) as i64 ^ -((number & 1) as i64)),
        Kind::Bool => out.plain(number != 0),
        Kind::Enum(descriptor) => match descriptor.get_value(number as i32) {
            Some(value) => out.string(value.name()),
            None => out.plain(number as i32),
        },
        Kind::String => out.utf8(bytes, is_whole),
        Kind::Bytes | Kind::Message(_) => out.characters(STANDARD.encode(bytes).chars(), is_whole),
    }
}

fn unknown_field(values: &[Wire<'_>], guesses: usize, out: &mut Output) -> Written {
    if let [value] = values {
        return unknown(*value, guesses, out);
    }
    out.open("[")?;
    for value in values {
        out.item()?;
        unknown(*value, guesses, out)?;
    }
    out.close("]")
}

/// A fixed-width value may be an integer or a float, so its bits are written.
fn unknown(value: Wire<'_>, guesses: usize, out: &mut Output) -> Written {
    match value {
        Wire::Varint(number) => out.plain(number),
        Wire::Fixed32(bits) => out.string(&format!("{bits:#010x}")),
        Wire::Fixed64(bits) => out.string(&format!("{bits:#018x}")),
        Wire::Bytes(bytes, is_whole) if utf8(bytes, is_whole).is_some_and(is_printable) => out.utf8(bytes, is_whole),
        Wire::Bytes(..) => match merged(&[value]) {
            Ok(fields) if guesses < MAX_GUESSED_DEPTH => message(None, &fields, guesses + 1, out),
            _ => single(&Kind::Bytes, &[value], out),
        },
    }
}
