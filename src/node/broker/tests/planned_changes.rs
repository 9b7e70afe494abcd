//! A planned change of leader loses no record that was acknowledged with acks=1.

use std::time::Duration;

use client::protocol::topic_name;
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::{AlterPartitionReassignmentsRequest, BrokerId, ElectLeadersRequest, ProduceResponse};
use model::ErrorCode;

use crate::lab::{Lab, Pending, SECOND, batch, produce};

/// Followers get records only twice a second, so they nearly always lack some.
const LAGGING: &str = "replica.fetch.min.bytes=1000000\n";

/// Broker 1 leads `t`, but the replicas have the order `replicas`. It has the lease.
fn start(settings: &str, replicas: &[i32]) -> Lab {
    let lab = Lab::with(&[4], settings);
    let mut first = replicas.to_vec();
    first.sort_unstable();
    lab.create("t", 1, &first, &[]);
    assert_eq!(lab.call(3, 0, &reassignment(replicas)).responses[0].partitions[0].error_code, 0);
    assert_eq!(lab.write(1, "t", 0, 1), (0, 0));
    lab.world.run_for(SECOND);
    lab
}

fn reassignment(replicas: &[i32]) -> AlterPartitionReassignmentsRequest {
    let partition =
        ReassignablePartition::default().with_replicas(Some(replicas.iter().copied().map(BrokerId).collect()));
    let topic = ReassignableTopic::default().with_name(topic_name("t")).with_partitions(vec![partition]);
    AlterPartitionReassignmentsRequest::default().with_topics(vec![topic])
}

fn election() -> ElectLeadersRequest {
    ElectLeadersRequest::default().with_topic_partitions(None)
}

fn send_write(lab: &Lab) -> Pending<ProduceResponse> {
    lab.send(1, 9, &produce("t", [0], 1, &batch(Default::default())))
}

/// Returns the error code and the offset of a write that has been answered.
fn outcome(write: &Pending<ProduceResponse>) -> Option<(i16, i64)> {
    let response = write.lock().clone()?;
    let written = &response.responses[0].partition_responses[0];
    Some((written.error_code, written.base_offset))
}

/// Writes to broker 1 from before `change` until broker 2 leads. Asserts that broker 2 has each acknowledged record,
/// and that broker 1 has refused no write while it was the leader.
#[track_caller]
fn assert_loses_nothing(lab: &Lab, limit: Duration, change: impl FnOnce()) {
    let mut writes = Vec::new();
    let mut write = || {
        writes.push(send_write(lab));
        lab.world.run_for(SECOND / 50);
    };
    (0..10).for_each(|_| write());
    change();
    let deadline = lab.world.elapsed() + limit;
    while lab.leader(2, "t") != Some(2) {
        assert!(lab.world.elapsed() < deadline, "broker 2 should lead within {limit:?}");
        write();
    }
    lab.world.run_for(2 * SECOND);
    let outcomes = Vec::from_iter(writes.iter().filter_map(outcome));
    let acknowledged = outcomes.iter().take_while(|(code, _)| *code == 0).count();
    assert!(acknowledged >= 10, "{outcomes:?}");
    assert!(outcomes[acknowledged..].iter().all(|it| it.0 == ErrorCode::NotLeaderOrFollower.code()), "{outcomes:?}");
    let (code, end) = lab.write(2, "t", 0, 1);
    assert_eq!(code, 0);
    assert!(outcomes[..acknowledged].iter().all(|(_, offset)| *offset < end), "the log ends at {end}: {outcomes:?}");
}

/// Returns true if broker 1 acknowledges a write at once.
fn acknowledges_alone(lab: &Lab) -> bool {
    let write = send_write(lab);
    lab.world.run_for(SECOND / 10);
    outcome(&write).is_some_and(|(code, _)| code == 0)
}

/// Broker 2 is preferred, but is paused and lacks an acknowledged record.
fn start_with_a_paused_successor(settings: &str) -> Lab {
    let lab = start(&format!("broker.session.timeout.ms=60000\n{settings}"), &[2, 1, 3]);
    lab.node(2).pause();
    assert!(acknowledges_alone(&lab));
    lab
}

#[test]
fn a_shutdown_loses_nothing() {
    let lab = start(LAGGING, &[1, 2, 3]);
    assert_loses_nothing(&lab, SECOND, || lab.begin_stop(1));
}

#[test]
fn a_stopping_leader_does_not_acknowledge_alone_what_an_eligible_replica_lacks() {
    let lab = start("", &[1, 2, 3]);
    lab.create("other", 1, &[1, 2, 3], &[("min.insync.replicas", "1")]);
    lab.stop(3);
    lab.stop(2);
    assert!(acknowledges_alone(&lab));
    // Without a controller, the shutdown lasts for three seconds.
    lab.node(4).kill();
    lab.begin_stop(1);
    lab.world.run_for(SECOND / 10);
    let waiting = send_write(&lab);
    assert_eq!(lab.write(1, "other", 0, 1), (0, 0), "no other replica of this topic can be elected");
    lab.within(4 * SECOND, "broker 1 stops", || !lab.node(1).is_running());
    lab.world.run_for(SECOND / 10);
    assert_eq!(outcome(&waiting).unwrap().0, ErrorCode::NotLeaderOrFollower.code());
}

#[test]
fn a_requested_election_loses_nothing() {
    let lab = start(LAGGING, &[2, 1, 3]);
    assert_loses_nothing(&lab, SECOND, || _ = lab.send(3, 2, &election()));
}

#[test]
fn an_automatic_election_loses_nothing() {
    let lab = start(&format!("{LAGGING}leader.imbalance.check.interval.seconds=14"), &[2, 1, 3]);
    assert_loses_nothing(&lab, 4 * SECOND, || {});
}

#[test]
fn a_reassignment_loses_nothing() {
    // The first one ends at once, and the second when broker 2 joins the ISR.
    for replicas in [&[1, 2, 3][..], &[1, 3]] {
        let lab = start(LAGGING, replicas);
        assert_loses_nothing(&lab, 3 * SECOND, || _ = lab.send(3, 0, &reassignment(&[2, 3])));
    }
}

#[test]
fn an_election_outlasts_its_controller() {
    let lab = start(LAGGING, &[2, 1, 3]);
    assert_loses_nothing(&lab, 5 * SECOND, || {
        lab.node(3).pause();
        assert!(acknowledges_alone(&lab));
        lab.send(2, 2, &election());
        lab.within(SECOND, "broker 1 hears of the election", || !acknowledges_alone(&lab));
        lab.node(4).kill();
        lab.restart(4);
        lab.node(3).resume();
    });
}

#[test]
fn requested_changes_go_ahead_after_three_seconds() {
    let changes: [fn(&Lab); 3] = [
        |lab| lab.begin_stop(1),
        |lab| _ = lab.send(3, 2, &election()),
        |lab| _ = lab.send(3, 0, &reassignment(&[2, 3])),
    ];
    for change in changes {
        let lab = start_with_a_paused_successor("");
        lab.create("other", 1, &[1, 3], &[]);
        change(&lab);
        lab.world.run_for(2 * SECOND);
        assert!(!acknowledges_alone(&lab));
        assert_eq!((lab.write(1, "other", 0, 1), lab.leader(3, "t")), ((0, 0), Some(1)));
        lab.within(SECOND + SECOND / 4, "broker 2 is elected", || lab.leader(3, "t") == Some(2));
    }
}

#[test]
fn an_automatic_election_is_put_off_and_its_leader_goes_on_alone() {
    let lab = start_with_a_paused_successor("leader.imbalance.check.interval.seconds=14");
    lab.within(4 * SECOND, "broker 1 hears of the election", || !acknowledges_alone(&lab));
    let waiting = send_write(&lab);
    lab.within(5 * SECOND, "broker 1 answers the write", || outcome(&waiting).is_some());
    assert_eq!((outcome(&waiting).unwrap().0, lab.leader(3, "t")), (0, Some(1)));
}

#[test]
fn an_announcement_ends_without_a_controller() {
    let lab = start_with_a_paused_successor("");
    lab.send(3, 2, &election());
    lab.within(SECOND, "broker 1 hears of the election", || !acknowledges_alone(&lab));
    lab.node(4).kill();
    let waiting = send_write(&lab);
    lab.within(13 * SECOND, "broker 1 answers the write", || outcome(&waiting).is_some());
    assert_eq!(outcome(&waiting).unwrap().0, 0);
}

#[test]
fn a_waiting_write_does_not_delay_the_exit_of_a_broker_without_a_controller() {
    let lab = start("", &[1, 2, 3]);
    [2, 3, 4].into_iter().for_each(|id| lab.node(id).kill());
    lab.begin_stop(1);
    lab.world.run_for(SECOND / 10);
    let waiting = send_write(&lab);
    lab.within(4 * SECOND, "broker 1 stops", || !lab.node(1).is_running());
    lab.world.run_for(SECOND / 10);
    assert_eq!(outcome(&waiting).unwrap().0, ErrorCode::NotLeaderOrFollower.code());
}
