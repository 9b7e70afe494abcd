//! Planned changes of leaders wait until those leaders are drained.

use model::{NodeId, PartitionIndex};

use super::kit::*;
use crate::*;

/// Returns a cluster in which broker 2 leads `t-0` and `t-1`, although broker 1 is preferred and in sync.
fn unbalanced() -> Script {
    let mut script = cluster_with(3, "leader.imbalance.check.interval.seconds=10");
    send(&mut script, "create", create(vec![assigned("t", 1, &[(0, &[2, 1, 3]), (1, &[2, 1, 3])])]));
    send(&mut script, "reorder", reassign_both(&[1, 2, 3]));
    assert_eq!((report(&mut script, &Announced::new()), leaders(&script)), (Announced::new(), [2, 2]));
    script
}

fn reassign_both(replicas: &[i32]) -> Event {
    let replicas = Some(Vec::from_iter(replicas.iter().copied().map(NodeId)));
    let partitions = [0, 1].map(|it| ReassignedPartition { partition: PartitionIndex(it), replicas: replicas.clone() });
    let topics = vec![("t".to_owned(), partitions.to_vec())];
    Event::AlterReassignments(AlterReassignments { topics, allow_replication_factor_change: true })
}

fn election() -> Event {
    Event::ElectLeaders(ElectLeaders { kind: ElectionKind::Preferred, partitions: None })
}

fn leaders(script: &Script) -> [i32; 2] {
    [0, 1].map(|index| partition(script.shard.latest(), "t", index).leader.0)
}

/// Submits a planned request, and returns true if it has to wait.
fn waits(script: &mut Script, event: Event) -> bool {
    script.text();
    send(script, "planned", Event::Planned(Box::new(event)));
    script.text().contains("AwaitsHandovers")
}

/// Reports what broker 2 has drained, and returns what is announced to it.
fn report(script: &mut Script, drained: &Announced) -> Announced {
    let report = DrainedPartitions { broker: NodeId(2), epoch: heartbeat(script, 2).epoch, drained: drained.clone() };
    let image = script.shard.latest().clone();
    let at = machine::EventContext { now: script.now, wall: script.now, next: script.shard.next_offset() };
    match script.shard.machine_mut().note_drained(&image, at, &report).reply {
        Reply::Handovers { announced, .. } => announced,
        other => panic!("{other:?}"),
    }
}

fn only_first(announced: &Announced) -> Announced {
    Announced::from_iter(announced.clone().pop_first())
}

#[test]
fn a_request_waits_for_all_its_partitions_together() {
    for event in [election(), reassign_both(&[1, 3])] {
        let mut script = unbalanced();
        assert!(waits(&mut script, event.clone()));
        let announced = report(&mut script, &Announced::new());
        assert_eq!(announced.len(), 2);
        report(&mut script, &only_first(&announced));
        assert!(waits(&mut script, event.clone()));
        assert_eq!(leaders(&script), [2, 2]);
        report(&mut script, &announced);
        assert!(!waits(&mut script, event));
        assert_eq!((leaders(&script), report(&mut script, &announced)), ([1, 1], Announced::new()));
    }
}

#[test]
fn a_request_that_keeps_the_leader_does_not_wait() {
    assert!(!waits(&mut unbalanced(), reassign_both(&[3, 2])));
}

#[test]
fn an_announcement_ends_and_its_report_does_not_count_for_the_next() {
    let mut script = unbalanced();
    assert!(waits(&mut script, election()));
    let first = report(&mut script, &Announced::new());
    report(&mut script, &first);
    pass_seconds(&mut script, 4, &[1, 2, 3]);
    assert!(waits(&mut script, election()));
    report(&mut script, &first);
    assert!(waits(&mut script, election()));
    pass_seconds(&mut script, 4, &[1, 2, 3]);
    assert_eq!(report(&mut script, &Announced::new()), Announced::new());
}

#[test]
fn a_new_controller_waits_until_it_knows_that_the_leader_does_not_report() {
    let mut script = unbalanced();
    assert!(waits(&mut script, election()));
    let announced = report(&mut script, &Announced::new());
    report(&mut script, &announced);
    script.shard.machine_mut().become_active();
    assert!(waits(&mut script, election()));
    // This heartbeat comes without a report, as those of Kafka's brokers do.
    send_heartbeat(&mut script, 2);
    assert!(!waits(&mut script, election()));
    assert_eq!(leaders(&script), [1, 1]);
}

#[test]
fn an_automatic_election_is_put_off_while_its_leader_is_not_drained() {
    let mut script = unbalanced();
    pass_seconds(&mut script, 11, &[1, 2, 3]);
    let announced = report(&mut script, &Announced::new());
    report(&mut script, &only_first(&announced));
    pass_seconds(&mut script, 2, &[1, 2, 3]);
    assert_eq!(leaders(&script), [2, 2]);
    pass_seconds(&mut script, 1, &[1, 2, 3]);
    assert_eq!(leaders(&script), [1, 2]);
    pass_seconds(&mut script, 1, &[1, 2, 3]);
    assert_eq!(report(&mut script, &announced), Announced::new());

    pass_seconds(&mut script, 9, &[1, 2, 3]);
    let announced = report(&mut script, &Announced::new());
    report(&mut script, &announced);
    pass_seconds(&mut script, 1, &[1, 2, 3]);
    assert_eq!(leaders(&script), [1, 1]);
}
