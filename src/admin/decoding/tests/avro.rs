use proptest::prelude::*;
use serde_json::{Value, json};

use super::{framed, references};
use crate::shown::{long, short};
use crate::{DecodeError, Encoder, SHORT_BYTES, Schema, SchemaError};

fn parse(schema: &Value) -> Result<Schema, SchemaError> {
    Schema::parse("AVRO", &schema.to_string(), &[])
}

fn decode(schema: &Value, bytes: &[u8]) -> Result<String, DecodeError> {
    parse(schema).unwrap().decode(bytes)
}

fn encode(schema: &Value, text: &str) -> Vec<u8> {
    Encoder::new(1, "AVRO", &schema.to_string(), &[], None).unwrap().encode(text.as_bytes()).unwrap().split_off(5)
}

fn number(number: i64) -> Vec<u8> {
    let mut bytes = Vec::new();
    prost_reflect::prost::encoding::encode_varint(((number << 1) ^ (number >> 63)) as u64, &mut bytes);
    bytes
}

fn record(name: &str, fields: &[(&str, Value)]) -> Value {
    let fields: Vec<Value> = fields.iter().map(|(name, kind)| json!({"name": name, "type": kind})).collect();
    json!({"type": "record", "name": name, "fields": fields})
}

fn order() -> Value {
    let fields = [
        ("id", json!("long")),
        ("note", json!(["null", "string"])),
        ("price", json!("double")),
        ("state", json!({"type": "enum", "name": "State", "symbols": ["NEW", "PAID"]})),
        ("before", json!({"type": "array", "items": "State"})),
        ("tags", json!({"type": "map", "values": "boolean"})),
        ("next", json!(["null", "shop.Order"])),
    ];
    record("shop.Order", &fields)
}

#[test]
fn fields_and_map_entries_keep_their_order() {
    let rest = |next: &[u8]| [&1.5f64.to_le_bytes()[..], &[2, 2, 0, 0, 4, 2, b'z', 1, 2, b'a', 0, 0], next].concat();
    let bytes = [&[0xd7, 0x04, 2, 4, b'o', b'k'][..], &rest(&[2, 3, 0]), &rest(&[0])].concat();
    let middle = r#""price":1.5,"state":"PAID","before":["NEW"],"tags":{"z":true,"a":false}"#;
    let expected = format!(r#"{{"id":-300,"note":"ok",{middle},"next":{{"id":-2,"note":null,{middle},"next":null}}}}"#);
    let schema = parse(&order()).unwrap();
    assert_eq!(schema.decode(&bytes).unwrap(), expected);
    assert_eq!(encode(&order(), &expected), bytes);
    for end in 0..bytes.len() {
        assert_eq!(schema.decode(&bytes[..end]), Err(DecodeError::Truncated), "cut at {end}");
    }
    assert!(schema.decode(&[&bytes[..], &[0]].concat()).is_err());
}

#[test]
fn logical_types_are_shown_as_what_they_mean() {
    let logical = |kind: &str, name: &str| json!({"type": kind, "logicalType": name});
    let decimal = |scale: u32| json!({"type": "bytes", "logicalType": "decimal", "precision": 400, "scale": scale});
    let fixed = |size: u32, name: &str| json!({"type": "fixed", "name": "F", "size": size, "logicalType": name, "precision": 4, "scale": 1});
    let cases = [
        (decimal(2), vec![4, 0x30, 0x39], "123.45"),
        (decimal(4), vec![2, 0xfb], "-0.0005"),
        (decimal(0), [&[32, 0x7f][..], &[0xff; 15]].concat(), "170141183460469231731687303715884105727"),
        (decimal(300), vec![2, 7], "7e-300"),
        (fixed(2, "decimal"), vec![0xff, 0x9c], "-10.0"),
        (logical("bytes", "big-decimal"), vec![8, 4, 0x30, 0x39, 6], "12.345"),
        (logical("int", "date"), number(19_675), r#""2023-11-14""#),
        (logical("int", "time-millis"), number(3_600_001), r#""01:00:00.001""#),
        (logical("long", "timestamp-millis"), number(1_700_000_000_123), r#""2023-11-14T22:13:20.123Z""#),
        (logical("long", "timestamp-micros"), number(-1), r#""1969-12-31T23:59:59.999999Z""#),
        (logical("long", "local-timestamp-nanos"), number(1), r#""1970-01-01T00:00:00.000000001""#),
        (logical("long", "timestamp-millis"), number(i64::MAX), "9223372036854775807"),
        (fixed(16, "uuid"), vec![0x11; 16], r#""11111111-1111-1111-1111-111111111111""#),
        (
            fixed(12, "duration"),
            [1u32, 2, 3].map(u32::to_le_bytes).concat(),
            r#"{"months":1,"days":2,"milliseconds":3}"#,
        ),
        (logical("long", "of-another-program"), number(5), "5"),
        (json!("double"), f64::NAN.to_le_bytes().to_vec(), r#""NaN""#),
        (json!("float"), 0.1f32.to_le_bytes().to_vec(), "0.1"),
        (json!("bytes"), vec![4, 0, 0xff], r#""\u0000ÿ""#),
    ];
    for (schema, bytes, expected) in cases {
        let schema = record("R", &[("a", schema)]);
        let expected = format!(r#"{{"a":{expected}}}"#);
        assert_eq!(decode(&schema, &bytes).as_ref(), Ok(&expected), "{schema}");
        assert_eq!(encode(&schema, &expected), bytes, "{schema}");
    }
}

#[test]
fn a_named_decimal_is_a_decimal_wherever_it_is_used() {
    let money =
        json!({"type": "fixed", "name": "Money", "size": 1, "logicalType": "decimal", "precision": 2, "scale": 1});
    let schema = record("R", &[("net", money), ("gross", json!("Money"))]);
    assert_eq!(decode(&schema, &[10, 12]).unwrap(), r#"{"net":1.0,"gross":1.2}"#);
}

#[test]
fn references_are_resolved() {
    let city = record("x.City", &[("name", json!("string"))]).to_string();
    let address = record("x.Address", &[("city", json!("City"))]).to_string();
    let references = references(&[("x.City", &city), ("x.Address", &address)]);
    let schema = Schema::parse("AVRO", r#"["null", "x.Address"]"#, &references).unwrap();
    assert_eq!(schema.decode(b"\x02\x08Oslo").unwrap(), r#"{"city":{"name":"Oslo"}}"#);
}

#[test]
fn the_start_of_a_long_value_is_decoded() {
    let schema = parse(&record("R", &[("a", json!("string"))])).unwrap();
    let (value, schemas) = framed(schema, &[number(5_000), vec![b'y'; 5_000]].concat());
    assert_eq!(short(&value[..SHORT_BYTES], &schemas).text, format!(r#"{{"a":"{}…"#, "y".repeat(394)));
    assert_eq!(long(&value, &schemas).text, format!("{{\n  \"a\": \"{}\"\n}}", "y".repeat(5_000)));
    let damaged = long(&value[..100], &schemas);
    assert_eq!(damaged.problem.as_deref(), Some("not decoded, because it ends earlier than its schema says"));
}

#[test]
fn a_few_bytes_cannot_stand_for_unbounded_output_or_depth() {
    let (value, schemas) = framed(parse(&json!({"type": "array", "items": "null"})).unwrap(), &number(i64::MAX));
    let text = long(&value, &schemas).text;
    assert!(text.len() < 2 << 20 && text.ends_with('…'));
    assert_eq!(decode(&record("A", &[("a", json!("A"))]), &[]), Err(DecodeError::TooDeep));
    assert_eq!(decode(&json!({"type": "fixed", "name": "F", "size": i32::MAX}), &[]), Err(DecodeError::Truncated));
    let decimal = json!({"type": "bytes", "logicalType": "decimal", "precision": 9});
    assert!(decode(&decimal, &[number(100_000), vec![1; 100_000]].concat()).is_err());
}

#[test]
fn what_a_registry_takes_can_be_used() {
    let nested = (0..150).fold(json!("int"), |inner, _| json!({"type": "array", "items": inner}));
    assert_eq!(decode(&nested, &[0]).unwrap(), "[]");
    let from_database = record("my-db.Größe", &[("later", json!("Later")), ("b", record("Later", &[]))]);
    assert_eq!(decode(&from_database, &[]).unwrap(), r#"{"later":{},"b":{}}"#);
    assert_eq!(encode(&from_database, r#"{"later":{},"b":{}}"#), b"");
    let invalid_decimal = json!({"type": "bytes", "logicalType": "decimal", "precision": 1, "scale": 2});
    assert_eq!(decode(&invalid_decimal, b"a").unwrap(), r#""a""#);
}

proptest! {
    #![proptest_config(seed::cases(128))]

    #[test]
    fn any_bytes_give_json_or_an_error(bytes in prop::collection::vec(prop_oneof![0..5u8, any::<u8>()], 0..40)) {
        let schema = json!({"type": "array", "items": ["null", "string", "bytes", "float", order()]});
        if let Ok(text) = decode(&schema, &bytes) {
            prop_assert!(serde_json::from_str::<Value>(&text).is_ok(), "{text}");
        }
    }
}
