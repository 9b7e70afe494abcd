//! Tests of share groups.

mod histories;

use std::collections::BTreeMap;
use std::sync::Arc;

use machine::{Call, Shard};
use model::{ApiError, ErrorCode, Offset, PartitionIndex, Timestamp, TopicId};

use super::*;
use crate::*;

/// A coordinator whose records are committed at once, with the topics `a` (three partitions) and `b` (one).
struct Kit {
    shard: Shard<Groups>,
    now: Timestamp,
    cluster: ClusterView,
    /// True if the log rejects the next append.
    rejects: bool,
    records: Vec<Record>,
    /// The requests to the share coordinators that have no result yet.
    changes: Vec<StateChange>,
    /// The responses by token; `None` for one that has become an error because its records were rejected.
    responses: BTreeMap<u64, Option<Response>>,
    tokens: u64,
}

fn settings() -> Settings {
    Settings {
        share: ShareSettings { assignment_interval_ms: 0, max_size: 8, ..Default::default() },
        ..Default::default()
    }
}

fn topic_id(number: u8) -> TopicId {
    TopicId::from_bytes([number; 16])
}

fn beat(member: &str, member_epoch: i32, topics: Option<&[&str]>) -> Box<ShareGroupHeartbeat> {
    Box::new(ShareGroupHeartbeat {
        group: "g".into(),
        member: member.into(),
        member_epoch,
        rack: None,
        topics: topics.map(|topics| topics.iter().map(|name| (*name).into()).collect()),
        client_id: "c".into(),
        client_host: "/h".into(),
    })
}

impl Kit {
    fn new() -> Self {
        let (shard, cluster) = (Shard::new(Groups::new(settings())), ClusterView::new(1));
        let (records, changes, responses) = Default::default();
        let mut kit =
            Self { shard, now: Timestamp(1_000), cluster, rejects: false, records, changes, responses, tokens: 0 };
        kit.set_topic("a", 1, 3);
        kit.set_topic("b", 2, 1);
        kit.event(Event::Loaded);
        kit
    }

    fn set_topic(&mut self, name: &str, id: u8, partitions: usize) {
        self.cluster.insert(name.into(), Topic { id: topic_id(id), racks: vec![vec![]; partitions].into() });
        self.event(Event::ClusterView(Arc::new(self.cluster.clone())));
    }

    fn event(&mut self, event: Event) {
        let output = self.shard.on_event(self.now, event);
        let rejected = output.append.as_ref().filter(|_| std::mem::take(&mut self.rejects));
        let is_rejected = rejected.is_some();
        let effects = match rejected {
            Some(append) => self.shard.on_append_rejected(self.now, append),
            None => {
                self.records.extend(output.append.into_iter().flat_map(|append| append.records));
                output.effects.into_iter().chain(self.shard.on_committed(self.shard.next_offset())).collect()
            }
        };
        for effect in effects {
            match effect {
                Effect::Response { to, body } => {
                    let earlier = self.responses.insert(to.0, (!is_rejected).then_some(body));
                    assert_eq!(earlier, None, "a request should have one response");
                }
                Effect::ChangeShareState(change) => self.changes.extend((!is_rejected).then_some(change)),
                other => panic!("a share group should not cause {other:?}"),
            }
        }
    }

    /// Sends a request, and returns its reply if that is known at once.
    fn send<C: Call<Request, Response>>(&mut self, request: C) -> Option<C::Reply> {
        self.tokens += 1;
        self.event(Event::Request { to: Token(self.tokens), request: request.into() });
        C::try_reply(self.responses.get(&self.tokens)?.clone()?)
    }

    fn beat(&mut self, member: &str, epoch: i32, topics: Option<&[&str]>) -> HeartbeatResult {
        self.send(beat(member, epoch, topics)).unwrap().unwrap()
    }

    /// Completes the pending request to the share coordinators, and returns it.
    fn complete(&mut self, failed: &[(u8, i32)]) -> StateOperation {
        let [change] = std::mem::take(&mut self.changes).try_into().unwrap();
        let error = ApiError::code(ErrorCode::CoordinatorNotAvailable);
        let errors = failed.iter().map(|(topic, index)| ((topic_id(*topic), PartitionIndex(*index)), error.clone()));
        self.event(change.clone().done(errors.collect()));
        change.operation
    }

    /// Creates an empty group that has state for `a`.
    fn use_and_leave(&mut self) {
        self.beat("m", 0, Some(&["a"]));
        self.complete(&[]);
        self.beat("m", -1, None);
    }

    fn group(&self) -> Option<&ShareGroup> {
        self.shard.latest().find("g").ok()
    }

    fn last_response(&self) -> Option<&Response> {
        self.responses.get(&self.tokens)?.as_ref()
    }
}

fn initialize(state_epoch: i32, partitions: std::ops::Range<i32>, start: i64) -> StateOperation {
    let partitions = partitions.map(|index| (topic_id(1), PartitionIndex(index), Offset(start))).collect();
    StateOperation::Initialize { state_epoch, partitions }
}

fn count(result: &HeartbeatResult) -> Option<usize> {
    Some(result.assignment.as_ref()?.values().map(|partitions| partitions.len()).sum())
}

#[test]
fn partitions_are_assigned_once_they_are_initialized_and_added_ones_start_at_zero() {
    let mut kit = Kit::new();
    assert_eq!(count(&kit.beat("m", 0, Some(&["a"]))), Some(0));
    assert_eq!(count(&kit.beat("m", 2, None)), None);
    assert_eq!(kit.complete(&[]), initialize(2, 0..3, -1));
    assert_eq!(count(&kit.beat("m", 2, None)), Some(3));
    kit.set_topic("a", 1, 5);
    assert_eq!(count(&kit.beat("m", 3, None)), None);
    assert_eq!(kit.complete(&[]), initialize(4, 3..5, 0));
    assert_eq!(count(&kit.beat("m", 4, None)), Some(5));
}

#[test]
fn a_failed_initialization_is_repeated_for_the_whole_topic_in_a_higher_epoch() {
    let mut kit = Kit::new();
    kit.beat("m", 0, Some(&["a"]));
    kit.complete(&[(1, 2)]);
    assert_eq!(count(&kit.beat("m", 2, None)), None);
    assert_eq!(kit.complete(&[]), initialize(3, 0..3, -1));
    assert_eq!(count(&kit.beat("m", 3, None)), Some(3));
}

#[test]
fn a_group_is_deleted_only_after_its_state() {
    let mut kit = Kit::new();
    kit.use_and_leave();
    assert_eq!(kit.send(DeleteGroup("g".into())), None);
    let deletion = kit.complete(&[(1, 0)]);
    assert_eq!(kit.last_response(), Some(&Response::DeleteGroup(ErrorCode::CoordinatorNotAvailable)));
    assert_eq!(kit.send(DeleteGroup("g".into())), None);
    assert_eq!(kit.complete(&[]), deletion);
    assert_eq!((kit.last_response(), kit.group()), (Some(&Response::DeleteGroup(ErrorCode::None)), None));
}

#[test]
fn a_member_that_joins_during_a_deletion_keeps_the_group_and_gets_new_state_afterwards() {
    let mut kit = Kit::new();
    kit.use_and_leave();
    assert_eq!(kit.send(DeleteGroup("g".into())), None);
    let deletion = kit.tokens;
    assert_eq!(kit.send(DeleteGroup("g".into())), Some(ErrorCode::CoordinatorLoadInProgress));
    let joined = kit.beat("n", 0, Some(&["a"]));
    assert_eq!(count(&joined), Some(0));
    assert!(matches!(kit.complete(&[]), StateOperation::Delete(_)));
    assert_eq!(kit.responses[&deletion], Some(Response::DeleteGroup(ErrorCode::NonEmptyGroup)));
    kit.beat("n", joined.epoch, None);
    assert_eq!(kit.complete(&[]), initialize(joined.epoch, 0..3, -1));
}

#[test]
fn a_client_does_not_wait_for_the_share_coordinators_forever() {
    let mut kit = Kit::new();
    kit.use_and_leave();
    assert_eq!(kit.send(DeleteGroup("g".into())), None);
    kit.now = kit.shard.machine().next_deadline().unwrap();
    kit.event(Event::Tick);
    assert_eq!(kit.last_response(), Some(&Response::DeleteGroup(ErrorCode::CoordinatorNotAvailable)));
}

#[test]
fn a_deleted_topic_is_forgotten_and_an_empty_group_does_not_expire() {
    let mut kit = Kit::new();
    kit.use_and_leave();
    assert_eq!(kit.group().unwrap().partitions.topics().count(), 1);
    kit.set_topic("a", 9, 3); // Another topic of the same name, and the coordinator has missed the deletion.
    kit.now = Timestamp(i64::MAX / 2);
    kit.event(Event::Expire(Default::default()));
    assert_eq!(kit.group().unwrap().partitions.topics().count(), 0);
}

#[test]
fn a_full_group_rejects_new_members_only() {
    let mut kit = Kit::new();
    (0..8).for_each(|member| drop(kit.beat(&member.to_string(), 0, Some(&["a"]))));
    assert_eq!(kit.send(beat("8", 0, Some(&["a"]))).unwrap().unwrap_err().code, ErrorCode::GroupMaxSizeReached);
    kit.beat("7", 0, Some(&["a"]));
}

#[test]
fn the_assignor_covers_all_partitions_and_members_evenly_and_moves_little() {
    for partitions in 1..=7 {
        let mut kit = Kit::new();
        kit.set_topic("a", 1, partitions);
        kit.use_and_leave();
        let mut before = BTreeMap::new();
        for members in 1..=8_usize {
            kit.beat(&members.to_string(), 0, Some(&["a"]));
            let group = kit.group().unwrap();
            let held = |id: &MemberId| group.target(id).get(&topic_id(1)).cloned().unwrap_or_default();
            let after: BTreeMap<_, _> = group.members().map(|member| (member.id.clone(), held(&member.id))).collect();
            let sizes = || after.values().map(|it| it.len());
            let (least, most) = (sizes().min().unwrap(), sizes().max().unwrap());
            assert!(least >= 1 && most - least <= 1, "{after:?}");
            let sharing = members.div_ceil(partitions);
            for index in (0..partitions as i32).map(PartitionIndex) {
                let holders = after.values().filter(|it| it.contains(&index)).count();
                assert!(((sharing - 1).max(1)..=sharing).contains(&holders), "{after:?}");
            }
            for (id, old) in std::mem::replace(&mut before, after.clone()) {
                assert!(
                    after[&id].is_subset(&old) || after[&id].is_superset(&old),
                    "{id} has moved: {old:?}, {after:?}"
                );
            }
        }
    }
}
