//! The history of classic groups: why they rebalanced.

use expect_test::expect;

use super::kit::*;
use crate::*;

/// The history of the group `g`, a line for each event.
fn history(script: &Script) -> String {
    let events = script.shard.machine().history.of("g");
    let line = |event: &GroupEvent| format!("{} {} {}\n", event.timestamp.0, event.client_id, event.text());
    events.iter().map(line).collect()
}

#[test]
fn the_history_shows_leaves_session_timeouts_and_subscription_changes() {
    let mut script = stable(&["a", "b", "c"]);
    let leaving = MemberIdentity { reason: Some("the consumer is being closed".into()), ..leaving(&id("a"), None) };
    leave(&mut script, 1, vec![leaving]);
    join(&mut script, 2, rejoining("b"));
    join(&mut script, 3, rejoining("c"));
    assigned(&mut script, &["b", "c"], 2);
    let subscribed = Protocol { name: "range".into(), metadata: subscription(&["t", "u"]) };
    join(&mut script, 2, JoinGroup { protocols: vec![subscribed], ..rejoining("b") });
    pass(&mut script, 10_000);
    expect![[r#"
        0  this broker became the coordinator of the group; earlier events are not known
        0 a joined; topics: t
        0 b joined; topics: t
        0 c joined; topics: t
        6000  generation 1 began (members: 3)
        6000 a left: the consumer is being closed
        6000  generation 2 began (members: 2)
        6000 b changed its subscription; topics: t, u
        16000 c was removed: it sent no heartbeat within its session timeout
        16000  generation 3 began (members: 1)
    "#]]
    .assert_eq(&history(&script));
}

#[test]
fn the_history_omits_the_reason_for_a_rejoin_after_member_id_required() {
    let mut script = script();
    join(&mut script, 1, JoinGroup { requires_known_member: true, ..joining("a") });
    let reason = Some(format!("need to re-join with the given member-id: {}", id("a")));
    join(&mut script, 1, JoinGroup { reason, ..rejoining("a") });
    assert!(history(&script).ends_with("a joined; topics: t\n"), "{}", history(&script));
}

#[test]
fn events_say_how_members_came_and_went() {
    use crate::history::Movement::{Joined, Left, MissedPoll, Vanished};
    let mut script = stable(&["a", "b", "c"]);
    let late = MemberIdentity { reason: Some("consumer poll timeout has expired.".into()), ..leaving(&id("a"), None) };
    leave(&mut script, 1, vec![late, leaving(&id("b"), None)]);
    pass(&mut script, 10_000);
    let entries = script.shard.machine().history.after("g", model::Timestamp(-1));
    let movements = Vec::from_iter(entries.iter().filter_map(|entry| entry.movement));
    assert_eq!(movements, [Joined, Joined, Joined, MissedPoll, Left, Vanished]);
}

#[test]
fn a_new_coordinator_reports_that_earlier_events_are_unknown() {
    let mut new_coordinator = take_over(&stable(&["a"]), Settings::default());
    new_coordinator.event("", Event::Loaded);
    expect![[r#"
        6000  this broker became the coordinator of the group; earlier events are not known
    "#]]
    .assert_eq(&history(&new_coordinator));
}

#[test]
fn a_rejected_write_leaves_no_event() {
    let mut script = stable(&["a"]);
    let before = history(&script);
    let request = Request::LeaveGroup(LeaveGroup { group: "g".into(), members: vec![leaving(&id("a"), None)] });
    let append = script.shard.on_event(script.now, Event::Request { to: Token(1), request }).append;
    script.shard.on_append_rejected(script.now, &append.unwrap());
    assert_eq!(history(&script), before);
}

#[test]
fn clients_cannot_fill_the_memory_with_events() {
    let mut script = script();
    let long = "x".repeat(20_000);
    for client in 0..200 {
        let request = JoinGroup { client_id: long.clone(), reason: Some(long.clone()), ..joining("a") };
        join(&mut script, client, JoinGroup { group: format!("{long}{client}"), ..request });
        script.text();
    }
    let events_of = |client: usize| script.shard.machine().history.of(&format!("{long}{client}"));
    assert_eq!(events_of(199).len(), 2);
    assert!(events_of(199).iter().all(|event| event.reason.len() + event.client_id.len() <= 800));
    assert!(events_of(0).len() == 1 && events_of(0)[0].reason.contains("dropped"), "{:?}", events_of(0));
}

#[test]
fn a_group_keeps_its_latest_events() {
    let mut script = script();
    for client in 0..60 {
        join(&mut script, client, joining(&client.to_string()));
    }
    let events = script.shard.machine().history.of("g");
    assert_eq!((events.len(), events[0].client_id.as_str(), events[49].client_id.as_str()), (50, "10", "59"));
}

#[test]
fn the_history_ends_with_its_group_unless_the_deletion_is_rejected() {
    let mut script = stable(&["a"]);
    leave(&mut script, 1, vec![leaving(&id("a"), None)]);
    let before = history(&script);
    let delete = || Event::Request { to: Token(1), request: Request::DeleteGroup(DeleteGroup("g".into())) };
    let append = script.shard.on_event(script.now, delete()).append;
    script.shard.on_append_rejected(script.now, &append.unwrap());
    script.event("", Event::Tick);
    assert_eq!(history(&script), before);
    script.event("", delete());
    script.event("", Event::Tick);
    assert_eq!([before.lines().count() > 1, history(&script).lines().count() > 1], [true, false]);
}
