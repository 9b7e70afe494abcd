//! Random histories: responses are lost, appends are rejected, share coordinators fail, topics change, administrators
//! interfere, and the coordinator moves. The invariants are checked after every step.

use std::collections::BTreeSet;

use bytes::BytesMut;
use proptest::prelude::*;

use super::*;
use crate::share::partitions::contains;

const SUBSCRIPTIONS: [&[&str]; 3] = [&["a"], &["a", "b"], &["b"]];

#[derive(Clone, Debug)]
enum Step {
    /// A member sends a heartbeat, perhaps with a new subscription. The last field is true if the response is lost.
    Beat(u8, Option<usize>, bool),
    Leave(u8),
    LeaveAll,
    /// The pending request reaches the share coordinators. The bits say for which partitions it has no effect, and for
    /// which an error is reported nevertheless.
    Complete(u8, u8),
    /// An initialization that an earlier coordinator has sent arrives.
    Straggler,
    Alter(i32),
    DeleteOffsets,
    DeleteGroup,
    Grow,
    Recreate,
    RejectNextAppend,
    Move,
    Pass(i64),
}

struct History {
    kit: Kit,
    /// The epoch and the subscription that each client knows.
    clients: BTreeMap<u8, (i32, usize)>,
    /// The state epoch of each partition at the share coordinators.
    states: BTreeMap<(TopicId, PartitionIndex), i32>,
    stragglers: Vec<StateChange>,
    /// The last token that an earlier coordinator may have left without a response.
    abandoned: u64,
}

impl History {
    fn beat(&mut self, slot: u8, subscription: Option<usize>, is_lost: bool) {
        let (epoch, known) = self.clients.get(&slot).copied().unwrap_or((0, 0));
        let subscription = subscription.unwrap_or(known);
        self.clients.insert(slot, (epoch, subscription));
        match self.kit.send(beat(&slot.to_string(), epoch, Some(SUBSCRIPTIONS[subscription]))) {
            Some(Ok(result)) => {
                for (topic, partitions) in result.assignment.iter().flatten() {
                    let has_state = |index: &PartitionIndex| self.states.contains_key(&(*topic, *index));
                    assert!(partitions.iter().all(has_state), "an assigned partition should have state");
                }
                self.clients.insert(slot, (if is_lost { epoch } else { result.epoch }, subscription));
            }
            Some(Err(_)) => drop(self.clients.insert(slot, (0, subscription))),
            None => {}
        }
    }

    /// Applies a request to the share coordinators, and returns the errors.
    fn apply(&mut self, change: &StateChange, skipped: u8, failed: u8) -> PartitionErrors {
        let partitions: Vec<_> = match &change.operation {
            StateOperation::Initialize { partitions, .. } => partitions.iter().map(|it| (it.0, it.1)).collect(),
            StateOperation::Delete(partitions) => partitions.clone(),
        };
        let mut errors = PartitionErrors::new();
        for (position, at) in partitions.into_iter().enumerate() {
            let has_bit = |bits: u8| bits >> (position % 8) & 1 == 1;
            let is_done = match change.operation {
                _ if has_bit(skipped) => false,
                StateOperation::Initialize { state_epoch, .. } => {
                    let stored = self.states.entry(at).or_insert(state_epoch);
                    *stored = state_epoch.max(*stored);
                    *stored == state_epoch
                }
                StateOperation::Delete(_) => {
                    self.states.remove(&at);
                    true
                }
            };
            if !is_done || has_bit(failed) {
                errors.insert(at, ApiError::code(ErrorCode::CoordinatorNotAvailable));
            }
        }
        errors
    }

    fn step(&mut self, step: Step) {
        let (a, size) = self.kit.cluster.topic("a").map(|it| (it.id, it.racks.len())).unwrap();
        match step {
            Step::Beat(slot, subscription, is_lost) => self.beat(slot, subscription, is_lost),
            Step::Leave(slot) => {
                self.clients.remove(&slot);
                self.kit.send(beat(&slot.to_string(), -1, None));
            }
            Step::LeaveAll => self.clients.clone().into_keys().for_each(|slot| self.step(Step::Leave(slot))),
            Step::Complete(skipped, failed) => {
                if let Some(change) = self.kit.changes.pop() {
                    let errors = self.apply(&change, skipped, failed);
                    self.kit.event(change.done(errors));
                }
            }
            Step::Straggler => {
                let Some(change) = self.stragglers.pop() else { return };
                let errors = self.apply(&change, 0, 0);
                let StateOperation::Initialize { partitions, .. } = &change.operation else { return };
                let is_in_use = |topic, index| {
                    self.kit.group().is_some_and(|it| contains(&it.partitions.initialized, topic, index))
                };
                let resets = |it: &(_, _, _)| is_in_use(it.0, it.1) && !errors.contains_key(&(it.0, it.1));
                assert!(!partitions.iter().any(resets), "a late initialization should be fenced");
            }
            Step::Alter(index) => {
                let offsets = [((a, PartitionIndex(index)), Offset(7))].into();
                self.kit.send(AlterShareGroupOffsets { group: "g".into(), offsets });
            }
            Step::DeleteOffsets | Step::DeleteGroup => {
                self.stragglers.clear(); // Deleted state has no epoch that could fence them.
                match step {
                    Step::DeleteGroup => drop(self.kit.send(DeleteGroup("g".into()))),
                    _ => {
                        drop(self.kit.send(DeleteShareGroupOffsets { group: "g".into(), topics: ["a".into()].into() }))
                    }
                }
            }
            Step::Grow => self.kit.set_topic("a", a.as_bytes()[0], size + 1),
            Step::Recreate => {
                self.kit.set_topic("a", a.as_bytes()[0] + 2, 2);
                self.kit.event(Event::TopicsDeleted(vec![("a".into(), a)]));
            }
            Step::RejectNextAppend => self.kit.rejects = true,
            Step::Move => self.move_coordinator(),
            Step::Pass(ms) => {
                self.kit.now = self.kit.now.plus_ms(ms);
                while self.kit.shard.machine().next_deadline().is_some_and(|at| at <= self.kit.now) {
                    self.kit.event(Event::Tick);
                }
            }
        }
    }

    fn move_coordinator(&mut self) {
        let (mut state, mut out) = (State::default(), BytesMut::new());
        for record in &self.kit.records {
            let (key, value) = record.encode(&mut out).unwrap();
            state.replay(&Record::decode(key, value).unwrap().unwrap());
        }
        assert_eq!(&state, self.kit.shard.latest(), "replay should give the same state");
        self.kit.shard = Shard::resume(Groups::new(settings()), state, self.kit.shard.next_offset());
        // An altered offset that arrives late is meant to reset the partition.
        let is_first = |change: &StateChange| match &change.operation {
            StateOperation::Initialize { partitions, .. } => partitions[0].2 != Offset(7),
            StateOperation::Delete(_) => false,
        };
        self.stragglers.extend(self.kit.changes.drain(..).filter(is_first));
        self.abandoned = self.kit.tokens;
        self.kit.event(Event::ClusterView(Arc::new(self.kit.cluster.clone())));
        self.kit.event(Event::Loaded);
    }

    fn check(&self) {
        assert!(self.kit.changes.len() <= 1, "a group should have one request to the share coordinators at a time");
        let listed = self.kit.group().map(|group| group.partitions.clone()).unwrap_or_default();
        for (topic, index) in self.states.keys().filter(|(topic, _)| self.kit.cluster.name(*topic).is_some()) {
            let is_listed = [&listed.initializing, &listed.initialized].iter().any(|it| contains(it, *topic, *index));
            assert!(is_listed || listed.deleting.contains_key(topic), "the group should know of all its state");
        }
        for (topic, (_, partitions)) in &listed.initialized {
            assert!(partitions.iter().all(|index| self.states.contains_key(&(*topic, *index))), "{listed:?}");
        }
    }
}

fn step() -> impl Strategy<Value = Step> {
    let bits = || prop_oneof![3 => Just(0), 1 => any::<u8>()];
    prop_oneof![
        12 => (0..5_u8, prop::option::weighted(0.2, 0..3_usize), prop::bool::weighted(0.2))
            .prop_map(|(slot, subscription, is_lost)| Step::Beat(slot, subscription, is_lost)),
        2 => (0..5_u8).prop_map(Step::Leave),
        4 => Just(Step::LeaveAll),
        10 => (bits(), bits()).prop_map(|(skipped, failed)| Step::Complete(skipped, failed)),
        2 => Just(Step::Straggler),
        2 => (0..4).prop_map(Step::Alter),
        2 => Just(Step::DeleteOffsets),
        2 => Just(Step::DeleteGroup),
        1 => Just(Step::Grow),
        1 => Just(Step::Recreate),
        2 => Just(Step::RejectNextAppend),
        2 => Just(Step::Move),
        2 => (0..50_000_i64).prop_map(Step::Pass),
    ]
}

proptest! {
    #![proptest_config(seed::cases(seed::short_or_long(75, 300)))]

    #[test]
    fn assigned_partitions_have_state_and_all_are_assigned_in_the_end(steps in prop::collection::vec(step(), 1..100)) {
        let (clients, states, stragglers) = Default::default();
        let mut history = History { kit: Kit::new(), clients, states, stragglers, abandoned: 0 };
        for step in steps {
            history.step(step);
            history.check();
        }
        history.kit.rejects = false;
        for _ in 0..8 {
            history.step(Step::Complete(0, 0));
            history.step(Step::Pass(10_000));
            history.clients.clone().into_keys().for_each(|slot| history.beat(slot, None, false));
            history.check();
        }
        let History { kit, clients, abandoned, .. } = &history;
        let unanswered = (abandoned + 1..=kit.tokens).find(|token| !kit.responses.contains_key(token));
        prop_assert_eq!(unanswered, None);
        let group = kit.group().cloned().unwrap_or_default();
        prop_assert_eq!(group.len(), clients.len());
        for topic in group.topics.keys().filter_map(|name| kit.cluster.topic(name)) {
            let assigned: BTreeSet<_> = group.members().filter_map(|it| it.assigned.get(&topic.id)).flatten().collect();
            prop_assert_eq!(assigned.len(), topic.racks.len(), "{:?}", group);
        }
        prop_assert!(group.members().all(|member| !member.assigned.is_empty()), "{group:?}");
        history.move_coordinator();
    }
}
