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
