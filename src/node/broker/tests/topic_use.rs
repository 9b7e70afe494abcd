//! A broker remembers the last use of each topic, and never claims to have watched a time in which it may have missed one.

use client::protocol::{string, topic_name};
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, BrokerId, ConsumerGroupHeartbeatRequest, DescribeClusterRequest, FetchRequest,
    JoinGroupRequest,
};
use model::{Timestamp, TopicId};
use wire::own_fields::{self, Scan, TopicUseQuery, TopicUseReport};

use crate::careless_clients::{commit, coordinator};
use crate::lab::{Lab, SECOND};

const DAY_MS: i64 = 24 * 60 * 60 * 1_000;
const FILE: &str = "/a/ottla-topic-use";

fn report(lab: &Lab, id: i32) -> TopicUseReport {
    let query = TopicUseQuery { asks_for_needs: true, ..Default::default() };
    let request = DescribeClusterRequest::default().with_unknown_tagged_fields(own_fields::with(&query));
    own_fields::get(&lab.call(id, 0, &request).unknown_tagged_fields).unwrap()
}

/// Returns how many milliseconds ago a broker began to watch the topic `t`, and saw its last write and its last read.
fn ages(lab: &Lab, id: i32) -> [Option<i64>; 3] {
    let topic_id = TopicId::from(lab.topic(id, "t").topic_id);
    let report = report(lab, id);
    let times = report.topics.iter().find(|times| times.topic_id == topic_id).unwrap();
    let age = |time: Timestamp| if time == Timestamp::NONE { None } else { Some(report.now.ms_since(time)) };
    [times.watched_since, times.last_write, times.last_read].map(age)
}

fn days(lab: &Lab, id: i32) -> [Option<i64>; 3] {
    ages(lab, id).map(|age| Some(age? / DAY_MS))
}

fn start_again(lab: &Lab, id: i32) {
    lab.restart(id);
    lab.world.run_for(15 * SECOND);
}

fn restart_days_later(lab: &Lab, id: i32, days: i64) {
    lab.stop(id);
    lab.node(id).shift_wall_clock(days * DAY_MS);
    start_again(lab, id);
}

#[test]
fn only_a_clean_restart_with_the_newest_file_continues_the_watch() {
    let lab = Lab::start();
    lab.create("t", 1, &[1, 2], &[]);
    assert_eq!([lab.write(1, "t", 0, -1).0, lab.fetch(1, "t").0], [0, 0]);
    assert_eq!(days(&lab, 2), [Some(0), None, None], "replication is no use");
    lab.node(1).shift_wall_clock(100 * DAY_MS);
    assert_eq!(days(&lab, 1), [Some(0); 3], "a jump of the clock is no time");

    restart_days_later(&lab, 1, 40);
    assert_eq!(days(&lab, 1), [Some(40); 3]);

    lab.node(1).kill();
    start_again(&lab, 1);
    assert_eq!(days(&lab, 1), [Some(0), Some(40), Some(40)], "after a crash");

    // Other software, or an earlier release, leaves the file as it finds it.
    restart_days_later(&lab, 1, 10);
    assert_eq!(days(&lab, 1)[0], Some(10));
    let untouched = lab.node(1).inspect(|| host::fs::read(FILE)).unwrap();
    lab.stop(1);
    lab.node(1).inspect(|| host::fs::write_atomically(FILE, &untouched)).unwrap();
    start_again(&lab, 1);
    assert_eq!(days(&lab, 1), [Some(0), Some(50), Some(50)], "after a run that has not saved its times");

    lab.stop(1);
    let mut damaged = lab.node(1).inspect(|| host::fs::read(FILE)).unwrap();
    damaged[20] ^= 1;
    lab.node(1).inspect(|| host::fs::write_atomically(FILE, &damaged)).unwrap();
    lab.node(1).shift_wall_clock(40 * DAY_MS);
    start_again(&lab, 1);
    assert_eq!(days(&lab, 1), [Some(0), None, None], "with a damaged file");
}

#[test]
fn a_start_with_a_clock_in_the_past_makes_no_topic_look_older() {
    let lab = Lab::start();
    lab.create("t", 1, &[1, 2], &[]);
    assert_eq!(lab.fetch(1, "t").0, 0);
    restart_days_later(&lab, 1, -1_000);
    lab.node(1).shift_wall_clock(1_000 * DAY_MS);
    restart_days_later(&lab, 1, 2);
    assert_eq!(days(&lab, 1), [Some(2), None, Some(2)]);
}

#[test]
fn a_clock_that_is_wrong_at_a_start_or_a_stop_adds_no_watched_time() {
    let lab = Lab::start();
    lab.create("t", 1, &[1, 2], &[]);
    restart_days_later(&lab, 1, 400);
    lab.node(1).shift_wall_clock(-400 * DAY_MS);
    assert_eq!(days(&lab, 1)[0], Some(0), "ahead at the start");

    restart_days_later(&lab, 2, -400);
    restart_days_later(&lab, 2, 400);
    assert_eq!(days(&lab, 2)[0], Some(0), "behind at the stop");
}

#[test]
fn the_watch_begins_anew_when_a_replica_leaves() {
    let lab = Lab::start();
    lab.create("t", 1, &[1, 2, 3], &[]);
    assert_eq!(lab.fetch(1, "t").0, 0);
    assert_eq!(days(&lab, 1)[2], Some(0));
    restart_days_later(&lab, 2, 40);
    let reassign = |replicas: &[i32]| {
        let partition =
            ReassignablePartition::default().with_replicas(Some(replicas.iter().copied().map(BrokerId).collect()));
        let topic = ReassignableTopic::default().with_name(topic_name("t")).with_partitions(vec![partition]);
        lab.call(3, 0, &AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]));
        lab.world.run_for(5 * SECOND);
    };
    reassign(&[3, 2, 1]);
    assert_eq!(days(&lab, 2)[0], Some(40), "another preferred leader changes no replica");
    reassign(&[3, 2]);
    assert_eq!(days(&lab, 2)[0], Some(0));
    assert_eq!(days(&lab, 1)[2], Some(0), "the former replica still knows the last read");
}

#[test]
fn an_empty_fetch_counts_in_a_session_and_on_a_follower_but_a_scan_does_not() {
    let lab = Lab::start();
    lab.create("t", 1, &[1, 2], &[]);
    let partition = FetchPartition::default().with_partition_max_bytes(1_000);
    let topic = FetchTopic::default().with_topic_id(lab.topic(1, "t").topic_id).with_partitions(vec![partition]);
    let fetch = FetchRequest::default().with_max_wait_ms(500).with_min_bytes(1).with_topics(vec![topic]);

    lab.call(1, 13, &fetch.clone().with_unknown_tagged_fields(own_fields::request::<Scan>()));
    assert_eq!(ages(&lab, 1)[2], None);
    assert_eq!(lab.call(2, 13, &fetch).responses[0].partitions[0].error_code, 0);
    assert!(ages(&lab, 2)[2].is_some());

    // The later requests of a session name no partition, and the broker leaves the idle ones out of its reads.
    let session_id = lab.call(1, 13, &fetch.clone().with_session_epoch(0)).session_id;
    assert_ne!(session_id, 0);
    for epoch in 1..20 {
        let next = fetch.clone().with_topics(Vec::new()).with_session_id(session_id).with_session_epoch(epoch);
        assert_eq!(lab.call(1, 13, &next).error_code, 0);
        assert!(ages(&lab, 1)[2].unwrap() < 2_000, "at epoch {epoch}");
    }
}

#[test]
fn the_coordinator_reports_the_topics_of_offsets_subscriptions_and_changelogs() {
    let lab = Lab::with(&[4], "offsets.topic.num.partitions=1");
    let names = ["t", "subscribed", "classic", "my-app-totals-changelog", "gone-totals-changelog", "idle"];
    for name in names {
        lab.create(name, 1, &[1, 2], &[]);
    }
    let id = coordinator(&lab);
    assert_eq!(commit(&lab, id, "my-app", 0), 0);
    let join = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(string("new").into())
        .with_member_id(string("member"))
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_names(Some(vec![topic_name("subscribed")]))
        .with_topic_partitions(Some(Vec::new()));
    assert_eq!(lab.call(id, 1, &join).error_code, 0);
    // This member waits for its group's first rebalance. Its subscription has the version 0, one topic and no user data.
    let subscription = bytes::Bytes::from_static(b"\0\0\0\0\0\x01\0\x07classic\0\0\0\0");
    let protocol = JoinGroupRequestProtocol::default().with_name(string("range")).with_metadata(subscription);
    let join = JoinGroupRequest::default()
        .with_group_id(string("old").into())
        .with_session_timeout_ms(30_000)
        .with_rebalance_timeout_ms(30_000)
        .with_protocol_type(string("consumer"))
        .with_protocols(vec![protocol]);
    lab.send(id, 3, &join);
    lab.world.run_for(SECOND);

    let told = report(&lab, id);
    let is_needed = |name| told.needs.iter().any(|need| need.topic_id == TopicId::from(lab.topic(id, name).topic_id));
    assert_eq!(names.map(is_needed), [true, true, true, true, false, false]);
    assert_eq!((told.offsets_partitions, told.covered_offsets_partitions), (1, vec![0]));
    let other = report(&lab, id % 3 + 1);
    assert_eq!((other.offsets_partitions, other.covered_offsets_partitions), (1, vec![]));
}
