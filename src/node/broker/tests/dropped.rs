//! Brokers say which committed records a partition goes on without.

use kafka_protocol::messages::DescribeLogDirsRequest;
use wire::own_fields::{self, DroppedRecords, NodeTroubles};

use crate::lab::{Lab, SECOND, batch};

/// Returns the first and last offsets that a broker tells health.
pub fn dropped(lab: &Lab, id: i32) -> Vec<(i64, i64)> {
    let request = DescribeLogDirsRequest::default().with_unknown_tagged_fields(own_fields::request::<NodeTroubles>());
    let told: DroppedRecords = own_fields::get(&lab.call(id, 4, &request).unknown_tagged_fields).unwrap();
    told.stretches.iter().map(|it| (it.first.0, it.last.0)).collect()
}

/// Commits five records to a single replica, and changes its directory while its broker is down.
fn single_replica_after(change: impl FnOnce(String) -> std::io::Result<()>) -> Lab {
    let lab = Lab::start();
    lab.create("t", 1, &[1], &[("flush.messages", "1")]);
    (0..5).for_each(|offset| assert_eq!(lab.write(1, "t", 0, -1), (0, offset)));
    lab.world.run_for(6 * SECOND);
    lab.node(1).kill();
    let dir = format!("{}/t-0", lab.dir_of("t", 0));
    lab.node(1).inspect(|| change(dir)).unwrap();
    lab.restart(1);
    lab.world.run_for(25 * SECOND);
    lab
}

#[test]
fn the_lost_end_of_a_single_replica_is_reported_across_a_restart_and_for_a_day() {
    let size = 2 * batch(Default::default()).len() as u64;
    let lab = single_replica_after(|dir| host::fs::File::open_rw(format!("{dir}/{:020}.log", 0))?.set_len(size));
    assert_eq!(dropped(&lab, 1), [(2, 4)]);
    lab.node(1).power_off();
    lab.restart(1);
    lab.world.run_for(20 * SECOND);
    lab.node(1).shift_wall_clock(23 * 3_600_000);
    assert_eq!(dropped(&lab, 1), [(2, 4)]);
    lab.node(1).shift_wall_clock(24 * 3_600_000);
    assert!(dropped(&lab, 1).is_empty());
}

#[test]
fn a_lost_directory_is_reported_and_a_mere_crash_is_not() {
    assert!(dropped(&single_replica_after(|_| Ok(())), 1).is_empty());
    assert_eq!(dropped(&single_replica_after(host::fs::remove_dir_all), 1), [(0, 4)]);
}

#[test]
fn an_unclean_election_is_reported_at_once_and_with_its_extent_when_the_old_leader_returns() {
    let lab = Lab::start();
    lab.create("t", 1, &[1, 2], &[("min.insync.replicas", "1"), ("unclean.leader.election.enable", "true")]);
    assert_eq!(lab.write(1, "t", 0, -1), (0, 0));
    lab.node(2).kill();
    lab.world.run_for(12 * SECOND);
    (1..4).for_each(|offset| assert_eq!(lab.write(1, "t", 0, -1), (0, offset)));
    lab.world.run_for(6 * SECOND);
    lab.node(1).kill();
    lab.world.run_for(12 * SECOND);
    lab.restart(2);
    lab.world.run_for(25 * SECOND);
    assert_eq!(dropped(&lab, 2), [(1, -1)]);
    lab.restart(1);
    lab.world.run_for(25 * SECOND);
    assert_eq!(dropped(&lab, 1), [(1, 3)]);
}
