use super::{parse, parse_with, problems};
use crate::Format::Json;
use crate::Schema;

/// In each pair, the second schema reads the first, and the first does not read the second.
pub const WIDENINGS: &[[&str; 2]] = &[
    [r#"{"minimum":1,"exclusiveMinimum":true}"#, r#"{"minimum":1}"#],
    [r#"{"exclusiveMaximum":5}"#, r#"{"maximum":5}"#],
    [r#"{"multipleOf":0.3}"#, r#"{"multipleOf":0.1}"#],
    [r#"{"pattern":"^a"}"#, r#"{"type":"string"}"#],
    [r#"{"enum":[1.0,{"a":1,"b":2}]}"#, r#"{"enum":[{"b":2,"a":1},1,2]}"#],
    [r#"{"not":{"type":"number"}}"#, r#"{"not":{"type":"integer"}}"#],
    [r#"{"type":"string","enum":["a"]}"#, r#"{"oneOf":[{"type":"null"},{"type":"string","enum":["a"]}]}"#],
    [r#"{"oneOf":[{"type":"null"},{"type":"string"}]}"#, r#"{"type":["string","null"]}"#],
    [r#"{"items":[true],"additionalItems":false}"#, r#"{"prefixItems":[true,{"type":"null"}],"items":false}"#],
    [r#"{"dependentRequired":{"a":["b","c"]}}"#, r#"{"dependencies":{"a":["b"]}}"#],
    [r#"{"dependentSchemas":{"a":{"required":["b"]}}}"#, r#"{"type":"object"}"#],
    [
        r#"{"properties":{"n_1":{"type":"integer"}},"additionalProperties":false}"#,
        r#"{"patternProperties":{"^[\\w-]+\\d$":{"type":"number"}},"additionalProperties":false}"#,
    ],
    [
        r##"{"$ref":"#/definitions/a~1%20","definitions":{"a/ ":{"items":{"$ref":"#"},"maxItems":1}}}"##,
        r##"{"$ref":"#list","$defs":{"x":{"$anchor":"list","items":{"$ref":"#list"}}}}"##,
    ],
    [
        r##"{"$schema":"https://json-schema.org/draft/2020-12/schema",
            "$ref":"#/x","maxLength":1,"x":{"minLength":1}}"##,
        r##"{"$ref":"#/x","maxLength":1,"x":{"minLength":1}}"##,
    ],
    [
        r##"{"items":{"$ref":"#"},"maxItems":1}"##,
        r##"{"$ref":"#/components/default","components":{"default":{"items":{"$ref":"#"}}}}"##,
    ],
];

#[test]
fn a_reader_may_loosen_constraints_but_not_tighten_them() {
    for [narrow, wide] in WIDENINGS {
        assert_eq!(problems(Json, wide, narrow), [""; 0], "{wide}");
        assert_ne!(problems(Json, narrow, wide), [""; 0], "{narrow}");
    }
}

#[test]
fn a_verdict_that_rests_on_a_failed_assumption_is_forgotten() {
    let definitions = |of| {
        let a = format!(r##"{{"properties":{{"b":{{"$ref":"#/b"}},"z":{{"type":"{of}"}}}}}}"##);
        format!(r##""a":{a},"b":{{"items":{{"$ref":"#/a"}}}}"##)
    };
    let schema = |first, of| format!(r##"{{"items":[{first},{{"$ref":"#/b"}}],{}}}"##, definitions(of));
    let reader = schema(r##"{"anyOf":[{"$ref":"#/a"},true]}"##, "null");
    let found = problems(Json, &reader, &schema(r##"{"$ref":"#/a"}"##, "string"));
    assert_eq!(found, ["/1/items/z: the reader's null cannot read the writer's string"]);
}

#[test]
fn a_ref_finds_a_dependency_by_its_relative_or_absolute_name() {
    let text = r#"{"$id":"https://example.com/a/root.json","properties":{"p":{"$ref":"../b/d.json#/$defs/x"}}}"#;
    let schema =
        |name, leaf| parse_with(Json, text, &[("e.json", leaf), (name, r#"{"$defs":{"x":{"$ref":"e.json"}}}"#)]);
    let reader = schema("../b/d.json", r#"{"type":"integer"}"#);
    let writer = schema("https://example.com/b/d.json", r#"{"type":"number"}"#);
    assert_eq!(reader.problems_reading(&writer).unwrap(), ["/p: the reader's integer cannot read the writer's number"]);
    assert!(Schema::parse(Json, text, &[]).is_err());
    let stored = Schema::parse_stored(Json, text, &[]).unwrap();
    assert!(stored.problems_reading(&stored).unwrap().is_empty());
}

#[test]
fn numbers_are_printed_as_big_decimals() {
    let schema = parse(Json, r#"{"enum":[-0.0, 0.0000001, 1e-3, 12.5e3, -1.50e1, 123456789012345678901234567890]}"#);
    assert_eq!(schema.text(), r#"{"enum":[0.0,1E-7,0.001,1.25E+4,-15.0,123456789012345678901234567890]}"#);
}

#[test]
fn malformed_schemas_are_refused() {
    for text in ["", "1", "{} x", r#"{"a":1,}"#, r#"{"a":01}"#, r##"{"$ref":"#"}"##, r#"{"properties":{"a":1}}"#] {
        assert!(Schema::parse(Json, text, &[]).is_err(), "{text}");
    }
}

#[test]
fn a_failed_assumption_is_also_forgotten_under_a_not() {
    let schema = |first, of| {
        let [not_a, not_b] = ["a", "b"].map(|name| format!(r##"{{"not":{{"$ref":"#/{name}"}}}}"##));
        format!(r#"{{"items":[{first},{not_b}],"a":{{"items":[{not_b},{{"type":"{of}"}}]}},"b":{not_a}}}"#)
    };
    let reader = schema(r##"{"anyOf":[{"$ref":"#/a"},true]}"##, "null");
    let found = problems(Json, &reader, &schema(r##"{"$ref":"#/a"}"##, "string"));
    assert_eq!(found, ["/1: the reader's 'not' excludes more values"]);
}

#[test]
fn a_new_pattern_also_constrains_declared_properties() {
    let schema = |more| format!(r#"{{"properties":{{"a":{{"type":"string"}}}},"additionalProperties":false{more}}}"#);
    let found = |more| problems(Json, &schema(more), &schema("")).len();
    assert_eq!(found(r#","patternProperties":{"^a":{"maxLength":1}}"#), 1);
    assert_eq!(found(r#","patternProperties":{"^b":{"maxLength":1}}"#), 0);
}
