//! A follower whose connection has a stuck response holds up no write when it sends its next fetch.

use std::time::Duration;

use crate::lab::{Lab, SECOND};

#[track_caller]
fn assert_written_within(lab: &Lab, limit: Duration) {
    let began = lab.world.elapsed();
    assert_eq!(lab.write(1, "quiet", 0, -1).0, 0);
    let waited = lab.world.elapsed() - began;
    assert!(waited < limit, "the write has waited for {waited:?}");
}

#[test]
fn a_follower_that_returns_from_a_cut_fetches_on_a_new_connection() {
    let lab = Lab::with_controllers(&[4, 5, 6]);
    lab.create("quiet", 1, &[1, 2, 3], &[]);
    // Broker 1 takes these over during the cut, so broker 3 interrupts each of its fetchers when it returns.
    lab.create("moved", 8, &[3, 1, 2], &[]);
    assert_written_within(&lab, SECOND / 4);
    lab.node(1).hold_responses(lab.node(3), 9092, 60 * SECOND);
    lab.cut(&[3], &[1, 2, 4, 5, 6]);
    lab.world.run_for(12 * SECOND);
    assert_eq!(lab.leader_and_isr(1, "quiet"), (1, vec![1, 2]));

    lab.world.heal();
    lab.within(15 * SECOND, "broker 3 is in sync", || lab.leader_and_isr(1, "quiet") == (1, vec![1, 2, 3]));
    assert_written_within(&lab, SECOND / 4);
}

#[test]
fn a_follower_reconnects_if_a_response_gets_stuck_just_as_it_interrupts_its_fetch() {
    let lab = Lab::start();
    lab.create("quiet", 1, &[1, 2, 3], &[]);
    assert_written_within(&lab, SECOND / 4);
    lab.node(1).hold_responses(lab.node(3), 9092, 60 * SECOND);
    lab.create("added", 8, &[1, 2, 3], &[]);
    assert_written_within(&lab, SECOND / 4);
    assert_eq!(lab.leader_and_isr(1, "quiet"), (1, vec![1, 2, 3]));
}
