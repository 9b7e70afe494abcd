//! Members join, get and give up tasks, time out and leave.

use super::kit::*;
use crate::streams::tasks::{TaskId, TaskOffsets};
use crate::streams::*;

/// Returns a group in which `x` has both tasks at epoch 2, and `y` has joined at epoch 3.
fn second_member_joined(standbys: i32) -> Kit {
    let mut kit = Kit::new();
    kit.change(|cluster| cluster.streams.standbys = standbys);
    assert_eq!(kit.send(join("x")), "2 [A0_0 A0_1]");
    kit.send(join("y"));
    kit
}

#[test]
fn a_task_moves_only_after_its_owner_has_given_it_up() {
    let mut kit = second_member_joined(0);
    assert_eq!(kit.send(beat("x", 2)), "2 [A0_0]");
    assert_eq!(kit.send(beat("y", 3)), "3");
    assert_eq!(kit.send(beat("x", 2)), "2");
    assert_eq!(kit.described().state, "Reconciling");
    assert_eq!(kit.send(owning("x", 2, "A0_0")), "3");
    assert_eq!(kit.send(beat("y", 3)), "3 [A0_1]");
    assert_eq!(kit.described().state, "Stable");
}

#[test]
fn a_task_changes_its_role_without_leaving_the_member() {
    let mut kit = second_member_joined(1);
    assert_eq!(kit.send(beat("x", 2)), "2 [A0_0 S0_1]");
    assert_eq!(kit.send(owning("x", 2, "A0_0 S0_1")), "3");
    assert_eq!(kit.send(beat("y", 3)), "3 [A0_1 S0_0]");
    assert_eq!(kit.send(beat("x", -1)), "-1");
    assert_eq!(kit.send(beat("y", 3)), "4 [A0_0 A0_1]");
}

#[test]
fn a_loaded_warmup_task_stays_until_it_becomes_active() {
    let mut kit = second_member_joined(0);
    let mut member = Member::clone(&kit.described().members[1].member);
    member.assigned = std::sync::Arc::new([(task("W0_1"), 0)].into());
    kit.write(&records::assignment("g", "y", Some(&member)));
    kit.reload(false);
    assert_eq!(kit.send(owning("y", 3, "W0_1")), "3");
    assert_eq!(kit.send(owning("x", 2, "A0_0")), "3 [A0_0]");
    assert_eq!(kit.send(beat("y", 3)), "3 [A0_1]");
}

#[test]
fn a_member_that_missed_a_response_gets_its_tasks_again() {
    let mut kit = second_member_joined(0);
    kit.send(owning("x", 2, "A0_0"));
    assert_eq!(kit.send(beat("y", 3)), "3 [A0_1]");
    assert_eq!(kit.send(owning("y", 3, "")), "3 [A0_1]");
    assert_eq!(kit.send(owning("x", 2, "A0_0")), "3");
    assert_eq!(kit.send(owning("x", 2, "A0_0 A0_1")), "FENCED_MEMBER_EPOCH");
    assert_eq!(kit.send(beat("x", 4)), "FENCED_MEMBER_EPOCH");
}

#[test]
fn the_first_assignment_after_a_change_of_the_settings_follows_them() {
    // The tags leave the tasks as they are, and the member still gets those that it missed.
    for (standbys, tags, expected) in [(1, vec![], "4 [A0_1 S0_0]"), (0, vec!["zone".to_owned()], "4 [A0_1]")] {
        let mut kit = second_member_joined(0);
        kit.send(owning("x", 2, "A0_0"));
        assert_eq!(kit.send(beat("y", 3)), "3 [A0_1]");
        kit.change(|it| it.streams = StreamsSettings { standbys, rack_aware_tags: tags, ..Default::default() });
        assert_eq!(kit.send(owning("y", 3, "")), "3");
        kit.pass(1_000);
        assert_eq!(kit.send(beat("y", 3)), expected);
        assert_eq!(kit.send(beat("y", 4)), "4");
    }
}

#[test]
fn members_that_miss_a_deadline_are_removed() {
    let mut kit = second_member_joined(0);
    kit.send(beat("x", 2));
    kit.pass(9_000);
    assert_eq!(kit.send(beat("x", 2)), "UNKNOWN_MEMBER_ID");
    assert_eq!(kit.send(beat("y", 3)), "4 [A0_0 A0_1]");
    kit.reload(true);
    kit.pass(44_999);
    assert_eq!(kit.described().state, "Stable");
    kit.pass(1);
    assert_eq!(kit.described().state, "Empty");
}

#[test]
fn tasks_wait_for_their_topics() {
    let mut kit = Kit::new();
    let topology = Some(topology(vec![subtopology("0", "b > r1"), subtopology("1", "r1 > d")]));
    assert_eq!(kit.send(StreamsGroupHeartbeat { topology, ..join("x") }), "2 [] MissingSourceTopics");
    kit.create(&[("b", 1)]);
    let reply = kit.try_send(beat("x", 2)).unwrap().unwrap();
    assert_eq!(reply.status, [StatusCode::MissingInternalTopics.with("Internal topics are missing: d, r1")]);
    assert_eq!(reply.missing_topics, [internal("d", 1), internal("r1", 1)]);
    assert_eq!(kit.described().state, "NotReady");
    kit.create(&[("r1", 1), ("d", 1)]);
    assert_eq!(kit.send(beat("x", 3)), "4 [A0_0 A1_0]");
    assert_eq!(kit.described().topology.unwrap().subtopologies[1].changelogs, [internal("d", 1)]);
    // A new coordinator finds the same topics, and changes nothing.
    kit.reload(true);
    assert_eq!(kit.send(beat("x", 4)), "4");
    kit.create(&[("b", 2)]);
    assert_eq!(kit.send(beat("x", 4)), "4 [] IncorrectlyPartitionedTopics");
}

#[test]
fn assignments_wait_for_the_initial_delay_and_the_interval() {
    let mut kit = Kit::new();
    kit.change(|cluster| cluster.streams = StreamsSettings::default());
    assert_eq!(kit.send(join("x")), "1 [] AssignmentDelayed");
    kit.pass(2_999);
    assert_eq!(kit.send(join("y")), "1 [] AssignmentDelayed");
    kit.pass(1);
    assert_eq!(kit.send(beat("x", 1)), "3 [A0_0]");
    kit.send(beat("y", -1));
    kit.pass(999);
    assert_eq!(kit.send(beat("x", 3)), "3");
    kit.pass(1);
    assert_eq!(kit.send(beat("x", 3)), "4 [A0_0 A0_1]");
}

/// KAFKA-21389.
#[test]
fn only_a_member_without_tasks_is_told_that_the_assignment_is_delayed() {
    let mut kit = Kit::new();
    kit.change(|cluster| cluster.streams.assignment_interval_ms = 1_000);
    assert_eq!(kit.send(join("x")), "2 [A0_0 A0_1]");
    assert_eq!(kit.send(join("y")), "2 [] AssignmentDelayed");
    assert_eq!(kit.send(beat("x", 2)), "2");
}

/// KAFKA-21306.
#[test]
fn a_static_member_that_returns_in_another_process_brings_no_task_that_is_there() {
    let fixed = |request| StreamsGroupHeartbeat { instance: Some("i".into()), ..request };
    let mut kit = Kit::new();
    kit.change(|cluster| cluster.streams.standbys = 1);
    kit.send(join("x"));
    kit.send(fixed(join("y")));
    assert_eq!(kit.send(owning("x", 2, "A0_0")), "3 [A0_0 S0_1]");
    assert_eq!(kit.send(fixed(beat("y", 3))), "3 [A0_1 S0_0]");
    kit.send(fixed(beat("y", -2)));

    kit.change(|cluster| cluster.streams.assignment_interval_ms = 1_000);
    let beside_x = StreamsGroupHeartbeat { process: join("x").process, ..join("z") };
    assert_eq!(kit.send(fixed(beside_x)), "3 [] AssignmentDelayed");
    kit.reload(true);
    kit.pass(1_000);
    assert_eq!(kit.send(beat("x", 3)), "3 [A0_0]");
    assert_eq!(kit.send(fixed(beat("z", 3))), "4 []");
    kit.send(owning("x", 3, "A0_0"));
    assert_eq!(kit.send(fixed(beat("z", 4))), "4 [A0_1]");
}

#[test]
fn a_static_member_returns_to_its_tasks_without_a_rebalance() {
    let fixed = |request| StreamsGroupHeartbeat { instance: Some("i".into()), process: Some("p".into()), ..request };
    let mut kit = Kit::new();
    assert_eq!(kit.send(fixed(join("x"))), "2 [A0_0 A0_1]");
    assert_eq!(kit.send(fixed(join("x"))), "2 [A0_0 A0_1]");
    assert_eq!(kit.send(fixed(join("y"))), "UNRELEASED_INSTANCE_ID");
    assert_eq!(kit.send(fixed(beat("x", -2))), "-2");
    kit.pass(40_000);
    assert_eq!(kit.send(fixed(join("y"))), "2 [A0_0 A0_1]");
    kit.pass(40_000);
    assert_eq!(kit.send(fixed(beat("x", 2))), "FENCED_INSTANCE_ID");
    assert_eq!(kit.send(fixed(beat("y", 2))), "2");
}

#[test]
fn a_shutdown_lasts_until_the_group_is_empty() {
    let mut kit = second_member_joined(0);
    kit.send(StreamsGroupHeartbeat { shutdown_application: true, ..beat("x", -1) });
    assert_eq!(kit.send(beat("y", 3)), "4 [A0_0 A0_1] ShutdownApplication");
    kit.send(beat("y", -1));
    assert_eq!(kit.send(join("z")), "6 [A0_0 A0_1]");
}

#[test]
fn only_an_older_topology_may_differ_from_the_groups() {
    let with = |member, epoch, text| {
        let topology = Some(Topology { epoch, subtopologies: vec![subtopology("0", text)] });
        StreamsGroupHeartbeat { topology, ..join(member) }
    };
    let mut kit = Kit::new();
    kit.send(with("x", 1, "a > c"));
    assert_eq!(kit.send(with("y", 1, "a >")), "STREAMS_INVALID_TOPOLOGY_EPOCH");
    assert_eq!(kit.send(with("y", 2, "a > c")), "STREAMS_INVALID_TOPOLOGY_EPOCH");
    assert_eq!(kit.send(with("y", 0, "a >")), "3 [] StaleTopology");
}

/// KAFKA-21302.
#[test]
fn the_order_of_a_topologys_lists_does_not_matter() {
    let mut kit = Kit::new();
    let mut is_accepted = |text, groups: [[i16; 2]; 2], keys: [&str; 2]| {
        let mut only = subtopology("0", text);
        for sources in groups {
            only.copartition_groups.push(CopartitionGroup { sources: sources.into(), ..Default::default() });
        }
        for changelog in &mut only.changelogs {
            changelog.configs = keys.map(|key| (key.to_owned(), "1".to_owned())).into();
        }
        kit.try_send(StreamsGroupHeartbeat { topology: Some(topology(vec![only])), ..join("x") }).unwrap().is_ok()
    };
    assert!(is_accepted("a b e f > c d", [[0, 1], [2, 3]], ["k", "l"]));
    assert!(is_accepted("a b e f > c d", [[3, 2], [1, 0]], ["k", "l"]));
    assert!(is_accepted("a e b f > d c", [[0, 2], [1, 3]], ["l", "k"]));
    assert!(!is_accepted("a e b f > c d", [[0, 1], [2, 3]], ["k", "l"]), "other topics are joined");
    assert!(!is_accepted("a b e f > c d", [[0, 1], [2, 3]], ["k", "m"]), "a setting differs");
}

#[test]
fn endpoints_are_sent_when_they_change_and_by_a_new_coordinator() {
    let mut kit = Kit::new();
    kit.send(join("x"));
    let endpoint = Endpoint { host: "h".into(), port: 80 };
    kit.send(StreamsGroupHeartbeat { endpoint: Some(endpoint.clone()), ..join("y") });
    kit.send(owning("x", 2, "A0_0"));
    kit.send(beat("y", 3));
    let ask = |kit: &mut Kit, endpoint_epoch| {
        let reply = kit.try_send(StreamsGroupHeartbeat { endpoint_epoch, ..beat("x", 3) }).unwrap().unwrap();
        (reply.endpoint_epoch, reply.endpoints)
    };
    let all = vec![EndpointPartitions {
        endpoint,
        active: vec![("a".into(), vec![model::PartitionIndex(1)])],
        standby: vec![],
    }];
    assert_eq!(ask(&mut kit, 1), (2, Some(all.clone())));
    assert_eq!(ask(&mut kit, 2), (2, None));
    kit.reload(false);
    assert_eq!(ask(&mut kit, 0).1, Some(all));
}

#[test]
fn what_a_member_can_make_the_coordinator_hold_is_limited() {
    let mut kit = Kit::new();
    kit.change(|cluster| cluster.streams.max_size = 1);
    let tags = Some((0..1_000).map(|n| (n.to_string(), String::new())).collect());
    assert_eq!(kit.send(StreamsGroupHeartbeat { tags, ..join("x") }), "INVALID_REQUEST");
    let endpoint = Some(Endpoint { host: "h".repeat(256), port: 1 });
    assert_eq!(kit.send(StreamsGroupHeartbeat { endpoint, ..join("x") }), "INVALID_REQUEST");
    let offsets = |count| -> Option<TaskOffsets> {
        Some((0..count).map(|n| (TaskId { partition: model::PartitionIndex(n), ..task("A0_0").1 }, 7)).collect())
    };
    kit.send(StreamsGroupHeartbeat { offsets: offsets(2), ..join("x") });
    assert_eq!(kit.send(join("y")), "GROUP_MAX_SIZE_REACHED");
    assert_eq!(kit.described().members[0].reported.offsets.len(), 2);
    assert_eq!(kit.send(StreamsGroupHeartbeat { offsets: offsets(110_000), ..beat("x", 2) }), "2");
    assert!(kit.described().members[0].reported.offsets.is_empty());

    let many = topology((0..1_001).map(|id| subtopology(&id.to_string(), "a >")).collect());
    assert!(many.check_topics().unwrap_err().message.unwrap().contains("exceeds the limits"));
}

#[test]
fn malformed_topologies_are_refused_by_their_fault() {
    let group = CopartitionGroup { sources: vec![-1], ..CopartitionGroup::default() };
    let plain = subtopology("0", "a >");
    let cases = [
        (vec![plain.clone(), plain.clone()], "more than one subtopology 0"),
        (vec![Subtopology { copartition_groups: vec![group], ..plain.clone() }], "refers to a topic that it lacks"),
        (vec![Subtopology { repartition_sources: vec![internal("r1", -1)], ..plain.clone() }], "cannot have -1"),
        (vec![Subtopology { id: "x".repeat(256).into(), ..plain }], "longer than 255"),
    ];
    for (subtopologies, fault) in cases {
        let error = StreamsGroupHeartbeat { topology: Some(topology(subtopologies)), ..join("x") }.check().unwrap_err();
        assert!(
            error.code == model::ErrorCode::StreamsInvalidTopology && format!("{error:?}").contains(fault),
            "{error:?}"
        );
    }
}
