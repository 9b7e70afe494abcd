//! A broker whose disk is slow or stalls: what it may acknowledge, what must go on, and how it sends its clients on.

use std::time::Duration;

use client::protocol::{string, topic_name};
use host::simulation::{Delay, DiskFaults};
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use kafka_protocol::messages::describe_quorum_request::TopicData;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterReplicaLogDirsRequest, DeleteTopicsRequest, DescribeClusterRequest,
    DescribeQuorumRequest, FindCoordinatorRequest, InitProducerIdRequest, ListGroupsRequest, ListOffsetsRequest,
};
use model::batch::BatchSettings;
use model::{ErrorCode, ProducerEpoch, ProducerId, Sequence};

use crate::lab::{DIRS, Lab, SECOND, batch, offset_commit, produce};

const ALL: i16 = -1;

#[test]
fn a_retry_waits_for_the_sync_of_its_original() {
    for replicas in [&[1][..], &[1, 2, 3]] {
        let lab = Lab::start();
        lab.create("t", 1, replicas, &[("flush.messages", "1")]);
        assert_eq!(lab.write(1, "t", 0, ALL), (0, 0));
        let (under, sync_delay) = (Some(format!("{}/t-0", lab.dir_of("t", 0)).into()), Delay::up_to(1 << 40));
        lab.node(1).set_disk_faults(DiskFaults { under, sync_delay, ..DiskFaults::default() });
        let (producer_id, producer_epoch, base_sequence) = (ProducerId(7), ProducerEpoch(0), Sequence(0));
        let batch = batch(BatchSettings { producer_id, producer_epoch, base_sequence, ..BatchSettings::default() });
        let attempts = [ALL, ALL, 1].map(|acks| {
            let attempt = lab.send(1, 9, &produce("t", [0], acks, &batch));
            lab.world.run_for(SECOND);
            attempt
        });
        assert_eq!(attempts.map(|attempt| attempt.lock().is_some()), [false; 3], "replicas {replicas:?}");
        assert_eq!(lab.fetch(1, "t"), (0, 1), "the record should not be committed");
    }
}

/// Starts a cluster in which broker 1 leads `t`, and has `stuck` for itself on the same disk.
fn with_neighbours(replicas: &[i32]) -> Lab {
    let lab = Lab::start();
    lab.create("t", 1, replicas, &[]);
    // New logs go to each directory in turn.
    lab.create("elsewhere", 1, &[1], &[]);
    lab.create("stuck", 1, &[1], &[]);
    assert_eq!(["t", "elsewhere", "stuck"].map(|topic| lab.dir_of(topic, 0)), [DIRS[0], DIRS[1], DIRS[0]]);
    lab
}

/// Writes to `t` with acks=1 ten times a second, where broker 1 says that its leader is. Adds the acknowledged offsets.
fn write_early(lab: &Lab, time: Duration, offsets: &mut Vec<i64>) {
    let end = lab.world.elapsed() + time;
    while lab.world.elapsed() < end {
        if let (0, offset) = lab.write(lab.leader(1, "t").unwrap(), "t", 0, 1) {
            offsets.push(offset);
        }
        lab.world.run_for(SECOND / 10);
    }
}

/// Checks that a successor has a record for each acknowledgement.
fn assert_handed_over(lab: &Lab, offsets: &[i64]) {
    lab.world.run_for(30 * SECOND);
    let leader = lab.leader(3, "t").unwrap();
    assert_ne!(leader, 1, "the leadership should have moved");
    assert_eq!(offsets, Vec::from_iter(0..lab.fetch(leader, "t").1));
}

#[test]
fn a_deposed_leader_acknowledges_nothing_however_late_its_metadata_is() {
    let (lab, mut offsets) = (with_neighbours(&[1, 2, 3]), Vec::new());
    lab.stall_write("stuck", 7 * SECOND);
    write_early(&lab, 4 * SECOND, &mut offsets);
    lab.world.run_for(SECOND / 2);
    lab.node(4).cut_to(lab.node(1));
    lab.world.run_for(2 * SECOND);
    write_early(&lab, 10 * SECOND, &mut offsets);
    lab.world.heal();
    write_early(&lab, 5 * SECOND, &mut offsets);
    assert_handed_over(&lab, &offsets);
}

#[test]
fn a_leader_hands_over_only_when_its_followers_have_all_that_it_has_acknowledged() {
    let (lab, mut offsets) = (with_neighbours(&[1, 2, 3]), Vec::new());
    lab.stall_write("stuck", 15 * SECOND);
    write_early(&lab, 4 * SECOND, &mut offsets);
    [2, 3].into_iter().for_each(|follower| lab.node(follower).hold_connections(lab.node(1), 9092, 5 * SECOND / 2));
    write_early(&lab, 10 * SECOND, &mut offsets);
    assert_handed_over(&lab, &offsets);
}

#[test]
fn a_slow_write_delays_the_new_role_of_no_other_partition() {
    let lab = with_neighbours(&[2, 1, 3]);
    lab.stall_write("stuck", 9 * SECOND / 2);
    lab.world.run_for(SECOND / 2);
    lab.node(2).kill();
    lab.within(2 * SECOND, "broker 1 takes a write as the new leader", || lab.write(1, "t", 0, ALL).0 == 0);
}

#[test]
fn a_replica_takes_its_new_role_when_its_own_write_has_ended() {
    let lab = with_neighbours(&[2, 1, 3]);
    lab.freeze("/a/t-0", 3 * SECOND);
    assert_eq!(lab.write(2, "t", 0, 1).0, 0);
    lab.world.run_for(SECOND / 10);
    lab.node(2).kill();
    lab.within(2 * SECOND, "the metadata does not wait", || lab.leader(1, "t") == Some(1));
    assert_eq!(lab.write(1, "t", 0, ALL).0, ErrorCode::NotLeaderOrFollower.code());
    lab.within(4 * SECOND, "broker 1 takes a write", || lab.write(1, "t", 0, ALL) == (0, 1));
}

#[test]
fn a_wide_produce_to_a_stalled_disk_holds_up_no_other_request() {
    let lab = with_neighbours(&[1]);
    lab.create("wide", 300, &[1], &[]);
    lab.freeze(DIRS[1], 60 * SECOND);
    let wide = lab.send(1, 9, &produce("wide", 0..300, 1, &batch(BatchSettings::default())));
    lab.world.run_for(SECOND);
    let partitions = vec![ListOffsetsPartition::default().with_timestamp(-1)];
    let topic = ListOffsetsTopic::default().with_name(topic_name("t")).with_partitions(partitions);
    let offsets = lab.call(1, 7, &ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(vec![topic]));
    assert_eq!(offsets.topics[0].partitions[0].error_code, 0);
    assert_eq!(lab.call(1, 4, &ListGroupsRequest::default()).error_code, 0);
    assert!(wide.lock().is_none(), "the disk should have stalled");
}

#[test]
fn logs_that_wait_to_be_created_or_deleted_hold_up_no_other() {
    let lab = with_neighbours(&[1]);
    lab.freeze(DIRS[1], 30 * SECOND);
    lab.create("waits", 1, &[1], &[]);
    let deletion = DeleteTopicsRequest::default().with_topic_names(vec![topic_name("elsewhere")]).with_timeout_ms(1000);
    assert_eq!(lab.call(3, 5, &deletion).responses[0].error_code, 0);
    lab.create("elsewhere", 1, &[1], &[]);
    lab.create("new", 1, &[1], &[]);
    lab.within(2 * SECOND, "a new topic takes a write", || lab.write(1, "new", 0, ALL).0 == 0);
    // Two logs of one name would keep the broker from starting, so the new one waits until the old one is gone.
    let waiting = ["waits", "elsewhere"];
    assert_eq!(waiting.map(|topic| lab.write(1, topic, 0, ALL).0), [ErrorCode::KafkaStorageError.code(); 2]);
    lab.world.run_for(30 * SECOND);
    assert_eq!(waiting.map(|topic| lab.write(1, topic, 0, ALL)), [(0, 0); 2]);
}

#[test]
fn the_end_of_a_move_off_a_stalled_disk_holds_up_no_reader_and_no_other_log() {
    let lab = with_neighbours(&[1]);
    assert_eq!(lab.write(1, "elsewhere", 0, ALL), (0, 0));
    lab.freeze(DIRS[1], 30 * SECOND);
    let topic = AlterReplicaLogDirTopic::default().with_name(topic_name("elsewhere")).with_partitions(vec![0]);
    let dir = AlterReplicaLogDir::default().with_path(string(DIRS[0])).with_topics(vec![topic]);
    let moving = lab.call(1, 2, &AlterReplicaLogDirsRequest::default().with_dirs(vec![dir]));
    assert_eq!(moving.results[0].partitions[0].error_code, 0);
    lab.world.run_for(3 * SECOND);
    assert_eq!((lab.dir_of("elsewhere", 0), lab.fetch(1, "elsewhere")), (DIRS[1], (0, 1)));
    lab.create("new", 2, &[1], &[]);
    let takes_a_write = || (0..2).any(|partition| lab.write(1, "new", partition, ALL).0 == 0);
    lab.within(3 * SECOND, "a new log on the other disk takes a write", takes_a_write);
    lab.world.run_for(30 * SECOND);
    assert_eq!((lab.dir_of("elsewhere", 0), lab.write(1, "elsewhere", 0, ALL)), (DIRS[0], (0, 1)));
}

#[test]
fn a_broker_that_cannot_store_metadata_sends_every_client_to_its_successor() {
    let lab = Lab::start();
    for topic in ["t", "__consumer_offsets", "__transaction_state"] {
        lab.create(topic, 1, &[1, 2, 3], &[]);
        lab.create(&format!("beside{topic}"), 1, &[1], &[]);
    }
    let commit = offset_commit();
    let init = InitProducerIdRequest::default().with_transactional_id(Some(string("x").into()));
    let init = init.with_transaction_timeout_ms(60_000);
    let errors = |id| {
        let committed = lab.call(id, 8, &commit).topics[0].partitions[0].error_code;
        [lab.fetch(id, "t").0, lab.write(id, "t", 0, ALL).0, committed, lab.call(id, 4, &init).error_code]
    };
    lab.within(5 * SECOND, "broker 1 serves", || errors(1) == [0; 4]);

    lab.freeze(DIRS[0], 120 * SECOND);
    let stuck_and_queued = [(); 2].map(|()| {
        let pending = lab.send(1, 8, &commit);
        lab.world.run_for(SECOND / 10);
        pending
    });
    lab.world.run_for(8 * SECOND);
    let (elsewhere, not_coordinator) = (ErrorCode::NotLeaderOrFollower.code(), ErrorCode::NotCoordinator.code());
    assert_eq!(errors(1), [elsewhere, elsewhere, not_coordinator, not_coordinator]);
    for commit in stuck_and_queued {
        assert_eq!(commit.lock().as_ref().map(|it| it.topics[0].partitions[0].error_code), Some(not_coordinator));
    }
    let find = FindCoordinatorRequest::default().with_coordinator_keys(vec![string("g")]);
    assert_eq!((lab.leader(1, "t"), lab.call(1, 4, &find).coordinators[0].node_id.0), (Some(2), 2));
    assert_eq!(errors(2), [0; 4]);
}

#[test]
fn a_follower_that_cannot_write_sends_its_consumers_away() {
    let lab = with_neighbours(&[2, 1, 3]);
    lab.freeze(DIRS[0], 20 * SECOND);
    assert_eq!((lab.write(2, "t", 0, 1).0, lab.fetch(1, "t").0), (0, 0));
    lab.world.run_for(6 * SECOND);
    assert_eq!(lab.fetch(1, "t").0, ErrorCode::NotLeaderOrFollower.code());
    lab.within(20 * SECOND, "the follower serves again", || lab.fetch(1, "t") == (0, 1));
}

fn active_controller(lab: &Lab) -> i32 {
    let log = TopicData::default().with_topic_name(topic_name("__cluster_metadata"));
    let describe = DescribeQuorumRequest::default().with_topics(vec![log.with_partitions(vec![Default::default()])]);
    lab.call(3, 1, &describe).topics[0].partitions[0].leader_id.0
}

#[test]
fn a_controller_that_cannot_apply_what_it_has_committed_gets_a_successor() {
    let lab = Lab::with_controllers(&[4, 5, 6]);
    lab.create("t", 1, &[2, 1, 3], &[]);
    let under = Some("/a/__cluster_metadata-0/00000000000000000000.log".into());
    let faults = DiskFaults { under, frozen_until: lab.world.elapsed() + 120 * SECOND, ..DiskFaults::default() };
    lab.node(active_controller(&lab)).set_disk_faults(faults);
    lab.node(2).kill();
    lab.within(30 * SECOND, "broker 1 learns of its election", || lab.leader(1, "t") == Some(1));
}

#[test]
fn a_broker_stops_and_keeps_its_logs_if_the_controller_loses_metadata_that_it_could_not_store() {
    let lab = Lab::start();
    lab.freeze("/a/__cluster_metadata-0", 8 * SECOND);
    lab.create("stored", 1, &[2], &[]);
    let files = lab.node(4).inspect(|| host::fs::list_dir("/a/__cluster_metadata-0").unwrap());
    let read = |path: &std::path::PathBuf| lab.node(4).inspect(|| host::fs::read(path).unwrap());
    let backup = Vec::from_iter(files.iter().map(|file| (&file.path, read(&file.path))));
    lab.create("lost", 1, &[1], &[]);
    assert_eq!(lab.write(1, "lost", 0, ALL), (0, 0));

    [2, 3, 4].into_iter().for_each(|id| lab.node(id).kill());
    backup.iter().for_each(|(path, bytes)| lab.node(4).inspect(|| host::fs::replace(path, bytes).unwrap()));
    lab.node(1).cut_to(lab.node(4));
    lab.restart(4);
    lab.world.run_for(8 * SECOND);
    lab.world.heal();
    lab.world.run_for(20 * SECOND);
    assert!(lab.world.panics().concat().contains("lacks committed metadata"), "{:?}", lab.world.panics());
    lab.dir_of("lost", 0);
}

#[test]
fn a_broker_that_cannot_store_metadata_finds_the_next_controller_and_is_not_fenced() {
    let lab = Lab::with_controllers(&[4, 5, 6]);
    lab.create("t", 1, &[1, 2, 3], &[]);
    let active = active_controller(&lab);
    lab.freeze("/a/__cluster_metadata-0", 120 * SECOND);
    lab.create("before", 1, &[2], &[]);
    lab.node(active).kill();
    lab.world.run_for(30 * SECOND);
    lab.create("after", 1, &[2], &[]);
    assert_eq!((lab.leader(1, "after"), lab.leader(3, "t")), (Some(2), Some(1)));
}

#[test]
fn a_broker_that_cannot_store_metadata_follows_elections() {
    let lab = Lab::start();
    lab.create("t", 1, &[2, 1, 3], &[]);
    lab.freeze("/a/__cluster_metadata-0", 120 * SECOND);
    lab.node(2).kill();
    lab.within(2 * SECOND, "broker 1 takes a write as the new leader", || lab.write(1, "t", 0, ALL).0 == 0);

    let partition = ReassignablePartition::default().with_replicas(Some(vec![3.into()]));
    let topic = ReassignableTopic::default().with_name(topic_name("t")).with_partitions(vec![partition]);
    let moving = lab.call(3, 0, &AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]));
    assert_eq!(moving.responses[0].partitions[0].error_code, 0);
    lab.within(SECOND / 2, "broker 1 refuses acks=1", || lab.write(1, "t", 0, 1).0 != 0);
    assert_eq!(lab.leader(1, "t"), Some(3));
}

#[test]
fn a_partition_whose_log_cannot_be_created_gets_another_leader() {
    let lab = Lab::start();
    lab.create("first", 1, &[1], &[]);
    lab.freeze(DIRS[1], 30 * SECOND);
    lab.create("t", 1, &[1, 2, 3], &[]);
    lab.within(7 * SECOND, "broker 2 takes a write", || lab.write(2, "t", 0, ALL).0 == 0);
    lab.within(30 * SECOND, "broker 1 has the record", || lab.fetch(1, "t") == (0, 1));
}

#[test]
fn the_schema_registry_goes_on_while_the_disk_of_its_leader_stalls() {
    use wire::own_fields::{self, RegistryAnswer, RegistryCall};
    let lab = Lab::with(&[4], "ottla.schema.registry.listener=:8081");
    lab.create("_schemas", 1, &[1, 2, 3], &[("cleanup.policy", "compact")]);
    let id_of = |broker: i32, kind: &str| {
        let (target, body) = (format!("/subjects/{kind}/versions"), format!(r#"{{"schema":"\"{kind}\""}}"#).into());
        let call = RegistryCall { method: "POST".into(), target, body, ..RegistryCall::default() };
        let pending =
            lab.send(broker, 1, &DescribeClusterRequest::default().with_unknown_tagged_fields(own_fields::with(&call)));
        lab.within(25 * SECOND, "the registry answers", || pending.lock().is_some());
        let answer: RegistryAnswer = own_fields::get(&pending.lock().take().unwrap().unknown_tagged_fields).unwrap();
        let text = String::from_utf8_lossy(&answer.body).into_owned();
        text.split_once(r#""id":"#).map_or(text.clone(), |(_, rest)| rest[..1].to_owned())
    };
    assert_eq!(id_of(2, "int"), "1");
    lab.freeze(lab.dir_of("_schemas", 0), 60 * SECOND);
    assert_eq!([id_of(2, "long"), id_of(3, "bytes"), id_of(1, "int")], ["2", "3", "1"]);
    lab.world.run_for(70 * SECOND);
    assert_eq!([id_of(1, "bytes"), id_of(1, "float")], ["3", "4"]);
}
