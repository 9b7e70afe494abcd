//! With the default `min.insync.replicas` of 1, a partition gets a leader wherever Apache Kafka elects one without a loss.

use crate::lab::{Lab, SECOND};

const MIN_ISR_1: [(&str, &str); 1] = [("min.insync.replicas", "1")];

#[test]
fn an_empty_partition_gets_its_last_leader_back_unless_that_has_lost_the_directory() {
    let lab = Lab::start();
    lab.create("empty", 1, &[1, 2], &MIN_ISR_1);
    lab.create("removed", 1, &[1, 2], &MIN_ISR_1);
    lab.stop(2);
    lab.world.run_for(10 * SECOND);
    lab.node(1).power_off();
    let dir = format!("{}/removed-0", lab.dir_of("removed", 0));
    lab.node(1).inspect(|| host::fs::remove_dir_all(dir)).unwrap();
    lab.restart(1);
    lab.world.run_for(40 * SECOND);
    assert_eq!((lab.leader(3, "empty"), lab.leader(3, "removed")), (Some(1), Some(-1)));

    lab.stop(1);
    lab.restart(1);
    lab.world.run_for(20 * SECOND);
    assert_eq!(lab.leader(3, "removed"), Some(-1), "the log that the last start has made should prove nothing");
}

#[test]
fn a_follower_that_stays_away_after_an_outage_is_not_waited_for() {
    // The brokers return within their old sessions, or after them.
    for delay in [0, 15] {
        let lab = Lab::start();
        lab.create("t", 1, &[1, 2, 3], &MIN_ISR_1);
        assert_eq!(lab.write(1, "t", 0, -1), (0, 0));
        lab.world.run_for(2 * SECOND);
        (1..=4).for_each(|id| lab.node(id).kill());
        lab.restart(4);
        lab.world.run_for(delay * SECOND);
        (1..=2).for_each(|id| lab.restart(id));
        lab.world.run_for(40 * SECOND);
        assert_eq!((lab.leader_and_isr(2, "t"), lab.fetch(1, "t")), ((1, vec![1, 2]), (0, 1)));
    }
}

#[test]
fn a_follower_that_the_new_controller_hears_late_is_elected_then() {
    let lab = Lab::start();
    lab.create("t", 1, &[1, 2], &MIN_ISR_1);
    lab.node(2).pause();
    for id in [4, 1] {
        lab.node(id).kill();
        lab.restart(id);
    }
    lab.within(5 * SECOND, "broker 1 has registered", || lab.leader(3, "t") == Some(-1));
    lab.node(2).resume();
    lab.within(3 * SECOND, "broker 2 leads", || lab.leader(3, "t") == Some(2));
}
