//! A log directory fails on a broker that goes on with its other one.

use host::simulation::DiskFaults;
use model::ErrorCode;
use wire::messages::share_fetch::{FetchPartition, FetchTopic, ShareFetchRequest};

use crate::lab::{DIRS, Lab, SECOND};

#[test]
fn a_replica_in_a_failed_directory_stays_out_of_the_isr_until_its_disk_is_back() {
    let lab = Lab::start();
    // New logs take turns between the directories.
    for (topic, replicas) in [("a", [1, 2, 3]), ("led", [1, 2, 3]), ("b", [2, 1, 3]), ("followed", [2, 1, 3])] {
        lab.create(topic, 1, &replicas, &[]);
    }
    let failed = ["led", "followed"];
    assert_eq!(failed.map(|topic| lab.dir_of(topic, 0)), [DIRS[1]; 2]);
    lab.node(1).set_disk_faults(DiskFaults { under: Some(DIRS[1].into()), write_errors: 1.0, ..DiskFaults::default() });
    assert_ne!(lab.write(1, "led", 0, -1).0, 0);
    lab.world.run_for(5 * SECOND);
    for topic in failed {
        assert_eq!(lab.leader_and_isr(2, topic), (2, vec![2, 3]), "{topic}");
        assert_eq!(lab.write(2, topic, 0, -1).0, 0, "{topic}");
    }
    assert_eq!(lab.leader_and_isr(2, "a"), (1, vec![1, 2, 3]));

    lab.node(1).kill();
    lab.node(1).set_disk_faults(DiskFaults::default());
    lab.restart(1);
    lab.within(60 * SECOND, "they return", || failed.iter().all(|topic| lab.leader_and_isr(2, topic).1.len() == 3));
}

/// Returns a request that opens a share session with partition 0 of a topic.
pub fn share_fetch(lab: &Lab, topic: &str) -> ShareFetchRequest {
    let (topic_id, partitions) = (lab.topic(1, topic).topic_id.into(), vec![FetchPartition::default()]);
    ShareFetchRequest {
        group_id: Some("workers".to_owned()),
        member_id: Some("member".to_owned()),
        topics: vec![FetchTopic { topic_id, partitions, ..Default::default() }],
        max_records: 1,
        max_bytes: 1_000,
        ..Default::default()
    }
}

#[test]
fn a_share_consumer_of_a_failed_directory_is_told_the_new_leader() {
    let lab = Lab::start();
    lab.create("a", 1, &[1, 2, 3], &[]);
    lab.create("led", 1, &[1, 2, 3], &[]);
    assert_eq!(lab.dir_of("led", 0), DIRS[1]);
    lab.node(1).set_disk_faults(DiskFaults { under: Some(DIRS[1].into()), write_errors: 1.0, ..DiskFaults::default() });
    assert_ne!(lab.write(1, "led", 0, -1).0, 0);
    lab.within(5 * SECOND, "broker 2 leads", || lab.leader(1, "led") == Some(2));
    let response = lab.call(1, 1, &share_fetch(&lab, "led"));
    let partition = &response.responses[0].partitions[0];
    assert_eq!(
        (partition.error_code, partition.current_leader.leader_id.0),
        (ErrorCode::NotLeaderOrFollower.code(), 2)
    );
}
