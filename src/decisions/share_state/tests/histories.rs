//! Random histories: requests are lost, doubled and late, appends are rejected, the log is pruned, and the coordinator
//! moves and loses uncommitted records. A model that keeps one entry for each offset says what every reply must be.

use std::collections::BTreeMap;

use machine::Machine;
use proptest::prelude::*;

use super::*;

const PARTITIONS: i32 = 3;

#[derive(Clone, Debug)]
enum Step {
    Initialize(i32, Initialize),
    Read(i32, i32),
    /// Writes that the persister has merged.
    Write(i32, Vec<StateUpdate>),
    Delete(i32),
    /// An earlier request arrives once more.
    Repeat(prop::sample::Index),
    RejectNextAppend,
    Commit,
    SnapshotCold,
    Prune,
    /// The next coordinator has the uncommitted records or lacks them.
    Move(bool),
}

#[derive(Clone, Debug, Default)]
struct Model {
    state_epoch: i32,
    /// The leader epoch that is certain to be fenced below, and the one that may be. They differ after an
    /// initialization, whose snapshot does not carry the fence.
    fence: (i32, i32),
    start: i64,
    /// The delivery count and the state of each offset.
    offsets: BTreeMap<i64, (i16, i8)>,
}

struct History {
    shard: Shard<ShareStates>,
    now: i64,
    rejects: bool,
    /// The records as they come back from their encoding.
    log: Vec<Record>,
    committed: (Offset, BTreeMap<i32, Model>),
    model: BTreeMap<i32, Model>,
    sent: Vec<Step>,
}

impl History {
    /// Returns the response that the event will have once its records are committed; `None` if they were rejected.
    fn event(&mut self, event: Event) -> Option<Option<Response>> {
        self.now += 100;
        let at = machine::EventContext {
            now: Timestamp(self.now),
            wall: Timestamp(self.now),
            next: self.shard.next_offset(),
        };
        let mut foreseen = coordinator().decide(self.shard.latest(), at, event.clone());
        let output = self.shard.on_event(Timestamp(self.now), event);
        if let Some(append) = output.append {
            assert!(output.effects.is_empty(), "a reply should wait for its records");
            if std::mem::take(&mut self.rejects) {
                self.shard.on_append_rejected(Timestamp(self.now), &append);
                return None;
            }
            for (offset, record) in (append.base.0..).zip(append.records) {
                let mut out = BytesMut::new();
                let (key, value) = record.encode(&mut out).unwrap();
                assert_eq!(Record::decode(key, value, Offset(offset)), Ok(Some(record.clone())));
                self.log.push(record);
            }
        }
        match foreseen.effects.pop() {
            Some(Effect::Reply(_, response)) => Some(Some(response)),
            Some(effect) => panic!("no records should be lost: {effect:?}"),
            None => Some(None),
        }
    }

    fn call<T, R>(&mut self, partition: i32, operation: T) -> Option<Result<R, ErrorCode>>
    where
        Addressed<T>: Call<Request, Response, Reply = Result<R, model::ApiError>>,
    {
        let request = Addressed { key: key(partition), exists: true, operation };
        let response = self.event(Event::Request(0, request.into()))?.unwrap();
        Some(Addressed::<T>::reply(response).unwrap().map_err(|error| error.code))
    }

    /// Checks the outcome of a leader's request against the fence, and returns the model if the request has passed.
    fn admit(&mut self, partition: i32, leader_epoch: i32, error: Option<ErrorCode>) -> Option<&mut Model> {
        let Some(model) = self.model.get_mut(&partition) else {
            assert_eq!(error, Some(ErrorCode::InvalidRequest));
            return None;
        };
        let is_fenced = error == Some(ErrorCode::FencedLeaderEpoch);
        assert!(if is_fenced { leader_epoch < model.fence.1 } else { leader_epoch >= model.fence.0 }, "{model:?}");
        (!is_fenced).then_some(model)
    }

    fn step(&mut self, step: Step) -> Option<()> {
        if matches!(step, Step::Initialize(..) | Step::Read(..) | Step::Write(..)) {
            self.sent.push(step.clone());
        }
        match step {
            Step::Initialize(partition, initialize) => {
                let (result, old) = (self.call(partition, initialize)?, self.model.get(&partition));
                let (state_epoch, start) = (initialize.state_epoch, initialize.start_offset.0);
                assert_eq!(result.is_ok(), old.is_none_or(|old| old.state_epoch <= state_epoch));
                if result.is_ok() {
                    let fence = (0, old.map_or(0, |old| old.fence.1));
                    self.model.insert(partition, Model { state_epoch, fence, start, offsets: BTreeMap::new() });
                }
            }
            Step::Read(partition, epoch) => {
                let (before, result) = (self.log.len(), self.call(partition, Read(LeaderEpoch(epoch)))?);
                let has_written = self.log.len() > before;
                let model = self.admit(partition, epoch, result.as_ref().err().copied())?;
                model.fence = (if has_written { epoch } else { model.fence.0 }, model.fence.1.max(epoch));
                let state = result.unwrap();
                let offsets = state.batches.iter().flat_map(|it| {
                    (it.first_offset.0..=it.last_offset.0)
                        .map(|offset| (offset, (it.delivery_count, it.delivery_state)))
                });
                let expected = (model.state_epoch, model.start, Vec::from_iter(model.offsets.clone()));
                assert_eq!((state.state_epoch, state.start_offset.0, offsets.collect()), expected);
            }
            Step::Write(partition, updates) => {
                let mut merged = updates[0].clone();
                assert!(updates[1..].iter().all(|later| merged.absorb(later)));
                let result = self.call(partition, merged.clone())?;
                let model = self.admit(partition, merged.leader_epoch.0, result.err())?;
                assert_eq!(result.is_ok(), merged.state_epoch == model.state_epoch);
                for update in updates.iter().filter(|_| result.is_ok()) {
                    for batch in &update.batches {
                        for offset in batch.first_offset.0..=batch.last_offset.0 {
                            let rank = model.offsets.entry(offset).or_default();
                            *rank = (*rank).max((batch.delivery_count, batch.delivery_state));
                        }
                    }
                    model.start = model.start.max(update.start_offset.0);
                    model.offsets = model.offsets.split_off(&model.start);
                }
            }
            Step::Delete(partition) => {
                assert_eq!(self.call(partition, Delete)?, Ok(()));
                self.model.remove(&partition);
            }
            Step::Repeat(_) if self.sent.is_empty() => {}
            Step::Repeat(which) => self.step(which.get(&self.sent).clone())?,
            Step::RejectNextAppend => self.rejects = true,
            Step::Commit => {
                self.shard.on_committed(self.shard.next_offset());
                self.committed = (self.shard.next_offset(), self.model.clone());
            }
            Step::SnapshotCold => drop(self.event(Event::SnapshotCold)),
            Step::Prune => {
                // Only an inventory that the shard releases counts.
                let replies = self.shard.on_event(Timestamp(self.now), Event::Request(1, TakeInventory.into())).effects;
                if let Some(Effect::Reply(_, Response::TakeInventory(inventory))) = replies.into_iter().next() {
                    self.log.retain(|record| record.offset >= inventory.first_needed);
                }
            }
            Step::Move(keeps_uncommitted) => {
                if keeps_uncommitted {
                    self.step(Step::Commit);
                }
                let (end, mut state) = (self.committed.0, State::default());
                self.model = self.committed.1.clone();
                self.log.retain(|record| record.offset < end);
                self.log.iter().for_each(|record| state.replay(record));
                let without_fence = |state: &State| -> Vec<_> {
                    let unfenced =
                        |it: &SharePartition| SharePartition { highest_leader_epoch: it.leader_epoch, ..it.clone() };
                    state.partitions.iter().map(|(key, it)| (key.clone(), unfenced(it))).collect()
                };
                assert_eq!(
                    without_fence(&state),
                    without_fence(self.shard.committed()),
                    "replay should give the state"
                );
                self.shard = Shard::resume(coordinator(), state, end);
            }
        }
        Some(())
    }
}

fn step() -> impl Strategy<Value = Step> {
    let (partition, start) = (|| 0..PARTITIONS, || prop_oneof![Just(-1), 0..30_i64]);
    let batches = (0..40_i64, 0..8_i64, prop::sample::select(vec![0_i8, 2, 3, 4]), 1..4_i16)
        .prop_map(|(first, more, state, count)| batch(first, first + more, state, count));
    let changes = prop::collection::vec((start(), prop::collection::vec(batches, 0..4)), 1..4);
    prop_oneof![
        3 => (partition(), 2..4, start()).prop_map(|(partition, state_epoch, start)| {
            Step::Initialize(partition, Initialize { state_epoch, start_offset: Offset(start) })
        }),
        6 => (partition(), 0..4).prop_map(|(partition, epoch)| Step::Read(partition, epoch)),
        12 => (partition(), 2..4, 2..4, changes).prop_map(|(partition, state, leader, changes)| {
            let updates = changes.iter().map(|(start, batches)| update(state, leader, *start, batches));
            Step::Write(partition, updates.collect())
        }),
        1 => partition().prop_map(Step::Delete),
        3 => any::<prop::sample::Index>().prop_map(Step::Repeat),
        1 => Just(Step::RejectNextAppend),
        4 => Just(Step::Commit),
        2 => Just(Step::SnapshotCold),
        4 => Just(Step::Prune),
        2 => any::<bool>().prop_map(Step::Move),
    ]
}

proptest! {
    #![proptest_config(seed::cases(200))]

    #[test]
    fn the_state_is_that_of_the_committed_writes(steps in prop::collection::vec(step(), 1..120)) {
        let mut history = History {
            shard: Shard::new(coordinator()),
            now: 0,
            rejects: false,
            log: vec![],
            committed: (Offset(0), BTreeMap::new()),
            model: BTreeMap::new(),
            sent: vec![],
        };
        let last_reads = (0..PARTITIONS).map(|partition| Step::Read(partition, 9));
        for step in steps.into_iter().chain([Step::Move(true)]).chain(last_reads) {
            history.step(step);
        }
    }
}
