//! A damaged replica is repaired from the others, and meanwhile harms none of them.

use client::protocol::string;
use host::troubles::Trouble;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{
    AlterReplicaLogDirsRequest, BrokerId, ElectLeadersRequest, IncrementalAlterConfigsRequest,
};
use model::batch::{Batch, HEADER_LENGTH};
use model::{ErrorCode, Offset};
use wire::own_fields::{self, PartitionId, ReplicaOrder, ReplicaOrders};

use crate::bad_sectors::troubles;
use crate::lab::{DIRS, Lab, SECOND, batch, offset_commit};

const OFFSETS: &str = "__consumer_offsets";
pub const TIERS: &str = "remote.log.storage.system.enable=true\nottla.remote.storage.url=file:///store\n\
    remote.log.manager.task.interval.ms=500\nlog.retention.check.interval.ms=500\n\
    rlmm.config.remote.log.metadata.topic.num.partitions=1\n";

pub fn first_segment(lab: &Lab, id: i32, topic: &str) -> Option<String> {
    let mut paths = DIRS.iter().map(|dir| format!("{dir}/{topic}-0/00000000000000000000.log"));
    lab.node(id).inspect(|| paths.find(|path| host::fs::exists(path)))
}

fn damage_first_record(lab: &Lab, id: i32, topic: &str) {
    damage_record(lab, id, topic, 0);
}

fn damage_record(lab: &Lab, id: i32, topic: &str, offset: usize) {
    let path = first_segment(lab, id, topic).unwrap();
    let position = offset * batch(Default::default()).len() + HEADER_LENGTH + 1;
    lab.node(id).inspect(|| host::fs::File::open_rw(path)?.write_all_at(&[0xff], position as u64)).unwrap();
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
    damage_commit_and_elect_broker_1(&lab, damaged);
    lab
}

fn damage_commit_and_elect_broker_1(lab: &Lab, damaged: &[i32]) {
    damaged.iter().for_each(|id| damage_first_record(lab, *id, OFFSETS));
    let leader_epoch = || lab.topic(2, OFFSETS).partitions[0].leader_epoch;
    let before = leader_epoch();
    lab.call(3, 2, &ElectLeadersRequest::default().with_topic_partitions(None));
    // It may hand over between two looks at the leader.
    lab.within(SECOND, "broker 1 is elected", || leader_epoch() > before);
}

#[test]
fn a_coordinator_that_cannot_load_gets_a_successor_and_follows_it() {
    let lab = with_damaged_commit(&[1]);
    lab.within(3 * SECOND, "broker 2 coordinates again", || commits(&lab, 2));
    lab.within(5 * SECOND, "broker 1 has the new commit", || lab.fetch(1, OFFSETS) == lab.fetch(2, OFFSETS));
}

#[test]
fn a_coordinator_that_cannot_load_hands_over_again_after_a_preferred_election() {
    let lab = with_damaged_commit(&[1]);
    lab.within(3 * SECOND, "broker 2 coordinates again", || commits(&lab, 2));
    lab.within(5 * SECOND, "broker 1 is in sync", || lab.leader_and_isr(2, OFFSETS) == (2, vec![1, 2, 3]));
    damage_commit_and_elect_broker_1(&lab, &[1]);
    lab.within(3 * SECOND, "broker 2 coordinates once more", || commits(&lab, 2));
}

#[test]
fn a_coordinator_that_can_load_is_found_behind_two_that_cannot() {
    let lab = with_damaged_commit(&[1, 2]);
    lab.within(10 * SECOND, "broker 3 coordinates", || commits(&lab, 3));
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
    let lab = Lab::with(&[4], TIERS);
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

/// Returns a cluster in which `t` has six committed batches.
fn with_records(settings: &str, replicas: &[i32], configs: &[(&str, &str)]) -> Lab {
    let lab = Lab::with(&[4], settings);
    lab.create("t", 1, replicas, configs);
    (0..6).for_each(|offset| assert_eq!(lab.write(1, "t", 0, -1), (0, offset)));
    lab.world.run_for(6 * SECOND);
    lab
}

/// Returns false for an error. A batch that is served must be intact.
fn serves(lab: &Lab, id: i32, offset: i64) -> bool {
    let records = lab.batch_at(id, "t", offset).records.unwrap_or_default();
    Batch::first(&records).inspect(|it| assert_eq!((it.check_crc(), it.base_offset().0), (Ok(()), offset))).is_ok()
}

/// Returns the content of the files of `t` with this suffix.
fn stored(lab: &Lab, id: i32, suffix: &str) -> Vec<u8> {
    lab.node(id).inspect(|| {
        let files = DIRS.iter().flat_map(|dir| host::fs::list_dir(format!("{dir}/t-0"))).flatten();
        files.filter(|it| it.name.ends_with(suffix)).flat_map(|it| host::fs::read(it.path).unwrap()).collect()
    })
}

#[test]
fn overlapping_damage_on_all_replicas_is_repaired_when_consumers_meet_it() {
    let lab = with_records("", &[1, 2, 3], &[]);
    for (id, offset) in [(1, 1), (1, 2), (2, 2), (2, 3), (3, 1), (3, 3)] {
        damage_record(&lab, id, "t", offset);
    }
    assert_eq!(lab.batch_at(1, "t", 1).error_code, ErrorCode::KafkaStorageError.code(), "clients should retry");
    lab.within(20 * SECOND, "all replicas serve all", || (1..=3).all(|id| (0..6).all(|at| serves(&lab, id, at))));
}

#[test]
fn records_are_not_called_lost_while_another_replica_expects_its_read_error_to_pass() {
    let lab = with_records("", &[1, 2], &[]);
    damage_first_record(&lab, 1, "t");
    let lift = lab.node(2).spoil(first_segment(&lab, 2, "t").unwrap().as_ref(), 20).unwrap();
    for _ in 0..10 {
        assert_ne!(lab.first_batch(1, "t").error_code, ErrorCode::CorruptMessage.code(), "clients should retry");
        assert!(!serves(&lab, 1, 0));
        lab.world.run_for(SECOND);
    }
    lift();
    lab.within(35 * SECOND, "both replicas serve the record", || serves(&lab, 1, 0) && serves(&lab, 2, 0));
}

#[test]
fn the_scrubber_repairs_what_nobody_reads_and_the_bad_file_is_kept_for_a_while() {
    let lab = with_records("ottla.scrub.interval.ms=20000\nottla.set.aside.retention.ms=60000", &[1, 2, 3], &[]);
    damage_record(&lab, 2, "t", 4);
    let damaged = stored(&lab, 2, ".log");
    lab.within(45 * SECOND, "the replicas are equal", || stored(&lab, 2, ".log") == stored(&lab, 1, ".log"));
    assert_eq!(stored(&lab, 2, ".aside"), damaged);
    lab.within(130 * SECOND, "the bad file goes", || stored(&lab, 2, ".aside").is_empty());
}

#[test]
fn a_repair_that_recurs_is_given_up_and_reported_until_an_operator_orders_a_check() {
    let lab = with_records("", &[1, 2, 3], &[]);
    let given_up = || troubles(&lab, 1, Trouble::RepairGivenUp);
    // Damage in other places does not count, and heals after the tenth repair too.
    for offset in [0; 10].into_iter().chain(1..6) {
        damage_first_batch_of_segment(&lab, offset);
        lab.within(10 * SECOND, "the repair", || serves(&lab, 1, offset));
    }
    damage_first_batch_of_segment(&lab, 0);
    lab.within(20 * SECOND, "health is told", || !given_up().is_empty());
    assert_eq!(given_up(), ["the segment at offset 0 is damaged again after 10 repairs"]);
    assert!(!serves(&lab, 1, 0));
    assert_eq!(lab.leader(2, "t"), Some(2), "a good replica should serve the readers");

    let id = PartitionId::new(lab.topic(1, "t").topic_id.into(), 0.into());
    let orders = ReplicaOrders { verify: vec![ReplicaOrder { id, ..Default::default() }], ..Default::default() };
    lab.call(1, 2, &AlterReplicaLogDirsRequest::default().with_unknown_tagged_fields(own_fields::with(&orders)));
    lab.within(5 * SECOND, "the repair", || serves(&lab, 1, 0) && given_up().is_empty());
}

/// Damages a segment of `t` on broker 1, and has a consumer meet that.
fn damage_first_batch_of_segment(lab: &Lab, base: i64) {
    lab.world.run_for(6 * SECOND);
    let path = format!("{}/t-0/{base:020}.log", lab.dir_of("t", 0));
    lab.node(1).inspect(|| host::fs::File::open_rw(path)?.write_all_at(&[0xff], HEADER_LENGTH as u64 + 1)).unwrap();
    assert!(!serves(lab, 1, base));
}

#[test]
fn the_scrubber_gets_through_although_its_broker_keeps_restarting() {
    let lab = with_records("ottla.scrub.interval.ms=20000", &[1, 2, 3], &[]);
    lab.create("before", 7, &[1, 2, 3], &[]);
    lab.world.run_for(45 * SECOND);
    let position = || lab.node(2).inspect(|| host::fs::read_to_string("/a/ottla-scrub-checkpoint")).unwrap();
    let partition = || position().split_once(' ').unwrap().1.to_owned();
    let mut seen = std::collections::BTreeSet::new();
    for _ in 0..3 {
        lab.node(2).kill();
        lab.restart(2);
        let before = position();
        lab.within(45 * SECOND, "a segment is read", || position() != before);
        assert!(seen.insert(partition()), "{seen:?}");
    }
}

#[test]
fn a_follower_with_a_hole_joins_the_isr_only_after_its_repair() {
    let lab = with_records("", &[1, 2, 3], &[]);
    let is_in_sync = || lab.topic(1, "t").partitions[0].isr_nodes.contains(&BrokerId(2));
    lab.node(2).kill();
    lab.within(15 * SECOND, "broker 2 leaves the ISR", || !is_in_sync());
    damage_record(&lab, 2, "t", 2);
    lab.restart(2);
    lab.within(15 * SECOND, "broker 2 returns", is_in_sync);
    assert_eq!(stored(&lab, 2, ".log"), stored(&lab, 1, ".log"));
}

#[test]
fn offsets_are_skipped_only_when_no_replica_can_have_them() {
    let lab = with_records("", &[1, 2], &[]);
    let id = PartitionId::new(lab.topic(1, "t").topic_id.into(), 0.into());
    let order = ReplicaOrder { id, from: Offset(2), upto: Offset(3), ..Default::default() };
    let fields = own_fields::with(&ReplicaOrders { skip: vec![order], ..Default::default() });
    let skip = || {
        let response =
            lab.call(1, 2, &AlterReplicaLogDirsRequest::default().with_unknown_tagged_fields(fields.clone()));
        own_fields::get::<ReplicaOrders>(&response.unknown_tagged_fields).unwrap().skip[0].error_code
    };
    lab.node(2).kill();
    (1..=2).for_each(|id| damage_record(&lab, id, "t", 2));
    assert!(!serves(&lab, 1, 2));
    lab.world.run_for(15 * SECOND);
    assert_eq!(skip(), ErrorCode::OffsetNotAvailable.code());
    lab.restart(2);
    let is_lost = || lab.batch_at(1, "t", 2).error_code == ErrorCode::CorruptMessage.code();
    lab.within(20 * SECOND, "the record is known to be lost", is_lost);
    assert!(serves(&lab, 1, 1) && serves(&lab, 1, 3));
    assert_eq!(skip(), 0);
    assert_eq!(crate::dropped::dropped(&lab, 1), [(2, 2)]);
    let goes_on_at_3 = |id| {
        let records = lab.batch_at(id, "t", 2).records.unwrap_or_default();
        Batch::first(&records).is_ok_and(|batch| batch.base_offset() == Offset(3))
    };
    lab.within(40 * SECOND, "both replicas lead readers on", || goes_on_at_3(1) && goes_on_at_3(2));
}

#[test]
fn the_only_replica_is_repaired_from_remote_storage() {
    let lab = with_records(TIERS, &[1], &[("remote.storage.enable", "true"), ("segment.ms", "1")]);
    let mut later = model::batch::BatchBuilder::new(Default::default());
    later.append(None, None, &[], model::Timestamp(1_800_000_001_000));
    lab.call(1, 9, &crate::lab::produce("t", [0], 1, &later.build().unwrap()));
    lab.world.run_for(40 * SECOND);
    damage_record(&lab, 1, "t", 2);
    assert!(!serves(&lab, 1, 2));
    lab.within(5 * SECOND, "the record is back", || serves(&lab, 1, 2));
}

#[test]
fn a_leader_gets_its_lost_first_segment_back_although_it_has_copied_later_ones() {
    let configs =
        [("remote.storage.enable", "true"), ("internal.segment.bytes", "100"), ("remote.log.copy.disable", "true")];
    let lab = with_records(TIERS, &[1, 2, 3], &configs);
    let path = first_segment(&lab, 1, "t").unwrap();
    // The search for the lost records waits for broker 3.
    [3, 1].into_iter().for_each(|id| lab.node(id).kill());
    lab.node(1).inspect(|| host::fs::remove_file(path)).unwrap();
    lab.restart(1);
    lab.world.run_for(20 * SECOND);
    lab.call(2, 2, &ElectLeadersRequest::default().with_topic_partitions(None));
    lab.within(SECOND, "broker 1 is elected", || lab.leader(2, "t") == Some(1));

    let set = |(name, value)| AlterableConfig::default().with_name(string(name)).with_value(Some(string(value)));
    let configs = [("remote.log.copy.disable", "false"), ("local.retention.bytes", "0")].map(set).into();
    let topic =
        AlterConfigsResource::default().with_resource_type(2).with_resource_name(string("t")).with_configs(configs);
    assert_eq!(
        lab.call(2, 1, &IncrementalAlterConfigsRequest::default().with_resources(vec![topic])).responses[0].error_code,
        0
    );
    lab.within(90 * SECOND, "the later segments leave its disk", || stored(&lab, 1, ".log").is_empty());
    assert!(!serves(&lab, 1, 0));
    lab.restart(3);
    lab.within(60 * SECOND, "the first segment reaches the store", || first_segment(&lab, 2, "t").is_none());
    lab.within(5 * SECOND, "all records can be read", || (0..6).all(|offset| serves(&lab, 1, offset)));
}

#[test]
fn a_leader_whose_only_copy_of_an_uncommitted_record_is_damaged_hands_over() {
    let lab = with_records("", &[1, 2, 3], &[]);
    (2..=3).for_each(|id| lab.node(id).pause());
    lab.world.run_for(SECOND);
    assert_eq!(lab.write(1, "t", 0, 1), (0, 6));
    damage_record(&lab, 1, "t", 6);
    lab.world.run_for(2 * SECOND);
    (2..=3).for_each(|id| lab.node(id).resume());
    lab.within(10 * SECOND, "broker 2 takes writes", || lab.write(2, "t", 0, -1) == (0, 6));
    lab.within(10 * SECOND, "broker 1 follows", || serves(&lab, 1, 6));
}
