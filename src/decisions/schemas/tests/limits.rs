use super::avro::record;
use super::{parse, problems};
use crate::Format::{Avro, Json, Protobuf};
use crate::{Dependency, Format, Invalid, MAX_DEPTH, MAX_PROBLEMS, MAX_PROTOBUF_DEPTH, MAX_TEXT_BYTES, Schema};

/// Does everything with a schema, on half of the stack that a thread usually has.
fn is_too_large(format: Format, text: String) -> bool {
    let work = move || {
        let schema = Schema::parse(format, &text, &[])?;
        schema.normalized()?;
        if let Some(descriptor) = schema.formatted("serialized")? {
            Schema::parse(format, &descriptor, &[])?;
        }
        assert!(schema.problems_reading(&schema)?.is_empty());
        Ok(schema)
    };
    match std::thread::Builder::new().stack_size(1 << 20).spawn(work).unwrap().join().unwrap() {
        Err(Invalid::Malformed(reason)) => panic!("{reason}"),
        outcome => outcome.is_err(),
    }
}

fn nested([open, core, close]: [&str; 3], depth: usize) -> String {
    format!("{}{core}{}", open.repeat(depth), close.repeat(depth))
}

fn list(count: usize, item: impl Fn(usize) -> String) -> String {
    (0..count).map(item).collect::<Vec<_>>().join(",")
}

/// Each definition is `link`, in which `NEXT` refers to the next one.
fn json_chain(link: &str, length: usize, last: &str) -> String {
    let links = list(length, |n| link.replace("NEXT", &format!(r##"{{"$ref":"#/x/{}"}}"##, n + 1)));
    format!(r##"{{"$ref":"#/x/0","x":[{links},{last}]}}"##)
}

/// Each record has two fields of the next one.
fn avro_chain(length: usize, last: &str) -> String {
    let links = list(length, |n| record(&format!("R{n}"), &[format!("\"R{}\"", n + 1).as_str(); 2]));
    format!("[{links},{}]", record(&format!("R{length}"), &[last]))
}

#[test]
fn sizes_are_bounded() {
    let padded = |bytes: usize| format!("{{}}{}", " ".repeat(bytes - 2));
    assert!(!is_too_large(Json, padded(MAX_TEXT_BYTES)));
    assert!(is_too_large(Json, padded(MAX_TEXT_BYTES + 1)));
    let text = padded(MAX_TEXT_BYTES);
    assert!(matches!(
        Schema::parse(Json, "{}", &[Dependency { name: "d", text: &text }; 4]),
        Err(Invalid::TooLarge(_))
    ));
}

#[test]
fn nesting_is_bounded() {
    for (format, parts, limit) in [
        (Avro, [r#"{"type":"array","items":"#, r#""int""#, "}"], MAX_DEPTH),
        (Json, [r#"{"additionalProperties":"#, "false", "}"], MAX_DEPTH),
        (Json, [r#"{"not":"#, "false", "}"], MAX_DEPTH),
        (Protobuf, ["message M {", "", "}"], MAX_PROTOBUF_DEPTH),
        (Protobuf, ["message M { optional group G = 1 {", "", "}}"], MAX_PROTOBUF_DEPTH / 2),
    ] {
        assert!(!is_too_large(format, nested(parts, limit)));
        assert!(is_too_large(format, nested(parts, limit + 1)));
        assert!(is_too_large(format, nested(parts, 20_000)));
    }
    assert!(is_too_large(Protobuf, format!("option a = {};", nested(["{a:[", "1", "]}"], 20_000))));
    assert!(is_too_large(Protobuf, format!("option {}a = 1;", "a.".repeat(20_000))));
}

#[test]
fn nesting_through_names_is_bounded() {
    assert!(is_too_large(Json, json_chain("NEXT", 1000, "true")));
    assert!(is_too_large(Avro, avro_chain(100, r#""int""#)));
    assert!(is_too_large(Avro, record("R", &[r#""R","default":{}"#])));
    let chain = avro_chain(1000, r#""int""#);
    let schema = Schema::parse(Avro, r#""R0""#, &[Dependency { name: "d", text: &chain }]).unwrap();
    assert!(schema.problems_reading(&schema).is_err() && schema.formatted("resolved").is_err());
}

#[test]
fn shared_types_are_compared_once() {
    assert_eq!(problems(Avro, &avro_chain(60, r#""int""#), &avro_chain(60, r#""long""#)).len(), MAX_PROBLEMS);
    let chain = |last| json_chain(r#"{"anyOf":[NEXT,NEXT]}"#, 60, last);
    assert!(!problems(Json, &chain("false"), &chain("true")).is_empty());
}

#[test]
fn wide_schemas_are_accepted() {
    assert!(!is_too_large(Avro, record("R", &vec![r#"["null","int"],"default":null"#; 10_000])));
    assert!(!is_too_large(Json, format!(r#"{{"oneOf":[{}]}}"#, list(10_000, |n| format!(r#"{{"const":{n}}}"#)))));
    let fields = list(10_000, |n| format!("optional M f{n} = {};", n + 1)).replace(',', "");
    assert!(!is_too_large(Protobuf, format!("message M {{ {fields} }}")));
}

#[test]
fn work_and_memory_are_bounded() {
    let choices = |prefix| format!(r#"{{"anyOf":[{}]}}"#, list(500, |n| format!(r#"{{"required":["{prefix}{n}"]}}"#)));
    assert!(parse(Json, &choices("a")).problems_reading(&parse(Json, &choices("b"))).is_err());
    let long = "n".repeat(100_000);
    let records = format!("[{}]", list(1000, |n| record(&format!("R{n}"), &[])));
    assert!(is_too_large(Avro, record(&format!("{long}.R"), &[&records])));
    let messages = list(1000, |n| format!("message M{n} {{}}")).replace(',', "");
    assert!(is_too_large(Protobuf, format!("package {long}; {messages}")));
}

#[test]
fn json_definitions_are_compared_to_the_end_of_a_long_path() {
    let reversing = r#"{"not":{"items":{"not":NEXT}}}"#;
    for link in [r#"{"properties":{"a":NEXT}}"#, r#"{"anyOf":[NEXT,false]}"#, r#"{"items":NEXT}"#, reversing] {
        let [narrow, wide] = [r#"{"type":"integer"}"#, r#"{"type":"number"}"#].map(|last| json_chain(link, 300, last));
        assert!(problems(Json, &wide, &narrow).is_empty(), "{link}");
        assert!(!problems(Json, &narrow, &wide).is_empty(), "{link}");
        assert!(!is_too_large(Json, wide), "{link}");
    }
}

#[test]
fn a_choice_that_is_removed_from_a_long_list_is_found() {
    let choices =
        |first| format!(r#"{{"oneOf":[{}]}}"#, list(1000 - first, |n| format!(r#"{{"required":["{}"]}}"#, first + n)));
    assert_eq!(problems(Json, &choices(1), &choices(0)).len(), 1);
}

#[test]
fn a_normal_form_is_no_larger_than_a_schema() {
    let fields = list(2000, |n| format!("optional M f{n} = {};", n + 1)).replace(',', "");
    let schema = parse(Protobuf, &format!("package {}; message M {{ {fields} }}", "p".repeat(600)));
    assert!(matches!(schema.normalized(), Err(Invalid::TooLarge(_))));
}

#[test]
fn repeated_names_in_a_stored_file_take_bounded_work_and_memory() {
    let stored = |text: String| Schema::parse_stored(Protobuf, &text, &[]);
    let fields = stored(format!("syntax = 'proto3'; message M {{ {} }}", "optional bool a = 1;".repeat(1000)));
    assert!(matches!(fields.unwrap().formatted("serialized"), Err(Invalid::TooLarge(_))));
    assert!(matches!(stored("message M { message M {} }".repeat(50_000)), Err(Invalid::TooLarge(_))));
}

#[test]
fn a_stored_file_may_have_many_long_names() {
    let field = format!("optional {}.M f = 1;", ".p".repeat(1000));
    assert!(Schema::parse_stored(Protobuf, &format!("message M {{ {} }}", field.repeat(700)), &[]).is_ok());
}
