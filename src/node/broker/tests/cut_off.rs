//! A broker that is cut off, alone or with a follower, gets its clients to ask another broker.

use bytes::Bytes;
use client::protocol::{string, topic_name};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{
    DescribeTransactionsRequest, FetchRequest, FindCoordinatorRequest, HeartbeatRequest, MetadataRequest,
};
use model::ErrorCode;
use wire::client::encode_request;

use crate::former_leaders::transaction;
use crate::lab::{Lab, SECOND, batch, produce};
use crate::offline_dirs::share_fetch;

/// Broker 1 leads `t`, and coordinates all transactions.
fn start() -> Lab {
    let lab = Lab::with_controllers(&[4, 5, 6]);
    lab.create("__transaction_state", 1, &[1, 2, 3], &[]);
    lab.create("t", 1, &[1, 2, 3], &[]);
    lab
}

fn cut_off(lab: &Lab) {
    lab.cut(&[1], &[2, 3, 4, 5, 6]);
    lab.world.run_for(4 * SECOND);
}

/// Cuts broker 1 off together with broker 2, which goes on fetching.
fn cut_off_with_company(lab: &Lab) {
    lab.cut(&[1, 2], &[3, 4, 5, 6]);
    lab.world.run_for(5 * SECOND);
}

/// Returns a request that keeps its connection waiting for 1.1 s: a fetch from the empty topic `alone`.
fn pause() -> Bytes {
    fetch("alone")
}

/// Returns a fetch from offset 0 that waits for up to 1.1 s.
fn fetch(topic: &str) -> Bytes {
    let partition = FetchPartition::default().with_partition_max_bytes(1_000);
    let topic = FetchTopic::default().with_topic(topic_name(topic)).with_partitions(vec![partition]);
    let fetch = FetchRequest::default().with_topics(vec![topic]).with_min_bytes(1).with_max_wait_ms(1_100);
    encode_request(&fetch, 12, 1, "test").unwrap()
}

#[test]
fn a_transactional_write_is_told_to_look_for_the_leader() {
    let lab = start();
    let (write, _) = transaction(&lab, 1, "t");
    cut_off(&lab);
    let code = lab.call(1, 12, &write).responses[0].partition_responses[0].error_code;
    assert_eq!(code, ErrorCode::NotLeaderOrFollower.code());
}

#[test]
fn a_transaction_that_cannot_end_sends_its_producer_to_the_next_coordinator() {
    let lab = start();
    let (write, commit) = transaction(&lab, 1, "t");
    assert_eq!(lab.call(1, 12, &write).responses[0].partition_responses[0].error_code, 0);
    lab.cut(&[1], &[2, 3, 4, 5, 6]);
    lab.send(1, 5, &commit);
    lab.world.run_for(4 * SECOND);
    assert_eq!(lab.call(1, 5, &commit).error_code, ErrorCode::NotCoordinator.code());
}

#[test]
fn transactions_can_still_be_described() {
    let lab = start();
    transaction(&lab, 1, "t");
    cut_off(&lab);
    let describe = DescribeTransactionsRequest::default().with_transactional_ids(vec![string("t").into()]);
    assert_eq!(lab.call(1, 0, &describe).transaction_states[0].error_code, 0);
}

/// Checks that a request is served for three seconds of a connection, and then no more, but only after a cut.
fn assert_is_sent_away(lab: &Lab, request: Bytes) {
    lab.create("alone", 1, &[1], &[]);
    let frames = vec![request.clone(), pause(), request.clone(), pause(), pause(), request];
    assert_eq!(lab.answers_until_closed(1, frames.clone()), 6);
    cut_off_with_company(lab);
    assert_eq!(lab.answers_until_closed(1, frames.clone()), 5);
    cut_off(lab);
    assert_eq!(lab.answers_until_closed(1, frames), 5);
}

#[test]
fn a_client_that_keeps_asking_for_its_coordinator_is_sent_away() {
    let find = FindCoordinatorRequest::default().with_key_type(1).with_coordinator_keys(vec![string("t")]);
    assert_is_sent_away(&start(), encode_request(&find, 4, 1, "test").unwrap());
}

#[test]
fn a_member_that_keeps_sending_heartbeats_is_sent_away() {
    let lab = start();
    lab.create("__consumer_offsets", 1, &[1, 2, 3], &[]);
    let heartbeat = HeartbeatRequest::default().with_group_id(string("g").into());
    assert_is_sent_away(&lab, encode_request(&heartbeat, 4, 1, "test").unwrap());
}

#[test]
fn a_share_consumer_that_keeps_fetching_is_sent_away() {
    let lab = start();
    assert_is_sent_away(&lab, encode_request(&share_fetch(&lab, "t"), 1, 1, "test").unwrap());
}

fn write(topic: &str, acks: i16) -> Bytes {
    encode_request(&produce(topic, [0], acks, &batch(Default::default())), 9, 1, "test").unwrap()
}

#[test]
fn a_broker_with_company_closes_only_connections_that_get_nothing_done() {
    let lab = start();
    lab.create("alone", 1, &[1], &[]);
    lab.create("healthy", 1, &[1, 2], &[]);
    cut_off_with_company(&lab);
    let metadata = encode_request(&MetadataRequest::default(), 12, 1, "test").unwrap();
    // A write with acks=0 has no response, so it goes out together with the next request.
    let without_acks: Bytes = [write("t", 0), metadata.clone()].concat().into();
    for (name, first, between, last, is_closed) in [
        ("refusals", write("t", -1), write("t", 1), write("t", -1), true),
        ("a refusal, and then Metadata", write("t", -1), metadata.clone(), metadata.clone(), true),
        ("empty fetches", fetch("t"), metadata.clone(), fetch("t"), true),
        ("only Metadata", metadata.clone(), metadata.clone(), metadata.clone(), false),
        ("a write elsewhere", write("t", -1), write("healthy", -1), write("t", -1), false),
        ("a read elsewhere", fetch("t"), fetch("healthy"), fetch("t"), false),
        ("acks=0", write("t", -1), without_acks, metadata.clone(), false),
    ] {
        let frames = vec![first, pause(), between, pause(), pause(), last];
        assert_eq!(lab.answers_until_closed(1, frames), if is_closed { 5 } else { 6 }, "{name}");
    }
}

#[test]
fn a_write_that_is_in_the_log_waits_until_the_broker_is_alone() {
    for becomes_alone in [false, true] {
        let lab = start();
        (4..=6).for_each(|id| lab.node(id).kill());
        lab.node(3).pause();
        let pending = lab.send(1, 9, &produce("t", [0], -1, &batch(Default::default())));
        lab.world.run_for(12 * SECOND);
        assert_eq!(lab.write(1, "t", 0, -1).0, ErrorCode::NotLeaderOrFollower.code());
        assert!(pending.lock().is_none());
        if becomes_alone {
            lab.node(2).pause();
        } else {
            lab.node(3).resume();
        }
        lab.within(4 * SECOND, "the write ends", || pending.lock().is_some());
        let code = pending.lock().take().unwrap().responses[0].partition_responses[0].error_code;
        assert_eq!(code, if becomes_alone { ErrorCode::NotLeaderOrFollower.code() } else { 0 });
    }
}
