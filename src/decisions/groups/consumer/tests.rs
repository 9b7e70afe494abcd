//! Tests of consumer groups.

mod migration;
mod random;

use std::sync::Arc;

use machine::{Clocks, Machine, Shard};
use model::{ErrorCode, Timestamp, TopicName, Uuid};

use super::partitions::Partitions;
use super::{ApiError, ConsumerGroupHeartbeatResult};
use crate::*;

struct Kit {
    shard: Shard<Groups>,
    now: i64,
    /// How far the wall clock is ahead of the steady (monotonic) clock `now`, in milliseconds.
    wall: i64,
    cluster: Arc<ClusterView>,
    /// True if the log rejects the next append.
    rejects: bool,
    records: Vec<Record>,
}

impl Kit {
    /// Creates a cluster with two topics: `a` has four partitions and `b` has two.
    fn new() -> Self {
        Self::with(Settings::default())
    }

    fn with(settings: Settings) -> Self {
        let mut cluster = ClusterView::new(5);
        for (name, id, partitions) in [("a", 1, 4), ("b", 2, 2)] {
            let racks: Vec<Vec<Arc<str>>> = vec![vec![]; partitions];
            cluster.insert(TopicName::from(name), Topic { id: Uuid::from_bytes([id; 16]), racks: racks.into() });
        }
        let cluster = Arc::new(cluster);
        let shard = Shard::new(Groups::new(settings));
        let mut kit = Self { shard, now: 1_000, wall: 0, cluster, rejects: false, records: vec![] };
        kit.event(Event::ClusterView(kit.cluster.clone()));
        kit.event(Event::Loaded);
        kit
    }

    /// Handles an event, then immediately commits its records and resolves any pending regular expressions. Returns the
    /// responses, or an empty list if the log rejects the records.
    fn event(&mut self, event: Event) -> Vec<(Token, Response)> {
        let now = Clocks { steady: Timestamp(self.now), wall: Timestamp(self.now + self.wall) };
        let step = self.shard.on_event(now, event);
        if let Some(append) = step.append.as_ref().filter(|_| std::mem::take(&mut self.rejects)) {
            self.shard.on_append_rejected(now, append);
            return vec![];
        }
        let wrote = step.append.is_some();
        assert!(!wrote || step.effects.is_empty(), "effects should wait for the commit: {:?}", step.effects);
        self.records.extend(step.append.into_iter().flat_map(|append| append.records));
        let mut responses = Vec::new();
        for effect in step.effects.into_iter().chain(self.shard.on_committed(self.shard.next_offset())) {
            match effect {
                Effect::RefreshRegexes(regex_refresh) => responses.extend(self.event(regex_refresh.run())),
                Effect::ChangeShareState(change) => panic!("a consumer group has no share state: {change:?}"),
                Effect::ReportOverBudget(groups) => panic!("no offsets should be kept: {groups:?}"),
                Effect::ReportLowered(group, _) => panic!("no records of {group} should be lost"),
                Effect::ReportLargeCommit(group) => panic!("the commits of {group} should be small"),
                Effect::Response { to, body } => responses.push((to, body)),
            }
        }
        responses
    }

    fn beat(&mut self, beat: ConsumerGroupHeartbeat) -> Result<ConsumerGroupHeartbeatResult, ApiError> {
        let request = Request::ConsumerGroupHeartbeat(Box::new(beat));
        match self.event(Event::Request { to: Token(1), request }).pop() {
            Some((_, Response::ConsumerGroupHeartbeat(response))) => response,
            other => panic!("expected a ConsumerGroupHeartbeat response, got {other:?}"),
        }
    }

    /// Moves the group to another coordinator.
    fn move_coordinator(&mut self, settings: Settings) {
        self.shard = Shard::resume(Groups::new(settings), self.shard.latest().clone(), self.shard.next_offset());
        self.event(Event::ClusterView(self.cluster.clone()));
        self.event(Event::Loaded);
    }

    fn group(&self) -> Option<super::ConsumerGroup> {
        match self.shard.latest().group("g") {
            Some(Group::Consumer(group)) => Some(group.clone()),
            _ => None,
        }
    }
}

fn beat(member: &str, epoch: i32, owned: Option<Partitions>) -> ConsumerGroupHeartbeat {
    ConsumerGroupHeartbeat {
        group: "g".into(),
        member: member.into(),
        member_epoch: epoch,
        instance: None,
        rack: None,
        rebalance_timeout_ms: -1,
        topics: None,
        regex: None,
        assignor: None,
        owned,
        client_id: "c".into(),
        client_host: "/h".into(),
        client_names_member: true,
        visible_topics: VisibleTopics::default(),
        random_id: Uuid::from_bytes([9; 16]),
    }
}

fn join(member: &str, topics: &[&str]) -> ConsumerGroupHeartbeat {
    let topics = topics.iter().map(|name| TopicName::from(*name)).collect();
    let owned = Some(Partitions::new());
    ConsumerGroupHeartbeat { rebalance_timeout_ms: 9_000, topics: Some(topics), ..beat(member, 0, owned) }
}

fn count(response: &ConsumerGroupHeartbeatResult) -> usize {
    response.assignment.iter().flat_map(|it| it.values()).map(|it| it.len()).sum()
}

#[test]
fn a_second_member_waits_until_the_first_has_revoked_partitions() {
    let mut kit = Kit::new();
    let first = kit.beat(join("m1", &["a"])).unwrap();
    assert_eq!((first.epoch, count(&first)), (2, 4));
    kit.now += 2_000;
    let second = kit.beat(join("m2", &["a"])).unwrap();
    assert_eq!((second.epoch, count(&second)), (3, 0), "the first member should still own all partitions");
    let mut revoking = kit.beat(beat("m1", 2, None)).unwrap();
    assert_eq!((revoking.epoch, count(&revoking)), (2, 2), "m1 should keep its epoch while it revokes partitions");
    assert!(kit.beat(beat("m2", 3, None)).unwrap().assignment.is_none());
    let done = kit.beat(beat("m1", 2, revoking.assignment.take())).unwrap();
    assert_eq!(done.epoch, 3);
    assert_eq!(count(&kit.beat(beat("m2", 3, None)).unwrap()), 2);
    assert_eq!(kit.group().unwrap().state(), super::GroupState::Stable);
    let fenced = kit.beat(beat("m1", 1, None)).unwrap_err();
    assert_eq!(fenced.code, ErrorCode::FencedMemberEpoch);
    assert_eq!(kit.beat(beat("m3", 3, None)).unwrap_err().code, ErrorCode::UnknownMemberId);
}

#[test]
fn a_static_member_that_rejoins_keeps_its_assignment() {
    let mut kit = Kit::new();
    let as_static = |beat| ConsumerGroupHeartbeat { instance: Some("i".into()), ..beat };
    let first = kit.beat(as_static(join("m1", &["a"]))).unwrap();
    assert_eq!(kit.beat(as_static(join("m2", &["a"]))).unwrap_err().code, ErrorCode::UnreleasedInstanceId);
    let again = kit.beat(as_static(join("m1", &["a"]))).unwrap();
    assert_eq!(again, first, "a retried join should get the same response");
    kit.beat(as_static(beat("m1", -2, None))).unwrap();
    let second = kit.beat(as_static(join("m2", &["a"]))).unwrap();
    assert_eq!((second.epoch, second.assignment), (first.epoch, first.assignment));
    assert_eq!(kit.beat(as_static(beat("m1", 2, None))).unwrap_err().code, ErrorCode::FencedInstanceId);
}

#[test]
fn a_regex_is_resolved_after_the_heartbeat_that_contains_it() {
    let mut kit = Kit::new();
    let join_with_regex =
        |regex: &str| ConsumerGroupHeartbeat { topics: None, regex: Some(regex.into()), ..join("m1", &[]) };
    assert_eq!(kit.beat(join_with_regex("[")).unwrap_err().code, ErrorCode::InvalidRegularExpression);
    assert!(kit.group().is_none(), "a rejected heartbeat should write no records");
    let joined = kit.beat(join_with_regex("a|b")).unwrap();
    assert_eq!((joined.epoch, count(&joined)), (1, 0));
    assert_eq!(count(&kit.beat(beat("m1", 1, None)).unwrap()), 6);
}

/// KAFKA-21409.
#[test]
fn the_partitions_of_a_member_whose_new_regex_matches_nothing_go_to_the_others() {
    let mut kit = Kit::new();
    let with_regex = |regex: &str, beat| ConsumerGroupHeartbeat { regex: Some(regex.into()), ..beat };
    kit.beat(with_regex("a", join("m1", &[]))).unwrap();
    let second = kit.beat(join("m2", &["a"])).unwrap();
    assert_eq!(count(&second), 2);
    let epoch = kit.beat(beat("m1", 1, None)).unwrap().epoch;
    kit.now += 11_000;
    kit.beat(with_regex("nothing", beat("m1", epoch, None))).unwrap();
    kit.beat(beat("m1", epoch, Some(Partitions::new()))).unwrap();
    assert_eq!(count(&kit.beat(beat("m2", second.epoch, None)).unwrap()), 4);
}

#[test]
fn a_regex_matches_only_topics_that_the_client_may_describe() {
    let mut kit = Kit::new();
    let visible_topics = VisibleTopics::new(|topic| topic == "a");
    let regex = Some("a|b".to_owned());
    kit.beat(ConsumerGroupHeartbeat { topics: None, regex, visible_topics, ..join("m1", &[]) }).unwrap();
    assert_eq!(count(&kit.beat(beat("m1", 1, None)).unwrap()), 4);
}

#[test]
fn fencing_is_retried_after_a_rejected_append() {
    let mut kit = Kit::new();
    kit.beat(join("m1", &["a"])).unwrap();
    kit.now += 45_000;
    for _ in 0..3 {
        kit.rejects = true;
        kit.event(Event::Tick);
        assert!(!kit.rejects && !kit.group().unwrap().is_empty());
        kit.now += 500;
    }
    kit.event(Event::Tick);
    assert!(kit.group().unwrap().is_empty());
}

#[test]
fn setting_the_wall_clock_back_does_not_delay_the_next_target_assignment() {
    let mut kit = Kit::new();
    kit.wall = 3_600_000;
    kit.beat(join("m1", &["a"])).unwrap();
    kit.wall = 0; // Set the wall clock back, as when the group moves to a coordinator whose clock is behind.
    let second = kit.beat(join("m2", &["b"])).unwrap();
    assert_eq!(count(&second), 2);
}

#[test]
fn a_member_is_fenced_when_its_session_expires() {
    let mut kit = Kit::new();
    kit.beat(join("m1", &["a"])).unwrap();
    kit.now += 45_000;
    kit.event(Event::Tick);
    assert!(kit.group().unwrap().is_empty());
    let request = crate::DeleteGroup("g".into()).into();
    kit.event(Event::Request { to: Token(1), request });
    assert!(kit.group().is_none());
}

#[test]
fn the_history_shows_departures_session_timeouts_and_subscription_changes() {
    let mut kit = Kit::new();
    for member in ["m1", "m2", "m3"] {
        kit.beat(join(member, &["a"])).unwrap();
    }
    kit.now += 2_000;
    kit.beat(beat("m1", -1, None)).unwrap();
    let topics = Some(vec!["a".into(), "b".into()]);
    let epoch = kit.group().unwrap().member("m2").unwrap().epoch;
    kit.beat(ConsumerGroupHeartbeat { topics, ..beat("m2", epoch, None) }).unwrap();
    kit.now += 43_000;
    kit.rejects = true;
    kit.event(Event::Tick);
    kit.now += 500;
    kit.event(Event::Tick);
    let mut cluster = ClusterView::clone(&kit.cluster);
    cluster.remove("b");
    kit.event(Event::ClusterView(Arc::new(cluster)));
    let epoch = kit.group().unwrap().member("m2").unwrap().epoch;
    kit.beat(beat("m2", epoch, None)).unwrap();
    let events = kit.shard.machine().history.of("g");
    let line = |event: &GroupEvent| format!("{} {} {}\n", event.timestamp.0, event.member_id, event.text());
    expect_test::expect![[r#"
        1000  this broker became the coordinator of the group; earlier events are not known
        1000 m1 joined; topics: a
        1000  epoch 2 began with a new target assignment (members: 1)
        1000 m2 joined; topics: a
        1000 m3 joined; topics: a
        3000 m1 left
        3000 m2 changed its subscription; topics: a, b
        3000  epoch 6 began with a new target assignment (members: 2)
        46500 m3 was removed: it sent no heartbeat within its session timeout
        46500  subscribed topics were created or deleted, or their partitions or racks changed
        46500  epoch 8 began with a new target assignment (members: 1)
    "#]]
    .assert_eq(&events.iter().map(line).collect::<String>());
}

#[test]
fn a_static_member_can_return_to_a_full_group() {
    let consumer = ConsumerSettings { max_size: 1, ..ConsumerSettings::default() };
    let mut kit = Kit::with(Settings { consumer, ..Settings::default() });
    let as_static = |instance: &str, beat| ConsumerGroupHeartbeat { instance: Some(instance.into()), ..beat };
    kit.beat(as_static("i", join("m1", &["a"]))).unwrap();
    kit.beat(as_static("i", beat("m1", -2, None))).unwrap();
    assert_eq!(kit.beat(as_static("j", join("m2", &["a"]))).unwrap_err().code, ErrorCode::GroupMaxSizeReached);
    assert_eq!(count(&kit.beat(as_static("i", join("m2", &["a"]))).unwrap()), 4);
}

#[test]
fn replacing_a_subscribed_topic_with_a_duplicate_of_another_changes_the_subscription() {
    let mut kit = Kit::new();
    let epoch = kit.beat(join("m1", &["a", "b"])).unwrap().epoch;
    let topics = Some(vec!["a".into(), "a".into()]);
    kit.beat(ConsumerGroupHeartbeat { topics, ..beat("m1", epoch, None) }).unwrap();
    assert_eq!(kit.group().unwrap().member("m1").unwrap().topics.len(), 1);
}

#[test]
fn a_transactional_commit_with_a_future_epoch_fails_with_illegal_generation() {
    let mut kit = Kit::new();
    let epoch = kit.beat(join("m1", &["a"])).unwrap().epoch;
    let request = Request::TxnOffsetCommit(TxnOffsetCommit {
        group: "g".into(),
        producer: model::ProducerIdAndEpoch { id: model::ProducerId(1), epoch: model::ProducerEpoch(0) },
        member: "m1".into(),
        instance: None,
        generation: epoch + 1,
        knows_epochs: false,
        topics: vec![],
        check: model::TransactionCheck::Ongoing,
    });
    let responses = kit.event(Event::Request { to: Token(1), request });
    assert_eq!(responses, [(Token(1), Response::TxnOffsetCommit(Err(ErrorCode::IllegalGeneration)))]);
}

#[test]
fn a_heartbeat_with_a_long_regex_is_too_heavy_for_a_network_thread() {
    let kit = Kit::new();
    let heartbeat = ConsumerGroupHeartbeat { regex: Some("{".repeat(32_000)), ..join("m1", &[]) };
    let request = Request::ConsumerGroupHeartbeat(Box::new(heartbeat));
    assert!(kit.shard.machine().is_heavy(kit.shard.latest(), &Event::Request { to: Token(1), request }));
}

#[test]
fn an_added_partition_has_no_owner_until_the_next_heartbeat() {
    let unowned = |kit: &Kit| {
        let observed = kit.shard.machine().observe(kit.shard.latest(), Timestamp(0)).remove(0);
        observed.subscription.unwrap().unowned().unwrap()
    };
    let mut kit = Kit::new();
    let joined = kit.beat(join("m1", &["b"])).unwrap();
    let grown = Topic { id: Uuid::from_bytes([2; 16]), racks: vec![vec![]; 3].into() };
    Arc::make_mut(&mut kit.cluster).insert("b".into(), grown);
    kit.event(Event::ClusterView(kit.cluster.clone()));
    assert_eq!(unowned(&kit), [model::TopicPartition::new("b", 2)]);
    kit.now += 2_000;
    kit.beat(beat("m1", joined.epoch, None)).unwrap();
    assert_eq!(unowned(&kit), []);
}
