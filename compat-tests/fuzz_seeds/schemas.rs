//! The first inputs of the fuzz targets for schemas.

use super::Seeds;

pub fn avro() -> Seeds {
    vec![
        seed(
            "valid-record",
            &[
                r#"{"type":"record","name":"a.R","doc":"d","aliases":["Q"],"fields":[{"name":"n","type":["null","R"],"default":null},
{"name":"m","type":{"type":"map","values":{"type":"enum","name":"E","symbols":["A"],"default":"A"}},"order":"ignore"},
{"name":"f","type":"double","default":1e3},{"name":"t","type":{"type":"long","logicalType":"timestamp-millis"}}]}"#,
            ],
        ),
        seed(
            "valid-reference",
            &[
                r#"{"type":"array","items":"F"}"#,
                r#"{"type":"fixed","name":"F","size":4,"logicalType":"decimal","precision":4,"scale":2}"#,
            ],
        ),
    ]
}

pub fn json_schema() -> Seeds {
    vec![
        seed(
            "valid-object",
            &[r##"{"type":"object","properties":{"a":{"$ref":"#/$defs/a"},"b":{"enum":[1.50,"x"]}},"required":["a"],
"patternProperties":{"^x":{"not":{"type":"null"}}},"additionalProperties":false,
"$defs":{"a":{"oneOf":[{"items":[{"$ref":"#"}],"maxItems":2},{"multipleOf":0.5,"minimum":1}]}}}"##],
        ),
        seed(
            "valid-reference",
            &[r#"{"allOf":[{"$ref":"d#/x"}]}"#, r#"{"x":{"type":["string","null"],"pattern":"a+"}}"#],
        ),
    ]
}

pub fn protobuf() -> Seeds {
    vec![
        seed(
            "valid-proto3",
            &[r#"syntax = "proto3"; package a.b; import "google/protobuf/timestamp.proto"; option java_package = "x";
message M { reserved 7, 9 to 11; map<string, M> m = 1; oneof o { E e = 2; } message In {}
optional google.protobuf.Timestamp t = 3 [deprecated = true]; } enum E { A = 0; }
service S { rpc Get(M) returns (stream M); }"#],
        ),
        seed(
            "valid-proto2",
            &[
                r#"import "d"; message M { repeated group G = 1 { required bytes b = 2 [default = "\x01", (l).n = 1]; }
extensions 100 to max; }"#,
                r#"import "google/protobuf/descriptor.proto"; message L { optional int32 n = 1; }
extend google.protobuf.FieldOptions { optional L l = 2000; }"#,
            ],
        ),
        seed("valid-descriptor", &["\x0a\x01m\x22\x0e\x0a\x01M\x12\x09\x0a\x01a\x18\x01\x20\x01\x28\x09"]),
    ]
}

/// Joins a schema and its dependency.
fn seed(name: &str, texts: &[&str]) -> (String, Vec<u8>) {
    (name.to_owned(), texts.join("\0").into_bytes())
}
