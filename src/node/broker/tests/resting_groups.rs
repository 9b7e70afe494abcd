//! An idle group keeps its offset while the log has its records, unless the operator has set a retention.

use client::protocol::{string, topic_name};
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::{DeleteRecordsRequest, OffsetFetchRequest};
use model::ErrorCode;

use crate::careless_clients::{commit, coordinator};
use crate::lab::{Lab, SECOND};

const SETTINGS: &str =
    "offsets.topic.num.partitions=1\noffsets.retention.check.interval.ms=1000\nottla.max.groups.per.broker=2";

/// Lets the groups `early` and `late` commit the offsets 1 and 2 of a log that then starts at 2. Stops the brokers, and
/// moves the clocks on by eight days. Returns the only replica of that log.
fn rest_for_eight_days(lab: &Lab) -> i32 {
    let id = coordinator(lab);
    let leader = id % 3 + 1;
    lab.create("t", 1, &[leader], &[("retention.ms", "-1"), ("min.insync.replicas", "1")]);
    for _ in 0..3 {
        assert_eq!(lab.write(leader, "t", 0, 1).0, 0);
    }
    assert_eq!([commit(lab, id, "early", 1), commit(lab, id, "late", 2)], [0, 0]);
    let partitions = vec![DeleteRecordsPartition::default().with_offset(2)];
    let topic = DeleteRecordsTopic::default().with_name(topic_name("t")).with_partitions(partitions);
    let trim = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(2_900);
    assert_eq!(lab.call(leader, 2, &trim).topics[0].partitions[0].error_code, 0);
    for id in 1..=3 {
        lab.stop(id);
        lab.node(id).shift_wall_clock(8 * 24 * 60 * 60 * 1_000);
    }
    leader
}

/// Returns whether a group has an offset, according to a broker that is up. Returns `None` without a coordinator.
fn has_offset(lab: &Lab, group: &str) -> Option<bool> {
    let request = OffsetFetchRequest::default().with_group_id(string(group).into()).with_topics(None);
    let mut running = (1..=3).filter(|id| lab.node(*id).is_running());
    let response = running.find_map(|id| Some(lab.call(id, 7, &request)).filter(|it| it.error_code == 0))?;
    Some(!response.topics.is_empty())
}

fn start(lab: &Lab, brokers: impl Iterator<Item = i32>) {
    for id in brokers {
        lab.restart(id);
    }
    lab.world.run_for(20 * SECOND);
}

#[test]
fn an_offset_expires_only_once_its_leader_says_that_the_log_starts_above_it() {
    let lab = Lab::with(&[4], SETTINGS);
    let leader = rest_for_eight_days(&lab);
    start(&lab, (1..=3).filter(|id| *id != leader));
    assert_eq!([has_offset(&lab, "early"), has_offset(&lab, "late")], [Some(true); 2]);

    start(&lab, [leader].into_iter());
    assert_eq!([has_offset(&lab, "early"), has_offset(&lab, "late")], [Some(false), Some(true)]);
    let id = coordinator(&lab);
    let results = ["first", "second", "third"].map(|group| commit(&lab, id, group, 2));
    assert_eq!(results, [0, 0, ErrorCode::PolicyViolation.code()], "the kept group does not count for the cap");
}

#[test]
fn a_retention_that_is_set_wins_even_if_it_is_kafkas_default() {
    let lab = Lab::with(&[4], &format!("{SETTINGS}\noffsets.retention.minutes=10080"));
    rest_for_eight_days(&lab);
    start(&lab, 1..=3);
    assert_eq!(has_offset(&lab, "late"), Some(false));
}
