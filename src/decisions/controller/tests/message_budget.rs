//! The limit on the error messages of one reply.

use model::{ErrorCode, PartitionIndex};

use super::kit::*;
use crate::*;

const PARTITIONS: i32 = 2_000;

fn long_name() -> String {
    "x".repeat(32_767)
}

fn reply(event: Event) -> Reply {
    let mut script = cluster(1);
    let mut effects = script.shard.on_event(script.now, Request { to: Token(0), event }).effects;
    effects.extend(script.shard.on_committed(script.shard.next_offset()));
    let [Effect::Reply { body, .. }] = &effects[..] else { panic!("one reply is expected") };
    body.clone()
}

fn assert_all_codes_and_few_messages(results: &[(PartitionIndex, Result<(), ApiError>)]) {
    let errors: Vec<&ApiError> = results.iter().map(|(_, result)| result.as_ref().unwrap_err()).collect();
    assert_eq!(errors.len(), PARTITIONS as usize);
    assert!(errors.iter().all(|error| error.code == ErrorCode::UnknownTopicOrPartition));
    assert!(errors[0].message.as_ref().unwrap().contains(&long_name()));
    let bytes: usize = errors.iter().filter_map(|error| error.message.as_ref()).map(String::len).sum();
    assert!(bytes <= 4 << 20, "the messages take {bytes} bytes");
}

#[test]
fn elections_do_not_repeat_a_long_name_for_every_partition() {
    let partitions = Some(vec![(long_name(), (0..PARTITIONS).map(PartitionIndex).collect())]);
    let request = ElectLeaders { kind: ElectionKind::Preferred, partitions };
    let Reply::ElectLeaders(topics) = reply(Event::ElectLeaders(request)) else { panic!("another reply") };
    assert_all_codes_and_few_messages(&topics[0].partitions);
}

#[test]
fn reassignments_do_not_repeat_a_long_name_for_every_partition() {
    let cancel = |index| ReassignedPartition { partition: PartitionIndex(index), replicas: None };
    let topics = vec![(long_name(), (0..PARTITIONS).map(cancel).collect())];
    let request = AlterReassignments { topics, allow_replication_factor_change: true };
    let Reply::AlterReassignments(topics) = reply(Event::AlterReassignments(request)) else { panic!("another reply") };
    assert_all_codes_and_few_messages(&topics[0].partitions);
}
