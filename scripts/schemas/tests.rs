use serde_json::{Value as Json, json};

use super::*;

fn schema(name: &str, fields: Json) -> Json {
    json!({ "name": name, "apiKey": 7, "validVersions": "1-3", "flexibleVersions": "2+", "fields": fields })
}

fn declare(schemas: &Schemas, names: &[&str]) -> Result<String> {
    let messages = names.iter().map(|name| schemas.get(name)).collect::<Result<Vec<_>>>()?;
    Declarations::default().module(&messages, "wire")
}

#[test]
fn a_schema_becomes_a_declaration_and_a_shape() {
    let fields = json!([
        { "name": "Removed", "type": "int8", "versions": "0" },
        { "name": "Leader", "type": "int32", "versions": "0+", "entityType": "brokerId", "default": -1, "about": "X" },
        { "name": "Rack", "type": "string", "versions": "1+", "nullableVersions": "2+", "ignorable": true },
        { "name": "Items", "type": "[]Item", "taggedVersions": "3+", "tag": "4", "nullableVersions": "3+", "fields": [
            { "name": "IsNew", "type": "bool", "versions": "3+", "default": "true" },
        ]},
    ]);
    let schemas = Schemas::new(vec![schema("PingRequest", fields)]);
    let declaration = "use model::{NodeId};
use wire::schema;

schema! {
    message PingRequest key 7, versions 1-3, flexible 2+ {
        leader: NodeId, 0+, default NodeId(-1);
        rack: Option<String>, 1+, nullable 2+, ignorable true;
        items: Option<Vec<Item>>, 3+, tag 4, default Some(Default::default());
    }
    struct Item {
        is_new: bool, 0+, default true;
    }
}
";
    assert_eq!(declare(&schemas, &["PingRequest"]).unwrap(), declaration);
    let shape = "use crate::guard::shapes;

shapes! {
    Ping, flexible 2+ {
        leader 0+: int32;
        rack 1+: string;
        items 3+ tag 4: array { is_new 3+: int8; }
    }
}
";
    assert_eq!(shapes::module(&schemas, &["Ping"], "Request").unwrap(), shape);
}

#[test]
fn apis_are_listed_by_key_without_those_that_were_removed() {
    let request = |name, key, versions, flexible| json!({ "name": name, "type": "request", "apiKey": key, "validVersions": versions, "flexibleVersions": flexible });
    let requests = vec![
        request("AskRequest", 10, "0-1", "none"),
        request("GoneRequest", 4, "none", "none"),
        request("PingRequest", 9, "0-3", "2+"),
    ];
    let code = "super::api_keys! {\n    Ping = 9, flexible 2+;\n    Ask = 10, flexible 32767+;\n}\n";
    assert_eq!(api_keys::module(&Schemas::new(requests)).unwrap(), code);
}

#[test]
fn messages_share_a_structure_only_if_they_define_it_alike() {
    let with = |name, kind| {
        let inner = json!([{ "name": "Id", "type": kind, "versions": "0+" }]);
        schema(name, json!([{ "name": "Item", "type": "Item", "versions": "0+", "fields": inner }]))
    };
    let schemas = Schemas::new(vec![with("A", "int8"), with("B", "int8"), with("C", "int16")]);
    let code = declare(&schemas, &["A", "B", "C"]).unwrap();
    let counts = ["item: Item,", "struct Item {", "item: CItem,", "struct CItem {"].map(|it| code.matches(it).count());
    assert_eq!(counts, [2, 1, 1, 1], "{code}");
}

#[test]
fn what_the_notation_cannot_express_is_refused_by_name() {
    for (property, value, cause) in [
        ("flexibleVersions", "none", "its own flexibleVersions"),
        ("tag", "0", "tagged in only some versions"),
        ("nullableVersions", "0-2", "stops being nullable"),
        ("type", "int128", "the type int128 is unknown"),
        ("default", "AQ", "the default AQ is not supported"),
    ] {
        let mut field = json!({ "name": "Data", "type": "bytes", "versions": "0+" });
        field[property] = value.into();
        let error = declare(&Schemas::new(vec![schema("Ping", json!([field]))]), &["Ping"]).unwrap_err();
        let error = format!("{error:#}");
        assert!(error.to_lowercase().starts_with("ping: data: ") && error.contains(cause), "{error}");
    }
}

#[test]
fn edited_missing_and_left_over_files_are_stale() {
    let files = |files: [(&str, &str); 3]| files.map(|(path, text)| (path.to_owned(), text.to_owned())).into();
    let generated = files([("edited", "a"), ("missing", "b"), ("same", "c")]);
    let changes = changes(generated, files([("edited", "x"), ("left over", "y"), ("same", "c")]));
    let changes: Vec<_> = changes.iter().map(|(path, text)| (path.as_str(), text.as_deref())).collect();
    assert_eq!(changes, [("edited", Some("a")), ("missing", Some("b")), ("left over", None)]);
}
