//! A leader whose copy of a log is damaged leaves the work to a replica with a good one.

use kafka_protocol::messages::ElectLeadersRequest;
use model::batch::{Batch, HEADER_LENGTH};

use crate::lab::{DIRS, Lab, SECOND, offset_commit};

const OFFSETS: &str = "__consumer_offsets";

fn first_segment(lab: &Lab, id: i32, topic: &str) -> Option<String> {
    let mut paths = DIRS.iter().map(|dir| format!("{dir}/{topic}-0/00000000000000000000.log"));
    lab.node(id).inspect(|| paths.find(|path| host::fs::exists(path)))
}

fn damage_first_record(lab: &Lab, id: i32, topic: &str) {
    let path = first_segment(lab, id, topic).unwrap();
    lab.node(id).inspect(|| host::fs::File::open_rw(path)?.write_all_at(&[0xff], HEADER_LENGTH as u64 + 1)).unwrap();
}

fn commits(lab: &Lab, id: i32) -> bool {
    lab.call(id, 8, &offset_commit()).topics[0].partitions[0].error_code == 0
}

/// Commits an offset, damages it on some brokers, and has broker 1 load it.
fn with_damaged_commit(damaged: &[i32]) -> Lab {
    let lab = Lab::start();
    ["t", OFFSETS].into_iter().for_each(|topic| lab.create(topic, 1, &[1, 2, 3], &[]));
    lab.node(1).kill();
    lab.within(15 * SECOND, "broker 2 coordinates", || commits(&lab, 2));
    lab.restart(1);
    lab.world.run_for(15 * SECOND);
    damaged.iter().for_each(|id| damage_first_record(&lab, *id, OFFSETS));
    lab.call(3, 2, &ElectLeadersRequest::default().with_topic_partitions(None));
    lab.within(SECOND, "broker 1 is elected", || lab.leader(2, OFFSETS) == Some(1));
    lab
}

#[test]
fn a_coordinator_that_cannot_load_gets_a_successor_and_follows_it() {
    let lab = with_damaged_commit(&[1]);
    lab.within(3 * SECOND, "broker 2 coordinates again", || commits(&lab, 2));
    lab.within(5 * SECOND, "broker 1 has the new commit", || lab.fetch(1, OFFSETS) == lab.fetch(2, OFFSETS));
}

#[test]
fn the_leadership_moves_slowly_if_no_replica_can_load() {
    let lab = with_damaged_commit(&[1, 2, 3]);
    let mut leaders = Vec::new();
    for _ in 0..250 {
        lab.world.run_for(SECOND / 10);
        leaders.extend(lab.leader(3, OFFSETS));
    }
    leaders.dedup();
    assert!((2..=4).contains(&leaders.len()) && !leaders.contains(&-1), "{leaders:?}");
}

#[test]
fn remote_storage_gets_a_good_copy_of_a_segment_that_is_damaged_on_the_leader() {
    let settings = "remote.log.storage.system.enable=true\nottla.remote.storage.url=file:///store\n\
        remote.log.manager.task.interval.ms=500\nlog.retention.check.interval.ms=500\n\
        rlmm.config.remote.log.metadata.topic.num.partitions=1\n";
    let lab = Lab::with(&[4], settings);
    lab.create("t", 1, &[1, 2, 3], &[("remote.storage.enable", "true"), ("local.retention.bytes", "0")]);
    assert_eq!(lab.write(1, "t", 0, -1), (0, 0));
    damage_first_record(&lab, 1, "t");
    lab.within(90 * SECOND, "the segment leaves the disks", || {
        (1..=3).all(|id| first_segment(&lab, id, "t").is_none())
    });
    let records = || lab.first_batch(1, "t").records.unwrap_or_default();
    lab.within(5 * SECOND, "the record can be read", || {
        Batch::first(&records()).is_ok_and(|it| it.check_crc().is_ok())
    });
}
