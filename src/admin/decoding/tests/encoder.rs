use serde_json::{Map, Value, json};

use super::references;
use crate::{Encoder, Schema, SchemaError};

/// Encodes JSON, and returns it decoded again, or the error.
fn round_trip(schema_type: &str, schema: &str, text: &str) -> String {
    match Encoder::new(7, schema_type, schema, &[], None).unwrap().encode(text.as_bytes()) {
        Ok(bytes) => Schema::parse(schema_type, schema, &[]).unwrap().decode(&bytes[5..]).unwrap(),
        Err(error) => error.to_string(),
    }
}

/// Each line of `cases` is `JSON => START OF THE RESULT`, or JSON that comes back as it is.
fn check(schema_type: &str, schema: &str, cases: &str) {
    for case in cases.lines().map(str::trim) {
        let (text, expected) = case.split_once(" => ").unwrap_or((case, case));
        let result = round_trip(schema_type, schema, text);
        assert!(result.starts_with(expected), "{text} gives {result}");
    }
}

#[test]
fn avro_fills_in_defaults_and_names_the_field_that_does_not_fit() {
    let schema = r#"{"type": "record", "name": "R", "fields": [
        {"name": "n", "type": "int"},
        {"name": "d", "type": {"type": "bytes", "logicalType": "decimal", "precision": 4, "scale": 2}, "default": "1"},
        {"name": "r", "type": ["null", {"type": "array", "items": "R"}], "default": null}]}"#;
    let cases = r#"{"n":1} => {"n":1,"d":0.49,"r":null}
        {"r":[],"d":1.5e1,"n":-1} => {"n":-1,"d":15.00,"r":[]}
        {"n":1,"r":[{"n":2147483648}]} => field r.0.n: 2147483648 is not an integer of 32 bits
        {"n":1,"d":0.001} => field d: 0.001 is not a number of up to 4 digits, 2 of them
        {"n":1,"d":100} => field d: 100 is not
        {"n":1,"d":1e999999999} => field d: 1e999999999 is not
        {"m":1} => field m: R has no such field
        {} => field n: it is missing
        {"n":1,"n":2} => the field "n" is given twice
        {"n":1 => it is not JSON"#;
    check("AVRO", schema, cases);
}

#[test]
fn an_avro_union_takes_the_branch_that_loses_nothing_or_the_named_one() {
    let cases = r#"9007199254740993
        0.123456789012
        {"float":1} => 1.0
        true => true is not float or double or long"#;
    check("AVRO", r#"["float", "double", "long"]"#, cases);
}

#[test]
fn a_value_that_fits_two_records_must_name_one() {
    let record = |name: &str| json!({"type": "record", "name": name, "fields": [{"name": "n", "type": "int"}]});
    let schema = json!({"type": "array", "items": ["null", record("Payment"), record("Refund")]}).to_string();
    let cases = r#"[{"n":1}] => field 0: it fits both Payment and Refund
        [{"Refund":{"n":1}},null] => [{"n":1},null]"#;
    check("AVRO", &schema, cases);
}

#[test]
fn protobuf_takes_the_standard_json_of_well_known_types() {
    let files = ["any", "duration", "field_mask", "struct", "wrappers"];
    let imports = files.map(|file| format!("import 'google/protobuf/{file}.proto';")).concat();
    let schema = format!(
        "syntax = 'proto3'; package google.protobuf.test; {imports} import 'google/type/money.proto';
        message M {{ Int64Value i = 1; Duration d = 2; Struct s = 3; Value v = 4; FieldMask f = 5; Any a = 6;
        google.type.Money m = 7; bytes b = 8; float x = 9; }}"
    );
    let cases = r#"{"i":"5","b":"_w","x":"1.5"} => {"i":{"value":5},"b":"/w==","x":1.5}
        {"i":0} => {"i":{}}
        {"d":"-1.5s"} => {"d":{"seconds":-1,"nanos":-500000000}}
        {"d":"3"} => field d: "3" is not a duration
        {"s":{"5":[null]}} => {"s":{"fields":{"5":{"list_value":{"values":[{"null_value":"NULL_VALUE"}]}}}}}
        {"s":{"fields":{"a":{"bool_value":true}}}} => field s: it may be Protobuf's standard JSON, or the form
        {"s":{"fields":1}} => {"s":{"fields":{"fields":{"number_value":1.0}}}}
        {"v":null} => {"v":{"null_value":"NULL_VALUE"}}
        {"f":"a.userName,b"} => {"f":{"paths":["a.user_name","b"]}}
        {"a":{"@type":"t/google.type.Money","units":1}} => {"a":{"type_url":"t/google.type.Money","value":"EAE="}}
        {"a":{"@type":"t/google.protobuf.Duration","value":"1s"}} => {"a":{"type_url":"t/google.protobuf.Duration","value":"CAE="}}
        {"a":{"@type":"t/Other"}} => field a: neither the schema nor its imports have the message Other
        {"m":{"currencyCode":"EUR","units":"3"}} => {"m":{"currency_code":"EUR","units":3}}
        {"m":{"1":"EUR"}} => field m.1: google.type.Money has this field, so give it by its name"#;
    check("PROTOBUF", &schema, cases);
}

#[test]
fn endless_defaults_and_exponential_unions_end() {
    let endless = r#"{"type": "record", "name": "A", "fields": [{"name": "a", "type": ["A"], "default": {}}]}"#;
    assert!(round_trip("AVRO", endless, "{}").contains("too many steps"));
    let twins = r#"{"type": "record", "name": "A", "fields": [{"name": "a", "type": ["A",
        {"type": "record", "name": "B", "fields": [{"name": "a", "type": ["A", "B"]}]}]}]}"#;
    let nested = |levels| r#"{"a":"#.repeat(levels) + "1" + &"}".repeat(levels);
    assert!(round_trip("AVRO", twins, &nested(100)).contains("too many steps"));
    assert!(round_trip("AVRO", twins, &nested(10_000)).contains("100 levels"));
    assert!(round_trip("PROTOBUF", "message A { optional A a = 1; }", &nested(100)).ends_with("1 is not an object"));
    assert_eq!(round_trip("JSON", r##"{"properties": {"a": {"$ref": "#"}}}"##, &nested(100)), nested(100));
}

#[test]
fn protobuf_takes_names_and_numbers() {
    let schema = r#"syntax = "proto3";
        message M { int64 order_id = 1; oneof o { bool a = 2; bool b = 3; } map<bool, uint32> m = 4; }"#;
    let cases = r#"{"b":null,"a":false,"orderId":"5"} => {"order_id":5,"a":false}
        {"order_id":0} => {}
        {"m":{"true":0},"9":{"1":"EUR","2":[1,2],"3":"0x0000002a"}}
        {"9":{"text":"0x0000002a"}}
        {"9":"/w=="} => field 9: it may be text or bytes
        {"9":{"base64":"/w=="}} => {"9":"/w=="}
        {"m":{"true":-1}} => field m.true: -1 is not an unsigned integer of 32 bits
        {"a":true,"b":true} => field b: the oneof o already has a
        {"c":1} => field c: M has no such field"#;
    check("PROTOBUF", schema, cases);
    let cases = r#"{"item":[{"n":0}]}
        {"item":[{}]} => field item.0.n: it is required"#;
    check("PROTOBUF", "message M { repeated group Item = 1 { required int32 n = 2; } }", cases);
}

#[test]
fn a_map_entry_that_is_written_out_is_a_map_and_has_an_index() {
    let schema = r#"syntax = "proto3"; package p; message M {
        repeated .p.M.TagsEntry tags = 1;
        message TagsEntry { option map_entry = true; string key = 1; int32 value = 2; }
        message Line { int32 n = 1; } }"#;
    check("PROTOBUF", schema, r#"{"tags":{"a":1}}"#);
    check("PROTOBUF", &schema.replace("value = 2", "value = 3"), r#"{"tags":[{"value":1}]}"#);
    let encoder = |message| Encoder::new(7, "PROTOBUF", schema, &[], Some(message));
    let bytes = encoder("Line").unwrap().encode(br#"{"n":1}"#).unwrap();
    assert_eq!(bytes, [0, 0, 0, 0, 7, 4, 0, 2, 8, 1]);
    assert_eq!(Schema::parse("PROTOBUF", schema, &[]).unwrap().decode(&bytes[5..]).unwrap(), r#"{"n":1}"#);
    assert!(encoder("ine").unwrap_err().to_string().ends_with("p.M, p.M.Line"));
}

#[test]
fn json_is_validated_with_its_references_and_keeps_its_digits() {
    for id in ["", r#""$id": "https://shop.invalid/a/order.json","#] {
        let schema = format!(r#"{{{id} "properties": {{"a": {{"items": {{"$ref": "price.json"}}}}}}}}"#);
        let encoder =
            Encoder::new(7, "JSON", &schema, &references(&[("price.json", r#"{"minimum": 1}"#)]), None).unwrap();
        assert_eq!(encoder.encode(br#"{"a": [1.10]}"#).unwrap(), b"\0\0\0\0\x07{\"a\":[1.10]}");
        assert_eq!(
            encoder.encode(br#"{"a": [0]}"#).unwrap_err().to_string(),
            "field a.0: it is less than the minimum of 1"
        );
        assert!(Encoder::new(7, "JSON", &schema, &[], None).is_err());
    }
}

#[test]
fn a_json_schema_cannot_make_the_validator_work_or_recurse_without_bound() {
    let chain = |links: usize, width: usize| {
        let link = |at: usize| json!({"allOf": vec![json!({"$ref": format!("#/definitions/{}", at + 1)}); width]});
        let mut all: Map<String, Value> = (0..links).map(|at| (at.to_string(), link(at))).collect();
        all.insert(links.to_string(), json!({"type": "integer"}));
        Encoder::new(7, "JSON", &json!({"$ref": "#/definitions/0", "definitions": all}).to_string(), &[], None)
    };
    assert!(chain(31, 1).unwrap().encode(b"1").is_ok());
    assert!(matches!(chain(5_000, 1), Err(SchemaError::TooLarge(_))));
    assert!(matches!(chain(30, 2), Err(SchemaError::TooLarge(_))));
    let doubling = r##"{"items": {"allOf": [{"$ref": "#"}, {"$ref": "#"}]}}"##;
    assert!(round_trip("JSON", doubling, &("[".repeat(60) + &"]".repeat(60))).contains("too many steps"));
}
