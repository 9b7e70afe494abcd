use super::{parse, parse_with, problems};
use crate::Format::Avro;
use crate::{Format, Schema};

pub fn record(name: &str, types: &[&str]) -> String {
    let fields: Vec<_> = types.iter().enumerate().map(|(n, of)| format!(r#"{{"name":"f{n}","type":{of}}}"#)).collect();
    format!(r#"{{"type":"record","name":"{name}","fields":[{}]}}"#, fields.join(","))
}

#[test]
fn a_problem_names_the_path_and_the_reason() {
    let outer = |types| record("R", &[&format!(r#"["null",{}]"#, record("In", types))]);
    let expected = [
        "/f0/f0: the reader's int cannot read the writer's long",
        "/f0/f1: the writer lacks this field, and the reader has no default for it",
    ];
    assert_eq!(problems(Avro, &outer(&[r#""int""#, r#""int""#]), &outer(&[r#""long""#])), expected);
    let across_formats = parse(Avro, r#""int""#).problems_reading(&parse(Format::Json, "{}"));
    assert_eq!(across_formats.unwrap(), ["/: the reader's AVRO cannot read the writer's JSON"]);
}

#[test]
fn referenced_types_are_printed_by_name_and_compared_by_content() {
    let union = |of| {
        let shared = record("Shared", &[of]);
        parse_with(Avro, r#"[ "n.A", "n.B" ]"#, &[("a", &record("n.A", &[&shared])), ("b", &record("n.B", &[&shared]))])
    };
    let (narrow, wide) = (union(r#""int""#), union(r#""long""#));
    assert_eq!(narrow.text(), r#"["n.A","n.B"]"#);
    assert!(!narrow.problems_reading(&wide).unwrap().is_empty());
    let resolved = parse(Avro, &wide.formatted("resolved").unwrap().unwrap());
    assert!(resolved.problems_reading(&narrow).unwrap().is_empty());
    assert_eq!(wide.formatted("serialized"), Ok(None));
}

#[test]
fn a_stored_schema_may_have_invalid_names_and_defaults() {
    for text in [record("a-b", &[]), record("R", &[r#""int","default":null"#])] {
        assert!(Schema::parse(Avro, &text, &[]).is_err());
        assert_eq!(Schema::parse_stored(Avro, &text, &[]).unwrap().text(), text);
    }
}

#[test]
fn a_field_may_be_its_own_alias() {
    let text = record("R", &[r#""int","aliases":["f0"] /* a comment */"#]);
    assert!(problems(Avro, &text, &text).is_empty());
}
