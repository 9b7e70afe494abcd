//! Protobuf's [standard JSON](https://protobuf.dev/programming-guides/json/) for its well-known types.
//!
//! The decoder uses the standard JSON only for `Timestamp`. It shows the other well-known types field by field, like
//! any plain message, and the encoder accepts that form too. For `Struct` and `Value`, an object can be in both forms:
//! `{"bool_value": true}` is the decoder's form of `true`, and also the standard form of an object with one member. Such
//! an object is refused, unless it is known to come from the decoder.

use chrono::{DateTime, Utc};
use prost_reflect::prost::Message as _;
use prost_reflect::prost::encoding::WireType;
use prost_reflect::prost_types::{Duration, Timestamp};
use schemas::Json;
use schemas::protobuf_layout::{Field, Kind, Layout, Message, Shape};

use super::{Context, fields, known_field, message, write_tagged};
use crate::encoder::tree::Expect as _;
use crate::encoder::{EncodeError, Encoded, Origin};

const PACKAGE: &str = "google.protobuf.";
const WRAPPERS: [&str; 9] = [
    "DoubleValue",
    "FloatValue",
    "Int64Value",
    "UInt64Value",
    "Int32Value",
    "UInt32Value",
    "BoolValue",
    "StringValue",
    "BytesValue",
];
/// The other well-known types that have a special form in JSON.
const SPECIAL: [&str; 7] = ["Timestamp", "Duration", "FieldMask", "Struct", "ListValue", "Value", "Any"];

/// Returns the encoded message, or `None` if the JSON is not a standard form of a well-known type.
pub fn encode(context: Context<'_>, of: &Message, json: &Json) -> Encoded<Option<Vec<u8>>> {
    let Some(name) = of.name.strip_prefix(PACKAGE) else { return Ok(None) };
    Ok(Some(match (name, json) {
        ("Timestamp", Json::String(text)) => {
            let time: DateTime<Utc> =
                text.parse().map_err(|_| json.is_not("a time such as \"2026-01-31T12:00:00Z\""))?;
            Timestamp { seconds: time.timestamp(), nanos: time.timestamp_subsec_nanos() as i32 }.encode_to_vec()
        }
        ("Duration", Json::String(text)) => {
            duration(text).ok_or_else(|| json.is_not("a duration such as \"1.5s\""))?.encode_to_vec()
        }
        ("FieldMask", Json::String(paths)) => field_mask(paths),
        ("Struct", Json::Object(members)) if members.is_empty() => Vec::new(),
        ("Value", Json::Object(members)) if members.is_empty() => match context.origin {
            Origin::User => value(json)?,
            Origin::Decoder => {
                let reason =
                    r#"it may be a Value without a kind, or an empty object: write {"struct_value": {}} or null"#;
                return Err(EncodeError::new(reason));
            }
        },
        ("Struct", _) if is_plain_struct(json) => return as_plain(context.origin),
        ("Value", _) if is_plain_value(json) => return as_plain(context.origin),
        ("Struct", _) => structure(json)?,
        ("ListValue", Json::Array(_)) => list(json)?,
        ("Value", _) => value(json)?,
        ("Any", Json::Object(members)) if members.contains_key("@type") => any(context, json)?,
        (_, Json::Object(_)) => return Ok(None),
        _ => {
            let Some(field) = of.field(1).filter(|_| WRAPPERS.contains(&name)) else { return Ok(None) };
            let mut out = Vec::new();
            known_field(context, field, json, &mut out)?;
            out
        }
    }))
}

/// Decides on an object that is in both forms: it is a plain message if the decoder has written it.
fn as_plain(origin: Origin) -> Encoded<Option<Vec<u8>>> {
    match origin {
        Origin::Decoder => Ok(None),
        Origin::User => Err(EncodeError::new(
            "it may be Protobuf's standard JSON, or the form that `consume` prints: write standard JSON, or copy the \
             record with `consume --json` and `produce --from-json`",
        )),
    }
}

/// Returns true if a JSON null is a value of this field, rather than a sign that the field is absent.
pub fn takes_null(layout: &Layout, field: &Field) -> bool {
    matches!(field.shape, Shape::Optional | Shape::Required) && has_null(layout, field.kind)
}

/// Returns true for the two types that have null as a value.
pub fn has_null(layout: &Layout, kind: Kind) -> bool {
    match kind {
        Kind::Message(index) => layout.messages[index].name == "google.protobuf.Value",
        Kind::Enum(index) => layout.enums[index].name == "google.protobuf.NullValue",
        _ => false,
    }
}

fn duration(text: &str) -> Option<Duration> {
    let number = text.strip_suffix('s')?;
    let (sign, digits) = number.strip_prefix('-').map_or((1, number), |digits| (-1, digits));
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    if fraction.len() > 9 || !whole.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let nanos: i32 = format!("{fraction:0<9}").parse().ok()?;
    Some(Duration { seconds: i64::from(sign) * whole.parse::<i64>().ok()?, nanos: sign * nanos })
}

fn field_mask(paths: &str) -> Vec<u8> {
    let mut out = Vec::new();
    for path in paths.split(',').filter(|path| !path.is_empty()) {
        let mut snake_case = String::new();
        for letter in path.chars() {
            if letter.is_ascii_uppercase() {
                snake_case.push('_');
            }
            snake_case.push(letter.to_ascii_lowercase());
        }
        write_part(1, snake_case.as_bytes(), &mut out);
    }
    out
}

fn structure(json: &Json) -> Encoded<Vec<u8>> {
    let mut out = Vec::new();
    for (name, member) in json.object()? {
        let mut entry = Vec::new();
        write_part(1, name.as_bytes(), &mut entry);
        write_part(2, &value(member).map_err(|error| error.within(name))?, &mut entry);
        write_part(1, &entry, &mut out);
    }
    Ok(out)
}

fn list(json: &Json) -> Encoded<Vec<u8>> {
    let mut out = Vec::new();
    for (index, item) in json.array()?.iter().enumerate() {
        write_part(1, &value(item).map_err(|error| error.within(index))?, &mut out);
    }
    Ok(out)
}

fn value(json: &Json) -> Encoded<Vec<u8>> {
    let mut out = Vec::new();
    match json {
        Json::Null => write_tagged(1, WireType::Varint, &[0], &mut out),
        Json::Number(_) => write_tagged(2, WireType::SixtyFourBit, &json.float::<f64>()?.to_le_bytes(), &mut out),
        Json::String(text) => write_part(3, text.as_bytes(), &mut out),
        Json::Bool(flag) => write_tagged(4, WireType::Varint, &[u8::from(*flag)], &mut out),
        Json::Object(_) => write_part(5, &structure(json)?, &mut out),
        Json::Array(_) => write_part(6, &list(json)?, &mut out),
    }
    Ok(out)
}

fn any(context: Context<'_>, json: &Json) -> Encoded<Vec<u8>> {
    let members = json.object()?;
    let url = members["@type"].string()?;
    let name = url.rsplit('/').next().unwrap_or_default();
    let Some(of) = context.layout.messages.iter().find(|message| message.name == name && !message.is_map_entry) else {
        return Err(EncodeError::new(format!("neither the schema nor its imports have the message {name}")));
    };
    let has_own_form = name.strip_prefix(PACKAGE).is_some_and(|it| WRAPPERS.contains(&it) || SPECIAL.contains(&it));
    let mut packed = Vec::new();
    match members.get("value") {
        Some(value) if has_own_form && members.len() == 2 => message(context, of, value, &mut packed)?,
        _ => fields(context, Some(of), members.iter().filter(|(name, _)| *name != "@type"), &mut packed)?,
    }
    let mut out = Vec::new();
    write_part(1, url.as_bytes(), &mut out);
    if !packed.is_empty() {
        write_part(2, &packed, &mut out);
    }
    Ok(out)
}

fn write_part(number: u32, content: &[u8], out: &mut Vec<u8>) {
    write_tagged(number, WireType::LengthDelimited, content, out);
}

/// Returns true if the decoder could have written the JSON for a message that has at most one field set: it is an empty
/// object, or an object whose only member satisfies `fits`.
fn is_plain(json: &Json, fits: impl Fn(&str, &Json) -> bool) -> bool {
    let Json::Object(members) = json else { return false };
    members.len() <= 1 && members.iter().all(|(name, member)| fits(name, member))
}

fn is_plain_struct(json: &Json) -> bool {
    is_plain(json, |name, member| match (name, member) {
        ("fields", Json::Object(all)) => all.values().all(is_plain_value),
        _ => false,
    })
}

fn is_plain_list(json: &Json) -> bool {
    is_plain(json, |name, member| match (name, member) {
        ("values", Json::Array(all)) => all.iter().all(is_plain_value),
        _ => false,
    })
}

fn is_plain_value(json: &Json) -> bool {
    is_plain(json, |name, member| match name {
        "null_value" => matches!(member, Json::String(word) if word == "NULL_VALUE"),
        "number_value" => member.float::<f64>().is_ok(),
        "string_value" => matches!(member, Json::String(_)),
        "bool_value" => matches!(member, Json::Bool(_)),
        "struct_value" => is_plain_struct(member),
        "list_value" => is_plain_list(member),
        _ => false,
    })
}
