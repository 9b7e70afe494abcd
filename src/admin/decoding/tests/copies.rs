//! Decoding a value and encoding it again keeps the value and its type.

use std::sync::Arc;

use prost_reflect::prost::encoding::{WireType, encode_key, encode_varint};
use seed::Dice;
use serde_json::{Value, json};

use crate::{Decoded, Decoder, Detail, Encoder, MAX_DECODED_BYTES, Schema, Types};

const PREFIX: [u8; 5] = [0, 0, 0, 0, 1];
const AVRO_DEPTH: usize = 3;

fn decode(format: &str, schema: &str, value: &[u8]) -> Decoded {
    let parsed = |_| Schema::parse(format, schema, &[]).map(Arc::new);
    Decoder::Auto.decode(value.into(), MAX_DECODED_BYTES, Detail::Branches, parsed).unwrap().unwrap()
}

/// Checks a copy with the stored bytes at hand, and one from the JSON alone.
fn assert_copied(seed: u64, format: &str, schema: &str, payload: &[u8]) {
    let value = [&PREFIX[..], payload].concat();
    let (decoded, encoder) = (decode(format, schema, &value), Encoder::new(1, format, schema, &[], None).unwrap());
    for stored in [Some((&value).into()), None] {
        assert_eq!(encoder.encode_copy(&decoded, stored).as_ref(), Ok(&value), "seed {seed}: {schema} {decoded:?}");
    }
}

fn zigzag(number: i64) -> Vec<u8> {
    varint(((number << 1) ^ (number >> 63)) as u64)
}

fn varint(number: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_varint(number, &mut bytes);
    bytes
}

fn number(dice: &mut Dice) -> i64 {
    dice.next_u64() as i64 >> dice.below(64)
}

fn text(dice: &mut Dice) -> &'static str {
    ["", "A", "NaN", "7", "é/~\n\"", "2026-01-31"][dice.index(6)]
}

fn sized(bytes: &[u8]) -> Vec<u8> {
    [&zigzag(bytes.len() as i64)[..], bytes].concat()
}

/// Returns an Avro type that is no union, its name in a union, and a value. Names are few, so that types look alike.
fn avro_branch(dice: &mut Dice, names: &mut usize, depth: usize) -> (Value, String, Vec<u8>) {
    *names += 1;
    let name = format!("shop.T{names}");
    let plain = |kind: &str, bytes| (json!(kind), kind.to_owned(), bytes);
    let logical = |kind: &str, meaning: &str, bytes| {
        (json!({"type": kind, "logicalType": meaning, "precision": 30, "scale": 2}), kind.to_owned(), bytes)
    };
    match dice.below(if depth == 0 { 14 } else { 22 }) {
        0 => plain("null", Vec::new()),
        1 => plain("boolean", vec![dice.below(2) as u8]),
        2 => plain("int", zigzag((number(dice) as i32).into())),
        3 => plain("long", zigzag(number(dice))),
        4 => plain("float", (number(dice) as f32 / 7.0).to_le_bytes().into()),
        5 => plain("double", (number(dice) as f64 / 7.0).to_le_bytes().into()),
        6 => plain("string", sized(text(dice).as_bytes())),
        7 => plain("bytes", sized(&dice.bytes(2))),
        8 => logical("int", ["date", "time-millis"][dice.index(2)], zigzag((number(dice) as i32).into())),
        9 => {
            let meanings = ["time-micros", "timestamp-millis", "timestamp-nanos", "local-timestamp-micros"];
            logical("long", meanings[dice.index(4)], zigzag(number(dice)))
        }
        10 => logical("bytes", "decimal", sized(&num_bigint::BigInt::from(number(dice)).to_signed_bytes_be())),
        11 => logical("string", "uuid", sized(b"ABCDEF00-0000-0000-0000-000000000000")),
        12 => (json!({"type": "enum", "name": name, "symbols": ["A", "NaN"]}), name, zigzag(dice.below(2) as i64)),
        13 => (json!({"type": "fixed", "name": name, "size": 2}), name, dice.bytes(2)),
        14 | 15 => {
            let (items, item) = avro(dice, names, depth - 1);
            (json!({"type": "array", "items": items}), "array".into(), [&[4][..], &item, &item, &[0]].concat())
        }
        16 | 17 => {
            let (values, value) = avro(dice, names, depth - 1);
            let bytes = [vec![2], sized(text(dice).as_bytes()), value, vec![0]].concat();
            (json!({"type": "map", "values": values}), "map".into(), bytes)
        }
        _ => {
            let (mut fields, mut bytes) = (Vec::new(), Vec::new());
            for field in &["A", "B"][..dice.index(3)] {
                let (of, value) = avro(dice, names, depth - 1);
                fields.push(json!({"name": field, "type": of}));
                bytes.extend(value);
            }
            (json!({"type": "record", "name": name, "fields": fields}), name, bytes)
        }
    }
}

fn avro(dice: &mut Dice, names: &mut usize, depth: usize) -> (Value, Vec<u8>) {
    let mut branches: Vec<(Value, String, Vec<u8>)> = Vec::new();
    for _ in 0..1 + dice.below(5) {
        let branch = avro_branch(dice, names, depth);
        if branches.iter().all(|(_, name, _)| *name != branch.1) {
            branches.push(branch);
        }
    }
    // Keep a union around lone bytes, which would have no length as a whole schema.
    if let [(of, name, bytes)] = &branches[..]
        && (name != "bytes" || depth < AVRO_DEPTH)
    {
        return (of.clone(), bytes.clone());
    }
    let index = dice.index(branches.len());
    let bytes = [&zigzag(index as i64)[..], &branches[index].2].concat();
    (branches.into_iter().map(|(of, ..)| of).collect(), bytes)
}

#[test]
fn generated_avro_is_copied() {
    for seed in seed::series(1_000) {
        let (schema, payload) = avro(&mut Dice::new(seed), &mut 0, AVRO_DEPTH);
        assert_copied(seed, "AVRO", &schema.to_string(), &payload);
    }
}

/// Returns the type of a Protobuf field, and a value of it that is not the default.
fn protobuf_scalar(dice: &mut Dice) -> (&'static str, WireType, Vec<u8>) {
    let odd = number(dice) | 1;
    match dice.below(11) {
        0 => ("int32", WireType::Varint, varint(odd as i32 as u64)),
        1 => (["int64", "uint64", "sint64"][dice.index(3)], WireType::Varint, varint(odd as u64)),
        2 => (["uint32", "sint32"][dice.index(2)], WireType::Varint, varint((odd as u32).into())),
        3 => (["fixed32", "sfixed32"][dice.index(2)], WireType::ThirtyTwoBit, (odd as u32).to_le_bytes().into()),
        4 => (["fixed64", "sfixed64"][dice.index(2)], WireType::SixtyFourBit, odd.to_le_bytes().into()),
        5 => ("float", WireType::ThirtyTwoBit, (odd as f32 / 7.0).to_le_bytes().into()),
        6 => ("double", WireType::SixtyFourBit, (odd as f64 / 7.0).to_le_bytes().into()),
        7 => ("E", WireType::Varint, varint(1 + dice.below(2))),
        8 => ("bytes", WireType::LengthDelimited, dice.bytes(4)),
        9 => ("google.protobuf.Timestamp", WireType::LengthDelimited, [vec![8], varint(odd as u64)].concat()),
        _ => ("string", WireType::LengthDelimited, format!("{}1", text(dice)).into()),
    }
}

fn tagged(number: u32, wire_type: WireType, content: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_key(number, wire_type, &mut bytes);
    if wire_type == WireType::LengthDelimited {
        encode_varint(content.len() as u64, &mut bytes);
    }
    [&bytes[..], content].concat()
}

/// Returns the body of a message, and a value.
fn protobuf(dice: &mut Dice, depth: usize) -> (String, Vec<u8>) {
    let (mut body, mut bytes) = (String::new(), Vec::new());
    for number in 1..1 + dice.below(5) as u32 {
        let (mut of, mut wire_type, mut content) = protobuf_scalar(dice);
        let inner = format!("In{number}");
        if depth > 0 && dice.below(3) == 0 {
            let definition;
            (definition, content) = protobuf(dice, depth - 1);
            body += &format!("message {inner} {{ {definition} }}");
            (of, wire_type) = (&inner, WireType::LengthDelimited);
        }
        let (field, once) = (format!("f_{number} = {number};"), tagged(number, wire_type, &content));
        let (statement, value) = match dice.below(5) {
            0 if wire_type == WireType::LengthDelimited => (format!("repeated {of} {field}"), once.repeat(2)),
            0 => (format!("repeated {of} {field}"), tagged(number, WireType::LengthDelimited, &content.repeat(2))),
            1 => {
                let entry = [vec![8, dice.below(2) as u8], tagged(2, wire_type, &content)].concat();
                let key = ["bool", "sint32"][dice.index(2)];
                (format!("map<{key}, {of}> {field}"), tagged(number, WireType::LengthDelimited, &entry))
            }
            2 => (format!("oneof o{number} {{ {of} {field} }}"), once),
            3 => (format!("optional {of} {field}"), Vec::new()),
            _ => (format!("{of} {field}"), once),
        };
        body += &statement;
        bytes.extend(value);
    }
    (body, bytes)
}

#[test]
fn generated_protobuf_is_copied() {
    for seed in seed::series(500) {
        let dice = &mut Dice::new(seed);
        let (body, bytes) = protobuf(dice, 2);
        let schema = format!(
            "syntax = 'proto3'; import 'google/protobuf/timestamp.proto'; enum E {{ A = 0; B = 1; }}
            message Payment {{ {body} }} message Refund {{ message Payment {{ {body} }} {body} }}"
        );
        let indexes: &[u8] = [&[0][..], &[2, 2], &[4, 2, 0]][dice.index(3)];
        assert_copied(seed, "PROTOBUF", &schema, &[indexes, &bytes].concat());
    }
}

/// Returns a JSON Schema, and a value.
fn json_schema(dice: &mut Dice, depth: usize) -> (Value, String) {
    match dice.below(if depth == 0 { 3 } else { 6 }) {
        0 => (json!({"type": "number"}), format!("{}{}", number(dice), ["", ".50", "e-2"][dice.index(3)])),
        1 => (json!({"type": "string"}), json!(text(dice)).to_string()),
        2 => (json!({"type": ["null", "boolean"]}), ["null", "true"][dice.index(2)].to_owned()),
        3 => {
            let (items, item) = json_schema(dice, depth - 1);
            (json!({"type": "array", "items": items}), format!("[{item},{item}]"))
        }
        _ => {
            let [(z, first), (a, second)] = [(); 2].map(|()| json_schema(dice, depth - 1));
            (json!({"properties": {"z": z, "a": a}, "required": ["a"]}), format!(r#"{{"z":{first},"a":{second}}}"#))
        }
    }
}

#[test]
fn generated_json_is_copied() {
    for seed in seed::series(200) {
        let (schema, value) = json_schema(&mut Dice::new(seed), 3);
        assert_copied(seed, "JSON", &schema.to_string(), value.as_bytes());
    }
}

#[test]
fn a_copy_keeps_its_type_in_another_schema_or_is_refused() {
    let record = |name: &str| json!({"type": "record", "name": name, "fields": [{"name": "n", "type": "int"}]});
    let union = |names: [&str; 2]| json!(names.map(record)).to_string();
    let file = |names: [&str; 2]| names.map(|name| format!("message {name} {{ optional int32 n = 1; }}")).concat();
    for (format, payload) in [("AVRO", &[2, 2][..]), ("PROTOBUF", &[2, 2, 8, 1])] {
        let schema = |names| if format == "AVRO" { union(names) } else { file(names) };
        let value = [&PREFIX[..], payload].concat();
        let refund = decode(format, &schema(["Payment", "Refund"]), &value);
        let copy = |decoded: &Decoded, names| {
            Encoder::new(1, format, &schema(names), &[], None).unwrap().encode_copy(decoded, Some((&value).into()))
        };
        let swapped = ["Refund", "Payment"];
        assert_eq!(decode(format, &schema(swapped), &copy(&refund, swapped).unwrap()), refund);
        assert!(copy(&refund, ["Payment", "Fee"]).is_err(), "{format}");
        assert!(copy(&Decoded { types: Types::default(), ..refund }, swapped).is_err(), "{format}");
    }
}

#[test]
fn a_nested_message_is_found_in_another_package_but_not_in_another_message() {
    let file = |package: &str, outer: &str| {
        format!(
            "package {package}; message {outer} {{ message Detail {{ optional int32 n = 1; }} }} message Other {{}}"
        )
    };
    let value = [&PREFIX[..], &[4, 0, 0, 8, 1]].concat();
    let detail = decode("PROTOBUF", &file("shop", "Refund"), &value);
    let copy = |schema: String| Encoder::new(1, "PROTOBUF", &schema, &[], None).unwrap().encode_copy(&detail, None);
    assert_eq!(copy(file("store.v2", "Refund")).unwrap(), value);
    assert!(copy(file("shop", "Payment")).is_err());
}

#[test]
fn a_copy_that_is_not_edited_keeps_what_json_does_not_show() {
    // The unknown fields are not in the order of their numbers.
    let (schema, value) = ("message M {}", [&PREFIX[..], b"\0\x10\x01\x08\x01"].concat());
    let encoder = Encoder::new(1, "PROTOBUF", schema, &[], None).unwrap();
    assert_eq!(encoder.encode_copy(&decode("PROTOBUF", schema, &value), Some((&value).into())).as_ref(), Ok(&value));
}

#[test]
fn a_rounded_number_is_refused_and_an_edited_one_is_written() {
    let avro = |more: &str| {
        format!(r#"{{"type": "record", "name": "R", "fields": [{{"name": "id", "type": "long"}}{more}]}}"#)
    };
    let protobuf = |kind: &str| format!("syntax = 'proto3'; message R {{ {kind} id = 1; }}");
    let cases = [
        ("AVRO", avro(""), avro("")),
        // The target's schema cannot read the stored bytes.
        ("AVRO", avro(""), avro(r#", {"name": "n", "type": "int", "default": 0}"#)),
        ("PROTOBUF", protobuf("int64"), protobuf("int64")),
        ("PROTOBUF", protobuf("sfixed64"), protobuf("int64")),
        ("JSON", "{}".to_owned(), "{}".to_owned()),
    ];
    for (format, source, target) in cases {
        let [source_encoder, encoder] = [&source, &target].map(|it| Encoder::new(1, format, it, &[], None).unwrap());
        let stored = source_encoder.encode(br#"{"id":-1790000000000000001}"#).unwrap();
        let copy = |id: &str| {
            let edited = Decoded { text: format!(r#"{{"id":{id}}}"#), ..decode(format, &source, &stored) };
            encoder.encode_copy(&edited, Some((&stored).into()))
        };
        for rounded in ["-1790000000000000000", "-1.79e+18"] {
            let error = copy(rounded).unwrap_err().to_string();
            assert!(error.contains("the stored number -1790000000000000001, rounded"), "{target}: {error}");
        }
        for id in ["-1790000000000000001", "-1790000000000001000", "7"] {
            assert!(decode(format, &target, &copy(id).unwrap()).text.contains(id), "{target}: {id}");
        }
    }
}

#[test]
fn rounding_is_found_wherever_a_number_has_moved() {
    let original = r#"{"ids":[1790000000000000000,1790000000000000001],"total":19.90,"rate":0.12345678901234567891}"#;
    let is_refused = |copy: &str| crate::check_not_rounded(original, copy).is_err();
    assert!(is_refused("[1790000000000000000,1790000000000000000]"));
    assert!(is_refused(r#"{"renamed":0.12345678901234568}"#));
    assert!(!is_refused(r#"{"ids":[1790000000000000000],"total":19.9}"#));
}

#[test]
fn values_are_the_same_apart_from_rounding_and_order() {
    let decoded = |name: &str, text: &str| {
        let types = Types { name: Some(name.to_owned()), ..Types::default() };
        Decoded { text: text.to_owned(), types, ..Decoded::default() }
    };
    let original = decoded("Order", r#"{"id":1790000000000000001,"to":["é",1.0]}"#);
    assert!(original.is_same_as(&decoded("Order", r#"{"to":["\u00e9",1],"id":1.79e+18}"#)));
    assert!(!original.is_same_as(&decoded("Refund", &original.text)));
    for other in [r#"{"id":1.79e+18}"#, r#"{"id":1.79e+18,"to":["é"]}"#, r#"{"id":1.8e+18,"to":["é",1]}"#] {
        assert!(!original.is_same_as(&decoded("Order", other)), "{other}");
    }
}
