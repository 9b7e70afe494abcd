//! Writes Protobuf messages as JSON, with the field names of the `.proto` file. Only stored fields are written. A field
//! that the schema lacks is written under its number, as `protoc --decode_raw` does.
//!
//! See the [encoding](https://protobuf.dev/programming-guides/encoding/).

mod fields;
pub mod indexes;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use chrono::DateTime;
use prost_reflect::prost::encoding::WireType;
use schemas::protobuf_layout::{Field, Kind, Layout, Message, Shape};

use crate::output::{DecodeError, Detail, Output, Written, is_printable, utf8};
use fields::{Fields, Wire};

/// The maximum depth to which we guess that the bytes of an unknown field are a nested message.
const MAX_GUESSED_DEPTH: usize = 16;

pub fn write(layout: &Layout, mut bytes: &[u8], is_whole: bool, out: &mut Output) -> Written {
    let Some(of) = indexes::read(layout, &mut bytes)? else {
        // Some serializers write no indexes. We have then taken the first fields for indexes, and the rest is no message.
        return Err(indexes::NO_INDEXES);
    };
    out.types.name = Some(of.name.clone());
    write_message(layout, Some(of), bytes, is_whole, out)
}

/// Writes a value whose schema cannot be parsed, with all its fields by number.
pub fn write_raw(mut bytes: &[u8], is_whole: bool, out: &mut Output) -> Written {
    let layout = Layout::default();
    indexes::read(&layout, &mut bytes)?;
    write_message(&layout, None, bytes, is_whole, out)
}

/// Writes what follows the message indexes.
fn write_message(layout: &Layout, of: Option<&Message>, bytes: &[u8], is_whole: bool, out: &mut Output) -> Written {
    let mut fields = Fields::default();
    fields.read(bytes, is_whole)?;
    message(layout, of, &fields, 0, out)
}

/// Writes a message. `guesses` counts the enclosing values that we have only guessed to be messages.
fn message(layout: &Layout, of: Option<&Message>, fields: &Fields<'_>, guesses: usize, out: &mut Output) -> Written {
    if of.is_some_and(|it| it.name == "google.protobuf.Timestamp")
        && let Some(time) = timestamp(fields)
    {
        return out.time(time);
    }
    out.open("{")?;
    for (number, values) in &fields.values {
        let known = of.and_then(|it| it.field(*number));
        match known.filter(|field| values.iter().all(|value| fits(field, value))) {
            Some(field) => {
                out.key(&field.name)?;
                known_field(layout, field, values, out)?;
            }
            None => {
                out.key(&number.to_string())?;
                unknown_field(layout, values, guesses, out)?;
            }
        }
    }
    if fields.has_more {
        return Err(DecodeError::Truncated);
    }
    if let (Some(of), Detail::Defaults) = (of, out.detail) {
        for field in &of.fields {
            if field.shape == Shape::Implicit && !fields.values.contains_key(&field.number) {
                out.key(&field.name)?;
                single(layout, field.kind, &[], out)?;
            }
        }
    }
    out.close("}")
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

/// Returns true if the value's wire type is possible for this field. If not, the value is shown as an unknown field.
fn fits(field: &Field, value: &Wire<'_>) -> bool {
    match (value, field.kind.wire_type()) {
        (Wire::Bytes(..), wire_type) => wire_type == WireType::LengthDelimited || is_list(field),
        (Wire::Varint(_), wire_type) => wire_type == WireType::Varint,
        (Wire::Fixed32(_), wire_type) => wire_type == WireType::ThirtyTwoBit,
        (Wire::Fixed64(_), wire_type) => wire_type == WireType::SixtyFourBit,
    }
}

fn is_list(field: &Field) -> bool {
    matches!(field.shape, Shape::List | Shape::Packed)
}

fn known_field(layout: &Layout, field: &Field, values: &[Wire<'_>], out: &mut Output) -> Written {
    let kind = field.kind;
    if let (Shape::Map, Kind::Message(entry)) = (field.shape, kind) {
        out.open("{")?;
        values.iter().try_for_each(|value| map_entry(layout, &layout.messages[entry], value, out))?;
        return out.close("}");
    }
    if !is_list(field) {
        return single(layout, kind, values, out);
    }
    out.open("[")?;
    for value in values {
        match (*value, kind.wire_type()) {
            (Wire::Bytes(mut packed, is_whole), wire_type) if wire_type != WireType::LengthDelimited => {
                while !packed.is_empty() {
                    let number = fields::value(wire_type, &mut packed)?;
                    out.item()?;
                    single(layout, kind, &[number], out)?;
                }
                if !is_whole {
                    return Err(DecodeError::Truncated);
                }
            }
            _ => {
                out.item()?;
                single(layout, kind, &[*value], out)?;
            }
        }
    }
    out.close("]")
}

fn map_entry(layout: &Layout, entry: &Message, value: &Wire<'_>, out: &mut Output) -> Written {
    let fields = merged(&[*value])?;
    let part = |number: u32| fields.values.get(&number).map_or(&[][..], Vec::as_slice);
    if fields.has_more && part(2).is_empty() {
        return Err(DecodeError::Truncated);
    }
    let key = entry.fields[0].kind;
    let quote = if key == Kind::String { "" } else { "\"" };
    out.item()?;
    out.raw(quote)?;
    single(layout, key, part(1), out)?;
    out.raw(quote)?;
    out.raw(":")?;
    single(layout, entry.fields[1].kind, part(2), out)
}

/// Merges all occurrences of a message field into one message, as Protobuf requires.
fn merged<'a>(values: &[Wire<'a>]) -> Result<Fields<'a>, DecodeError> {
    let mut fields = Fields::default();
    for value in values {
        let Wire::Bytes(bytes, is_whole) = value else { return Err(DecodeError::Mismatch("a number is no message")) };
        fields.read(bytes, *is_whole)?;
    }
    Ok(fields)
}

/// Writes a field that is not repeated. The last occurrence wins. If there is none, the default of the field's type is
/// written.
fn single(layout: &Layout, kind: Kind, values: &[Wire<'_>], out: &mut Output) -> Written {
    if let Kind::Message(index) = kind {
        return message(layout, Some(&layout.messages[index]), &merged(values)?, 0, out);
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
        Kind::Enum(index) => match layout.enums[index].names.get(&(number as i32)) {
            Some(name) => out.string(name),
            None => out.plain(number as i32),
        },
        Kind::String => out.utf8(bytes, is_whole),
        Kind::Bytes | Kind::Message(_) => out.characters(STANDARD.encode(bytes).chars(), is_whole),
    }
}

fn unknown_field(layout: &Layout, values: &[Wire<'_>], guesses: usize, out: &mut Output) -> Written {
    if let [value] = values {
        return unknown(layout, *value, guesses, out);
    }
    out.open("[")?;
    for value in values {
        out.item()?;
        unknown(layout, *value, guesses, out)?;
    }
    out.close("]")
}

/// Writes a value of an unknown field. A fixed-width value may be an integer or a float, so its bits are written in
/// hexadecimal. Bytes may be text, a message or neither. A guess is made only if the encoder would turn it back into the
/// same bytes.
fn unknown(layout: &Layout, value: Wire<'_>, guesses: usize, out: &mut Output) -> Written {
    let (bytes, is_whole) = match value {
        Wire::Varint(number) => return out.plain(number),
        Wire::Fixed32(bits) => return out.string(&format!("{bits:#010x}")),
        Wire::Fixed64(bits) => return out.string(&format!("{bits:#018x}")),
        Wire::Bytes(bytes, is_whole) => (bytes, is_whole),
    };
    match utf8(bytes, is_whole) {
        Some(text) if is_whole && fixed_width(text).is_some() => {
            out.open("{")?;
            out.key("text")?;
            out.string(text)?;
            return out.close("}");
        }
        Some(text) if is_printable(text) => return out.utf8(bytes, is_whole),
        _ => {}
    }
    match merged(&[value]) {
        Ok(fields) if guesses < MAX_GUESSED_DEPTH && (!is_whole || fields.encoded() == bytes) => {
            message(layout, None, &fields, guesses + 1, out)
        }
        _ => single(layout, Kind::Bytes, &[value], out),
    }
}

/// Returns the wire type and the bytes of an unknown field, if the text shows the bits of a fixed-width value.
pub fn fixed_width(text: &str) -> Option<(WireType, Vec<u8>)> {
    let hex = text.strip_prefix("0x")?;
    let bits = u64::from_str_radix(hex, 16).ok()?;
    match hex.len() {
        8 => Some((WireType::ThirtyTwoBit, (bits as u32).to_le_bytes().to_vec())),
        16 => Some((WireType::SixtyFourBit, bits.to_le_bytes().to_vec())),
        _ => None,
    }
}
