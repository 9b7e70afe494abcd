//! A machine that hangs leaves its partitions within two seconds, and one that only seems to does not.

use std::time::Duration;

use kafka_protocol::messages::{DescribeQuorumRequest, describe_quorum_request};

use crate::lab::{Lab, SECOND, batch, produce};

const CONTROLLERS: [i32; 3] = [4, 5, 6];

fn start(controllers: &[i32]) -> Lab {
    let lab = Lab::with_controllers(controllers);
    lab.create("led", 1, &[1, 2, 3], &[]);
    lab.create("followed", 1, &[2, 1, 3], &[]);
    lab
}

fn active_controller(lab: &Lab) -> i32 {
    leader_and_epoch_of_quorum(lab).0
}

fn leader_and_epoch_of_quorum(lab: &Lab) -> (i32, i32) {
    let topic = describe_quorum_request::TopicData::default()
        .with_topic_name(client::protocol::topic_name(model::CLUSTER_METADATA))
        .with_partitions(vec![Default::default()]);
    let response = lab.call(2, 2, &DescribeQuorumRequest::default().with_topics(vec![topic]));
    let partition = &response.topics[0].partitions[0];
    (partition.leader_id.0, partition.leader_epoch)
}

/// Broker 1 has just stopped responding.
fn assert_writes_go_on(lab: &Lab, limit: Duration) {
    let since = lab.world.elapsed();
    assert_eq!(lab.write(2, "followed", 0, -1).0, 0);
    lab.within(SECOND, "another broker leads", || lab.leader(2, "led") == Some(2));
    assert_eq!(lab.write(2, "led", 0, -1).0, 0);
    let outage = lab.world.elapsed() - since;
    assert!(outage < limit, "{outage:?}");
}

/// Broker 1 has never lost its partition, or the leader epoch would show it.
fn assert_undisturbed(lab: &Lab) {
    let partition = lab.topic(2, "led").partitions.remove(0);
    assert_eq!((partition.leader_id.0, partition.leader_epoch, partition.isr_nodes.len()), (1, 0, 3));
}

#[test]
fn writes_go_on_when_a_broker_hangs_or_loses_its_power() {
    for has_power in [true, false] {
        let lab = start(&CONTROLLERS);
        if has_power {
            lab.node(1).pause();
        } else {
            lab.node(1).power_off();
        }
        assert_writes_go_on(&lab, 2 * SECOND);
    }
}

#[test]
fn writes_go_on_when_the_active_controller_hangs_too() {
    let lab = start(&CONTROLLERS);
    lab.node(active_controller(&lab)).pause();
    lab.node(1).pause();
    assert_writes_go_on(&lab, 2 * SECOND);
}

#[test]
fn a_partition_without_other_replicas_holds_up_no_other_and_keeps_its_leader() {
    let lab = start(&CONTROLLERS);
    lab.create("single", 1, &[1], &[]);
    lab.node(1).pause();
    assert_writes_go_on(&lab, 2 * SECOND);
    lab.world.run_for(3 * SECOND);
    assert_eq!(lab.leader(2, "single"), Some(1));
    lab.node(1).resume();
    assert_eq!(lab.write(1, "single", 0, -1).0, 0);
    lab.within(3 * SECOND, "broker 1 is in sync again", || lab.topic(2, "led").partitions[0].isr_nodes.len() == 3);
}

#[test]
fn a_follower_that_pauses_still_succeeds_a_leader_that_dies_meanwhile() {
    let lab = start(&CONTROLLERS);
    lab.create("two", 1, &[2, 1], &[("min.insync.replicas", "1")]);
    lab.node(1).pause();
    let write = lab.send(2, 9, &produce("two", [0], -1, &batch(Default::default())));
    lab.world.run_for(4 * SECOND);
    assert!(write.lock().is_none(), "nothing should be acknowledged with one copy");
    lab.node(2).kill();
    lab.node(1).resume();
    lab.within(SECOND, "broker 1 leads", || lab.leader(1, "two") == Some(1));
}

#[test]
fn a_broker_that_flaps_costs_less_than_its_pauses_and_is_in_sync_between_them() {
    let lab = start(&CONTROLLERS);
    for _ in 0..5 {
        lab.node(1).pause();
        assert_writes_go_on(&lab, 2 * SECOND);
        lab.world.run_for(SECOND);
        lab.node(1).resume();
        lab.within(3 * SECOND, "broker 1 is in sync again", || lab.leader_and_isr(2, "led") == (2, vec![1, 2, 3]));
        lab.world.run_for(SECOND);
    }
}

#[test]
fn a_kill_costs_under_a_second_also_after_idle_connections_were_closed() {
    let lab = Lab::with(&CONTROLLERS, "connections.max.idle.ms=3000");
    lab.create("led", 1, &[1, 2, 3], &[]);
    lab.create("followed", 1, &[2, 1, 3], &[]);
    lab.world.run_for(20 * SECOND);
    lab.node(1).kill();
    assert_writes_go_on(&lab, SECOND);
}

#[test]
fn the_word_of_one_controller_is_not_enough() {
    for controllers in [&CONTROLLERS[..], &[4]] {
        let lab = start(controllers);
        let active = lab.node(active_controller(&lab));
        lab.node(1).cut_to(active);
        active.cut_to(lab.node(1));
        lab.world.run_for(5 * SECOND);
        assert_undisturbed(&lab);
    }
}

#[test]
fn a_pause_of_all_nodes_causes_no_fencing_and_no_election() {
    let lab = start(&CONTROLLERS);
    let before = leader_and_epoch_of_quorum(&lab);
    for seconds in [3, 5, 7, 30] {
        (1..=6).for_each(|id| lab.node(id).pause());
        lab.world.run_for(seconds * SECOND);
        CONTROLLERS.iter().for_each(|id| lab.node(*id).resume());
        lab.world.run_for(SECOND / 2);
        (1..=3).for_each(|id| lab.node(id).resume());
        lab.world.run_for(5 * SECOND);
        assert_undisturbed(&lab);
        assert_eq!(leader_and_epoch_of_quorum(&lab), before, "after {seconds} s");
    }
}
