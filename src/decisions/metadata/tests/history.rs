//! The history of leaders, ISRs and brokers.

use expect_test::expect;
use model::{LeaderEpoch, NodeId, PartitionIndex, Timestamp, Uuid};

use crate::history::{Change, History};
use crate::records::*;
use crate::{Image, Record};

fn topic_id() -> Uuid {
    Uuid::from_bytes([1; 16])
}

#[derive(Default)]
struct Log {
    image: Image,
    history: History,
    time: i64,
}

impl Log {
    /// Replays a batch, ten seconds after the previous batch.
    fn batch(&mut self, records: impl IntoIterator<Item = Record>) {
        for record in records {
            self.history.replay(&self.image, &record);
            self.image.replay(&record);
        }
        self.time += 10_000;
        self.history.end_batch(Timestamp(self.time));
    }

    /// Returns the last `count` changes, oldest first.
    fn last(&self, count: usize) -> String {
        let last: Vec<_> = self.history.latest().take(count).map(|change| text(change)).collect();
        last.into_iter().rev().collect()
    }
}

/// Formats a change and its first two partitions. "1 of 1,2,3" means leader 1 with the ISR 1,2,3.
fn text(change: &Change) -> String {
    let ids = |ids: &[NodeId]| ids.iter().map(|id| id.to_string()).collect::<Vec<_>>().join(",");
    let mut text = format!("{:?}: {} partitions", change.cause, change.partitions);
    for it in change.listed.iter().take(2) {
        let state = |(leader, isr): &(NodeId, Vec<NodeId>)| format!("{leader} of {}", ids(isr));
        let before = it.before.as_deref().map_or("new".to_owned(), state);
        text += &format!("; {}-{}: {before} -> {}", it.topic, it.partition, state(&it.after));
        if let Some(moved) = &it.replicas {
            text += &format!(", replicas {} -> {}", ids(&moved.before), ids(&moved.after));
        }
    }
    text + "\n"
}

fn with_topic(partitions: i32) -> Log {
    let nodes = [1, 2, 3].map(NodeId).to_vec();
    let partition = |index| {
        let record = PartitionRecord {
            partition_id: PartitionIndex(index),
            topic_id: topic_id(),
            replicas: nodes.clone(),
            isr: nodes.clone(),
            leader: NodeId(1),
            ..Default::default()
        };
        Record::from(record)
    };
    let mut log = Log::default();
    let broker = |id| RegisterBrokerRecord { broker_id: NodeId(id), fenced: false, ..Default::default() }.into();
    log.batch((1..=3).map(broker));
    let topic = TopicRecord { name: "orders".into(), topic_id: topic_id(), ..Default::default() }.into();
    log.batch(std::iter::once(topic).chain((0..partitions).map(partition)));
    log
}

/// Returns a partition change. For `leader`, -1 means no leader, and -2 keeps the current one.
fn change(index: i32, leader: i32, isr: &[i32]) -> PartitionChangeRecord {
    PartitionChangeRecord {
        topic_id: topic_id(),
        partition_id: PartitionIndex(index),
        leader: NodeId(leader),
        isr: Some(isr.iter().copied().map(NodeId).collect()),
        ..Default::default()
    }
}

/// Returns a change to a broker's registration. For `fenced`, 1 fences the broker, -1 unfences it, and 0 does neither.
fn registration(broker: i32, fenced: i8, in_controlled_shutdown: i8) -> Record {
    let broker_id = NodeId(broker);
    BrokerRegistrationChangeRecord { broker_id, fenced, in_controlled_shutdown, ..Default::default() }.into()
}

#[test]
fn the_cause_of_a_change_is_inferred_from_its_batch() {
    let mut log = with_topic(2);
    log.batch([change(0, 2, &[2, 3]).into(), registration(1, 1, 0)]);
    log.batch([registration(1, -1, 0)]);
    log.batch([change(0, -2, &[2, 3, 1]).into()]);
    log.batch([change(0, 1, &[2, 3, 1]).into()]);
    log.batch([change(0, -2, &[1, 2]).into()]);
    log.batch([change(0, 2, &[2]).into(), registration(1, 0, 1)]);
    log.batch([change(0, -1, &[]).into(), registration(2, 1, 0)]);
    log.batch([change(0, 2, &[2]).into(), registration(2, -1, 0)]);
    log.batch([PartitionChangeRecord { leader_recovery_state: 1, ..change(1, 3, &[3]) }.into()]);
    log.batch([PartitionChangeRecord { eligible_leader_replicas: Some(vec![]), ..change(1, -2, &[3]) }.into()]);
    log.history.add_active_controller(Timestamp(log.time), NodeId(3), LeaderEpoch(7));
    expect![[r#"
        Registered(NodeId(1)): 0 partitions
        Registered(NodeId(2)): 0 partitions
        Registered(NodeId(3)): 0 partitions
        Created: 2 partitions; orders-0: new -> 1 of 1,2,3; orders-1: new -> 1 of 1,2,3
        Fenced(NodeId(1)): 1 partitions; orders-0: 1 of 1,2,3 -> 2 of 2,3
        Unfenced(NodeId(1)): 0 partitions
        IsrExpanded: 1 partitions; orders-0: 2 of 2,3 -> 2 of 2,3,1
        PreferredElection: 1 partitions; orders-0: 2 of 2,3,1 -> 1 of 2,3,1
        IsrShrunk: 1 partitions; orders-0: 1 of 2,3,1 -> 1 of 1,2
        ControlledShutdown(NodeId(1)): 1 partitions; orders-0: 1 of 1,2 -> 2 of 2
        Fenced(NodeId(2)): 1 partitions; orders-0: 2 of 2 -> -1 of 
        Unfenced(NodeId(2)): 1 partitions; orders-0: -1 of  -> 2 of 2
        UncleanElection: 1 partitions; orders-1: 1 of 1,2,3 -> 3 of 3
        ActiveController(NodeId(3), LeaderEpoch(7)): 0 partitions
    "#]]
    .assert_eq(&log.last(100));
}

#[test]
fn a_reassignment_is_one_change_with_its_replicas() {
    let nodes = |ids: &[i32]| Some(Vec::from_iter(ids.iter().copied().map(NodeId)));
    let step = |partition, replicas: &[i32], adding: &[i32], removing: &[i32], isr: &[i32]| -> Record {
        PartitionChangeRecord {
            replicas: nodes(replicas),
            adding_replicas: nodes(adding),
            removing_replicas: nodes(removing),
            ..change(partition, -2, isr)
        }
        .into()
    };
    let mut log = with_topic(2);
    log.batch([step(0, &[1, 2, 4, 3], &[4], &[3], &[1, 2, 3]), step(1, &[1, 2, 4, 3], &[4], &[3], &[1, 2, 3])]);
    log.batch([step(0, &[1, 2, 4], &[], &[], &[1, 2, 4])]);
    log.batch([step(1, &[1, 2, 3], &[], &[], &[1, 2, 3])]);
    log.batch([step(1, &[2, 1], &[], &[], &[1, 2])]);
    expect![[r#"
        Created: 2 partitions; orders-0: new -> 1 of 1,2,3; orders-1: new -> 1 of 1,2,3
        Reassigned: 1 partitions; orders-0: 1 of 1,2,3 -> 1 of 1,2,4, replicas 1,2,3 -> 1,2,4
        ReassignmentCancelled: 1 partitions; orders-1: 1 of 1,2,3 -> 1 of 1,2,3, replicas 1,2,3 -> 1,2,3
        Reassigned: 1 partitions; orders-1: 1 of 1,2,3 -> 1 of 1,2, replicas 1,2,3 -> 2,1
    "#]]
    .assert_eq(&log.last(4));
}

#[test]
fn fencing_a_broker_with_thousands_of_partitions_is_one_change() {
    let mut log = with_topic(5_000);
    let changes = (0..5_000).map(|index| change(index, 2, &[2, 3]).into());
    log.batch(changes.chain([registration(1, 1, 0)]));
    expect![[r#"
        Fenced(NodeId(1)): 5000 partitions; orders-0: 1 of 1,2,3 -> 2 of 2,3; orders-1: 1 of 1,2,3 -> 2 of 2,3
    "#]]
    .assert_eq(&log.last(1));
    assert_eq!(log.history.latest().next().unwrap().listed.len(), 20);
}

#[test]
fn isr_shrinks_in_quick_succession_are_one_change() {
    let mut log = with_topic(3);
    for index in 0..3 {
        log.batch([change(index, -2, &[1, 2]).into()]);
        log.time -= 9_900;
    }
    expect![[r#"
        IsrShrunk: 3 partitions; orders-0: 1 of 1,2,3 -> 1 of 1,2; orders-1: 1 of 1,2,3 -> 1 of 1,2
    "#]]
    .assert_eq(&log.last(1));
}

#[test]
fn older_changes_list_fewer_partitions_and_keep_their_count() {
    let mut log = with_topic(30);
    for round in 0..300 {
        let isr: &[i32] = if round % 2 == 0 { &[1, 2] } else { &[1, 2, 3] };
        log.batch((0..30).map(|index| change(index, -2, isr).into()));
    }
    let sizes: Vec<_> = log.history.latest().map(|change| (change.partitions, change.listed.len())).collect();
    assert_eq!(sizes[..200], [(30, 20); 200]);
    assert_eq!(sizes[200..300], [(30, 3); 100]);
}

#[test]
fn the_oldest_changes_are_removed() {
    let mut log = with_topic(1);
    for round in 0..5_000 {
        log.batch([registration(1, if round % 2 == 0 { 1 } else { -1 }, 0)]);
    }
    assert_eq!(log.history.latest().count(), 2_000);
}

#[test]
fn partitions_with_the_same_leader_and_isr_share_their_memory() {
    let log = with_topic(2);
    let listed = &log.history.latest().next().unwrap().listed;
    assert!(std::sync::Arc::ptr_eq(&listed[0].after, &listed[1].after));
}
