//! The id of broker 3 goes to a new machine, while its old process still exists.

use client::ChannelBuilder;
use client::protocol::topic_name;
use host::simulation::DnsFaults;
use host::troubles::Trouble;
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, BrokerId, ElectLeadersRequest, UnregisterBrokerRequest,
};

use crate::lab::{DIRS, Lab, SECOND};

/// The machine of the old process.
const OLD: i32 = 3;

/// Starts a cluster in which broker 3 leads the topic `t`, and has the only replica of `single`. Each has one record.
fn start() -> Lab {
    let lab = Lab::with(&[4], "ottla.metrics.listener=0.0.0.0:9404");
    lab.create("t", 1, &[3, 1, 2], &[]);
    lab.create("single", 1, &[3], &[("min.insync.replicas", "1"), ("unclean.leader.election.enable", "true")]);
    assert_eq!([lab.write(OLD, "t", 0, -1), lab.write(OLD, "single", 0, -1)], [(0, 0); 2]);
    lab
}

/// Unregisters broker 3, and starts its successor. Returns the new machine once it is in sync.
fn replace(lab: &mut Lab) -> i32 {
    assert_eq!(lab.call(1, 0, &UnregisterBrokerRequest::default().with_broker_id(BrokerId(3))).error_code, 0);
    let successor = lab.start_successor(OLD);
    lab.within(10 * SECOND, "the successor is in sync", || lab.leader_and_isr(1, "t") == (1, vec![1, 2, 3]));
    successor
}

fn elect_successor(lab: &Lab) {
    lab.within(5 * SECOND, "the successor leads", || {
        lab.call(1, 2, &ElectLeadersRequest::default().with_topic_partitions(None));
        lab.leader(1, "t") == Some(3)
    });
    lab.world.run_for(SECOND / 10);
}

/// Moves the successor's empty replica of `single` to broker 1.
fn move_single_away(lab: &Lab) {
    lab.within(20 * SECOND, "the successor leads its empty replica", || lab.leader(1, "single") == Some(3));
    let partition = ReassignablePartition::default().with_replicas(Some(vec![BrokerId(1)]));
    let topic = ReassignableTopic::default().with_name(topic_name("single")).with_partitions(vec![partition]);
    lab.call(1, 0, &AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]));
    lab.within(10 * SECOND, "the move ends", || lab.topic(1, "single").partitions[0].replica_nodes == [BrokerId(1)]);
}

/// Asserts that both followers fetch from the successor, and that they have kept the first record.
#[track_caller]
fn assert_replicates(lab: &Lab, successor: i32) {
    assert_eq!(lab.write(successor, "t", 0, -1), (0, 1));
    assert_eq!(lab.leader_and_isr(1, "t"), (3, vec![1, 2, 3]));
    lab.node(successor).kill();
    lab.within(15 * SECOND, "broker 1 leads", || lab.leader(1, "t") == Some(1));
    assert_eq!(lab.write(1, "t", 0, -1), (0, 2));
}

fn accepts_connections(lab: &Lab, machine: i32) -> bool {
    let connecting = async move {
        let deadline = host::clock::monotonic().plus(SECOND);
        client::connect(&format!("node{machine}"), 9092, &ChannelBuilder::default(), -1, deadline).await.is_ok()
    };
    lab.world.run(lab.node(1), 2 * SECOND, connecting).unwrap()
}

/// Asserts that the old process serves nobody, keeps its logs, and does not invite a restart.
#[track_caller]
fn assert_has_stopped_serving(lab: &Lab) {
    lab.world.run_for(70 * SECOND);
    let has_log = |dir: &&str| lab.node(OLD).inspect(|| host::fs::exists(format!("{dir}/single-0")));
    assert!(DIRS.iter().any(has_log), "the only copy of the record should be kept");
    assert!(lab.node(OLD).is_running() && !accepts_connections(lab, OLD));
    assert!(lab.http(OLD, b"GET /healthy HTTP/1.0\r\n\r\n").starts_with("HTTP/1.0 200"));
    let ready = lab.http(OLD, b"GET /ready HTTP/1.0\r\n\r\n");
    assert!(ready.starts_with("HTTP/1.0 503") && ready.contains("another process"), "{ready}");
    assert!(!lab.http(OLD, b"GET /metrics HTTP/1.0\r\n\r\n").contains("replicamanager_leadercount"));
    assert_eq!(lab.troubles(OLD, Trouble::Replaced), ["3"]);
}

#[test]
fn an_old_process_that_runs_stops_serving() {
    let mut lab = start();
    let successor = replace(&mut lab);
    elect_successor(&lab);
    move_single_away(&lab);
    assert_has_stopped_serving(&lab);
    assert_replicates(&lab, successor);

    // It does not come back when the successor is gone, and its shutdown does not wait for the controller.
    assert!(!accepts_connections(&lab, OLD));
    lab.begin_stop(OLD);
    lab.within(2 * SECOND, "the old process exits", || !lab.node(OLD).is_running());
    lab.restart(OLD);
    lab.within(20 * SECOND, "a restart takes the id back", || lab.leader_and_isr(1, "t").1 == [1, 2, 3]);
}

#[test]
fn an_old_process_that_wakes_applies_none_of_its_successors_metadata() {
    let mut lab = start();
    lab.node(OLD).pause();
    let successor = replace(&mut lab);
    elect_successor(&lab);
    move_single_away(&lab);
    lab.node(OLD).resume();
    assert_has_stopped_serving(&lab);
    assert_replicates(&lab, successor);
}

#[test]
fn an_old_process_that_wakes_after_its_successor_was_unregistered_keeps_its_logs() {
    let mut lab = start();
    lab.node(OLD).pause();
    let successor = replace(&mut lab);
    move_single_away(&lab);
    lab.node(successor).kill();
    assert_eq!(lab.call(1, 0, &UnregisterBrokerRequest::default().with_broker_id(BrokerId(3))).error_code, 0);
    lab.node(OLD).resume();
    lab.world.run_for(70 * SECOND);
    let has_log = |dir: &&str| lab.node(OLD).inspect(|| host::fs::exists(format!("{dir}/single-0")));
    assert!(DIRS.iter().any(has_log), "the only copy of the record should be kept");
}

#[test]
fn followers_do_not_wait_for_an_old_process_that_stays_paused() {
    let mut lab = start();
    lab.node(OLD).pause();
    let successor = replace(&mut lab);
    elect_successor(&lab);
    assert_replicates(&lab, successor);
}

#[test]
fn a_follower_leaves_an_old_process_that_stale_dns_has_led_it_to() {
    let mut lab = start();
    // The old process does not learn that it was replaced, and so confirms that it is broker 3.
    lab.cut(&[OLD], &[4]);
    let successor = replace(&mut lab);
    lab.world.run_for(SECOND);
    let stale = [(format!("node{successor}"), lab.node(OLD).ip())].into();
    lab.node(2).set_dns_faults(DnsFaults { stale, ..DnsFaults::default() });
    elect_successor(&lab);
    lab.within(60 * SECOND, "broker 2 falls behind", || lab.leader_and_isr(1, "t") == (3, vec![1, 3]));
    lab.node(2).set_dns_faults(DnsFaults::default());
    lab.within(20 * SECOND, "broker 2 is in sync", || lab.leader_and_isr(1, "t") == (3, vec![1, 2, 3]));
}
