//! Requests and the state keep within their budgets.

use serde_json::{Value, json};

use super::{Registry, fixed};
use crate::{Access, Caller, Error, Memo, Request, Resource};

/// A caller who has this much memory.
struct Limited(usize);

impl Caller for Limited {
    fn may(&self, _: Access, _: Resource<'_>, _: bool) -> bool {
        true
    }

    fn has_time(&self) -> bool {
        true
    }

    fn has_room(&self, bytes: usize) -> bool {
        bytes <= self.0
    }

    fn max_state_bytes(&self) -> usize {
        self.0
    }

    fn cluster_id(&self) -> String {
        String::new()
    }
}

#[test]
fn a_body_with_many_values_is_refused_unread() {
    let mut registry = Registry::default();
    let many = json!(vec![json!({"a": 0}); 20_000]);
    assert_eq!(registry.post("/subjects/s/versions", &json!({"schema": many}))["error_code"], 42209);
    let quoted = json!({"type": "string", "many": many}).to_string();
    assert_eq!(registry.post("/subjects/s/versions", &json!({"schema": quoted}))["id"], 1);
}

#[test]
fn a_small_request_asks_for_the_memory_of_the_large_schemas_that_it_touches() {
    let mut registry = Registry::default();
    let large = json!({"type": "fixed", "name": "F", "size": 1, "doc": "x".repeat(600_000)}).to_string();
    for (id, subject) in [(1, "s"), (2, "t")] {
        registry.plant_version(subject, id, json!({"schema": large}));
    }
    let referring = json!({"schema": "[\"F\"]", "references": [{"name": "F", "subject": "s", "version": 1}]});
    for (method, target, body) in [
        ("POST", "/subjects/other/versions", referring),
        ("POST", "/subjects/s/versions", fixed("F")),
        ("POST", "/compatibility/subjects/t/versions", fixed("F")),
        ("GET", "/schemas/ids/1?format=resolved", Value::Null),
        ("GET", "/schemas", Value::Null),
    ] {
        let request = Request::parse(method, target, body.to_string().as_bytes()).unwrap();
        let decide = |bytes| request.decide(&registry.state, &Limited(bytes), &mut Memo::default()).err();
        assert_eq!(decide(1 << 20), Some(Error::busy()), "{target}");
        assert_eq!(decide(crate::MAX_REQUEST_BYTES), None, "{target}");
    }
}

#[test]
fn a_full_registry_loads_and_serves_and_takes_versions_after_a_delete() {
    let mut registry = Registry::default();
    // Small objects take a hundred times their text.
    let rules = json!({"domainRules": [{"name": "r", "params": vec![json!({"a": 0}); 8_000]}]});
    for id in 1..=44 {
        registry.plant_version(&format!("s{id}"), id, json!({"schema": "\"int\"", "ruleSet": rules}));
    }
    let refusal = registry.register("new", "F");
    assert!(refusal["message"].as_str().unwrap().starts_with("the registry is full"), "{refusal}");
    assert_eq!(registry.post("/subjects/s44/versions", &json!({"schema": "\"int\""}))["id"], 44);
    for id in 1..=6 {
        registry.purge(&format!("s{id}"));
    }
    assert_eq!(registry.register("new", "F")["id"], 45);
}

#[test]
fn a_broker_with_less_memory_serves_the_stored_schemas_and_takes_no_more() {
    let mut registry = Registry::default();
    let large = json!({"type": "fixed", "name": "F", "size": 1, "doc": "x".repeat(600_000)}).to_string();
    for (id, subject) in [(1, "s"), (2, "t")] {
        registry.plant_version(subject, id, json!({"schema": large}));
    }
    let decide = |method, target, body: Value| {
        let request = Request::parse(method, target, body.to_string().as_bytes()).unwrap();
        request.decide(&registry.state, &Limited(1 << 20), &mut Memo::default()).err()
    };
    assert_eq!(decide("GET", "/subjects/t/versions/1", Value::Null), None);
    let refusal = decide("POST", "/subjects/new/versions", fixed("G")).unwrap();
    assert!(refusal.message.starts_with("the registry is full: its schemas may take 1 MiB"), "{}", refusal.message);
}

#[test]
fn what_is_deleted_is_no_longer_counted() {
    let mut registry = Registry::default();
    registry.register("s", "F");
    for (level, mode) in [("NONE", "READONLY"), ("FULL_TRANSITIVE", "READWRITE")] {
        registry.call("PUT", "/mode/s", &json!({"mode": mode}));
        registry.call("PUT", "/config/s", &json!({"compatibility": level}));
    }
    assert_ne!(registry.state.bytes, 0);
    registry.purge("s");
    assert_eq!(registry.state.bytes, 0);
}
