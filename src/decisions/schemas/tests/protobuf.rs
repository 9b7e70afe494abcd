use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::prost::Message as _;
use prost_reflect::prost_types::FileDescriptorProto;

use super::{parse, parse_with, problems};
use crate::Format::Protobuf;
use crate::Schema;

/// Files, each with the descriptor that `protoc` puts into Python's generated code.
pub const FILES: [[&str; 2]; 2] = [
    [include_str!("orders.proto"), include_str!("orders.base64")],
    [include_str!("legacy.proto"), include_str!("legacy.base64")],
];

fn proto3(body: &str) -> String {
    format!("syntax = \"proto3\"; {body}")
}

#[test]
fn a_text_and_its_descriptors_have_the_same_normal_form() {
    for [text, compiled] in FILES {
        let schema = parse(Protobuf, text);
        for descriptor in [compiled, &schema.formatted("serialized").unwrap().unwrap()] {
            let other = parse(Protobuf, descriptor);
            assert_eq!(other.normalized(), schema.normalized());
            assert_eq!(other.problems_reading(&schema), Ok(vec![]));
            assert_eq!(schema.problems_reading(&other), Ok(vec![]));
        }
    }
}

#[test]
fn entries_become_maps_unless_that_changes_the_index_of_a_message() {
    let schema = parse(Protobuf, FILES[0][1]);
    let nested: Vec<_> = schema.text().lines().filter_map(|line| line.strip_prefix("  message ")).collect();
    assert_eq!(nested, ["Line {"]);
    assert_eq!(schema.text().matches("  map<").count(), 2);
    let entry = "message AEntry { option map_entry = true; bool key = 1; bool value = 2; }";
    let schema = parse(Protobuf, &proto3(&format!("message M {{ repeated AEntry a = 1; {entry} message In {{}} }}")));
    assert!(schema.text().contains("message AEntry"));
    // With `normalize`, only those who send descriptors count the entry.
    assert!(!schema.normalized().unwrap().contains("message AEntry"));
    let descriptor = parse(Protobuf, &schema.formatted("serialized").unwrap().unwrap());
    assert!(descriptor.normalized().unwrap().contains("message AEntry"));
}

#[test]
fn imported_messages_are_compared_where_they_are_used() {
    let text = proto3("import 'd.proto'; message M { map<string, d.D> d = 1; }");
    let schema = |body| parse_with(Protobuf, &text, &[("d.proto", &proto3(body))]);
    let writer = schema("package d; message D { int32 a = 1; } message Unused {}");
    let found = schema("package d; message D { string a = 1; }").problems_reading(&writer);
    assert_eq!(found.unwrap(), ["/d.D/a: the reader's string cannot read the writer's int32"]);
}

#[test]
fn fields_are_compared_by_their_encoding() {
    for (reader, writer, is_compatible) in [
        ("repeated bytes a = 1;", "optional string a = 1;", true),
        ("map<int64, bytes> b = 1;", "map<int32, string> a = 1;", true),
        ("map<string, bool> a = 1;", "map<int32, bool> a = 1;", false),
        ("oneof o { bool a = 1; bool b = 2; }", "oneof o { bool a = 1; }", true),
        ("oneof o { string a = 1; }", "oneof o { bool a = 1; }", false),
        ("oneof p { bool a = 1; bool b = 2; }", "oneof o { bool a = 1; bool b = 2; }", true),
        ("oneof p { string a = 1; }", "oneof o { bool a = 1; }", false),
        ("oneof o { bool a = 1; bool b = 2; }", "oneof o { bool a = 1; } oneof p { bool b = 2; }", false),
        ("", "message In {}", false),
    ] {
        let [reader, writer] = [reader, writer].map(|body| proto3(&format!("message M {{ {body} }}")));
        assert_eq!(problems(Protobuf, &reader, &writer).is_empty(), is_compatible, "{reader}");
    }
}

#[test]
fn a_refusal_names_the_place() {
    for (body, reason) in [
        ("\nmessage M { bool a = 1 }", "line 2: expected ';', not '}'"),
        ("message M { bool a = 0; }", "M: a: the field number is out of range"),
        ("message M { required bool a = 1; }", "M: a: proto3 has no required fields"),
        ("message M {} message M {}", "'M' is defined twice"),
    ] {
        assert_eq!(Schema::parse(Protobuf, &proto3(body), &[]).unwrap_err().to_string(), reason);
    }
}

#[test]
fn a_string_may_have_a_surrogate_pair() {
    assert_eq!(parse(Protobuf, r"option a = '\ud83d\ude00\u00e9';").text().trim(), "option a = \"\u{1f600}\u{e9}\";");
    assert!(Schema::parse(Protobuf, r"option a = '\ud83d';", &[]).is_err());
}

#[test]
fn a_descriptor_needs_no_padding() {
    assert_eq!(parse(Protobuf, "IgMKAU0").text(), parse(Protobuf, "IgMKAU0=").text());
}

#[test]
fn the_maps_of_a_descriptor_are_served_with_their_type() {
    let served = parse(Protobuf, FILES[0][1]).formatted("serialized").unwrap().unwrap();
    let file = FileDescriptorProto::decode(&STANDARD.decode(served).unwrap()[..]).unwrap();
    let fields = file.message_type.iter().flat_map(|message| &message.field);
    let maps: Vec<_> =
        fields.filter(|field| field.type_name().ends_with("Entry")).map(|field| field.r#type().as_str_name()).collect();
    assert_eq!(maps, ["TYPE_MESSAGE"; 2]);
}

#[test]
fn an_imported_message_may_move_to_another_package() {
    let schema = |package: &str, name: &str, field: &str| {
        let imported = proto3(&format!("package {package}; message {name} {{ {field} a = 1; }}"));
        let text = proto3(&format!("import 'd.proto'; message M {{ {package}.{name} d = 1; }}"));
        parse_with(Protobuf, &text, &[("d.proto", &imported)])
    };
    let problems = |reader: Schema| reader.problems_reading(&schema("old", "D", "int32")).unwrap().len();
    assert_eq!(problems(schema("new.v2", "D", "int64")), 0);
    assert_eq!(problems(schema("new.v2", "D", "string")), 1);
    assert_eq!(problems(schema("old", "E", "int32")), 1);
}

#[test]
fn a_field_neither_becomes_required_nor_ceases_to_be() {
    let [required, optional] = ["required", "optional"].map(|label| format!("message M {{ {label} int32 a = 1; }}"));
    assert_eq!(problems(Protobuf, &required, &optional).len(), 1);
    assert_eq!(problems(Protobuf, &optional, &required).len(), 1);
}
