//! Offsets, administration, and the other protocols meeting a streams group.

use model::{ErrorCode, Offset, PartitionIndex};

use super::kit::*;
use crate::tests::kit::{committing, fetching, joining};
use crate::*;

fn commit(kit: &mut Kit, member: &str, generation: i32, partition: i32) -> Result<(), ErrorCode> {
    let mut request = OffsetCommit { member: member.into(), generation, ..committing("a", 7) };
    request.topics[0].partitions[0].index = PartitionIndex(partition);
    kit.call(request).unwrap().map(drop)
}

fn offsets(kit: &mut Kit) -> Vec<Offset> {
    let topics = kit.call(fetching()).unwrap().unwrap();
    topics.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.offset).collect()
}

/// Returns the types and states of the groups in these states.
fn listed(kit: &mut Kit, states: &[&str]) -> String {
    let groups = kit.call(ListGroups::new(states, &[])).unwrap();
    groups.iter().map(|group| format!("{} {}", group.group_type, group.state)).collect()
}

#[test]
fn an_earlier_epoch_commits_only_for_tasks_that_the_member_had_then() {
    let mut kit = Kit::new();
    kit.send(join("x"));
    kit.send(join("y"));
    assert_eq!(kit.send(owning("x", 2, "A0_0")), "3 [A0_0]");
    assert_eq!(kit.send(beat("y", 3)), "3 [A0_1]");
    assert_eq!(commit(&mut kit, "x", 2, 0), Ok(()));
    assert_eq!(commit(&mut kit, "x", 2, 1), Err(ErrorCode::StaleMemberEpoch));
    assert_eq!(commit(&mut kit, "y", 2, 1), Err(ErrorCode::StaleMemberEpoch));
    assert_eq!(commit(&mut kit, "y", 4, 1), Err(ErrorCode::StaleMemberEpoch));
    assert_eq!(commit(&mut kit, "", -1, 1), Err(ErrorCode::UnknownMemberId));
    kit.reload(true);
    assert_eq!(commit(&mut kit, "x", 2, 0), Ok(()));
}

#[test]
fn offsets_and_the_group_are_deleted_only_once_it_is_empty() {
    let delete_offset = |kit: &mut Kit| {
        let request = OffsetDelete { group: "g".into(), topics: vec![("a".into(), vec![PartitionIndex(1)])] };
        kit.call(request).unwrap().unwrap()[0].partitions[0].1
    };
    let mut kit = Kit::new();
    kit.send(join("x"));
    commit(&mut kit, "x", 2, 0).unwrap();
    assert_eq!(delete_offset(&mut kit), ErrorCode::GroupSubscribedToTopic);
    assert_eq!(kit.call(DeleteGroup("g".into())), Some(ErrorCode::NonEmptyGroup));
    kit.now += Settings::default().offsets_retention_ms;
    kit.event(Event::Expire(Default::default()));
    assert_eq!(offsets(&mut kit), [Offset(7)]);
    kit.send(beat("x", -1));
    assert_eq!(delete_offset(&mut kit), ErrorCode::None);
    kit.event(Event::Expire(Default::default()));
    assert_eq!((listed(&mut kit, &[]), offsets(&mut kit)), (String::new(), vec![]));

    // Nothing of the old topology is left.
    let topology = Some(topology(vec![subtopology("7", "b >")]));
    assert_eq!(kit.send(streams::StreamsGroupHeartbeat { topology, ..join("x") }), "2 [] MissingSourceTopics");
    assert_eq!(listed(&mut kit, &["not_ready"]), "streams NotReady");
}

#[test]
fn an_empty_group_changes_its_protocol_and_keeps_its_offsets() {
    let mut kit = Kit::new();
    commit(&mut kit, "", -1, 0).unwrap();
    for _ in 0..2 {
        kit.call(joining("c"));
        assert_eq!(kit.send(join("x")), "GROUP_ID_NOT_FOUND");
        kit.pass(120_000);
        assert_eq!(listed(&mut kit, &[]), "classic Empty");
        kit.rejects = true;
        assert_eq!(kit.try_send(join("x")), None);
        assert_eq!(listed(&mut kit, &[]), "classic Empty");

        assert_eq!(kit.send(join("x")), "2 [A0_0 A0_1]");
        assert_eq!(kit.call(joining("c")).unwrap().error, ErrorCode::InconsistentGroupProtocol);
        for compacted in [false, true] {
            kit.reload(compacted);
            assert_eq!((listed(&mut kit, &[]), offsets(&mut kit)), ("streams Stable".to_owned(), vec![Offset(7)]));
        }
        kit.send(beat("x", -1));
    }
}

#[test]
fn an_added_partition_has_no_owner_while_it_has_no_task() {
    let mut kit = Kit::new();
    kit.send(join("x"));
    kit.create(&[("a", 3)]);
    let observed = kit.call(ObserveGroups(model::Timestamp(0))).unwrap().remove(0);
    assert_eq!(observed.subscription.unwrap().unowned().unwrap(), [model::TopicPartition::new("a", 2)]);
}
