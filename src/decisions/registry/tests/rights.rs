//! A subject has the ACLs of its topic, by whichever way it is reached.

use serde_json::{Value, json};

use super::{Registry, User, fixed};
use crate::Access::{AlterConfigs, Describe, Write};
use crate::Resource::Topic;

#[test]
fn a_user_reaches_only_the_subjects_of_their_topics() {
    let mut registry = Registry::default();
    let guid = registry.register("secret-value", "S")["guid"].as_str().unwrap().to_owned();
    registry.register(":.east:own-key", "E");
    registry.user = User(Some([Describe, Write, AlterConfigs].map(|access| (access, Topic("own"))).into()));
    assert_eq!(registry.register("own-value", "F")["id"], 2);
    assert_eq!(registry.get("/subjects"), json!(["own-value"]));
    assert_eq!(registry.get("/schemas?subjectPrefix=:*:").as_array().unwrap().len(), 1);
    assert_eq!(registry.get("/subjects/own-key/versions/1")["error_code"], 40401);
    assert_eq!(registry.call("PUT", "/config/own", &json!({"alias": "secret-value"})).0, 200);
    let reference =
        json!({"schema": "[\"S\"]", "references": [{"name": "S", "subject": "secret-value", "version": 1}]});
    let denied = [
        ("GET", "/schemas/ids/1", Value::Null),
        ("GET", "/schemas/ids/1/versions?subject=own-value", Value::Null),
        ("GET", &format!("/schemas/guids/{guid}"), Value::Null),
        ("GET", "/subjects/own/versions/1", Value::Null),
        ("GET", "/subjects/missing/versions", Value::Null),
        ("GET", "/config/secret-value", Value::Null),
        ("POST", "/subjects/secret-value", fixed("S")),
        ("POST", "/subjects/own/versions", fixed("T")),
        ("POST", "/subjects/own-key/versions", reference),
        ("POST", "/contexts/.east/subjects/own-value/versions", fixed("T")),
        ("POST", "/compatibility/subjects/secret-value/versions", fixed("T")),
        ("DELETE", "/subjects/own-value", Value::Null),
        ("DELETE", "/contexts/.east", Value::Null),
        ("PUT", "/config", json!({"compatibility": "NONE"})),
        ("PUT", "/mode/own-key", json!({"mode": "IMPORT"})),
    ];
    for (method, target, body) in denied {
        assert_eq!(registry.call(method, target, &body).1["error_code"], 40301, "{method} {target}");
    }
}

#[test]
fn who_may_read_a_version_may_read_its_references() {
    let mut registry = Registry::default();
    let user_of = |name: &str, own: &str| {
        let schema = json!({"type": "record", "name": own, "fields": [{"name": "a", "type": name}]});
        json!({"schema": schema.to_string(), "references": [{"name": name, "subject": name, "version": 1}]})
    };
    registry.call("PUT", "/config", &json!({"compatibility": "NONE"}));
    registry.register("City", "City");
    registry.register("City", "Secret");
    registry.post("/subjects/Person/versions", &user_of("City", "Person"));
    registry.post("/subjects/orders-value/versions", &user_of("Person", "Order"));
    registry.user = User(Some(vec![(Describe, Topic("orders"))]));
    for target in ["/subjects/Person/versions/1?deleted=true", "/subjects/City/versions/1", "/schemas/ids/1"] {
        assert_eq!(registry.get(target)["version"], 1, "{target}");
    }
    assert_eq!(registry.post("/subjects/orders-value", &user_of("Person", "Order"))["id"], 4);
    assert_eq!(registry.post("/subjects/City", &fixed("City"))["id"], 1);
    assert_eq!(registry.post("/subjects/City", &fixed("Secret"))["error_code"], 40403);
    for target in
        ["/subjects/City/versions/2", "/subjects/City/versions/3", "/subjects/City/versions", "/schemas/ids/2"]
    {
        assert_eq!(registry.get(target)["error_code"], 40301, "{target}");
    }
}
