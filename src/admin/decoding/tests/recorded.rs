//! Compares our bytes with those of the reference libraries for Python. Each test says which call has made its bytes.

use super::framed;
use crate::shown::short;
use crate::{DecodeError, Decoded, Encoder, SHORT_BYTES, Schema};

/// Returns the bytes after the schema id, or the error.
fn encode(format: &str, schema: &str, text: &str) -> Result<Vec<u8>, String> {
    let encoded = Encoder::new(1, format, schema, &[], None).unwrap().encode(text.as_bytes());
    encoded.map(|mut bytes| bytes.split_off(5)).map_err(|error| error.to_string())
}

fn decode(format: &str, schema: &str, payload: &[u8]) -> Result<String, DecodeError> {
    Schema::parse(format, schema, &[]).unwrap().decode(payload)
}

/// The bytes are from `AvroSerializer` of confluent-kafka 2.16.2. It takes a decimal as its bytes.
#[test]
fn a_value_whose_whole_avro_schema_is_bytes_has_no_length() {
    let decimal = r#"{"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}"#;
    let cases: [(&str, &str, &[u8]); 6] = [
        (r#""bytes""#, r#""\u0004ab""#, b"\x04ab"),
        (r#""bytes""#, r#""""#, b""),
        (decimal, "123.45", b"09"),
        (r#"["bytes"]"#, r#""ab""#, b"\0\x04ab"),
        (r#"{"type": "array", "items": "bytes"}"#, r#"["ab"]"#, b"\x02\x04ab\0"),
        (r#""string""#, r#""ab""#, b"\x04ab"),
    ];
    for (schema, text, bytes) in cases {
        assert_eq!(encode("AVRO", schema, text).unwrap(), bytes, "{schema}");
        assert_eq!(decode("AVRO", schema, bytes).unwrap(), text, "{schema}");
    }
    // A length of two bytes is removed too, and a page does not take the start of a value for all of it.
    let long = "y".repeat(5_000);
    assert_eq!(encode("AVRO", r#""bytes""#, &format!("\"{long}\"")).unwrap(), long.as_bytes());
    let (value, schemas) = framed(Schema::parse("AVRO", r#""bytes""#, &[]).unwrap(), long.as_bytes());
    assert!(short(&value[..SHORT_BYTES], &schemas).text.ends_with("y…"));
}

/// The bytes are from `schemaless_writer` of fastavro 1.16.0.
#[test]
fn an_object_that_may_name_a_branch_or_be_a_map_is_refused() {
    let schema = r#"{"type": "record", "name": "R", "fields": [
        {"name": "d", "type": ["null", "bytes", "string", {"type": "map", "values": "string"}]}]}"#;
    for name in ["bytes", "string"] {
        let error = encode("AVRO", schema, &format!(r#"{{"d":{{"{name}":"a"}}}}"#)).unwrap_err();
        assert!(error.starts_with(&format!("field d: it may name the branch {name}")), "{error}");
    }
    // These are the ways out that the error names.
    assert_eq!(encode("AVRO", schema, r#"{"d":"a"}"#).unwrap(), b"\x04\x02a");
    assert_eq!(encode("AVRO", schema, r#"{"d":{"map":{"string":"a"}}}"#).unwrap(), b"\x06\x02\x0cstring\x02a\0");
    let mut decoded = Decoded { text: r#"{"d":"a"}"#.to_owned(), ..Decoded::default() };
    decoded.types.branches.insert("/d".to_owned(), "bytes".to_owned());
    let encoder = Encoder::new(1, "AVRO", schema, &[], None).unwrap();
    assert_eq!(encoder.encode_copy(&decoded, None).unwrap()[5..], *b"\x02\x02a");
}

/// The bytes are from `json_format.Parse` and `SerializeToString` of protobuf 7.37.1.
#[test]
fn standard_json_is_read_as_protobuf_reads_it() {
    let schema = "syntax = 'proto3';
        import 'google/protobuf/struct.proto'; import 'google/type/money.proto'; import 'google/type/latlng.proto';
        message M {
            google.protobuf.Value v = 1; google.protobuf.Struct s = 2;
            oneof o { google.protobuf.NullValue n = 3; string t = 4; }
            map<string, google.protobuf.Value> vs = 6; google.type.Money m = 7; google.type.LatLng at = 8;
            google.protobuf.NullValue plain = 9;
        }";
    let cases = [
        (r#"{"n":null}"#, "1800"),
        (r#"{"t":null}"#, ""),
        (r#"{"plain":null}"#, ""),
        (r#"{"v":null}"#, "0a020800"),
        (r#"{"v":{}}"#, "0a022a00"),
        (r#"{"v":[{}]}"#, "0a0632040a022a00"),
        (r#"{"v":{"stringValue":"x"}}"#, "0a162a140a120a0b737472696e6756616c756512031a0178"),
        (r#"{"v":{"string_value":null}}"#, "0a162a140a120a0c737472696e675f76616c756512020800"),
        (r#"{"v":{"number_value":"x"}}"#, "0a172a150a130a0c6e756d6265725f76616c756512031a0178"),
        (r#"{"s":{}}"#, "1200"),
        (r#"{"s":{"fields":null}}"#, "120e0a0c0a066669656c647312020800"),
        (
            r#"{"s":{"fields":{"a":{"boolValue":true}}}}"#,
            "12280a260a066669656c6473121c2a1a0a180a016112132a110a0f0a09626f6f6c56616c756512022001",
        ),
        (r#"{"vs":{"a":null}}"#, "32070a016112020800"),
        (r#"{"m":{"currency_code":"EUR","units":-3}}"#, "3a100a0345555210fdffffffffffffffff01"),
        (r#"{"at":{"latitude":59.5}}"#, "4209090000000000c04d40"),
    ];
    let encoder = Encoder::new(1, "PROTOBUF", schema, &[], None).unwrap();
    for (text, expected) in cases {
        let bytes = encode("PROTOBUF", schema, text).unwrap();
        assert_eq!(Vec::from_iter(bytes[1..].iter().map(|byte| format!("{byte:02x}"))).concat(), expected, "{text}");
        // A copy has the decoder's form, which must give the same bytes.
        let decoded = Decoded { text: decode("PROTOBUF", schema, &bytes).unwrap(), ..Decoded::default() };
        assert_eq!(encoder.encode_copy(&decoded, None).unwrap()[5..], bytes, "{decoded:?}");
    }
    for text in [r#"{"v":{"string_value":"x"}}"#, r#"{"s":{"fields":{}}}"#, r#"{"s":{"fields":{"a":{}}}}"#] {
        assert!(encode("PROTOBUF", schema, text).unwrap_err().contains("may be Protobuf's standard JSON"), "{text}");
    }
    let without_kind = Decoded { text: r#"{"v":{}}"#.to_owned(), ..Decoded::default() };
    assert!(encoder.encode_copy(&without_kind, None).is_err());
}

/// The amount of 5,570.56 is from `decimal_pb2.Decimal` of confluent-kafka 2.16.2. Its three bytes are also a valid
/// message, with a zero that is written in two bytes.
#[test]
fn a_decimal_keeps_its_amount() {
    let schema =
        "syntax = 'proto3'; import 'confluent/type/decimal.proto'; message M { confluent.type.Decimal amount = 1; }";
    let payload = b"\0\x0a\x09\x0a\x03\x08\x80\x00\x10\x0a\x18\x02";
    let text = r#"{"amount":{"value":"CIAA","precision":10,"scale":2}}"#;
    assert_eq!(decode("PROTOBUF", schema, payload).unwrap(), text);
    assert_eq!(encode("PROTOBUF", schema, text).unwrap(), payload);
    // Ottla 0.6.0 printed these fields by number, with a guess at what the bytes are.
    for guess in [r#"{"1":0}"#, r#""abcd""#] {
        let error = encode("PROTOBUF", schema, &format!(r#"{{"amount":{{"1":{guess},"2":10,"3":2}}}}"#)).unwrap_err();
        assert!(error.ends_with("give it by its name, value"), "{error}");
    }
    // Without the schema, no guess changes the bytes either.
    assert_eq!(decode("PROTOBUF", "message M {}", payload).unwrap(), r#"{"1":{"1":"CIAA","2":10,"3":2}}"#);
}
