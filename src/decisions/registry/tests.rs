//! Tests of the registry as a whole.

mod ids;
mod matching;
mod memory;
mod recorded;
mod rights;
mod stored;
mod validation;

use serde_json::{Value, json};

use crate::{Access, Caller, Memo, Record, Request, Resource, State};

/// A caller with all rights, or with those listed.
#[derive(Default)]
struct User(Option<Vec<(Access, Resource<'static>)>>);

impl Caller for User {
    fn may(&self, access: Access, resource: Resource<'_>, _: bool) -> bool {
        self.0.as_ref().is_none_or(|rights| rights.contains(&(access, resource)))
    }

    fn has_time(&self) -> bool {
        true
    }

    fn has_room(&self, _: usize) -> bool {
        true
    }

    fn max_state_bytes(&self) -> usize {
        256 << 20
    }

    fn cluster_id(&self) -> String {
        "the-cluster".to_owned()
    }
}

#[derive(Default)]
struct Registry {
    state: State,
    log: Vec<Record>,
    user: User,
}

impl Registry {
    fn append(&mut self, records: impl IntoIterator<Item = Record>) {
        for record in records {
            self.state.replay(&record.key, record.value.as_deref(), 1);
            self.log.push(record);
        }
    }

    fn plant(&mut self, key: &str, value: Option<&str>) {
        self.append([Record { key: key.into(), value: value.map(Into::into) }]);
    }

    fn call(&mut self, method: &str, target: &str, body: &Value) -> (u16, Value) {
        let body = match body {
            Value::Null => String::new(),
            Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        let request = Request::parse(method, target, body.as_bytes());
        let (status, text) = match request.and_then(|it| it.decide(&self.state, &self.user, &mut Memo::default())) {
            Ok(decision) => {
                self.append(decision.records);
                (200, decision.answer)
            }
            Err(error) => (error.status(), error.body()),
        };
        (status, serde_json::from_str(&text).unwrap_or(text.into()))
    }

    fn get(&mut self, target: &str) -> Value {
        self.call("GET", target, &Value::Null).1
    }

    fn register(&mut self, subject: &str, name: &str) -> Value {
        self.call("POST", &format!("/subjects/{subject}/versions"), &fixed(name)).1
    }

    /// Stores a version as another registry has written it.
    fn plant_version(&mut self, subject: &str, id: i32, mut value: Value) {
        let key = json!({"keytype": "SCHEMA", "subject": subject, "version": 1, "magic": 1});
        value["id"] = id.into();
        self.plant(&key.to_string(), Some(&value.to_string()));
    }

    fn post(&mut self, target: &str, body: &Value) -> Value {
        self.call("POST", target, body).1
    }

    fn purge(&mut self, subject: &str) {
        for query in ["", "?permanent=true"] {
            assert_eq!(self.call("DELETE", &format!("/subjects/{subject}{query}"), &Value::Null).0, 200);
        }
    }

    /// Compacts the log, drops its tombstones, and starts anew from what is left.
    fn compact_and_restart(&mut self) {
        let (mut log, mut seen) = (std::mem::take(self).log, std::collections::BTreeSet::new());
        log.reverse();
        log.retain(|record| seen.insert(record.key.clone()) && record.value.is_some());
        self.append(log.into_iter().rev());
    }
}

fn fixed(name: &str) -> Value {
    json!({"schema": json!({"type": "fixed", "name": name, "size": 1}).to_string()})
}

#[test]
fn what_is_left_out_is_refused_by_name() {
    for (target, code, name) in [
        ("/associations/resources/-/t?resourceType=topic&associationType=value", 404, "associations"),
        ("/schemas?ruleType=CEL", 422, "ruleType"),
    ] {
        let answer = Registry::default().get(target);
        assert!(answer["error_code"] == code && answer["message"].as_str().unwrap().ends_with(name), "{answer}");
    }
}

#[test]
fn the_messages_that_programs_match_have_confluents_words() {
    let mut registry = Registry::default();
    registry.register("s", "A");
    for (answer, start) in [
        (registry.register("s", "B"), "Schema being registered is incompatible with an earlier schema"),
        (registry.get("/subjects/s/versions/a"), "The specified version 'a' is not a valid version id"),
        (registry.call("PUT", "/config", &json!({"compatibility": "X"})).1, "Invalid compatibility level"),
    ] {
        assert!(answer["message"].as_str().unwrap().starts_with(start), "{answer}");
    }
}

#[test]
fn invalid_avro_names_are_incompatible_until_validation_is_turned_off() {
    let (mut registry, check) = (Registry::default(), "/compatibility/subjects/s/versions?verbose=true");
    let answer = registry.post(check, &fixed("my-db.F"));
    assert!(answer["is_compatible"] == false && answer["messages"].to_string().contains("my-db"), "{answer}");
    assert_eq!(registry.register("s", "my-db.F")["error_code"], 42201);
    registry.call("PUT", "/config/s", &json!({"validateNewSchemas": false}));
    assert_eq!(registry.post(check, &fixed("my-db.F"))["is_compatible"], true);
    assert_eq!(registry.register("s", "my-db.F")["version"], 1);
    assert_eq!(registry.register("other", "my-db.F")["error_code"], 42201);
}

#[test]
fn the_metadata_names_the_cluster() {
    assert_eq!(Registry::default().get("/v1/metadata/id")["scope"]["clusters"]["kafka-cluster"], "the-cluster");
}
