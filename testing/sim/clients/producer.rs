//! An idempotent producer with up to five batches in flight.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use client::protocol::{string, topic_name};
use history::{Outcome, Transaction, Written};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{InitProducerIdRequest, ProduceRequest, TransactionalId};
use kafka_protocol::protocol::Request;
use model::batch::{Batch, BatchBuilder, BatchSettings, Header};
use model::{ErrorCode, ProducerEpoch, ProducerId, Sequence};
use seed::Dice;

use super::leader_acks::Ack;
use super::session::{To, is, is_retriable};
use super::{Client, Phase};
use crate::dice::Draw;
use crate::plan::TOPIC;
use crate::rare::Rare;

/// `max.in.flight.requests.per.connection`.
pub const MAX_IN_FLIGHT: u64 = 5;

/// The number of different keys. Most records are soon superseded, and some last.
const KEYS: u64 = 20;

/// A producer id in one epoch.
pub struct Producer {
    pub transactional_id: Option<TransactionalId>,
    pub id: i64,
    pub epoch: i16,
    /// The version of Produce.
    version: i16,
    /// The next sequence number of each partition.
    sequences: BTreeMap<i32, i32>,
}

/// A batch that is not acknowledged yet.
#[derive(Clone)]
pub struct Unsent {
    bytes: Bytes,
    crc: u32,
    sequence: i32,
    attempts: u32,
}

/// Writes until the run ends. In the history, each batch is a transaction of its own.
pub async fn run(mut client: Client, index: usize) {
    let (mut producer, mut number) = (Producer::init(&mut client).await, 0);
    while client.phase() < Phase::Ending {
        // A restart lets a producer's first batches meet the faults.
        if client.dice.one_in(12) {
            producer = Producer::init(&mut client).await;
        }
        let (partition, mut batches) = (client.any_partition(), VecDeque::new());
        for _ in 0..client.dice.within(1..=MAX_IN_FLIGHT) {
            let count = client.dice.within(1..=3);
            let records: Vec<_> =
                (0..count).map(|record| Written { producer: index, transaction: number, record }).collect();
            batches.push_back(producer.batch(&mut client.dice, partition, &records));
            // The history is checked only after every batch has been acknowledged.
            let (records, outcome) = (BTreeMap::from([(partition, count)]), Outcome::Committed);
            let transaction = Transaction { producer: index, number, records, consumed: None, outcome };
            client.all.outcomes.lock().history.transactions.push(transaction);
            number += 1;
        }
        if let Err(code) = producer.deliver(&mut client, partition, batches).await {
            return client.unexpected("Produce", code);
        }
        client.got_on();
        client.pause(3_000).await;
    }
}

impl Producer {
    pub fn new(transactional_id: Option<&str>, id: i64, epoch: i16, version: i16) -> Self {
        let transactional_id = transactional_id.map(|id| TransactionalId(string(id)));
        Self { transactional_id, id, epoch, version, sequences: BTreeMap::new() }
    }

    /// Returns an idempotent producer with a new id.
    pub async fn init(client: &mut Client) -> Self {
        let request = InitProducerIdRequest::default().with_transactional_id(None);
        let reply = client.call(&To::AnyBroker, 4, &request, |it| it.error_code).await;
        if reply.code != 0 {
            client.unexpected("InitProducerId", reply.code);
        }
        Self::new(None, reply.response.producer_id.0, reply.response.producer_epoch, 12)
    }

    /// Returns a producer that is not idempotent, and has acks=1.
    pub fn without_id() -> Self {
        Self::new(None, -1, -1, 12)
    }

    fn has_id(&self) -> bool {
        self.id >= 0
    }

    /// Takes the producer id and epoch of the next transaction (KIP-890).
    pub fn renew(&mut self, id: i64, epoch: i16) {
        (self.id, self.epoch) = (id, epoch);
        self.sequences.clear();
    }

    pub fn batch(&mut self, dice: &mut Dice, partition: i32, records: &[Written]) -> Unsent {
        let has_id = self.has_id();
        let next = self.sequences.entry(partition).or_default();
        let sequence = if has_id { *next } else { -1 };
        let mut builder = BatchBuilder::new(BatchSettings {
            producer_id: ProducerId(self.id),
            producer_epoch: ProducerEpoch(self.epoch),
            base_sequence: Sequence(sequence),
            is_transactional: self.transactional_id.is_some(),
            ..BatchSettings::default()
        });
        for record in records {
            let (key, label) = (format!("key{}", dice.below(KEYS)), record.value());
            let length = if dice.one_in(200) { 20_000 } else { 4 };
            let value = (!dice.one_in(6)).then(|| vec![dice.next_u64() as u8; length]);
            let headers = [Header { key: b"label", value: Some(label.as_bytes()) }];
            builder.append(Some(key.as_bytes()), value.as_deref(), &headers, host::clock::now());
        }
        *next += builder.count();
        let bytes = builder.build().expect("the batch has records");
        let crc = Batch::first(&bytes).expect("the batch is whole").crc();
        Unsent { bytes, crc, sequence, attempts: 0 }
    }

    /// Sends batches to one partition, all at once, until each is acknowledged. Fails with an error that is final.
    pub async fn deliver(&self, client: &mut Client, partition: i32, mut batches: VecDeque<Unsent>) -> Result<(), i16> {
        let to = To::Leader(partition);
        while !batches.is_empty() {
            let node = client.route(&to).await.node;
            if batches.get(1).is_some_and(|second| second.attempts > 0) {
                client.all.journal.count(Rare::RetryOfPipeline);
            }
            match self.exchange(client, node, partition, &mut batches).await {
                Some(0) => client.succeeded(),
                // A deposed leader may lack the batches before this one. The newest one must take it in the end.
                Some(code) if is(code, &[ErrorCode::OutOfOrderSequenceNumber]) => {
                    client.back_off(&to, ProduceRequest::KEY, node, Some(code)).await;
                }
                Some(code) if !is_retriable(code) => return Err(code),
                failure => client.back_off(&to, ProduceRequest::KEY, node, failure).await,
            }
        }
        Ok(())
    }

    /// Sends the batches, and removes them up to the first that fails. Returns its error code.
    async fn exchange(
        &self,
        client: &mut Client,
        node: i32,
        partition: i32,
        batches: &mut VecDeque<Unsent>,
    ) -> Option<i16> {
        let committed_end = client.all.commits.lock().named(TOPIC, partition).map_or(0, |it| it.end());
        for batch in batches.iter_mut() {
            let data = PartitionProduceData::default().with_index(partition).with_records(Some(batch.bytes.clone()));
            let topic = TopicProduceData::default().with_name(topic_name(TOPIC)).with_partition_data(vec![data]);
            let request = ProduceRequest::default()
                .with_transactional_id(self.transactional_id.clone())
                .with_acks(if self.has_id() { -1 } else { 1 })
                .with_timeout_ms(client.session.timeout_ms as i32 / 2)
                .with_topic_data(vec![topic]);
            client.send(node, self.version, &request).await?;
            batch.attempts += 1;
        }
        let mut failure = 0;
        for _ in 0..batches.len() {
            let mut response = client.receive::<ProduceRequest>(node, self.version).await?;
            let result = response.responses.pop().and_then(|mut topic| topic.partition_responses.pop());
            let result = result.expect("a response has the partition of its request");
            if failure == 0 {
                failure = result.error_code;
            }
            let Some(batch) = batches.pop_front_if(|_| failure == 0) else { continue };
            let offset = result.base_offset;
            client.tell(format_args!("node {node} acknowledges offset {offset} of {TOPIC}-{partition}"));
            if !self.has_id() {
                let at_ms = client.all.journal.now_ms();
                client.all.leader_acks.lock().push(Ack { at_ms, node, partition, offset, crc: batch.crc });
                continue;
            }
            check_committed(client, node, partition, offset, &batch);
            if offset < committed_end {
                client.all.journal.count(Rare::RetryOfCommitted);
            }
        }
        Some(failure)
    }
}

fn check_committed(client: &Client, node: i32, partition: i32, offset: i64, batch: &Unsent) {
    let what =
        format!("node {node} acknowledges sequence {} at offset {offset} of {TOPIC}-{partition}", batch.sequence);
    match client.all.commits.lock().named(TOPIC, partition).and_then(|it| it.crc_at(offset)) {
        Some(crc) if crc == batch.crc => {}
        Some(_) => client.violate("a batch is acknowledged at the offset of another", what),
        None => client.violate("a batch is acknowledged before its commit", what),
    }
}
