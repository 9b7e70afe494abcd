//! Test helpers around a coordinator whose records count as replicated immediately. The helpers carry out the
//! coordinator's effects: they return responses, allocate producer ids, and queue markers for the test to write.

use machine::Shard;
use model::{ErrorCode, ProducerEpoch, ProducerId, ProducerIdAndEpoch, Timestamp, TopicPartition};

use crate::*;

pub(super) const ID: &str = "orders";
const TIMEOUT_MS: i32 = 10_000;

pub(super) struct Coordinator {
    pub(super) shard: Shard<Transactions>,
    pub(super) now: Timestamp,
    /// Markers that are not written yet.
    pub(super) markers: Vec<MarkerRequest>,
    next_id: i64,
}

impl Coordinator {
    pub(super) fn new(settings: Settings) -> Self {
        let mut new = Self {
            shard: Shard::new(Transactions::new(settings)),
            now: Timestamp(1000),
            markers: vec![],
            next_id: 100,
        };
        new.event(Event::Loaded);
        new
    }

    /// Sends an event, and returns the responses that it causes.
    pub(super) fn event(&mut self, event: Event) -> Vec<Response> {
        let mut effects = self.shard.on_event(self.now, event).effects;
        effects.extend(self.shard.on_committed(self.shard.next_offset()));
        let mut responses = vec![];
        for effect in effects {
            match effect {
                Effect::Response { body, .. } => responses.push(body),
                Effect::WriteMarkers(markers) => self.markers.push(markers),
                Effect::AllocateProducerIds { .. } => {
                    let first = self.next_id;
                    self.next_id += 2;
                    responses.extend(self.event(Event::ProducerIds(first..first + 2)));
                }
            }
        }
        responses
    }

    pub(super) fn send(&mut self, request: Request) -> Response {
        let mut responses = self.event(Event::Request { to: Token(0), request });
        assert_eq!(responses.len(), 1, "a request should get exactly one response: {responses:?}");
        responses.remove(0)
    }

    pub(super) fn init(&mut self, expected: Option<ProducerIdAndEpoch>) -> Result<ProducerIdAndEpoch, ErrorCode> {
        let request = InitProducerId { id: ID.into(), timeout_ms: TIMEOUT_MS, expected };
        match self.send(Request::InitProducerId(request)) {
            Response::InitProducerId(result) => result,
            other => panic!("unexpected response: {other:?}"),
        }
    }

    pub(super) fn add(&mut self, producer: ProducerIdAndEpoch, partition: i32) -> ErrorCode {
        match self.send(crate::AddPartitions(partitions(producer, partition)).into()) {
            Response::AddPartitions(error) => error,
            other => panic!("unexpected response: {other:?}"),
        }
    }

    pub(super) fn end(
        &mut self,
        producer: ProducerIdAndEpoch,
        commit: bool,
        version: TransactionVersion,
    ) -> Result<ProducerIdAndEpoch, ErrorCode> {
        match self.send(Request::EndTxn(EndTxn { id: ID.into(), producer, commit, version })) {
            Response::EndTxn(result) => result,
            other => panic!("unexpected response: {other:?}"),
        }
    }

    /// Reports all markers as written.
    pub(super) fn write_markers(&mut self) {
        for MarkerRequest { id, producer, partitions, .. } in std::mem::take(&mut self.markers) {
            let results = partitions.into_iter().map(|partition| (partition, ErrorCode::None)).collect();
            self.event(Event::MarkersWritten(MarkerResults { id, producer, results }));
        }
    }

    /// Advances the clock by `ms`. Sends a `Tick` event at each of the coordinator's deadlines along the way.
    pub(super) fn pass(&mut self, ms: i64) {
        let end = self.now.plus_ms(ms);
        while let Some(at) = self.shard.machine().next_deadline().filter(|at| *at <= end) {
            self.now = self.now.max(at);
            self.event(Event::Tick);
        }
        self.now = end;
    }

    pub(super) fn state(&self) -> TransactionState {
        self.shard.latest().get(ID).unwrap().state
    }
}

pub(super) fn partitions(producer: ProducerIdAndEpoch, partition: i32) -> Partitions {
    let partitions = [TopicPartition::new("t", partition)].into();
    Partitions { id: ID.into(), producer, partitions, version: TransactionVersion::V2 }
}

pub(super) fn producer(id: i64, epoch: i16) -> ProducerIdAndEpoch {
    ProducerIdAndEpoch { id: ProducerId(id), epoch: ProducerEpoch(epoch) }
}
