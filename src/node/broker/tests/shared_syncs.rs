//! With `flush.messages=1`, nothing is acknowledged before its sync, and those who wait together share one.

use host::simulation::{Delay, DiskFaults};
use kafka_protocol::messages::ProduceResponse;
use model::ErrorCode;

use crate::lab::{Lab, Pending, SECOND, batch, produce};

const SYNCED: [(&str, &str); 2] = [("flush.messages", "1"), ("min.insync.replicas", "1")];
const ENDLESS_MS: u64 = 1 << 40;

fn start(replicas: &[i32], faults: DiskFaults) -> Lab {
    let lab = Lab::start();
    lab.create("t", 1, replicas, &SYNCED);
    assert_eq!(lab.write(1, "t", 0, -1), (0, 0));
    let under = Some(format!("{}/t-0", lab.dir_of("t", 0)).into());
    lab.node(1).set_disk_faults(DiskFaults { under, ..faults });
    lab
}

fn syncs_of_up_to(ms: u64) -> DiskFaults {
    DiskFaults { sync_delay: Delay::up_to(ms), ..DiskFaults::default() }
}

/// The timeout of a request does not count the sync, so it may be 0.
fn send(lab: &Lab, acks: i16) -> Pending<ProduceResponse> {
    lab.send(1, 9, &produce("t", [0], acks, &batch(Default::default())).with_timeout_ms(0))
}

fn error_of(pending: &Pending<ProduceResponse>) -> Option<i16> {
    pending.lock().as_ref().map(|response| response.responses[0].partition_responses[0].error_code)
}

#[test]
fn two_hundred_producers_need_the_time_of_a_few_syncs() {
    let lab = start(&[1], syncs_of_up_to(400));
    let writes = Vec::from_iter([1, -1].repeat(100).into_iter().map(|acks| send(&lab, acks)));
    lab.within(SECOND, "all are acknowledged", || writes.iter().all(|write| error_of(write) == Some(0)));
    lab.node(1).power_off();
    lab.node(1).set_disk_faults(DiskFaults::default());
    lab.restart(1);
    lab.world.run_for(30 * SECOND);
    assert_eq!(lab.fetch(1, "t"), (0, 201));
}

#[test]
fn a_sync_that_does_not_end_acknowledges_nothing_and_the_leader_hands_over() {
    let lab = start(&[1, 2, 3], syncs_of_up_to(ENDLESS_MS));
    let writes = [send(&lab, 1), send(&lab, -1)];
    lab.world.run_for(3 * SECOND);
    assert_eq!(writes.each_ref().map(error_of), [None, None]);
    assert_eq!(lab.fetch(1, "t"), (0, 1));
    let sent_away = [Some(ErrorCode::NotLeaderOrFollower.code()); 2];
    lab.within(10 * SECOND, "the producers are sent away", || writes.each_ref().map(error_of) == sent_away);
    assert_eq!(lab.leader(3, "t"), Some(2));
}

#[test]
fn a_failed_sync_fails_its_writes() {
    let lab = start(&[1], DiskFaults { sync_errors: 1.0, ..DiskFaults::default() });
    let write = send(&lab, 1);
    lab.world.run_until(SECOND, || write.lock().is_some());
    assert_eq!(error_of(&write), Some(ErrorCode::KafkaStorageError.code()));
}

#[test]
fn the_syncs_of_one_topic_do_not_hold_up_the_writes_of_another() {
    let lab = Lab::start();
    lab.create("t", 40, &[1], &SYNCED);
    lab.create("plain", 1, &[1], &[]);
    assert_eq!(lab.write(1, "plain", 0, 1), (0, 0));
    lab.node(1).set_disk_faults(syncs_of_up_to(ENDLESS_MS));
    for partition in 0..40 {
        lab.send(1, 9, &produce("t", [partition], 1, &batch(Default::default())));
    }
    lab.world.run_for(SECOND);
    assert_eq!(lab.write(1, "plain", 0, 1), (0, 1));
}

#[test]
fn a_short_flush_interval_is_kept() {
    let lab = Lab::with(&[4], "log.flush.scheduler.interval.ms=20\nlog.initial.task.delay.ms=0");
    lab.create("t", 1, &[1], &[("flush.ms", "50")]);
    for written in 1..=5 {
        assert_eq!(lab.write(1, "t", 0, 1).0, 0);
        lab.world.run_for(SECOND / 8);
        lab.node(1).power_off();
        lab.restart(1);
        lab.world.run_for(15 * SECOND);
        assert_eq!(lab.fetch(1, "t"), (0, written));
    }
}

#[test]
fn slow_syncs_of_many_logs_do_not_use_up_the_open_files() {
    const PARTITIONS: i32 = 100;
    let lab = Lab::start();
    lab.create("t", PARTITIONS, &[1], &SYNCED);
    lab.stop(1);
    lab.node(1).limit_open_files(48);
    lab.restart(1);
    lab.world.run_for(30 * SECOND);
    lab.node(1).set_disk_faults(syncs_of_up_to(40));
    let request = produce("t", 0..PARTITIONS, -1, &batch(Default::default()));
    let response = lab.call(1, 9, &request);
    let errors = Vec::from_iter(response.responses[0].partition_responses.iter().map(|it| it.error_code));
    assert_eq!(errors, [0; PARTITIONS as usize]);
}

#[test]
fn a_follower_confirms_no_record_before_its_sync_and_goes_on_with_other_partitions() {
    let lab = Lab::with(&[4], "log.dirs=/a");
    lab.create("t", 1, &[1, 2], &SYNCED);
    lab.create("other", 1, &[1, 2], &SYNCED);
    assert_eq!([lab.write(1, "t", 0, -1), lab.write(1, "other", 0, -1)], [(0, 0); 2]);
    lab.node(2).set_disk_faults(DiskFaults { under: Some("/a/t-0".into()), ..syncs_of_up_to(ENDLESS_MS) });
    let unsynced = lab.send(1, 9, &produce("t", [0], -1, &batch(Default::default())));
    lab.world.run_for(SECOND / 10);
    let other = lab.send(1, 9, &produce("other", [0], -1, &batch(Default::default())));
    lab.within(SECOND / 2, "the other partition commits", || error_of(&other) == Some(0));
    assert_eq!(error_of(&unsynced), None);
    assert_eq!(lab.leader_and_isr(1, "other"), (1, vec![1, 2]));
}
