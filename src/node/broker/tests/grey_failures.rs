//! Brokers that the controllers hear, but that cannot replicate, cost seconds.

use std::time::Duration;

use host::simulation::{Delay, DiskFaults};
use host::troubles::Trouble;

use crate::lab::{Lab, SECOND, batch, produce};

fn start(settings: &str) -> Lab {
    let lab = Lab::with(&[4, 5, 6], settings);
    lab.create("led", 1, &[1, 2, 3], &[]);
    lab.create("followed", 1, &[2, 1, 3], &[]);
    lab
}

/// Returns true if broker 2 acknowledges a write with acks=all in this time.
fn is_written_within(lab: &Lab, topic: &str, limit: Duration) -> bool {
    let write = lab.send(2, 9, &produce(topic, [0], -1, &batch(Default::default())));
    lab.world.run_until(limit, || write.lock().is_some());
    write.lock().as_ref().is_some_and(|response| response.responses[0].partition_responses[0].error_code == 0)
}

#[test]
fn a_broker_that_is_cut_from_the_other_brokers_leaves_its_partitions() {
    let lab = start("");
    lab.cut(&[1], &[2, 3]);
    let deadline = lab.world.elapsed() + 7 * SECOND;
    assert!(is_written_within(&lab, "followed", 6 * SECOND));
    lab.within(deadline - lab.world.elapsed(), "broker 1 hands over", || {
        lab.leader_and_isr(2, "led") == (2, vec![2, 3])
    });
    assert!(is_written_within(&lab, "led", SECOND));
    lab.world.heal();
    lab.within(40 * SECOND, "it returns", || {
        ["led", "followed"].iter().all(|it| lab.leader_and_isr(2, it).1.len() == 3)
    });
}

#[test]
fn a_follower_with_a_stalled_disk_leaves_the_isr() {
    for (replicas, min_isr) in [(&[2, 1, 3][..], "2"), (&[2, 1], "1")] {
        let lab = start("");
        lab.create("t", 1, replicas, &[("min.insync.replicas", min_isr)]);
        lab.freeze(&format!("{}/t-0", lab.dir_of("t", 0)), 60 * SECOND);
        assert!(is_written_within(&lab, "t", 8 * SECOND), "{replicas:?}");
    }
}

#[test]
fn a_leader_that_loses_its_links_and_then_dies_leaves_a_successor() {
    for replicas in [&[2, 1][..], &[2, 1, 3]] {
        let lab = start("");
        lab.create("t", 1, replicas, &[("min.insync.replicas", "1")]);
        lab.write(2, "t", 0, 1);
        lab.world.run_for(SECOND);
        lab.cut(&[2], &[1, 3]);
        // This record keeps the leader from handing over.
        lab.write(2, "t", 0, 1);
        assert!(!is_written_within(&lab, "t", 15 * SECOND), "{replicas:?}");
        lab.node(2).kill();
        lab.within(SECOND, "broker 1 leads", || lab.leader(1, "t") == Some(1));
    }
}

#[test]
fn a_follower_that_hangs_is_no_spare_copy() {
    let lab = start("broker.session.timeout.ms=20000\nottla.broker.silence.timeout.ms=15000");
    lab.cut(&[2], &[1]);
    lab.node(3).pause();
    assert!(!is_written_within(&lab, "followed", 10 * SECOND));
    assert_eq!(lab.leader_and_isr(2, "followed"), (2, vec![1, 2, 3]));
}

#[test]
fn a_leader_keeps_records_that_only_it_has_acknowledged() {
    let lab = start("");
    lab.write(1, "led", 0, 1);
    lab.world.run_for(SECOND);
    lab.cut(&[1], &[2, 3]);
    assert_eq!(lab.write(1, "led", 0, 1), (0, 1));
    lab.world.run_for(15 * SECOND);
    assert_eq!(lab.leader_and_isr(2, "led"), (1, vec![1, 2, 3]));
}

#[test]
fn nothing_changes_early_below_the_minimum_or_with_a_set_lag_or_if_all_links_are_cut() {
    for (settings, min_isr, other_cuts) in
        [("", "3", &[][..]), ("replica.lag.time.max.ms=30000", "2", &[]), ("", "2", &[3])]
    {
        let lab = start(settings);
        lab.create("t", 1, &[2, 1, 3], &[("min.insync.replicas", min_isr)]);
        lab.cut(&[1], &[2, 3]);
        lab.cut(&[2], other_cuts);
        assert!(!is_written_within(&lab, "t", 15 * SECOND));
        assert_eq!(lab.leader_and_isr(2, "t"), (2, vec![1, 2, 3]), "{settings} {min_isr} {other_cuts:?}");
    }
}

#[test]
fn a_slow_follower_stays_in_sync_and_is_named() {
    let lab = start("");
    lab.create("t", 1, &[2, 1, 3], &[("flush.messages", "1")]);
    assert!(is_written_within(&lab, "t", SECOND));
    let under = Some(format!("{}/t-0", lab.dir_of("t", 0)).into());
    lab.node(1).set_disk_faults(DiskFaults { under, sync_delay: Delay::up_to(4_500), ..DiskFaults::default() });
    lab.within(300 * SECOND, "broker 2 warns", || {
        is_written_within(&lab, "t", SECOND / 2);
        lab.troubles(2, Trouble::SlowFollower) == ["1"]
    });
    assert_eq!(lab.leader_and_isr(2, "t"), (2, vec![1, 2, 3]));
}
