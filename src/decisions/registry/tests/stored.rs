//! What is stored stays as it is, whatever compaction and other registries have done to the topic.

use serde_json::{Value, json};

use super::{Registry, fixed};
use crate::Request;

const OLD_KEY: &str = r#"{"subject":"old","version":1,"magic":0,"keytype":"SCHEMA"}"#;
const NEW_KEY: &str = r#"{"keytype":"SCHEMA","subject":"old","version":1,"magic":1}"#;
const VALUE: &str = r#"{"subject":"old","version":1,"id":7,"schema":"{ \"type\": \"int\" }"}"#;

#[test]
fn an_id_is_not_given_again_after_its_records_are_gone() {
    let mut registry = Registry::default();
    for (id, subject) in (1..4).flat_map(|id| [(id, "s"), (id, ":.east:s")]) {
        assert_eq!(registry.register(subject, &format!("F{id}"))["id"], id);
        registry.purge(subject);
        registry.plant(r#"{"keytype":"NOOP","magic":0}"#, None);
        registry.compact_and_restart();
    }
    registry.state = registry.state.emptied();
    assert_eq!(registry.register("s", "G")["id"], 4);
}

#[test]
fn an_emptied_topic_is_told_from_one_whose_schemas_were_deleted() {
    let mut registry = Registry::default();
    assert!(!registry.state.has_lost(&registry.state));
    registry.register("a", "A");
    registry.register(":.east:b", "B");
    let former = registry.state.clone();
    registry.purge("a");
    registry.compact_and_restart();
    assert!(!registry.state.has_lost(&former));
    registry.purge(":.east:b");
    registry.compact_and_restart();
    assert!(!registry.state.has_lost(&former));

    let mut emptied = Registry::default();
    assert!(emptied.state.has_lost(&former));
    emptied.register("a", "Other");
    assert!(emptied.state.has_lost(&former) && !emptied.state.supersedes(&former));
    assert!(former.supersedes(&former));
    for (target, ends_it) in [("/mode/a", false), ("/contexts/east/mode", false), ("/mode/:.:", true), ("/mode", true)]
    {
        let mut emptied = Registry::default();
        assert_eq!(emptied.call("PUT", target, &json!({"mode": "READWRITE"})).0, 200);
        assert_eq!(emptied.state.supersedes(&former), ends_it, "{target}");
        assert_eq!(Request::parse("PUT", target, b"").unwrap().sets_registry_mode(), ends_it, "{target}");
    }
}

#[test]
fn a_deleted_key_in_an_older_spelling_does_not_come_back() {
    for is_deleted_here in [true, false] {
        let mut registry = Registry::default();
        registry.plant(OLD_KEY, Some(VALUE));
        if is_deleted_here {
            registry.purge("old");
        } else {
            registry.plant(NEW_KEY, None);
            registry.append(registry.state.upkeep());
        }
        assert_eq!(registry.state.upkeep(), []);
        registry.compact_and_restart();
        assert_eq!(registry.get("/subjects?deleted=true"), json!([]));
        assert_eq!(registry.register("s", "F")["id"], 8);
    }
}

#[test]
fn a_stored_text_is_served_as_it_is_and_found_in_any_spelling() {
    let mut registry = Registry::default();
    registry.plant(OLD_KEY, Some(VALUE));
    let (_, found) = registry.call("POST", "/subjects/old/versions", &json!({"schema": "\"int\""}));
    assert_eq!((&found["id"], &found["schema"]), (&json!(7), &json!(r#"{ "type": "int" }"#)));
}

#[test]
fn an_unreadable_record_keeps_its_id() {
    for (key, value, next) in [(NEW_KEY, &VALUE[..50], 8), ("?", VALUE, 8), (NEW_KEY, "?", 2)] {
        let mut registry = Registry::default();
        assert!(!registry.state.replay(key.as_bytes(), Some(value.as_bytes()), 1));
        let added = registry.register("old", "F");
        assert_eq!((&added["id"], added["version"] == 2), (&json!(next), key == NEW_KEY));
    }
}

#[test]
fn an_import_replaces_nothing() {
    let mut registry = Registry::default();
    registry.register("s", "F");
    registry.call("DELETE", "/subjects/s", &Value::Null);
    assert_eq!(registry.call("PUT", "/mode", &json!({"mode": "IMPORT"})).0, 200);
    for (id, version, status) in [(1, 2, 422), (2, 1, 422), (2, 2, 200), (2, 2, 200)] {
        let body = json!({"schema": "\"int\"", "id": id, "version": version});
        assert_eq!(registry.call("POST", "/subjects/s/versions", &body).0, status);
    }
    assert_eq!(registry.get("/schemas/ids/1/schema")["name"], "F");
}

#[test]
fn rules_are_stored_inherited_and_merged_with_the_configs() {
    let rules = |names: &[&str]| json!({"domainRules": Vec::from_iter(names.iter().map(|name| json!({"name": name, "disabled": false})))});
    let (mut registry, mut body) = (Registry::default(), fixed("F"));
    registry.call("PUT", "/config", &json!({"compatibility": "NONE", "overrideRuleSet": rules(&["last"])}));
    body["ruleSet"] = rules(&["z", "a"]);
    for _ in 0..2 {
        assert_eq!(registry.call("POST", "/subjects/s/versions", &body).1["version"], 1);
        assert_eq!(registry.register("s", "G")["version"], 2);
        registry.compact_and_restart();
    }
    let second = registry.get("/schemas/ids/2");
    assert_eq!(second["ruleSet"], rules(&["z", "a", "last"]));
    assert_eq!(registry.get(&format!("/schemas/guids/{}", second["guid"].as_str().unwrap())), second);
}

#[test]
fn what_later_versions_inherit_is_limited() {
    let (mut registry, large) = (Registry::default(), json!({"sensitive": ["x".repeat(70_000)]}));
    for (method, target, member) in [
        ("POST", "/subjects/s/versions", "metadata"),
        ("POST", "/subjects/s/versions", "ruleSet"),
        ("PUT", "/config", "defaultMetadata"),
    ] {
        assert_eq!(registry.call(method, target, &json!({"schema": "\"int\"", member: large})).1["error_code"], 42209);
    }
}

#[test]
fn a_copy_that_is_behind_does_not_guess_the_context_of_an_id() {
    let mut registry = Registry::default();
    registry.register("known", "F");
    let request = |subject| Request::parse("GET", &format!("/schemas/ids/1?subject={subject}"), &[]).unwrap();
    assert!(request("new").may_be_stale(&registry.state, false));
    registry.register(":.east:other", "G");
    for (subject, is_sure) in [("known", true), ("new", false)] {
        assert_eq!(request(subject).settled_answer(&registry.state, &registry.user).is_some(), is_sure);
        assert_eq!(request(subject).may_be_stale(&registry.state, false), is_sure);
        assert!(request(subject).may_be_stale(&registry.state, true));
    }
}

#[test]
fn associations_are_denied_without_any_state() {
    let answer = |target| Request::parse("GET", target, &[]).unwrap().constant_answer(&super::User::default());
    assert_eq!(answer("/associations/resources/-/t?resourceType=topic").unwrap().unwrap_err().status(), 404);
    assert_eq!(answer("/subjects/associations/versions/1"), None);
}

#[test]
fn a_version_that_another_registry_has_cleared_does_not_return() {
    let mut registry = Registry::default();
    registry.register("s", "A");
    let delete = r#"{"keytype":"DELETE_SUBJECT","subject":"s","magic":0}"#;
    registry.plant(delete, Some(r#"{"subject":"s","version":1}"#));
    registry.plant(r#"{"keytype":"CLEAR_SUBJECT","subject":"s","magic":0}"#, Some(r#"{"subject":"s"}"#));
    registry.append(registry.state.upkeep());
    assert!(registry.state.upkeep().is_empty());
    registry.plant(delete, Some(r#"{"subject":"s","version":1}"#));
    registry.compact_and_restart();
    assert_eq!(registry.get("/subjects?deleted=true"), json!([]));
}

#[test]
fn a_stored_config_that_cannot_be_honoured_stops_only_new_versions() {
    let mut registry = Registry::default();
    registry.register("s", "A");
    registry.plant(r#"{"keytype":"CONFIG","magic":0}"#, Some(r#"{"validateFields":true}"#));
    assert_eq!(registry.register("s", "A")["id"], 1);
    assert!(registry.register("t", "B")["message"].as_str().unwrap().contains("validateFields"));
    registry.call("PUT", "/config", &json!({"validateFields": false}));
    assert_eq!(registry.register("t", "B")["id"], 2);
}
