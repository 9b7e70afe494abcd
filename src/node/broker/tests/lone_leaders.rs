//! A leader that is alone in its ISR answers acks=all only after a sync, unless `flush.messages` is set.

use bytes::Bytes;
use host::simulation::{Delay, DiskFaults};
use host::troubles::Trouble;
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::{AlterPartitionReassignmentsRequest, BrokerId, ProduceResponse};
use model::batch::BatchSettings;
use model::{ErrorCode, ProducerEpoch, ProducerId, Sequence};

use crate::lab::{DIRS, Lab, Pending, SECOND, batch, offset_commit, produce};

const ALL: i16 = -1;
const ENDLESS_MS: u64 = 1 << 40;
const ONE_IS_ENOUGH: [(&str, &str); 1] = [("min.insync.replicas", "1")];

fn start(replicas: &[i32]) -> Lab {
    let lab = Lab::start();
    lab.create("t", 1, replicas, &ONE_IS_ENOUGH);
    assert_eq!(lab.write(1, "t", 0, ALL), (0, 0));
    lab
}

/// Makes each sync of `t-0` on broker 1 last for up to `ms`.
fn slow_syncs(lab: &Lab, ms: u64) {
    let under = Some(format!("{}/t-0", lab.dir_of("t", 0)).into());
    lab.node(1).set_disk_faults(DiskFaults { under, sync_delay: Delay::up_to(ms), ..DiskFaults::default() });
}

fn send(lab: &Lab, acks: i16, timeout_ms: i32) -> Pending<ProduceResponse> {
    lab.send(1, 9, &produce("t", [0], acks, &batch(Default::default())).with_timeout_ms(timeout_ms))
}

fn error_of(pending: &Pending<ProduceResponse>) -> Option<i16> {
    pending.lock().as_ref().map(|response| response.responses[0].partition_responses[0].error_code)
}

/// Cuts the power of a broker, and checks that it comes back with `end` records.
fn assert_survives_power_cut(lab: &Lab, id: i32, end: i64) {
    lab.node(id).power_off();
    lab.node(id).set_disk_faults(DiskFaults::default());
    lab.restart(id);
    lab.world.run_for(20 * SECOND);
    assert_eq!(lab.fetch(id, "t"), (0, end));
}

#[test]
fn writes_share_their_syncs_and_survive_a_power_cut_in_new_segments() {
    let lab = Lab::start();
    lab.create("t", 1, &[1], &[("internal.segment.bytes", "4096")]);
    let faults = DiskFaults { sync_delay: Delay::up_to(50), loses_unsynced_names: true, ..DiskFaults::default() };
    lab.node(1).set_disk_faults(faults);
    // Kafka would answer at once, so the timeout must not count the sync.
    let writes = Vec::from_iter((0..200).map(|_| send(&lab, ALL, 0)));
    lab.world.run_until(3 * SECOND, || writes.iter().all(|write| error_of(write).is_some()));
    assert!(writes.iter().all(|write| error_of(write) == Some(0)));
    assert_survives_power_cut(&lab, 1, 200);
}

#[test]
fn acks_1_waits_for_no_sync_and_consumers_see_no_unsynced_acks_all() {
    let lab = start(&[1]);
    slow_syncs(&lab, ENDLESS_MS);
    assert_eq!((lab.write(1, "t", 0, 1), lab.fetch(1, "t")), ((0, 1), (0, 2)));
    let waiting = send(&lab, ALL, 0);
    lab.world.run_for(SECOND);
    assert_eq!((lab.write(1, "t", 0, 1), lab.fetch(1, "t")), ((0, 3), (0, 2)));
    assert_eq!(error_of(&waiting), None);
    // A sync that never ends is a stall after a minute, and a trouble is listed when it has lasted for ten seconds.
    lab.world.run_for(72 * SECOND);
    assert_eq!(lab.troubles(1, Trouble::Disk), [lab.dir_of("t", 0)]);
}

#[test]
fn a_set_interval_turns_the_syncs_off_even_if_it_is_the_default() {
    let lab = Lab::with(&[4], "log.flush.interval.messages=9223372036854775807");
    lab.create("t", 1, &[1], &[]);
    slow_syncs(&lab, ENDLESS_MS);
    assert_eq!(lab.write(1, "t", 0, ALL), (0, 0));
}

#[test]
fn a_write_that_waited_for_a_dead_follower_waits_for_a_sync() {
    let lab = start(&[1, 2]);
    slow_syncs(&lab, ENDLESS_MS);
    assert_eq!(lab.write(1, "t", 0, ALL), (0, 1), "two replicas should need no sync");
    lab.node(2).kill();
    let waiting = send(&lab, ALL, 30_000);
    lab.within(15 * SECOND, "the ISR shrinks", || lab.leader_and_isr(1, "t") == (1, vec![1]));
    lab.world.run_for(SECOND);
    assert_eq!((error_of(&waiting), lab.fetch(1, "t")), (None, (0, 2)));
    lab.restart(2);
    lab.within(20 * SECOND, "the follower makes the sync needless", || error_of(&waiting) == Some(0));
}

#[test]
fn a_survivor_syncs_what_two_replicas_had_acknowledged() {
    for (dead, survivor) in [(2, 1), (1, 2)] {
        let lab = start(&[1, 2]);
        for offset in 1..100 {
            assert_eq!(lab.write(1, "t", 0, ALL), (0, offset));
        }
        lab.node(dead).kill();
        lab.within(15 * SECOND, "the ISR shrinks", || lab.leader_and_isr(3, "t") == (survivor, vec![survivor]));
        lab.world.run_for(SECOND);
        assert_survives_power_cut(&lab, survivor, 100);
    }
}

#[test]
fn a_retry_after_a_kill_waits_for_the_sync_that_its_original_lacks() {
    let lab = start(&[1]);
    slow_syncs(&lab, ENDLESS_MS);
    let (producer_id, producer_epoch, base_sequence) = (ProducerId(7), ProducerEpoch(0), Sequence(0));
    let batch = batch(BatchSettings { producer_id, producer_epoch, base_sequence, ..BatchSettings::default() });
    let request = produce("t", [0], ALL, &batch);
    let attempts = [lab.send(1, 9, &request), lab.send(1, 9, &request)];
    lab.world.run_for(SECOND);
    assert_eq!(attempts.each_ref().map(error_of), [None, None]);
    lab.node(1).kill();
    lab.node(1).set_disk_faults(DiskFaults::default());
    lab.restart(1);
    lab.world.run_for(20 * SECOND);
    let retried = &lab.call(1, 9, &request).responses[0].partition_responses[0];
    assert_eq!((retried.error_code, retried.base_offset), (0, 1));
    assert_survives_power_cut(&lab, 1, 2);
}

#[test]
fn a_shutdown_of_the_only_replica_fails_no_write_that_waits_for_its_sync() {
    let lab = start(&[1]);
    slow_syncs(&lab, 800);
    let mut writes = Vec::new();
    for _ in 0..20 {
        writes.push(send(&lab, ALL, 30_000));
        lab.world.run_for(SECOND / 50);
    }
    lab.begin_stop(1);
    lab.world.run_for(3 * SECOND);
    assert_eq!(Vec::from_iter(writes.iter().map(error_of)), [Some(0); 20]);
}

#[test]
fn a_failed_sync_fails_its_writes() {
    let lab = start(&[1]);
    let under = Some(format!("{}/t-0", lab.dir_of("t", 0)).into());
    lab.node(1).set_disk_faults(DiskFaults { under, sync_errors: 1.0, ..DiskFaults::default() });
    let write = send(&lab, ALL, 30_000);
    lab.world.run_until(SECOND, || write.lock().is_some());
    assert_eq!(error_of(&write), Some(ErrorCode::KafkaStorageError.code()));
}

#[test]
fn an_only_replica_moves_when_the_new_one_has_synced() {
    let lab = start(&[1]);
    let partition = ReassignablePartition::default().with_replicas(Some(vec![BrokerId(2)]));
    let topic =
        ReassignableTopic::default().with_name(client::protocol::topic_name("t")).with_partitions(vec![partition]);
    lab.node(2).set_disk_faults(DiskFaults { sync_delay: Delay::up_to(1_000), ..DiskFaults::default() });
    lab.call(1, 0, &AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]));
    for offset in 1..100 {
        assert_eq!(lab.write(1, "t", 0, ALL), (0, offset));
    }
    lab.within(60 * SECOND, "the move ends", || lab.leader(3, "t") == Some(2));
    assert_survives_power_cut(&lab, 2, 100);
}

#[test]
fn the_backlog_after_the_death_of_a_follower_is_no_stalled_disk() {
    const PARTITIONS: i32 = 24;
    let lab = Lab::start();
    lab.create("t", PARTITIONS, &[1, 2], &ONE_IS_ENOUGH);
    // These leaderships would be handed over if a disk counted as stalled.
    lab.create("neighbour", 2, &[1, 3], &ONE_IS_ENOUGH);
    let request = produce("t", 0..PARTITIONS, ALL, &batch(Default::default()));
    lab.call(1, 9, &request);
    // A log's first sync consists of five calls, so it takes 20 seconds on average, and at most 40.
    let (under, sync_delay) = (Some(DIRS[1].into()), Delay::up_to(8_000));
    lab.node(1).set_disk_faults(DiskFaults { under, sync_delay, ..DiskFaults::default() });
    lab.node(2).kill();
    let write = lab.send(1, 9, &request);
    let began = lab.world.elapsed();
    lab.within(150 * SECOND, "the write is answered", || {
        lab.world.run_for(SECOND);
        assert_eq!(lab.troubles(1, Trouble::Disk), [""; 0]);
        write.lock().is_some()
    });
    assert!(lab.world.elapsed() - began > 15 * SECOND, "the syncs should have been slow");
    assert!(write.lock().as_ref().unwrap().responses[0].partition_responses.iter().all(|it| it.error_code == 0));
    assert!(lab.topic(3, "neighbour").partitions.iter().all(|partition| partition.leader_id.0 == 1));
}

#[test]
fn all_requests_of_a_connection_share_a_sync_even_if_most_only_queue_behind_it() {
    let lab = start(&[1]);
    lab.create("other", 1, &[1], &[]);
    slow_syncs(&lab, 2_000);
    let frame = |topic, acks| {
        wire::client::encode_request(&produce(topic, [0], acks, &batch(Default::default())), 9, 1, "test").unwrap()
    };
    let round = [vec![frame("t", ALL)], vec![frame("other", 1); 63]].concat();
    // The first frame has all requests. The empty ones only wait for the responses.
    let mut frames = vec![Bytes::new(); 16 * round.len()];
    frames[0] = round.concat().repeat(16).into();
    let began = lab.world.elapsed();
    assert_eq!(lab.answers_until_closed(1, frames), 16 * round.len());
    assert!(lab.world.elapsed() - began < 5 * SECOND, "two syncs should have been enough");
}

#[test]
fn a_backlog_of_syncs_holds_up_no_commit_and_health_warns_while_it_lasts() {
    const PARTITIONS: i32 = 80;
    let lab = Lab::start();
    lab.create("t", PARTITIONS, &[1], &ONE_IS_ENOUGH);
    lab.create("__consumer_offsets", 1, &[1], &ONE_IS_ENOUGH);
    // With this limit, each disk runs two syncs at once.
    lab.stop(1);
    lab.node(1).limit_open_files(128);
    lab.restart(1);
    lab.world.run_for(15 * SECOND);
    let commit = || lab.call(1, 8, &offset_commit()).topics[0].partitions[0].error_code;
    assert_eq!(commit(), 0);
    let dir = lab.dir_of("__consumer_offsets", 0);
    let faults = DiskFaults { under: Some(dir.into()), sync_delay: Delay::up_to(400), ..DiskFaults::default() };
    lab.node(1).set_disk_faults(faults);
    let write = lab.send(1, 9, &produce("t", 0..PARTITIONS, ALL, &batch(Default::default())));
    lab.world.run_for(SECOND);
    assert_eq!((commit(), error_of(&write)), (0, None));
    lab.world.run_for(3 * SECOND);
    assert_eq!(lab.troubles(1, Trouble::SlowSyncs), [""; 0], "a short wait should cause no warning");
    lab.world.run_for(8 * SECOND);
    assert_eq!(lab.troubles(1, Trouble::SlowSyncs), [dir]);
    lab.within(30 * SECOND, "the write is answered", || error_of(&write) == Some(0));
    lab.world.run_for(33 * SECOND);
    assert_eq!(lab.troubles(1, Trouble::SlowSyncs), [""; 0]);
}

#[test]
fn a_shutdown_syncs_many_logs_at_once() {
    const PARTITIONS: i32 = 64;
    let lab = Lab::start();
    lab.create("t", PARTITIONS, &[1], &[]);
    lab.call(1, 9, &produce("t", 0..PARTITIONS, 1, &batch(Default::default())));
    // Each log takes about two seconds to close, and the shutdown has to end within 30.
    lab.node(1).set_disk_faults(DiskFaults { sync_delay: Delay::up_to(500), ..DiskFaults::default() });
    lab.stop(1);
    assert_survives_power_cut(&lab, 1, 1);
}
