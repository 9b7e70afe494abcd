//! Each form in which a client sends a schema finds its version, and no other schema does.

use schemas::{Dependency, Format, Schema};
use seed::Dice;
use serde_json::{Value, json};

use super::{Registry, fixed};

fn protobuf(text: &str) -> Value {
    json!({"schemaType": "PROTOBUF", "schema": text})
}

fn descriptor(text: &str, dependencies: &[Dependency<'_>]) -> String {
    Schema::parse(Format::Protobuf, text, dependencies).unwrap().formatted("serialized").unwrap().unwrap()
}

fn with(mut body: Value, name: &str, value: Value) -> Value {
    body[name] = value;
    body
}

/// Checks that look-ups and registrations of `forms` find the id, and that `other` does not.
#[track_caller]
fn assert_found(registry: &mut Registry, query: &str, id: &Value, forms: &[Value], other: &Value) {
    assert!(id.is_number());
    for form in forms {
        for route in ["/subjects/s", "/subjects/s/versions"] {
            let answer = registry.post(&format!("{route}{query}"), form);
            assert_eq!(answer["id"], *id, "{route}{query} {form}: {answer}");
        }
    }
    assert_eq!(registry.post(&format!("/subjects/s{query}"), other)["error_code"], 40403, "{other}");
}

/// Has a version get metadata or rules in one of the ways that there are.
fn attached(dice: &mut Dice, registry: &mut Registry, body: Value) -> Value {
    let metadata = json!({"properties": {"owner": "billing"}});
    match dice.below(6) {
        0 => with(body, "metadata", metadata),
        1 => with(body, "ruleSet", json!({"domainRules": [{"name": "r"}]})),
        2 => with(body, "ruleSet", json!({})),
        3 => with(body, "version", json!(1)),
        4 => {
            registry.call("PUT", "/config/s", &json!({"defaultMetadata": metadata}));
            body
        }
        _ => body,
    }
}

#[test]
fn generated_avro_is_found_in_each_form() {
    for seed in seed::series(100) {
        let (dice, mut registry) = (&mut Dice::new(seed), Registry::default());
        let (mut named, mut inlined, mut references) = (Vec::new(), Vec::new(), Vec::new());
        for at in 0..dice.index(5) {
            let name = format!("{}.T{at}", ["shop", "geo"][dice.index(2)]);
            let definition = match dice.below(3) {
                0 => json!({"type": "enum", "name": name, "symbols": ["A", "B"]}),
                1 => json!({"type": "fixed", "name": name, "size": dice.below(9)}),
                _ => json!({"type": "record", "name": name, "fields": [{"name": "a", "type": {"type": "string"}}]}),
            };
            registry.post(&format!("/subjects/{name}/versions"), &json!({"schema": definition.to_string()}));
            references.push(json!({"name": name, "subject": name, "version": 1}));
            let shape = dice.index(3);
            for (fields, of) in [(&mut named, json!(name)), (&mut inlined, definition)] {
                let shapes = [json!(["null", of]), json!({"type": "array", "items": of}), of];
                fields.push(json!({"name": format!("f{at}"), "type": shapes[shape]}));
                fields.push(json!({"name": format!("again{at}"), "type": name}));
            }
        }
        let record = |fields: &[Value], doc: Option<&str>| json!({"schema": format!("{:#}", json!({"type": "record", "name": "shop.R", "doc": doc, "fields": fields}))});
        let referring = with(record(&named, None), "references", json!(references));
        references.reverse();
        let reversed = with(referring.clone(), "references", json!(references));
        let registered = attached(dice, &mut registry, referring.clone());
        let id = &registry.post("/subjects/s/versions", &registered)["id"];
        let forms = [referring, reversed, record(&inlined, None), record(&inlined, Some(""))];
        for query in ["", "?normalize=true"] {
            assert_found(&mut registry, query, id, &forms, &record(&inlined, Some("other")));
        }
    }
}

#[test]
fn generated_protobuf_is_found_in_each_form() {
    for seed in seed::series(100) {
        let dice = &mut Dice::new(seed);
        let (syntax, label) = [("syntax = 'proto3';", ""), ("syntax = 'proto2';", "optional")][dice.index(2)];
        let package = ["shop", "my-db.2024_sales"][dice.index(2)];
        let mut body = String::new();
        for number in 1..2 + dice.index(6) {
            body += &match dice.below(5) {
                0 => format!("map<string, .{package}.M> m{number} = {number};"),
                1 => format!("message N{number} {{}} repeated .{package}.M.N{number} n{number} = {number};"),
                2 => format!("oneof o{number} {{ bool b{number} = {number}; }}"),
                3 => format!("reserved {number}, {};", number + 100),
                _ => format!("{label} int64 a_{number} = {number} [jstype = JS_STRING, deprecated = true];"),
            };
        }
        let file = |syntax: &str, more: &str| format!("{syntax} package {package}; message M {{ {body} {more} }}");
        let (text, other) = (file(syntax, ""), protobuf(&file(syntax, "repeated bool more = 99;")));
        let compiled = protobuf(&descriptor(&text, &[]));
        for query in ["", "?normalize=true"] {
            let mut registry = Registry::default();
            let registered = attached(dice, &mut registry, protobuf(&text));
            let version = registry.post(&format!("/subjects/s/versions{query}"), &registered);
            let stored = protobuf(version["schema"].as_str().unwrap());
            let forms = [protobuf(&format!("// A comment.\n{text}")), stored, compiled.clone()];
            assert_found(&mut registry, query, &version["id"], &forms, &other);
        }
        // Confluent's registry does not print the default syntax.
        let mut registry = Registry::default();
        registry.plant_version("s", 7, protobuf(&text.replace("syntax = 'proto2';", "")));
        assert_found(&mut registry, "", &json!(7), &[compiled], &other);
    }
}

#[test]
fn generated_json_schema_is_found_in_each_form() {
    for seed in seed::series(100) {
        let (dice, mut registry) = (&mut Dice::new(seed), Registry::default());
        let kinds = [r#"{"type": "string"}"#, r#"{"minimum": 1.50, "maximum": 1e2}"#, "true"];
        let mut members = Vec::from_iter((0..dice.index(6)).map(|at| format!(r#""p{at}": {}"#, kinds[dice.index(3)])));
        let body = |members: &[String], space: &str| json!({"schemaType": "JSON", "schema": format!(r#"{{"properties": {{{}}}}}"#, members.join(space))});
        let query = ["", "?normalize=true"][dice.index(2)];
        let registered = attached(dice, &mut registry, body(&members, ","));
        let id = &registry.post(&format!("/subjects/s/versions{query}"), &registered)["id"];
        if !query.is_empty() {
            members.reverse();
        }
        let other = body(&[r#""other": true"#.to_owned()], ",");
        assert_found(&mut registry, query, id, &[body(&members, ","), body(&members, " ,\n")], &other);
    }
}

#[test]
fn custom_options_are_found_as_another_registry_has_printed_them() {
    let options = "package o; import 'google/protobuf/descriptor.proto';
        message Limit { optional int32 min = 1; optional int32 max = 2; }
        extend google.protobuf.FieldOptions { optional Limit limit = 2000; }";
    let file = |option: &str| format!("import 'o'; message M {{ optional string a = 1 {option}; }}");
    let body = |text: &str| with(protobuf(text), "references", json!([{"name": "o", "subject": "o", "version": 1}]));
    let compiled = |option: &str| body(&descriptor(&file(option), &[Dependency { name: "o", text: options }]));
    let dotted = "[(o.limit).max = 0x10, (o.limit).min = 1]";
    for (stored, query, sent, other) in [
        ("", "", compiled(dotted), body(&file(dotted))),
        ("[json_name = 'a']", "", compiled(""), compiled("[deprecated = true]")),
        ("[(o.limit) = { min: 1 max: 16 }]", "", compiled(dotted), compiled("[(o.limit).max = 5]")),
        ("[(o.limit) = { max: 16 min: 1 }]", "?normalize=true", body(&file(dotted)), body(&file(""))),
    ] {
        let mut registry = Registry::default();
        registry.plant_version("o", 1, protobuf(options));
        registry.plant_version("s", 2, body(&file(stored)));
        assert_found(&mut registry, query, &json!(2), &[sent], &other);
    }
}

#[test]
fn a_sender_that_counts_map_entries_registers_a_version_that_has_them() {
    let sent = "syntax = 'proto3'; message Event { repeated LabelsEntry labels = 1;
        message LabelsEntry { option map_entry = true; string key = 1; string value = 2; } message Refund {} }";
    let (mut registry, compiled) = (Registry::default(), protobuf(&descriptor(sent, &[])));
    let has_entry = |version: &Value| version["schema"].as_str().unwrap().contains("message LabelsEntry");
    assert!(!has_entry(&registry.post("/subjects/s/versions?normalize=true", &protobuf(sent))));
    assert_eq!(registry.post("/subjects/s?normalize=true", &compiled)["error_code"], 40403);
    assert!(has_entry(&registry.post("/subjects/s/versions?normalize=true", &compiled)));
    assert_eq!(registry.post("/subjects/s?normalize=true", &compiled)["version"], 2);
    assert_eq!(registry.post("/subjects/s?normalize=true", &protobuf(sent))["version"], 1);
}

#[test]
fn a_look_up_finds_a_text_that_was_normalized_with_its_map_entries() {
    let sent = protobuf(
        "syntax = 'proto3'; message Event { Refund refund = 2; repeated LabelsEntry labels = 1;
        message LabelsEntry { option map_entry = true; string key = 1; string value = 2; } message Refund {} }",
    );
    // What 0.2.0 stored for it.
    let stored = protobuf(
        "syntax = 'proto3'; message Event { repeated .Event.LabelsEntry labels = 1; .Event.Refund refund = 2;
        message LabelsEntry { option map_entry = true; string key = 1; string value = 2; } message Refund {} }",
    );
    let mut registry = Registry::default();
    assert_eq!(registry.post("/subjects/s/versions", &stored)["version"], 1);
    assert_eq!(registry.post("/subjects/s?normalize=true", &sent)["version"], 1);
    assert_eq!(registry.post("/subjects/s/versions?normalize=true", &sent)["version"], 2);
    assert_eq!(registry.post("/subjects/s?normalize=true", &sent)["version"], 2);
}

#[test]
fn metadata_and_rules_choose_among_the_versions_of_a_schema() {
    let mut registry = Registry::default();
    let owned = |owner: &str| with(fixed("F"), "metadata", json!({"properties": {"owner": owner}}));
    let ruled = with(owned("b"), "ruleSet", json!({"domainRules": [{"name": "r"}]}));
    let cleared = with(owned("c"), "ruleSet", json!({}));
    for _ in 0..2 {
        for (number, body) in (1..).zip([&owned("a"), &ruled, &cleared]) {
            assert_eq!(registry.post("/subjects/s/versions", body)["version"], number);
        }
    }
    assert_eq!(registry.get("/subjects/s/versions/3").get("ruleSet"), None);
    assert_eq!(registry.post("/subjects/s", &owned("a"))["version"], 1);
    assert_eq!(registry.post("/subjects/s", &fixed("F"))["version"], 3);
    assert_eq!(registry.post("/subjects/s", &owned("d"))["error_code"], 40403);
}

#[test]
fn the_version_minus_one_makes_a_schema_the_latest_again() {
    let mut registry = Registry::default();
    registry.call("PUT", "/config", &json!({"compatibility": "NONE"}));
    registry.register("s", "A");
    registry.register("s", "B");
    for _ in 0..2 {
        let again = registry.post("/subjects/s/versions", &with(fixed("A"), "version", json!(-1)));
        assert_eq!([&again["version"], &again["id"]], [3, 3]);
    }
    assert_eq!(registry.register("s", "C")["metadata"], json!({"properties": {"confluent:version": "4"}}));
    assert_eq!(registry.register("s", "B")["version"], 2);
}

#[test]
fn an_override_gives_a_known_schema_a_new_version() {
    for (name, value) in [
        ("overrideMetadata", json!({"tags": {"F": ["PII"]}})),
        ("overrideRuleSet", json!({"domainRules": [{"name": "r"}]})),
    ] {
        let mut registry = Registry::default();
        registry.register("s", "F");
        registry.call("PUT", "/config/s", &json!({name: value}));
        assert_eq!(registry.post("/subjects/s", &fixed("F"))["version"], 1);
        for route in ["/subjects/s/versions", "/subjects/s/versions", "/subjects/s"] {
            assert_eq!(registry.post(route, &fixed("F"))["version"], 2, "{name}");
        }
    }
}

#[test]
fn an_import_keeps_the_text_and_the_guid() {
    let entry = "message M {\n  repeated E e = 1;\n  message E {\n    option map_entry = true;\n    \
        optional bool key = 1;\n    optional bool value = 2;\n  }\n}\n";
    for (query, body) in [
        ("", protobuf(entry)),
        ("", json!({"schema": r#"{"type":"fixed","size":1,"name":"a.F","doc":"a \" b"}"#})),
        ("?verbatim=true", json!({"schema": r#"{ "type": "int" }"#, "ruleSet": {}})),
    ] {
        let (mut source, mut target) = (Registry::default(), Registry::default());
        source.plant_version("s", 7, body.clone());
        target.call("PUT", "/config", &json!({"normalize": true}));
        target.call("PUT", "/mode", &json!({"mode": "IMPORT"}));
        for _ in 0..2 {
            let answer = target.post(&format!("/subjects/s/versions{query}"), &with(body.clone(), "id", json!(7)));
            assert_eq!(answer["version"], 1, "{answer}");
        }
        assert_eq!(target.get("/schemas/ids/7"), source.get("/schemas/ids/7"));
    }
}
