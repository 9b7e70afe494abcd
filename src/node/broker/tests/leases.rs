//! A leader that may have a successor acknowledges nothing alone, and one that has done so gets none early.

use std::time::Duration;

use client::protocol::topic_name;
use host::troubles::Trouble;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{FetchRequest, MetadataRequest, ProduceResponse};
use model::ErrorCode;
use wire::client::encode_request;

use crate::lab::{Lab, Pending, SECOND, batch, produce};

const CONTROLLERS: [i32; 3] = [4, 5, 6];
const OTHERS: [i32; 5] = [2, 3, 4, 5, 6];

/// Broker 1 leads `one`, which has a record with acks=1, and `all`, which has none.
fn start(controllers: &[i32], settings: &str) -> Lab {
    let lab = Lab::with(controllers, settings);
    lab.create("one", 1, &[1, 2, 3], &[]);
    lab.create("all", 1, &[1, 2, 3], &[]);
    assert_eq!(lab.write(1, "one", 0, 1), (0, 0));
    lab.world.run_for(SECOND);
    lab
}

/// Sends ten records a second to broker 1, with acks=1.
fn write_for(lab: &Lab, topic: &str, time: Duration) -> Vec<Pending<ProduceResponse>> {
    let send = |_| {
        let pending = lab.send(1, 9, &produce(topic, [0], 1, &batch(Default::default())));
        lab.world.run_for(SECOND / 10);
        pending
    };
    (0..time.as_millis() / 100).map(send).collect()
}

fn count(writes: &[Pending<ProduceResponse>], error: ErrorCode) -> usize {
    let has_it = |response: &ProduceResponse| response.responses[0].partition_responses[0].error_code == error.code();
    writes.iter().filter(|write| write.lock().as_ref().is_some_and(has_it)).count()
}

#[test]
fn a_pause_or_a_cut_within_the_session_loses_and_refuses_nothing() {
    for is_cut in [false, true] {
        let lab = start(&CONTROLLERS, "");
        if is_cut {
            lab.cut(&[1], &OTHERS);
        } else {
            lab.node(1).pause();
        }
        let writes = write_for(&lab, "one", 5 * SECOND);
        assert_eq!((lab.leader(2, "one"), lab.leader(2, "all")), (Some(1), Some(2)));
        lab.world.heal();
        lab.node(1).resume();
        lab.world.run_for(5 * SECOND);
        assert_eq!((count(&writes, ErrorCode::None), lab.fetch(1, "one")), (50, (0, 51)));
    }
}

#[test]
fn the_first_writes_after_a_cut_are_not_acknowledged() {
    let lab = start(&CONTROLLERS, "");
    lab.cut(&[1], &OTHERS);
    let writes = write_for(&lab, "all", 4 * SECOND);
    assert_eq!(count(&writes, ErrorCode::NotLeaderOrFollower), 40);
    assert_eq!(lab.fetch(1, "one"), (0, 1));
    lab.world.heal();
    lab.within(10 * SECOND, "broker 1 follows", || lab.leader_and_isr(2, "all") == (2, vec![1, 2, 3]));
    assert_eq!(lab.troubles(1, Trouble::LostAcks), [""; 0]);
}

#[test]
fn a_longer_cut_loses_at_most_a_second_and_health_says_so() {
    let lab = start(&CONTROLLERS, "");
    lab.cut(&[1], &OTHERS);
    let writes = write_for(&lab, "one", 12 * SECOND);
    let acknowledged = count(&writes, ErrorCode::None);
    assert!((1..=10).contains(&acknowledged), "{acknowledged}");
    assert_eq!(count(&writes, ErrorCode::NotLeaderOrFollower), 120 - acknowledged);
    assert_eq!(lab.fetch(1, "one"), (0, 1), "reads should go on");
    lab.world.heal();
    lab.within(20 * SECOND, "broker 1 warns", || lab.troubles(1, Trouble::LostAcks) == ["one-0"]);
}

#[test]
fn an_outage_of_the_controllers_stops_no_write_and_moves_no_leader() {
    let lab = start(&CONTROLLERS, "");
    lab.cut(&[1, 2, 3], &CONTROLLERS);
    let writes = write_for(&lab, "all", 3 * SECOND);
    lab.world.heal();
    lab.cut(&[1], &CONTROLLERS);
    lab.world.run_for(2 * SECOND);
    lab.world.heal();
    assert_eq!((count(&writes, ErrorCode::None), lab.leader_and_isr(2, "all")), (30, (1, vec![1, 2, 3])));

    CONTROLLERS.iter().for_each(|id| lab.node(*id).kill());
    assert_eq!(count(&write_for(&lab, "one", 15 * SECOND), ErrorCode::None), 150);
}

#[test]
fn without_fast_failover_a_leader_needs_no_lease() {
    for (controllers, settings) in [(&CONTROLLERS[..1], ""), (&CONTROLLERS[..], "broker.session.timeout.ms=9000")] {
        let lab = start(controllers, settings);
        lab.cut(&[1], &[&[2, 3], controllers].concat());
        assert_eq!(count(&write_for(&lab, "all", 4 * SECOND), ErrorCode::None), 40);
    }
}

#[test]
fn a_leader_that_is_cut_off_sends_refused_producers_and_waiting_consumers_away() {
    let lab = start(&CONTROLLERS, "");
    let write = encode_request(&produce("all", [0], 1, &batch(Default::default())), 9, 1, "test").unwrap();
    let metadata = encode_request(&MetadataRequest::default(), 12, 1, "test").unwrap();
    let topic = FetchTopic::default().with_topic(topic_name("all")).with_partitions(vec![FetchPartition::default()]);
    let fetch = FetchRequest::default().with_topics(vec![topic]).with_min_bytes(1).with_max_wait_ms(1_100);
    let fetches = vec![encode_request(&fetch, 12, 1, "test").unwrap(); 5];
    assert_eq!(lab.answers_until_closed(1, fetches.clone()), 5);

    lab.cut(&[1], &OTHERS);
    lab.world.run_for(4 * SECOND);
    assert_eq!(lab.answers_until_closed(1, vec![metadata.clone(), write, metadata]), 2);
    assert_eq!(lab.answers_until_closed(1, fetches), 3);
}

#[test]
fn a_leader_that_keeps_only_one_follower_is_cut_off_too() {
    let lab = start(&CONTROLLERS, "");
    lab.cut(&[1, 2], &[3, 4, 5, 6]);
    lab.world.run_for(2 * SECOND);
    assert_eq!(count(&write_for(&lab, "one", 10 * SECOND), ErrorCode::NotLeaderOrFollower), 100);
}

#[test]
fn a_leader_that_is_alone_in_its_isr_acknowledges_for_the_whole_cut() {
    let lab = start(&CONTROLLERS, "");
    [2, 3].into_iter().for_each(|id| lab.stop(id));
    lab.cut(&[1], &CONTROLLERS);
    assert_eq!(count(&write_for(&lab, "one", 15 * SECOND), ErrorCode::None), 150);
}

#[test]
fn a_leader_from_which_a_broker_fetches_refuses_at_once_and_stores_writes_without_acks() {
    let lab = start(&CONTROLLERS, "");
    lab.create("healthy", 1, &[1, 2], &[]);
    lab.cut(&[1, 2], &[3, 4, 5, 6]);
    lab.world.run_for(4 * SECOND);
    let since = lab.world.elapsed();
    assert_eq!(lab.write(1, "one", 0, 1).0, ErrorCode::NotLeaderOrFollower.code());
    assert_eq!(lab.write(1, "healthy", 0, 1), (0, 0));
    assert!(lab.world.elapsed() - since < SECOND / 2);

    let write = |topic, acks| encode_request(&produce(topic, [0], acks, &batch(Default::default())), 9, 1, "test");
    let metadata = encode_request(&MetadataRequest::default(), 12, 1, "test").unwrap();
    // A write with acks=0 has no response, so it goes out together with the next request.
    let after_write_without_acks = [write("one", 0).unwrap(), metadata.clone()].concat().into();
    let frames = vec![write("one", 1).unwrap(), metadata, after_write_without_acks];
    let segment = format!("{}/one-0/{:020}.log", lab.dir_of("one", 0), 0);
    let size = || lab.node(1).inspect(|| host::fs::read(&segment)).unwrap().len();
    let before = size();
    assert_eq!(lab.answers_until_closed(1, frames), 3);
    assert!(size() > before, "the record with acks=0 should be stored");
}
