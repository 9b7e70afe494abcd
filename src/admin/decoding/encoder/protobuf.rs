//! Writes JSON as a Protobuf message. As in generated code, fields are written in the order of their numbers, and
//! implicit defaults are left out. So a key gets the same bytes, and the same partition, as when an application writes
//! it.

mod messages;
mod well_known;

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use prost_reflect::prost::encoding::{MAX_TAG, WireType, encode_key, encode_varint};
use schemas::Json;
use schemas::protobuf_layout::{Field, Kind, Layout, Message, Shape};

use super::tree::Expect as _;
use super::{EncodeError, Encoded, Origin, write_zigzag};
use crate::protobuf::fixed_width;
pub use messages::Messages;

/// What all parts of a value are encoded with.
#[derive(Clone, Copy)]
struct Context<'a> {
    layout: &'a Layout,
    origin: Origin,
}

fn message(context: Context<'_>, of: &Message, json: &Json, out: &mut Vec<u8>) -> Encoded {
    match well_known::encode(context, of, json)? {
        Some(bytes) => out.extend(bytes),
        None => fields(context, Some(of), json.object()?.iter(), out)?,
    }
    Ok(())
}

/// Writes the members of an object as fields. If the message type is unknown (`of` is `None`), all member names must be
/// field numbers.
fn fields<'j>(
    context: Context<'_>,
    of: Option<&Message>,
    members: impl Iterator<Item = (&'j String, &'j Json)>,
    out: &mut Vec<u8>,
) -> Encoded {
    let (mut fields, mut oneofs) = (BTreeMap::new(), BTreeMap::new());
    for (name, value) in members {
        let refused = |reason: &str| Err(EncodeError::new(reason).within(name));
        let number = name.parse().ok().filter(|number| (1..=MAX_TAG).contains(number));
        // The decoder shows a field by number if it does not know the type, and then guesses what the bytes are. Read as
        // the schema's type, that guess could be another value: "abcd" would be taken for base64, for example.
        if let (Some(message), Some(number)) = (of, number)
            && let Some(field) = message.field(number)
        {
            return refused(&format!("{} has this field, so give it by its name, {}", message.name, field.name));
        }
        let field = of.and_then(|message| message.field_named(name));
        let Some(number) = field.map(|field| field.number).or(number) else {
            return refused(&format!("{} has no such field", of.map_or("the message", |message| &message.name)));
        };
        if matches!(value, Json::Null) && !field.is_some_and(|field| well_known::takes_null(context.layout, field)) {
            continue;
        }
        if let (Some(message), Some(oneof)) = (of, field.and_then(|field| field.oneof))
            && let Some(other) = oneofs.insert(oneof, name)
        {
            return refused(&format!("the oneof {} already has {other}", message.oneofs[oneof]));
        }
        if fields.insert(number, (name, field, value)).is_some() {
            return refused("it is given twice");
        }
    }
    for field in of.iter().flat_map(|message| &message.fields) {
        if field.shape == Shape::Required && !fields.contains_key(&field.number) {
            return Err(EncodeError::new("it is required").within(&field.name));
        }
    }
    for (number, (name, field, value)) in fields {
        let written = match field {
            Some(field) => known_field(context, field, value, out),
            None => unknown_field(context, number, value, out),
        };
        written.map_err(|error| error.within(name))?;
    }
    Ok(())
}

fn known_field(context: Context<'_>, field: &Field, json: &Json, out: &mut Vec<u8>) -> Encoded {
    let kind = field.kind;
    if let (Shape::Map, Kind::Message(entry)) = (field.shape, kind) {
        for (key, value) in json.object()? {
            let bytes =
                map_entry(context, &context.layout.messages[entry], key, value).map_err(|error| error.within(key))?;
            write_field(field, &bytes, out);
        }
    } else if matches!(field.shape, Shape::List | Shape::Packed) {
        let mut packed = Vec::new();
        for (index, item) in json.array()?.iter().enumerate() {
            let bytes = content(context, kind, item).map_err(|error| error.within(index))?;
            if field.shape == Shape::Packed { packed.extend(bytes) } else { write_field(field, &bytes, out) }
        }
        if !packed.is_empty() {
            write_tagged(field.number, WireType::LengthDelimited, &packed, out);
        }
    } else {
        let bytes = content(context, kind, json)?;
        let is_default = match kind.wire_type() {
            WireType::LengthDelimited => bytes.is_empty(),
            _ => bytes.iter().all(|byte| *byte == 0),
        };
        if field.shape != Shape::Implicit || !is_default {
            write_field(field, &bytes, out);
        }
    }
    Ok(())
}

fn map_entry(context: Context<'_>, entry: &Message, key: &str, value: &Json) -> Encoded<Vec<u8>> {
    let key = match (entry.fields[0].kind, key.parse()) {
        (Kind::Bool, Ok(key)) => Json::Bool(key),
        _ => Json::String(key.to_owned()),
    };
    let mut out = Vec::new();
    for (field, json) in entry.fields.iter().zip([&key, value]) {
        write_field(field, &content(context, field.kind, json)?, &mut out);
    }
    Ok(out)
}

/// Returns one value, without its tag and its length.
fn content(context: Context<'_>, kind: Kind, json: &Json) -> Encoded<Vec<u8>> {
    // Protobuf's own JSON may have numbers in quotes.
    let number = if let Json::String(digits) = json
        && digits.parse::<f64>().is_ok_and(f64::is_finite)
    {
        &Json::Number(digits.clone())
    } else {
        json
    };
    let mut out = Vec::new();
    match kind {
        Kind::Message(index) => message(context, &context.layout.messages[index], json, &mut out)?,
        Kind::Double => out.extend(number.float::<f64>()?.to_le_bytes()),
        Kind::Float => out.extend(number.float::<f32>()?.to_le_bytes()),
        Kind::Enum(_) if matches!(json, Json::Null) && well_known::has_null(context.layout, kind) => out.push(0),
        Kind::Enum(index) if !matches!(json, Json::Number(_)) => {
            let values = &context.layout.enums[index];
            let Some(number) = values.numbers.get(json.string()?) else {
                let names = Vec::from_iter(values.names.values().take(100).map(String::as_str));
                return Err(json.is_not(&format!("one of {}", names.join(", "))));
            };
            encode_varint(*number as u64, &mut out);
        }
        Kind::Int32 | Kind::Enum(_) => encode_varint(number.integer::<i32>()? as u64, &mut out),
        Kind::Int64 => encode_varint(number.integer::<i64>()? as u64, &mut out),
        Kind::Uint32 => encode_varint(number.integer::<u32>()?.into(), &mut out),
        Kind::Uint64 => encode_varint(number.integer()?, &mut out),
        Kind::Sint32 => write_zigzag(number.integer::<i32>()?.into(), &mut out),
        Kind::Sint64 => write_zigzag(number.integer()?, &mut out),
        Kind::Fixed32 => out.extend(number.integer::<u32>()?.to_le_bytes()),
        Kind::Fixed64 => out.extend(number.integer::<u64>()?.to_le_bytes()),
        Kind::Sfixed32 => out.extend(number.integer::<i32>()?.to_le_bytes()),
        Kind::Sfixed64 => out.extend(number.integer::<i64>()?.to_le_bytes()),
        Kind::Bool => out.push(json.boolean()?.into()),
        Kind::String => out.extend(json.string()?.as_bytes()),
        Kind::Bytes => {
            // Protobuf's standard JSON also allows the URL-safe alphabet of base64, and needs no padding.
            let standard = json.string()?.trim_end_matches('=').replace('-', "+").replace('_', "/");
            out = STANDARD_NO_PAD.decode(standard).map_err(|_| json.is_not("base64"))?;
        }
    }
    Ok(out)
}

/// Writes a field that the schema lacks, from the form in which the decoder shows such fields.
fn unknown_field(context: Context<'_>, number: u32, json: &Json, out: &mut Vec<u8>) -> Encoded {
    let typed = |kind: Kind, json: &Json| content(context, kind, json).map(|bytes| (kind.wire_type(), bytes));
    let (wire_type, bytes) = match json {
        Json::Array(items) => return items.iter().try_for_each(|item| unknown_field(context, number, item, out)),
        Json::Object(members) => match members.first().filter(|_| members.len() == 1) {
            Some((form, value)) if form == "text" => typed(Kind::String, value)?,
            Some((form, value)) if form == "base64" => typed(Kind::Bytes, value)?,
            _ => {
                let mut inner = Vec::new();
                fields(context, None, members.iter(), &mut inner)?;
                (WireType::LengthDelimited, inner)
            }
        },
        Json::String(text) => match fixed_width(text) {
            Some(fixed) => fixed,
            _ if STANDARD.decode(text).is_ok_and(|bytes| crate::is_binary(&bytes)) => {
                return Err(EncodeError::new(r#"it may be text or bytes: write {"text": ...} or {"base64": ...}"#));
            }
            _ => typed(Kind::String, json)?,
        },
        _ => typed(Kind::Uint64, json).or_else(|_| typed(Kind::Int64, json))?,
    };
    write_tagged(number, wire_type, &bytes, out);
    Ok(())
}

fn write_field(field: &Field, content: &[u8], out: &mut Vec<u8>) {
    let wire_type = if field.is_group { WireType::StartGroup } else { field.kind.wire_type() };
    write_tagged(field.number, wire_type, content, out);
}

fn write_tagged(number: u32, wire_type: WireType, content: &[u8], out: &mut Vec<u8>) {
    encode_key(number, wire_type, out);
    if wire_type == WireType::LengthDelimited {
        encode_varint(content.len() as u64, out);
    }
    out.extend(content);
    if wire_type == WireType::StartGroup {
        encode_key(number, WireType::EndGroup, out);
    }
}
