//! After all brokers have stopped, a partition waits 30 seconds for the leader that alone has records with acks=1.

use std::path::Path;

use host::troubles::Trouble;

use crate::lab::{Lab, SECOND};

/// Broker 1 has the offsets 0 to 2, of which only the first is committed. It is the last to go down, by `end`. The
/// others then start again.
fn after_an_outage(end: impl FnOnce(&Lab)) -> Lab {
    let lab = Lab::start();
    lab.create("t", 1, &[1, 2, 3], &[("min.insync.replicas", "2")]);
    assert_eq!(lab.write(1, "t", 0, -1), (0, 0));
    lab.stop(3);
    lab.stop(2);
    assert_eq!([lab.write(1, "t", 0, 1), lab.write(1, "t", 0, 1)], [(0, 1), (0, 2)]);
    end(&lab);
    lab.restart(2);
    lab.restart(3);
    lab.world.run_for(25 * SECOND);
    assert_eq!(lab.leader(2, "t"), Some(-1));
    lab
}

fn kill_and_wait_for_its_session(lab: &Lab) {
    lab.world.run_for(7 * SECOND);
    lab.node(1).kill();
    lab.world.run_for(12 * SECOND);
}

/// Returns the number of batches that broker 1 has set aside.
fn batches_set_aside(lab: &Lab) -> usize {
    let dir = Path::new(lab.dir_of("t", 0)).join("t-0");
    lab.node(1).inspect(|| {
        let mut batches = 0;
        for file in host::fs::list_dir(dir).unwrap() {
            if file.name.ends_with(".aside") {
                batches += model::batch::Batches::new(&host::fs::read(file.path).unwrap()).count();
            }
        }
        batches
    })
}

#[test]
fn a_leader_that_returns_in_time_keeps_its_records() {
    let lab = after_an_outage(|lab| lab.stop(1));
    lab.restart(1);
    lab.within(10 * SECOND, "all are in sync", || lab.leader_and_isr(2, "t") == (1, vec![1, 2, 3]));
    lab.within(SECOND, "the records are committed", || lab.fetch(1, "t") == (0, 3));
    assert_eq!(batches_set_aside(&lab), 0);
}

#[test]
fn a_leader_that_comes_too_late_sets_its_records_aside_and_says_so() {
    for end in [|lab: &Lab| lab.stop(1), kill_and_wait_for_its_session] {
        let lab = after_an_outage(end);
        lab.within(12 * SECOND, "the others go on", || lab.leader_and_isr(2, "t") == (2, vec![2, 3]));
        assert_eq!(lab.write(2, "t", 0, -1), (0, 1));

        lab.restart(1);
        lab.within(10 * SECOND, "all are in sync", || lab.leader_and_isr(2, "t").1 == [1, 2, 3]);
        assert_eq!(batches_set_aside(&lab), 2);
        assert_eq!(lab.troubles(1, Trouble::LostAcks), ["t-0"]);
    }
}

#[test]
fn a_replica_that_has_set_all_its_uncommitted_records_aside_can_be_elected() {
    let lab = Lab::start();
    lab.create("t", 1, &[1, 2, 3], &[("min.insync.replicas", "2")]);
    lab.stop(3);
    lab.stop(2);
    assert_eq!(lab.write(1, "t", 0, 1), (0, 0));
    lab.stop(1);
    lab.restart(2);
    lab.restart(3);
    lab.world.run_for(40 * SECOND);
    lab.restart(1);
    lab.within(10 * SECOND, "all are in sync", || lab.leader_and_isr(2, "t") == (2, vec![1, 2, 3]));
    assert_eq!(batches_set_aside(&lab), 1);

    [3, 1, 2].into_iter().for_each(|id| lab.stop(id));
    lab.restart(1);
    lab.restart(3);
    lab.world.run_for(40 * SECOND);
    assert_eq!(lab.leader_and_isr(1, "t"), (1, vec![1, 3]));
}
