//! The ids after the stop of a mirror.

use serde_json::json;

use super::Registry;

/// Returns a registry that has copied two schemas of the default context, and one of the context `east`.
fn copied() -> Registry {
    let mut registry = Registry::default();
    for (subject, name) in [("a", "A"), ("b", "B"), (":.east:a", "A")] {
        registry.register(subject, name);
    }
    registry
}

fn assert_ids_have_jumped(registry: &mut Registry) {
    assert_eq!(registry.register("c", "C")["id"], 1_000_003);
    assert_eq!(registry.register(":.east:c", "C")["id"], 1_000_002);
    assert_eq!(registry.register(":.new:c", "C")["id"], 1_000_001);
    assert_eq!(registry.register("known", "A")["id"], 1);
}

#[test]
fn the_ids_of_all_contexts_jump_once_however_often_the_log_is_read() {
    let mut registry = copied();
    registry.state.replay_stop_record();
    for _ in 0..3 {
        registry.state = registry.state.emptied();
        let log = std::mem::take(&mut registry.log);
        registry.append(log);
        registry.state.replay_stop_record();
    }
    assert_ids_have_jumped(&mut registry);
}

#[test]
fn the_jump_is_stored_for_releases_that_ignore_stop_records() {
    let mut registry = copied();
    registry.state.replay_stop_record();
    registry.append(registry.state.upkeep());
    assert_eq!(registry.state.upkeep(), []);
    // The log of this test has no stop record.
    registry.compact_and_restart();
    assert_ids_have_jumped(&mut registry);
}

#[test]
fn ids_that_an_earlier_release_gave_out_after_the_stop_stay_and_a_second_move_jumps_again() {
    let mut registry = copied();
    registry.state.replay_stop_record();
    registry.plant_version("earlier", 3, json!({"schema": "\"int\""}));
    assert_eq!(registry.get("/schemas/ids/3")["schema"], "\"int\"");
    assert_ids_have_jumped(&mut registry);
    registry.state.replay_stop_record();
    assert_eq!(registry.register("d", "D")["id"], 2_000_004);
    assert_eq!(registry.register(":.newer:d", "D")["id"], 2_000_001);
}

#[test]
fn ids_near_the_end_of_their_range_do_not_jump() {
    let mut registry = copied();
    assert!(registry.state.contexts_without_room().is_empty());
    registry.plant_version("high", i32::MAX - 10, json!({"schema": "\"int\""}));
    assert_eq!(registry.state.contexts_without_room(), ["."]);
    registry.state.replay_stop_record();
    assert_eq!(registry.register("c", "C")["id"], i32::MAX - 9);
    assert_eq!(registry.register(":.east:c", "C")["id"], 1_000_002);
}
