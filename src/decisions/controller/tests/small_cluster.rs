//! An exhaustive search of one partition with two or three replicas and a minimum ISR of 1 or 2, on the real controller,
//! leader, follower, leader epochs and head. docs/internals/simulation.md says what it leaves out.
//!
//! A counterexample has a line for each step. Brokers count from 0. `1+[1, 3] hw 2` is a log that starts at offset 1,
//! with records of the leader epochs 1 and 3, and the high watermark 2.

mod cluster;
mod log;
mod metadata;
mod promises;
mod replicas;
mod search;
mod steps;

use search::search;
use steps::{Exit, Loss};

/// A cluster, and how often each thing may happen to it.
#[derive(Clone, Copy)]
struct Bounds {
    replicas: usize,
    min_isr: usize,
    /// False for the feature levels of Apache Kafka 3.9, without eligible leader replicas.
    has_elr: bool,
    is_mirror: bool,
    /// True if one controller keeps its record of the partition throughout. Otherwise each call meets a new one.
    remembers: bool,
    /// True if the partition begins with a committed record.
    has_first_record: bool,
    writes: u8,
    /// DeleteRecords requests, or a mirror's skips.
    trims: u8,
    /// Fetches of one follower alone. Those of all followers in turn are not counted.
    fetches: u8,
    /// Exits of one broker or of all, and followers that lag.
    faults: u8,
    exits: &'static [Exit],
    losses: u8,
    kinds_of_loss: &'static [Loss],
}

/// The product of all bounds is too large. So one fault meets everything else, and two faults a part in each test.
const ONE_FAULT: Bounds = Bounds {
    replicas: 3,
    min_isr: 2,
    has_elr: true,
    is_mirror: false,
    remembers: false,
    has_first_record: true,
    writes: 1,
    trims: 1,
    fetches: 1,
    faults: 1,
    exits: &[Exit::Stop, Exit::Kill, Exit::PowerCut],
    losses: 1,
    kinds_of_loss: &[Loss::Wiped, Loss::Restored, Loss::Emptied, Loss::Unsynced, Loss::RolledBack],
};
const TWO_FAULTS: Bounds = Bounds { faults: 2, fetches: 0, ..ONE_FAULT };

fn check(bounds: Bounds) {
    let states = search(bounds);
    eprintln!("{states} states");
    let least = if bounds.replicas == 2 { 300 } else { 2_000 };
    assert!(states > least, "the search should not end after {states} states");
}

#[test]
fn one_fault_with_eligible_replicas() {
    check(ONE_FAULT);
}

#[test]
fn one_fault_under_one_controller() {
    check(Bounds { remembers: true, ..ONE_FAULT });
}

#[test]
fn one_fault_without_eligible_replicas() {
    check(Bounds { has_elr: false, ..ONE_FAULT });
}

#[test]
fn one_fault_of_a_new_partition() {
    check(Bounds { has_first_record: false, ..ONE_FAULT });
}

#[test]
fn one_fault_of_a_mirror() {
    check(Bounds { is_mirror: true, has_first_record: false, ..ONE_FAULT });
}

#[test]
fn two_kills_with_forks() {
    check(Bounds { has_first_record: false, writes: 2, exits: &[Exit::Kill], losses: 0, ..TWO_FAULTS });
}

#[test]
fn three_kills_with_forks_and_a_lost_disk() {
    // It takes the third for the branch of the earlier epoch to be the committed one.
    let forks = Bounds { has_first_record: false, writes: 2, trims: 0, exits: &[Exit::Kill], ..TWO_FAULTS };
    let losses = seed::short_or_long(0, 1);
    check(Bounds { faults: 3, losses, remembers: true, kinds_of_loss: &[Loss::Wiped], ..forks });
}

#[test]
fn two_kills_with_a_missed_deletion() {
    check(Bounds { exits: &[Exit::Kill], losses: 0, ..TWO_FAULTS });
}

#[test]
fn two_power_cuts_with_a_loss() {
    check(Bounds { trims: 0, exits: &[Exit::PowerCut], ..TWO_FAULTS });
}

#[test]
fn two_power_cuts_of_a_mirror() {
    check(Bounds { is_mirror: true, has_first_record: false, exits: &[Exit::PowerCut], losses: 0, ..TWO_FAULTS });
}

#[test]
fn two_stops_with_eligible_replicas() {
    check(Bounds { trims: 0, exits: &[Exit::Stop], ..TWO_FAULTS });
}

#[test]
fn two_stops_without_eligible_replicas() {
    check(Bounds { has_elr: false, trims: 0, exits: &[Exit::Stop], ..TWO_FAULTS });
}

/// Searches a new partition and one with a record, under one controller.
fn check_replication(replicas: usize, min_isr: usize) {
    for has_first_record in [false, true] {
        let one = Bounds { replicas, min_isr, has_first_record, remembers: true, ..ONE_FAULT };
        check(one);
        check(Bounds { faults: 2, fetches: 0, trims: 0, losses: seed::short_or_long(0, 1), ..one });
    }
}

#[test]
fn three_replicas_with_a_minimum_of_one() {
    check_replication(3, 1);
}

#[test]
fn two_replicas_with_a_minimum_of_one() {
    check_replication(2, 1);
}

#[test]
fn two_replicas_with_a_minimum_of_two() {
    check_replication(2, 2);
}
