//! Runs random sequences of events. Checks that the metadata image stays consistent, that clean elections lose no
//! committed records, and that every reassignment ends.

mod model_of_logs;

use std::collections::BTreeSet;

use metadata::{Image, Partition, Record};
use model::{BrokerEpoch, NodeId, PartitionIndex, TopicId, Uuid};
use proptest::prelude::*;

use super::kit::*;
use crate::*;
use model_of_logs::{Cause, Model, UNCLEAN};

const BROKERS: std::ops::RangeInclusive<i32> = 1..=5;

#[derive(Clone, Debug)]
enum Step {
    Heartbeat(i32),
    Fence(i32),
    Restart(i32, bool),
    Stop(i32),
    DiskFails(i32, u8),
    Unregister(i32),
    Create(u8, i32, i16),
    Delete(u8),
    Grow(u8, i32),
    MinIsr(u8, i32),
    DefaultMinIsr(i32),
    Unclean(u8, bool),
    /// The leader proposes a new ISR. The last field is a bit mask in which bit `n` selects broker `n`. There is no
    /// broker 0, so bit 0 is a flag with two effects. If it is set, inactive brokers can be selected too, and a
    /// recovering leader that is alone in the new ISR stays in recovery.
    Isr(u8, i32, u8),
    Reassign(u8, i32, Vec<i32>),
    Cancel(u8, i32),
    Elect(ElectionKind),
    PassTime(i64),
    Unreachable(i32, Evidence),
    NewActiveController,
    Directory(i32, u8, i32, u8),
    /// Two steps in one request.
    Both(Box<[Step; 2]>),
}

fn step() -> impl Strategy<Value = Step> {
    let broker = BROKERS;
    let replicas = (Just(BROKERS.collect::<Vec<_>>()).prop_shuffle(), 1..4usize);
    let replicas = replicas.prop_map(|(ids, n)| ids.into_iter().take(n).collect::<Vec<_>>());
    let kind = prop_oneof![Just(ElectionKind::Preferred), Just(ElectionKind::Unclean)];
    let evidence =
        prop_oneof![Just(Evidence::Disconnected), Just(Evidence::ConnectionRefused), Just(Evidence::NotServing)];
    let topic = 0..2u8;
    let index = 0..3i32;
    let both = prop_oneof![
        (topic.clone(), index.clone(), any::<[u8; 2]>())
            .prop_map(|(n, index, masks)| masks.map(|mask| Step::Isr(n, index, mask))),
        (topic.clone(), index.clone(), [replicas.clone(), replicas.clone()])
            .prop_map(|(n, index, targets)| targets.map(|ids| Step::Reassign(n, index, ids))),
        (broker.clone(), topic.clone(), index.clone(), [0..3u8, 0..3u8])
            .prop_map(|(id, n, index, dirs)| dirs.map(|dir| Step::Directory(id, n, index, dir))),
        (broker.clone(), 0..2u8).prop_map(|(id, dir)| [Step::Stop(id), Step::DiskFails(id, dir)]),
    ];
    prop_oneof![
        6 => broker.clone().prop_map(Step::Heartbeat),
        4 => broker.clone().prop_map(Step::Fence),
        3 => (broker.clone(), any::<bool>()).prop_map(|(id, clean)| Step::Restart(id, clean)),
        1 => broker.clone().prop_map(Step::Stop),
        1 => (broker.clone(), 0..2u8).prop_map(|(id, dir)| Step::DiskFails(id, dir)),
        1 => broker.clone().prop_map(Step::Unregister),
        2 => (topic.clone(), 1..4i32, 1..4i16).prop_map(|(n, partitions, factor)| Step::Create(n, partitions, factor)),
        1 => topic.clone().prop_map(Step::Delete),
        1 => (topic.clone(), 2..6i32).prop_map(|(n, count)| Step::Grow(n, count)),
        3 => (topic.clone(), 1..4i32).prop_map(|(n, min)| Step::MinIsr(n, min)),
        2 => (1..4i32).prop_map(Step::DefaultMinIsr),
        1 => (topic.clone(), any::<bool>()).prop_map(|(n, allow)| Step::Unclean(n, allow)),
        8 => (topic.clone(), index.clone(), any::<u8>()).prop_map(|(n, index, mask)| Step::Isr(n, index, mask)),
        3 => (topic.clone(), index.clone(), replicas).prop_map(|(n, index, ids)| Step::Reassign(n, index, ids)),
        1 => (topic.clone(), index.clone()).prop_map(|(n, index)| Step::Cancel(n, index)),
        1 => kind.prop_map(Step::Elect),
        1 => prop_oneof![Just(1_000i64), Just(3_000), Just(400_000)].prop_map(Step::PassTime),
        2 => (broker.clone(), evidence).prop_map(|(id, evidence)| Step::Unreachable(id, evidence)),
        1 => Just(Step::NewActiveController),
        1 => (broker, topic, index, 0..3u8).prop_map(|(id, n, index, dir)| Step::Directory(id, n, index, dir)),
        4 => both.prop_map(|steps| Step::Both(Box::new(steps))),
    ]
}

fn name(n: u8) -> String {
    format!("t{n}")
}

fn dirs(broker: i32) -> [Uuid; 2] {
    [id(100 + broker as u8), id(110 + broker as u8)]
}

fn two_dirs(broker: i32) -> RegisterBroker {
    RegisterBroker { log_dirs: dirs(broker).to_vec(), ..registration(broker) }
}

fn find(image: &Image, n: u8, index: i32) -> Option<(TopicId, &Partition)> {
    let topic = image.topic(&name(n))?;
    Some((topic.id, topic.partitions.get(&PartitionIndex(index))?))
}

/// Returns an AlterPartition event that proposes the ISR selected by `mask` (see `Step::Isr`).
fn isr_of(image: &Image, (topic_id, index): (TopicId, i32), it: &Partition, mask: u8) -> Event {
    let in_isr =
        |id: &&NodeId| **id == it.leader || (mask >> id.0 & 1 == 1 && (mask & 1 == 1 || image.is_active(**id)));
    let epoch = |id: &NodeId| image.brokers.get(id).map_or(BrokerEpoch(-1), |it| it.broker_epoch);
    let isr: Vec<_> = it.replicas.iter().filter(in_isr).map(|id| (*id, epoch(id))).collect();
    let partition = NewIsr {
        topic_id,
        partition: PartitionIndex(index),
        leader_epoch: it.leader_epoch,
        partition_epoch: it.partition_epoch,
        recovering: it.recovering && isr.len() == 1 && mask & 1 == 1,
        isr,
    };
    Event::AlterPartition(AlterPartition { broker: it.leader, epoch: epoch(&it.leader), partitions: vec![partition] })
}

fn reassignment(n: u8, index: i32, replicas: Option<Vec<i32>>) -> Event {
    let replicas = replicas.map(|ids| ids.into_iter().map(NodeId).collect());
    let topics = vec![(name(n), vec![ReassignedPartition { partition: PartitionIndex(index), replicas }])];
    Event::AlterReassignments(AlterReassignments { topics, allow_replication_factor_change: true })
}

fn event(script: &mut Script, step: Step, seed: u8) -> Option<Event> {
    let image = script.shard.latest().clone();
    Some(match step {
        Step::Heartbeat(id) => Event::BrokerHeartbeat(heartbeat(script, id)),
        Step::Fence(id) => Event::FenceBroker(NodeId(id)),
        Step::Restart(broker, clean) => {
            let previous_epoch = if clean { heartbeat(script, broker).epoch } else { (-1).into() };
            Event::RegisterBroker(RegisterBroker { incarnation: id(seed), previous_epoch, ..two_dirs(broker) })
        }
        Step::Stop(id) => Event::BrokerHeartbeat(BrokerHeartbeat { want_shut_down: true, ..heartbeat(script, id) }),
        Step::DiskFails(broker, dir) => Event::BrokerHeartbeat(BrokerHeartbeat {
            offline_log_dirs: vec![dirs(broker)[dir as usize]],
            ..heartbeat(script, broker)
        }),
        Step::Unregister(id) => Event::UnregisterBroker(NodeId(id)),
        Step::Create(n, partitions, factor) => create(vec![topic(&name(n), seed, partitions, factor)]),
        Step::Delete(n) => {
            let topic = TopicRef { name: Some(name(n)), id: Uuid::ZERO };
            Event::DeleteTopics(DeleteTopics { topics: vec![topic] })
        }
        Step::Grow(n, count) => Event::CreatePartitions(CreatePartitions {
            topics: vec![NewPartitions { topic: name(n), count, assignments: None }],
            validate_only: false,
            seed: u64::from(seed),
        }),
        Step::MinIsr(n, min) => alter(2, &name(n), &[("min.insync.replicas", 0, Some(&min.to_string()))]),
        Step::DefaultMinIsr(min) => alter(4, "", &[("min.insync.replicas", 0, Some(&min.to_string()))]),
        Step::Unclean(n, allow) => {
            alter(2, &name(n), &[("unclean.leader.election.enable", 0, Some(&allow.to_string()))])
        }
        Step::Isr(n, index, mask) => {
            let (topic, partition) = find(&image, n, index).filter(|(_, it)| it.leader != NodeId::NONE)?;
            isr_of(&image, (topic, index), partition, mask)
        }
        Step::Reassign(n, index, replicas) => reassignment(n, index, Some(replicas)),
        Step::Cancel(n, index) => reassignment(n, index, None),
        Step::Elect(kind) => Event::ElectLeaders(ElectLeaders { kind, partitions: None }),
        Step::PassTime(ms) => {
            script.now.0 += ms;
            Event::Tick
        }
        Step::Unreachable(id, evidence) => {
            let epoch = heartbeat(script, id).epoch;
            Event::BrokerUnreachable(BrokerUnreachable { broker: NodeId(id), epoch, evidence })
        }
        Step::NewActiveController => {
            script.shard.machine_mut().become_active();
            Event::Tick
        }
        Step::Directory(broker, n, index, dir) => {
            let (topic, _) = find(&image, n, index)?;
            let dir = dirs(broker).get(dir as usize).copied().unwrap_or(Uuid::LOST_DIR);
            let replicas = vec![(dir, topic, PartitionIndex(index))];
            let epoch = heartbeat(script, broker).epoch;
            Event::AssignReplicas(AssignReplicas { broker: NodeId(broker), epoch, replicas })
        }
        Step::Both(steps) => {
            let [first, second] = steps.map(|step| event(script, step, seed));
            joined(first?, second?)
        }
    })
}

fn joined(mut first: Event, second: Event) -> Event {
    match (&mut first, second) {
        (Event::AlterPartition(it), Event::AlterPartition(more)) => it.partitions.extend(more.partitions),
        (Event::AlterReassignments(it), Event::AlterReassignments(more)) => it.topics.extend(more.topics),
        (Event::AssignReplicas(it), Event::AssignReplicas(more)) => it.replicas.extend(more.replicas),
        (Event::BrokerHeartbeat(it), Event::BrokerHeartbeat(more)) => it.offline_log_dirs = more.offline_log_dirs,
        other => panic!("no request has both of {other:?}"),
    }
    first
}

fn check(before: &Image, after: &Image) {
    let mut ids = BTreeSet::new();
    for topic in after.topics() {
        assert!(ids.insert(topic.id), "topic ids should be unique");
        for (index, new) in &topic.partitions {
            let at = format!("{}-{index}: {new:?}", topic.name);
            assert!(new.leader == NodeId::NONE || new.isr.contains(&new.leader), "the leader should be in sync: {at}");
            assert!(
                new.isr.iter().chain(&new.elr).all(|id| new.replicas.contains(id)),
                "ISR and ELR members should be replicas: {at}"
            );
            assert!(new.isr.iter().all(|id| !new.elr.contains(id)), "the ISR and the ELR should be disjoint: {at}");
            assert!(!new.recovering || new.isr.len() <= 1, "a recovering leader should be alone in the ISR: {at}");
            let moving = new.adding_replicas.iter().chain(&new.removing_replicas);
            assert!(
                moving.clone().all(|id| new.replicas.contains(id)),
                "brokers being added or removed should be replicas: {at}"
            );
            assert_eq!(
                new.replicas.iter().collect::<BTreeSet<_>>().len(),
                new.replicas.len(),
                "replicas should be distinct: {at}"
            );
            assert_eq!(new.directories.len(), new.replicas.len(), "{at}");
            let Some(old) = before.topic_by_id(topic.id).and_then(|topic| topic.partitions.get(index)) else {
                continue;
            };
            assert!(new.leader_epoch >= old.leader_epoch && new.partition_epoch >= old.partition_epoch, "{at}");
            assert!(
                new.leader == old.leader || new.leader_epoch > old.leader_epoch,
                "a leader change should bump the leader epoch: {at}"
            );
            assert!(new == old || new.partition_epoch > old.partition_epoch, "the partition epoch should rise: {at}");
            let removed = old.replicas.iter().any(|id| !new.replicas.contains(id));
            assert!(!removed || new.leader_epoch > old.leader_epoch, "a removal should bump the leader epoch: {at}");
        }
    }
}

fn check_snapshot(image: &Image) {
    let mut restored = Image::default();
    image.to_records().iter().for_each(|record| restored.replay(record));
    assert_eq!(restored, *image, "replaying the snapshot should restore the image");
    for record in image.to_records() {
        let bytes = record.encode(image.metadata_version().unwrap()).unwrap();
        assert_eq!(metadata::Record::decode(&bytes).unwrap(), record);
    }
}

fn run(script: &mut Script, model: &mut Model, event: Event) {
    let mut image = script.shard.latest().clone();
    let up_to_date = match &event {
        Event::AlterPartition(it) => it.partitions.iter().flat_map(|it| &it.isr).map(|(id, _)| *id).collect(),
        Event::RegisterBroker(it) => {
            let stored = image.brokers.get(&it.broker).map(|it| it.broker_epoch);
            Vec::from_iter((stored == Some(it.previous_epoch)).then_some(it.broker))
        }
        _ => vec![],
    };
    let is_alter_partition = matches!(event, Event::AlterPartition(_));
    let cause = Cause {
        is_cancel: matches!(&event, Event::AlterReassignments(it) if it.topics[0].1[0].replicas.is_none()),
        is_unclean: matches!(&event, Event::ElectLeaders(it) if it.kind == ElectionKind::Unclean),
    };
    let step = script.shard.on_event(script.now, Request { to: Token(7), event });
    for record in step.append.iter().flat_map(|it| &it.records) {
        let before = image.clone();
        image.replay(record);
        let relevant = is_alter_partition || matches!(record, Record::RegisterBroker(_));
        model.apply(&before, &image, record, if relevant { &up_to_date } else { &[] }, cause);
        check(&before, &image);
    }
    assert_eq!(image, *script.shard.latest());
    for it in image.topics().flat_map(|topic| topic.partitions.values()) {
        assert!(it.leader == NodeId::NONE || image.is_active(it.leader), "the leader should be active: {it:?}");
    }
    script.shard.on_committed(script.shard.next_offset());
}

/// Lets time pass without heartbeats from `broker`. The pause is long enough that a new incarnation of the broker may
/// register, but shorter than the session timeout. The other brokers keep sending heartbeats.
fn go_silent(script: &mut Script, model: &mut Model, broker: i32) {
    for _ in 0..4 {
        script.now.0 += 2_000;
        for other in BROKERS.filter(|id| *id != broker) {
            if script.shard.latest().is_unfenced(NodeId(other)) {
                let event = Event::BrokerHeartbeat(heartbeat(script, other));
                run(script, model, event);
            }
        }
        run(script, model, Event::Tick);
    }
}

/// Restarts all brokers cleanly and brings their replicas in sync. Then checks that every reassignment completes or can
/// be cancelled.
fn restore_all_brokers(script: &mut Script, model: &mut Model) {
    for broker in BROKERS {
        go_silent(script, model, broker);
        let previous_epoch = heartbeat(script, broker).epoch;
        let request = RegisterBroker { incarnation: id(50 + broker as u8), previous_epoch, ..two_dirs(broker) };
        run(script, model, Event::RegisterBroker(request));
        let event = Event::BrokerHeartbeat(heartbeat(script, broker));
        run(script, model, event);
        assert!(script.shard.latest().is_active(NodeId(broker)));
    }
    for round in 0..3 {
        for (n, index) in (0..2).flat_map(|n| (0..6).map(move |index| (n, index))) {
            let image = script.shard.latest().clone();
            let Some((topic, it)) = find(&image, n, index) else { continue };
            if it.leader != NodeId::NONE {
                // A recovering leader cannot expand its ISR. In the first round, it only reports that it has recovered.
                let mask = if it.recovering && round == 0 { 0 } else { 0xfe };
                run(script, model, isr_of(&image, (topic, index), it, mask));
            } else if it.is_reassigning() {
                let allow = alter(2, &name(n), &[(UNCLEAN, 0, Some("true"))]);
                run(script, model, allow);
                run(script, model, reassignment(n, index, None));
            }
        }
    }
    assert_eq!(list_reassignments(script.shard.latest(), None), [], "every reassignment should have ended");
}

proptest! {
    #![proptest_config(seed::cases(seed::short_or_long(16, 64)))]

    #[test]
    fn random_histories_keep_the_image_consistent(steps in proptest::collection::vec(step(), 1..120)) {
        let mut script = cluster(0);
        let mut model = Model::default();
        for broker in BROKERS {
            send(&mut script, "", Event::RegisterBroker(two_dirs(broker)));
            send_heartbeat(&mut script, broker);
        }
        for (seed, step) in steps.into_iter().enumerate() {
            if let Step::Restart(broker, _) = step {
                go_silent(&mut script, &mut model, broker);
            }
            if let Some(event) = event(&mut script, step, 120 + seed as u8) {
                run(&mut script, &mut model, event);
            }
        }
        check_snapshot(script.shard.latest());
        restore_all_brokers(&mut script, &mut model);
    }
}
