use std::cell::RefCell;

use serde_json::{Value, json};

use crate::registry::download;
use crate::{Schema, SchemaError, SchemaId};

/// Loads schema 1 from a registry that answers like this. Also returns the requested paths.
fn load(answer: impl Fn(&str) -> Option<Value>) -> (Result<Schema, SchemaError>, Vec<String>) {
    let paths = RefCell::new(Vec::new());
    let fetch = |path: &str| {
        paths.borrow_mut().push(path.to_owned());
        Ok(answer(path).map(|it| it.to_string()))
    };
    (download::schema(SchemaId::Number(1), None, &fetch), paths.into_inner())
}

fn link(name: &str, subject: &str) -> Value {
    json!({"name": name, "subject": subject, "version": 2})
}

#[test]
fn a_reference_is_requested_once_and_its_subject_is_escaped() {
    let (schema, paths) = load(|path| match path {
        "/schemas/ids/1" => Some(json!({"schema": "\"E\"", "references": [link("E", "a/b c?"), link("E", "a/b c?")]})),
        _ => Some(json!({"schema": r#"{"type": "enum", "name": "E", "symbols": ["A"]}"#})),
    });
    assert_eq!(schema.unwrap().decode(&[0]).unwrap(), "\"A\"");
    assert_eq!(paths, ["/schemas/ids/1", "/subjects/a%2Fb%20c%3F/versions/2?deleted=true"]);
}

#[test]
fn what_is_missing_is_named() {
    assert_eq!(load(|_| None).0.unwrap_err(), SchemaError::Unknown);
    let root = json!({"schema": "\"E\"", "references": [link("E", "gone")]});
    let error = load(|path| path.starts_with("/schemas").then(|| root.clone())).0.unwrap_err();
    assert_eq!(error.to_string(), "it is invalid: the registry has no version 2 of gone");
}

#[test]
fn endless_references_end() {
    let next = |path: &str| link(&format!("n{}", path.len()), &"s".repeat(path.len()));
    let (schema, paths) = load(|path| Some(json!({"schema": "\"int\"", "references": [next(path)]})));
    assert!(matches!(schema, Err(SchemaError::TooLarge(_))));
    assert_eq!(paths.len(), 101);
}

#[test]
fn a_schema_with_rules_encodes_nothing() {
    let version = json!({"id": 1, "schema": "\"string\"", "ruleSet": {"domainRules": [{"type": "ENCRYPT"}]}});
    let encoder = download::encoder("s", None, None, &|_| Ok(Some(version.to_string())));
    assert!(matches!(encoder, Err(SchemaError::Unsuitable(_))));
}
