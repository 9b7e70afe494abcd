//! A randomized cluster simulation: producers that share transactional ids, partitions with their producer state, a
//! coordinator that fails over, and a network that loses, duplicates and reorders messages.
//!
//! At the end of a run, no transaction may be open or torn (partly committed and partly aborted). If a producer's
//! EndTxn was acknowledged, the transaction must have the outcome that the producer requested.

use std::collections::{BTreeMap, BTreeSet};

use bytes::BytesMut;
use machine::Shard;
use model::batch::{Compression, EndTransactionMarker, TimestampType};
use model::{
    ErrorCode, LeaderEpoch, Offset, PartitionIndex, ProducerId, ProducerIdAndEpoch, Sequence, Timestamp,
    TopicPartition, TransactionCheck,
};
use proptest::prelude::*;
use replication::AppendOrigin;
use replication::producers::{BatchCheck, Producers};
use replication::validate::BatchInfo;

use crate::*;

const PARTITIONS: i32 = 3;
const IDS: [&str; 2] = ["a", "b"];
const TIMEOUT_MS: i32 = 5000;

/// A number that identifies a transaction, unique across all producers.
type Txn = usize;

/// A message between two nodes. Each may be lost, duplicated or reordered.
#[derive(Clone, Debug)]
enum Message {
    ToCoordinator(From, Request),
    FromCoordinator(From, Response),
    Produce { client: usize, producer: ProducerIdAndEpoch, sequence: i32, partition: i32, txn: Txn },
    Produced { client: usize, txn: Txn, partition: i32, error: ErrorCode },
    Markers(MarkerRequest, i32),
}

/// The origin of a request to the coordinator. The response is sent back to this origin.
#[derive(Clone, Debug)]
enum From {
    Client(usize, Step),
    /// A broker that adds a partition to the transaction before it appends (KIP-890). The field is the Produce request
    /// that waits for the coordinator's response.
    Partition(Box<Message>),
}

/// A client's current step. The client retries the step's request until it gets a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Init,
    Produce(Txn),
    End(Txn),
    /// The client has stopped after a fatal error, such as being fenced.
    Fenced,
}

struct Client {
    id: TransactionalId,
    producer: Option<ProducerIdAndEpoch>,
    step: Step,
    /// The transaction's partitions that have not acknowledged a record yet. The client writes one record to each.
    missing: BTreeSet<i32>,
    /// The next sequence number for each partition.
    sequences: BTreeMap<i32, i32>,
    commit: bool,
}

/// A transaction as its producer sees it.
#[derive(Clone, Debug, Default)]
struct ProducerView {
    partitions: BTreeSet<i32>,
    /// The outcome that the client requested (true to commit); `None` until it sends EndTxn.
    requested: Option<bool>,
    /// True if the client received a successful EndTxn response.
    is_acknowledged: bool,
}

#[derive(Default)]
struct Partition {
    producers: Producers,
    end: i64,
    /// The producer id, transaction and outcome (true if committed) of each record. The marker sets the outcome.
    records: Vec<(ProducerId, Txn, Option<bool>)>,
}

struct World {
    shard: Shard<Transactions>,
    log: Vec<Record>,
    /// The high watermark of the coordinator's log: the number of records that survive a failover.
    committed: usize,
    /// The senders of the requests in flight at the current coordinator.
    requests: BTreeMap<Token, From>,
    coordinator_epoch: i32,
    next_producer_id: i64,
    now: Timestamp,
    partitions: Vec<Partition>,
    clients: Vec<Client>,
    transactions: Vec<ProducerView>,
    network: Vec<Message>,
}

fn batch(producer: ProducerIdAndEpoch, sequence: i32, marker: Option<EndTransactionMarker>) -> BatchInfo {
    BatchInfo {
        at: 0,
        len: 100,
        base_offset: Offset(0),
        leader_epoch: LeaderEpoch(0),
        records: 1,
        last_offset_delta: 0,
        base_timestamp: Timestamp(0),
        max_timestamp: Timestamp(0),
        offset_of_max_timestamp: 0,
        timestamp_type: TimestampType::CreateTime,
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        base_sequence: Sequence(sequence),
        last_sequence: Sequence(sequence),
        is_transactional: true,
        is_control: marker.is_some(),
        compression: Compression::None,
        marker,
    }
}

impl World {
    fn new() -> Self {
        let mut world = Self {
            shard: Shard::new(Transactions::new(Settings::default())),
            log: vec![],
            committed: 0,
            requests: BTreeMap::new(),
            coordinator_epoch: 0,
            next_producer_id: 0,
            now: Timestamp(1000),
            partitions: (0..PARTITIONS).map(|_| Partition::default()).collect(),
            clients: vec![],
            transactions: vec![],
            network: vec![],
        };
        world.event(Event::Loaded);
        IDS.iter().for_each(|id| world.start(id));
        world
    }

    /// Starts a producer. Earlier ones with the same id become zombies.
    fn start(&mut self, id: &str) {
        let (missing, sequences) = (BTreeSet::new(), BTreeMap::new());
        let client = Client { id: id.into(), producer: None, step: Step::Init, missing, sequences, commit: false };
        self.clients.push(client);
    }

    /// Performs the action that the random `choice` selects.
    fn act(&mut self, choice: u16) {
        let (action, which) = (choice % 16, usize::from(choice / 16));
        match action {
            0..=6 if !self.network.is_empty() => {
                let message = self.network.swap_remove(which % self.network.len());
                self.deliver(message);
            }
            7 if !self.network.is_empty() => {
                let message = self.network.swap_remove(which % self.network.len());
                self.lose(message);
            }
            8 if !self.network.is_empty() => self.network.push(self.network[which % self.network.len()].clone()),
            9..=11 => self.resend(which % self.clients.len()),
            12 => self.commit(),
            13 if which % 16 == 0 => self.fail_over(),
            14 if which % 32 == 0 => self.start(IDS[which / 32 % IDS.len()]),
            15 => self.pass(i64::try_from(which).unwrap() % 600),
            _ => {}
        }
    }

    /// Advances the clock, and fires the coordinator's timers that are due.
    fn pass(&mut self, ms: i64) {
        self.now = self.now.plus_ms(ms);
        while self.shard.machine().next_deadline().is_some_and(|at| at <= self.now) {
            self.event(Event::Tick);
        }
    }

    fn event(&mut self, event: Event) {
        let output = self.shard.on_event(self.now, event);
        self.log.extend(output.append.into_iter().flat_map(|append| append.records));
        self.carry_out(output.effects);
    }

    /// Advances the high watermark of the coordinator's log.
    fn commit(&mut self) {
        self.committed = self.log.len();
        let effects = self.shard.on_committed(self.shard.next_offset());
        self.carry_out(effects);
    }

    fn carry_out(&mut self, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Response { to, body } => {
                    let from = self.requests.remove(&to).unwrap();
                    self.network.push(Message::FromCoordinator(from, body));
                }
                Effect::WriteMarkers(markers) => self.network.push(Message::Markers(markers, self.coordinator_epoch)),
                Effect::AllocateProducerIds { .. } => {
                    let first = self.next_producer_id;
                    self.next_producer_id += 3;
                    self.event(Event::ProducerIds(first..first + 3));
                }
            }
        }
    }

    /// Elects another coordinator, which loads the log up to the high watermark. Later records are lost.
    fn fail_over(&mut self) {
        self.log.truncate(self.committed);
        let mut state = State::default();
        for record in &self.log {
            let mut bytes = BytesMut::new();
            let (key, value) = record.encode(&mut bytes).unwrap();
            Transactions::replay(&mut state, &Record::decode(key, value).unwrap().unwrap());
        }
        let end = Offset(self.log.len() as i64);
        self.shard = Shard::resume(Transactions::new(Settings::default()), state, end);
        self.requests.clear();
        self.coordinator_epoch += 1;
        self.event(Event::Loaded);
    }

    /// Sends or retries a client's current request.
    fn resend(&mut self, index: usize) {
        let client = &mut self.clients[index];
        let id = client.id.clone();
        let request = match (client.step, client.producer) {
            (Step::Fenced, _) => return,
            (Step::Init, expected) => Request::InitProducerId(InitProducerId { id, timeout_ms: TIMEOUT_MS, expected }),
            (Step::Produce(txn), Some(producer)) => {
                let Some(partition) = client.missing.first().copied() else { return };
                let sequence = client.sequences.get(&partition).copied().unwrap_or(0);
                return self.network.push(Message::Produce { client: index, producer, sequence, partition, txn });
            }
            (Step::End(txn), Some(producer)) => {
                self.transactions[txn].requested = Some(client.commit);
                Request::EndTxn(EndTxn { id, producer, commit: client.commit, version: TransactionVersion::V2 })
            }
            (_, None) => unreachable!("the client is past the Init step but has no producer id"),
        };
        self.network.push(Message::ToCoordinator(From::Client(index, client.step), request));
    }

    /// Starts the next transaction of a client, on partitions derived from the transaction's number.
    fn begin(&mut self, index: usize, producer: ProducerIdAndEpoch) {
        let txn = self.transactions.len();
        let client = &mut self.clients[index];
        if client.producer != Some(producer) {
            client.sequences.clear();
        }
        let partitions: BTreeSet<i32> = (0..PARTITIONS).filter(|it| (txn + 1) & (1 << it) != 0).collect();
        client.producer = Some(producer);
        client.missing = partitions.clone();
        client.commit = txn % 3 != 2;
        client.step = if partitions.is_empty() { Step::End(txn) } else { Step::Produce(txn) };
        self.transactions.push(ProducerView { partitions, ..ProducerView::default() });
    }

    /// Drops a message. A lost WriteTxnMarkers request times out: if its sender is still the coordinator, the sender
    /// gets a `MarkersWritten` event with no results.
    fn lose(&mut self, message: Message) {
        if let Message::Markers(MarkerRequest { id, producer, .. }, epoch) = message
            && epoch == self.coordinator_epoch
        {
            self.event(Event::MarkersWritten(MarkerResults { id, producer, results: BTreeMap::new() }));
        }
    }

    fn deliver(&mut self, message: Message) {
        match message {
            Message::ToCoordinator(from, request) => {
                let to = Token(self.requests.last_key_value().map_or(0, |(token, _)| token.0 + 1));
                self.requests.insert(to, from);
                self.event(Event::Request { to, request });
            }
            Message::FromCoordinator(From::Client(index, step), response) if self.clients[index].step == step => {
                self.on_response(index, response);
            }
            Message::FromCoordinator(From::Client(..), _) => {}
            Message::FromCoordinator(From::Partition(produce), Response::AddPartitions(error)) => {
                self.produce(*produce, Some(error));
            }
            Message::FromCoordinator(From::Partition(_), other) => panic!("unexpected response: {other:?}"),
            produce @ Message::Produce { .. } => self.produce(produce, None),
            Message::Produced { client, txn, partition, error } => self.on_produced(client, txn, partition, error),
            Message::Markers(markers, epoch) => self.write_markers(markers, epoch),
        }
    }

    fn on_response(&mut self, index: usize, response: Response) {
        match response {
            Response::InitProducerId(Ok(producer)) => self.begin(index, producer),
            Response::EndTxn(Ok(next)) => {
                let Step::End(txn) = self.clients[index].step else { unreachable!("unexpected EndTxn response") };
                self.transactions[txn].is_acknowledged = true;
                self.begin(index, next);
            }
            Response::InitProducerId(Err(error)) | Response::EndTxn(Err(error)) => self.on_error(index, error),
            other => panic!("unexpected response: {other:?}"),
        }
    }

    fn on_error(&mut self, index: usize, error: ErrorCode) {
        if !matches!(error, ErrorCode::ConcurrentTransactions | ErrorCode::CoordinatorLoadInProgress) {
            self.clients[index].step = Step::Fenced;
        }
    }

    /// Handles a Produce request, first asking the coordinator to add the partition to the transaction if necessary.
    /// `added` is the coordinator's response, once it has arrived.
    fn produce(&mut self, message: Message, added: Option<ErrorCode>) {
        let Message::Produce { client, producer, sequence, partition, txn } = message else {
            unreachable!("the message is not a Produce request")
        };
        let info = batch(producer, sequence, None);
        let replica = &mut self.partitions[partition as usize];
        let error = match (replica.producers.check(&info, AppendOrigin::Client, TransactionCheck::EpochOnly), added) {
            (Ok(BatchCheck::Duplicate(_)), _) => ErrorCode::None,
            (Err(error), _) => error.code(),
            (Ok(BatchCheck::New), None) if !replica.producers.has_ongoing_transaction(producer.id, producer.epoch) => {
                let partitions = [TopicPartition::new("t", partition)].into();
                let id = self.clients[client].id.clone();
                let request = Partitions { id, producer, partitions, version: TransactionVersion::V2 };
                let from = From::Partition(Box::new(message));
                return self.network.push(Message::ToCoordinator(from, crate::AddPartitions(request).into()));
            }
            (Ok(BatchCheck::New), Some(error)) if error != ErrorCode::None => error,
            (Ok(BatchCheck::New), _) => {
                replica.producers.append(&info, Offset(replica.end));
                replica.end += 1;
                replica.records.push((producer.id, txn, None));
                ErrorCode::None
            }
        };
        self.network.push(Message::Produced { client, txn, partition, error });
    }

    fn on_produced(&mut self, index: usize, txn: Txn, partition: i32, error: ErrorCode) {
        let client = &mut self.clients[index];
        if client.step != Step::Produce(txn) {
            return;
        }
        match error {
            ErrorCode::None if client.missing.remove(&partition) => {
                *client.sequences.entry(partition).or_default() += 1;
                if client.missing.is_empty() {
                    client.step = Step::End(txn);
                }
            }
            ErrorCode::None => {}
            error => self.on_error(index, error),
        }
    }

    /// Writes markers to the partitions, as their leaders do for WriteTxnMarkers.
    fn write_markers(&mut self, markers: MarkerRequest, coordinator_epoch: i32) {
        let MarkerRequest { id, producer, commit, partitions, .. } = markers;
        let mut results = BTreeMap::new();
        for topic_partition in partitions {
            let PartitionIndex(index) = topic_partition.partition;
            let replica = &mut self.partitions[index as usize];
            let marker = EndTransactionMarker { commit, coordinator_epoch, timestamp: self.now };
            let info = BatchInfo { base_sequence: Sequence::NONE, ..batch(producer, -1, Some(marker)) };
            let check = replica.producers.check(&info, AppendOrigin::Coordinator, TransactionCheck::BumpedEpoch);
            let error = match check {
                Ok(_) => {
                    replica.producers.append(&info, Offset(replica.end));
                    replica.end += 1;
                    let open = replica.records.iter_mut().filter(|it| it.0 == producer.id && it.2.is_none());
                    open.for_each(|it| it.2 = Some(commit));
                    ErrorCode::None
                }
                Err(error) => error.code(),
            };
            results.insert(topic_partition, error);
        }
        if coordinator_epoch == self.coordinator_epoch {
            self.event(Event::MarkersWritten(MarkerResults { id, producer, results }));
        }
    }

    /// Delivers all messages, and lets open transactions time out.
    fn settle(&mut self) {
        for _ in 0..400 {
            self.commit();
            for message in std::mem::take(&mut self.network) {
                self.deliver(message);
            }
            self.pass(500);
        }
    }

    fn check(&self) {
        for (id, transaction) in self.shard.latest().iter() {
            assert!(!transaction.state.is_open(), "the transaction of {id} should have ended: {:?}", transaction.state);
        }
        for (txn, view) in self.transactions.iter().enumerate() {
            let outcomes: Vec<_> = self
                .partitions
                .iter()
                .flat_map(|it| &it.records)
                .filter(|it| it.1 == txn)
                .map(|it| it.2.expect("every transaction should have a marker"))
                .collect();
            assert!(outcomes.windows(2).all(|pair| pair[0] == pair[1]), "transaction {txn} is torn: {outcomes:?}");
            if let Some(true) = outcomes.first() {
                assert_eq!(view.requested, Some(true), "transaction {txn} should commit only on request");
                assert_eq!(outcomes.len(), view.partitions.len(), "transaction {txn} should have each record once");
            }
            if view.is_acknowledged {
                assert!(outcomes.iter().all(|it| Some(*it) == view.requested), "txn {txn}: wrong outcome: {view:?}");
                assert_eq!(outcomes.len(), view.partitions.len(), "transaction {txn} should have each record once");
            }
        }
    }
}

proptest! {
    #![proptest_config(seed::cases(256))]

    #[test]
    fn no_transaction_is_torn(choices in proptest::collection::vec(any::<u16>(), 1..1500)) {
        let mut world = World::new();
        choices.into_iter().for_each(|choice| world.act(choice));
        world.settle();
        world.check();
    }
}
