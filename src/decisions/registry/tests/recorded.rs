//! What Confluent Schema Registry 8.3.1 has answered and stored. In the recordings, `true` stands for a message or a
//! time.

use serde_json::{Value, json};

use super::Registry;

fn history() -> Value {
    serde_json::from_str(include_str!("history.json")).unwrap()
}

fn stable(value: Value) -> Value {
    let member = |(name, value): (String, Value)| match name.as_str() {
        "ts" | "message" | "messages" => (name, json!(value != json!([]))),
        _ => (name, stable(value)),
    };
    match value {
        Value::Array(items) => items.into_iter().map(stable).collect(),
        Value::Object(members) => members.into_iter().map(member).collect(),
        other => other,
    }
}

fn assert_answers(registry: &mut Registry, steps: &Value, mut after_each: impl FnMut(&mut Registry)) {
    let mut differences = Vec::new();
    for (at, step) in steps.as_array().unwrap().iter().enumerate() {
        let (status, answer) = registry.call(step[0].as_str().unwrap(), step[1].as_str().unwrap(), &step[2]);
        if step[3] != status || step[4] != stable(answer.clone()) {
            differences.push(format!("{at}: {} {}: {} but {answer}", step[0], step[1], step[4]));
        }
        after_each(registry);
    }
    assert!(
        differences.is_empty(),
        "{} differ:\n{}",
        differences.len(),
        differences[..differences.len().min(12)].join("\n")
    );
}

#[test]
fn each_route_answers_as_recorded() {
    let mut recording: Value = serde_json::from_str(include_str!("answers.json")).unwrap();
    // Confluent's free edition drops a rule set.
    for body in recording["steps"].as_array_mut().unwrap().iter_mut().filter_map(|step| step[2].as_object_mut()) {
        body.remove("ruleSet");
    }
    assert_answers(&mut Registry::default(), &recording["steps"], |_| {});
}

#[test]
fn a_history_answers_as_recorded_through_compactions_and_restarts() {
    let (history, mut registry, mut dice) = (history(), Registry::default(), seed::Dice::new(seed::get()));
    assert_answers(&mut registry, &history["steps"], |registry| {
        if dice.next_u64().is_multiple_of(4) {
            registry.compact_and_restart();
        }
    });
    assert_answers(&mut registry, &history["views"], |_| {});
}

#[test]
fn recorded_records_show_as_recorded_and_are_those_that_the_history_writes() {
    let (history, mut planted, mut replayed) = (history(), Registry::default(), Registry::default());
    for record in history["records"].as_array().unwrap() {
        planted.plant(record[0].as_str().unwrap(), record[1].as_str());
    }
    assert_answers(&mut planted, &history["views"], |_| {});
    assert_answers(&mut replayed, &history["steps"], |_| {});
    let [theirs, ours] = [planted, replayed].map(|registry| {
        let all = registry.log.into_iter().map(|record| (String::from_utf8(record.key).unwrap(), record.value));
        let mut all = Vec::from_iter(all.filter(|(key, _)| !key.contains("NOOP")).map(|(key, value)| {
            let mut value = value.map(|value| serde_json::from_slice::<Value>(&value).unwrap());
            // Ours also covers the versions that are deleted already.
            value.iter_mut().filter(|_| key.contains("DELETE_SUBJECT")).for_each(|value| value["version"] = json!(0));
            (key, value)
        }));
        for tombstones in all.split_mut(|(_, value)| value.is_some()) {
            tombstones.sort_by(|one, other| one.0.cmp(&other.0));
        }
        all
    });
    assert_eq!(ours.iter().zip(&theirs).find(|(ours, theirs)| ours != theirs), None);
    assert_eq!(ours.len(), theirs.len());
}
