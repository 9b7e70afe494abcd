//! Brokers that are told to shut down while no controller runs.

use crate::lab::{Lab, SECOND};

fn start_without_controller() -> Lab {
    let lab = Lab::start();
    for (topic, replicas) in [("one", [1, 2, 3]), ("two", [2, 3, 1]), ("three", [3, 1, 2])] {
        lab.create(topic, 1, &replicas, &[]);
    }
    lab.node(4).kill();
    lab
}

#[test]
fn a_leader_serves_until_the_controller_is_back_and_then_hands_over() {
    let lab = start_without_controller();
    lab.begin_stop(1);
    lab.world.run_for(20 * SECOND);
    assert_eq!(lab.write(1, "one", 0, -1), (0, 0));
    assert_eq!(lab.write(2, "two", 0, -1), (0, 0), "broker 1 should go on following");
    lab.restart(4);
    lab.within(8 * SECOND, "broker 1 stops", || !lab.node(1).is_running());
    assert_eq!(lab.leader_and_isr(2, "one"), (2, vec![2, 3]));
}

#[test]
fn a_leader_does_not_wait_for_a_controller_for_ever() {
    let lab = start_without_controller();
    lab.begin_stop(1);
    lab.within(35 * SECOND, "broker 1 stops", || !lab.node(1).is_running());
}

#[test]
fn brokers_that_stop_together_do_not_wait_for_each_other() {
    let lab = start_without_controller();
    (1..=3).for_each(|id| lab.begin_stop(id));
    lab.within(5 * SECOND, "all stop", || (1..=3).all(|id| !lab.node(id).is_running()));
}

/// Broker 1 leads nothing, and follows broker 2.
fn start_with_a_follower() -> Lab {
    let lab = Lab::start();
    lab.create("t", 1, &[2, 1, 3], &[]);
    lab.node(4).kill();
    lab
}

#[test]
fn an_in_sync_follower_fetches_until_the_controller_has_taken_it_out_of_the_isr() {
    let lab = start_with_a_follower();
    lab.begin_stop(1);
    lab.world.run_for(20 * SECOND);
    assert_eq!(lab.write(2, "t", 0, -1), (0, 0));
    lab.restart(4);
    lab.within(8 * SECOND, "broker 1 stops", || !lab.node(1).is_running());
    assert_eq!(lab.write(2, "t", 0, -1), (0, 1));
}

#[test]
fn a_follower_does_not_wait_for_a_leader_that_is_stopping_or_dead() {
    for is_dead in [false, true] {
        let lab = start_with_a_follower();
        if is_dead {
            lab.node(2).kill();
        } else {
            // The leader stays, because broker 3 needs it.
            lab.begin_stop(2);
        }
        lab.begin_stop(1);
        lab.within(5 * SECOND, "broker 1 stops", || !lab.node(1).is_running());
        assert_eq!(lab.node(2).is_running(), !is_dead);
    }
}
