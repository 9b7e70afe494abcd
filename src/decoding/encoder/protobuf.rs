//! Writes JSON as a Protobuf message. As in generated code, fields are in the order of their numbers, and implicit
//! defaults are left out, so a key goes to the same partition as an application's.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use chrono::{DateTime, Utc};
use prost_reflect::prost::Message as _;
use prost_reflect::prost::encoding::{MAX_TAG, WireType, encode_key, encode_varint};
use prost_reflect::prost_types::Timestamp;
use prost_reflect::{Cardinality, FieldDescriptor, Kind, MessageDescriptor};

use super::tree::Json;
use super::{EncodeError, Encoded, write_zigzag};

pub fn write_indexes(indexes: &[usize], out: &mut Vec<u8>) {
    let indexes = if indexes == [0] { &[] } else { indexes };
    write_zigzag(indexes.len() as i64, out);
    indexes.iter().for_each(|index| write_zigzag(*index as i64, out));
}

/// Writes a message. Without a descriptor, all its fields are given by number.
pub fn write(descriptor: Option<&MessageDescriptor>, json: &Json<'_>, out: &mut Vec<u8>) -> Encoded {
    let message_name = descriptor.map_or("the message", MessageDescriptor::full_name);
    if let ("google.protobuf.Timestamp", Json::String(text)) = (message_name, json) {
        let time: DateTime<Utc> = text.parse().map_err(|_| json.is_not("a time such as \"2026-01-31T12:00:00Z\""))?;
        out.extend(
            Timestamp { seconds: time.timestamp(), nanos: time.timestamp_subsec_nanos() as i32 }.encode_to_vec(),
        );
        return Ok(());
    }
    let (mut fields, mut oneofs) = (BTreeMap::new(), BTreeMap::new());
    for (name, value) in json.object()? {
        let refused = |reason: &str| Err(EncodeError::new(reason).within(name));
        let number = name.parse().ok().filter(|number| (1..=MAX_TAG).contains(number));
        let field = descriptor.and_then(|message| match number {
            Some(number) => message.get_field(number),
            None => message.get_field_by_name(name).or_else(|| message.get_field_by_json_name(name)),
        });
        let number = match field.as_ref().map(FieldDescriptor::number).or(number) {
            Some(_) if matches!(value, Json::Null) => continue,
            Some(number) => number,
            // It stands in for the types that are built into a registry.
            None if message_name == "google.protobuf.Empty" => {
                return refused("the names in this type are not known: give the field's number");
            }
            None => return refused(&format!("{message_name} has no such field")),
        };
        if let Some(oneof) = field.as_ref().and_then(FieldDescriptor::containing_oneof)
            && let Some(other) = oneofs.insert(oneof.name().to_owned(), name)
        {
            return refused(&format!("the oneof {} already has {other}", oneof.name()));
        }
        if fields.insert(number, (name, field, value)).is_some() {
            return refused("it is given twice");
        }
    }
    for field in descriptor.iter().flat_map(|message| message.fields()) {
        if field.cardinality() == Cardinality::Required && !fields.contains_key(&field.number()) {
            return Err(EncodeError::new("it is required").within(field.name()));
        }
    }
    for (number, (name, field, value)) in fields {
        let written = match field {
            Some(field) => known_field(&field, value, out),
            None => unknown_field(number, value, out),
        };
        written.map_err(|error| error.within(name))?;
    }
    Ok(())
}

fn known_field(field: &FieldDescriptor, json: &Json<'_>, out: &mut Vec<u8>) -> Encoded {
    let kind = field.kind();
    if let (true, Kind::Message(entry)) = (field.is_map(), &kind) {
        for (key, value) in json.object()? {
            write_field(field, &map_entry(entry, key, value).map_err(|error| error.within(key))?, out);
        }
    } else if field.is_list() {
        let mut packed = Vec::new();
        for (index, item) in json.array()?.iter().enumerate() {
            let bytes = content(&kind, item).map_err(|error| error.within(index))?;
            if field.is_packed() { packed.extend(bytes) } else { write_field(field, &bytes, out) }
        }
        if !packed.is_empty() {
            write_tagged(field.number(), WireType::LengthDelimited, &packed, out);
        }
    } else {
        let bytes = content(&kind, json)?;
        let is_default = match kind.wire_type() {
            WireType::LengthDelimited => bytes.is_empty(),
            _ => bytes.iter().all(|byte| *byte == 0),
        };
        if field.supports_presence() || !is_default {
            write_field(field, &bytes, out);
        }
    }
    Ok(())
}

fn map_entry(entry: &MessageDescriptor, key: &str, value: &Json<'_>) -> Encoded<Vec<u8>> {
    let key = match (entry.map_entry_key_field().kind(), key.parse()) {
        (Kind::Bool, Ok(key)) => Json::Bool(key),
        _ => Json::String(key.to_owned()),
    };
    let mut out = Vec::new();
    for (field, json) in [(entry.map_entry_key_field(), &key), (entry.map_entry_value_field(), value)] {
        write_field(&field, &content(&field.kind(), json)?, &mut out);
    }
    Ok(out)
}

/// Returns one value, without its tag and its length.
fn content(kind: &Kind, json: &Json<'_>) -> Encoded<Vec<u8>> {
    // Protobuf's own JSON has long integers in quotes.
    let number = if let Json::String(digits) = json
        && digits.parse::<i128>().is_ok()
    {
        &Json::Number(digits)
    } else {
        json
    };
    let mut out = Vec::new();
    match kind {
        Kind::Message(descriptor) => write(Some(descriptor), json, &mut out)?,
        Kind::Double => out.extend(json.float::<f64>()?.to_le_bytes()),
        Kind::Float => out.extend(json.float::<f32>()?.to_le_bytes()),
        Kind::Enum(descriptor) if !matches!(json, Json::Number(_)) => {
            let Some(value) = descriptor.get_value_by_name(json.string()?) else {
                let names = Vec::from_iter(descriptor.values().map(|value| value.name().to_owned()));
                return Err(json.is_not(&format!("one of {}", names.join(", "))));
            };
            encode_varint(value.number() as u64, &mut out);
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
        Kind::Bytes => out = STANDARD.decode(json.string()?).map_err(|_| json.is_not("base64"))?,
    }
    Ok(out)
}

/// Writes a field that the schema lacks, from the form in which it is shown.
fn unknown_field(number: u32, json: &Json<'_>, out: &mut Vec<u8>) -> Encoded {
    let typed = |kind: Kind, json: &Json<'_>| content(&kind, json).map(|bytes| (kind.wire_type(), bytes));
    let (wire_type, bytes) = match json {
        Json::Array(items) => return items.iter().try_for_each(|item| unknown_field(number, item, out)),
        Json::Object(members) => match members.first().filter(|_| members.len() == 1) {
            Some((form, value)) if form == "text" => typed(Kind::String, value)?,
            Some((form, value)) if form == "base64" => typed(Kind::Bytes, value)?,
            _ => {
                let mut inner = Vec::new();
                write(None, json, &mut inner)?;
                (WireType::LengthDelimited, inner)
            }
        },
        Json::String(text) => match text.strip_prefix("0x").map(|hex| (hex.len(), u64::from_str_radix(hex, 16))) {
            Some((8, Ok(bits))) => (WireType::ThirtyTwoBit, (bits as u32).to_le_bytes().to_vec()),
            Some((16, Ok(bits))) => (WireType::SixtyFourBit, bits.to_le_bytes().to_vec()),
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

fn write_field(field: &FieldDescriptor, content: &[u8], out: &mut Vec<u8>) {
    let wire_type = if field.is_group() { WireType::StartGroup } else { field.kind().wire_type() };
    write_tagged(field.number(), wire_type, content, out);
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
