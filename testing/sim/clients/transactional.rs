//! A transactional producer that commits, aborts, crashes and is fenced. It pretends to consume, and commits its
//! position in each transaction.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use client::protocol::{string, topic_name};
use history::{Outcome, Transaction, Written};
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, EndTxnRequest, GroupId, InitProducerIdRequest, TransactionalId,
    TxnOffsetCommitRequest,
};
use model::ErrorCode;

use super::group::committed_offset;
use super::producer::{MAX_IN_FLIGHT, Producer};
use super::session::{To, first_error, is};
use super::{Client, Phase};
use crate::dice::Draw;
use crate::plan::TOPIC;
use crate::rare::Rare;

/// The errors after which an application aborts its transaction or replaces its producer, and goes on.
const RECOVERABLE: [ErrorCode; 3] =
    [ErrorCode::InvalidProducerEpoch, ErrorCode::ProducerFenced, ErrorCode::TransactionAbortable];

/// A producer between two calls of InitProducerId.
struct Instance {
    index: usize,
    /// The transactional id, and the id of the group.
    id: String,
    is_version_2: bool,
    /// True if it neither crashes nor fences itself, and is patient. It then keeps its epoch for many transactions.
    is_steady: bool,
    producer: Producer,
    /// The position in the input, if the producer consumes.
    position: Option<i64>,
    /// True if a request of an earlier transaction in this epoch has had no response.
    has_lost_request: bool,
}

/// The instance has ended, and a new one must begin.
struct Ended;

pub fn id_of(index: usize) -> String {
    format!("transactional-{index}")
}

pub async fn run(mut client: Client, index: usize, version: u8) {
    let (consumes, is_steady) = (client.dice.one_in(2), client.dice.one_in(2));
    let (timeout_ms, longest_pause_ms) =
        if is_steady { (15_000, 100) } else { (client.dice.pick(&[3_000, 15_000]), 3_000) };
    let is_siege = client.all.shape.outcast.is_some();
    // In a siege, no transaction may fail for a slow disk alone, and no request may wait for long.
    let timeout_ms = if is_siege { 15_000 } else { timeout_ms };
    if is_steady && !is_siege {
        client.session.timeout_ms = 30_000;
    }
    let (id, is_version_2, mut number) = (id_of(index), version == 2, 0);
    while client.phase() < Phase::Ending {
        let Ok(producer) = init(&mut client, &id, is_version_2, timeout_ms).await else { continue };
        let position = if consumes { Some(committed_offset(&mut client, &id, 0).await.max(0)) } else { None };
        let mut instance =
            Instance { index, id: id.clone(), is_version_2, is_steady, producer, position, has_lost_request: false };
        let lost = client.session.lost;
        loop {
            number += 1;
            let result = instance.transaction(&mut client, number).await;
            if instance.is_exposed(&client) {
                client.all.outcomes.lock().exposed.insert((index, number));
            }
            if result.is_err() {
                break;
            }
            instance.has_lost_request = client.session.lost != lost;
            client.got_on();
            client.pause(longest_pause_ms).await;
        }
    }
}

/// Adds the committed offset of each producer that consumes to the history.
pub async fn read_offsets(client: &mut Client) {
    let consuming = |it: &Transaction| it.consumed.map(|_| it.producer);
    let producers: BTreeSet<usize> =
        client.all.outcomes.lock().history.transactions.iter().filter_map(consuming).collect();
    for index in producers {
        let offset = committed_offset(client, &id_of(index), 0).await.max(0);
        client.all.outcomes.lock().history.committed_offsets.insert(index, offset);
    }
}

async fn init(client: &mut Client, id: &str, is_version_2: bool, timeout_ms: i32) -> Result<Producer, Ended> {
    let request = InitProducerIdRequest::default()
        .with_transactional_id(Some(TransactionalId(string(id))))
        .with_transaction_timeout_ms(timeout_ms);
    let (version, produce) = if is_version_2 { (5, 12) } else { (4, 11) };
    let reply = client.call(&To::Transaction(id.to_owned()), version, &request, |it| it.error_code).await;
    accepted(client, "InitProducerId", reply.code, false)?;
    let (producer_id, epoch) = (reply.response.producer_id.0, reply.response.producer_epoch);
    client.tell(format_args!("{id} is producer {producer_id} in epoch {epoch}"));
    Ok(Producer::new(Some(id), producer_id, epoch, produce))
}

/// Treats an error as Java's `TransactionManager` does. INVALID_TXN_STATE is fatal unless it answers Produce. It is
/// excused only if the transaction [is exposed](Instance::is_exposed).
fn accepted(client: &Client, api: &str, code: i16, is_exposed: bool) -> Result<(), Ended> {
    let may_be_invalid = api == "Produce" || is_exposed;
    match code {
        0 => return Ok(()),
        code if is(code, &RECOVERABLE) => client.all.journal.count(Rare::Fenced),
        code if is(code, &[ErrorCode::InvalidTxnState]) && may_be_invalid => client.all.journal.count(Rare::Fenced),
        code => client.unexpected(api, code),
    }
    client.tell(format_args!("{api} returns {}", client::error::name(code)));
    Err(Ended)
}

impl Instance {
    /// Returns true if a request or a marker that has timed out may count for the present transaction (KIP-890).
    fn is_exposed(&self, client: &Client) -> bool {
        let (journal, shape) = (&client.all.journal, &client.all.shape);
        let has_lost_marker = journal.has_seen(Rare::MarkerUnanswered)
            || (shape.has_short_requests && journal.has_seen(Rare::MarkerInFlight));
        !self.is_version_2 && (self.has_lost_request || has_lost_marker)
    }

    async fn transaction(&mut self, client: &mut Client, number: u64) -> Result<(), Ended> {
        let place = self.write(client, number).await?;
        client.was_served();
        if client.phase() == Phase::Ending {
            // The last transaction has to time out.
            return Err(Ended);
        }
        if !client.dice.one_in(4) {
            client.pause(2_000).await;
        }
        let (ending, version) = (client.dice.below(20), if self.is_version_2 { 5 } else { 3 });
        let (commits, crashes, is_zombie) =
            (ending >= 5, ending == 5 && !self.is_steady, ending == 6 && !self.is_steady);
        let request = EndTxnRequest::default()
            .with_transactional_id(self.transactional_id())
            .with_producer_id(self.producer.id.into())
            .with_producer_epoch(self.producer.epoch)
            .with_committed(commits);
        let set_outcome = |client: &Client, outcome| {
            client.tell(format_args!("transaction {number} is {outcome:?}"));
            client.all.outcomes.lock().history.transactions[place].outcome = outcome;
        };
        let to = To::Transaction(self.id.clone());
        if crashes {
            let node = client.route(&to).await.node;
            client.send(node, version, &request).await;
            client.session.disconnect(node);
            set_outcome(client, Outcome::Unknown);
            return Err(Ended);
        }
        if is_zombie {
            init(client, &self.id, self.is_version_2, 3_000).await?;
        }
        let marked = self.partition_with_marker(client, place);
        let reply = client.call(&to, version, &request, |it| it.error_code).await;
        if let Some(partition) = marked.filter(|_| commits && reply.code == 0 && !self.is_exposed(client)) {
            let evidence = format!("transaction {number} of {} in {TOPIC}-{partition}", self.id);
            client.violate("a marker ends a transaction before its producer does", evidence);
        }
        if is_zombie {
            if reply.code == 0 {
                client.violate("a fenced producer commits", format!("transaction {number} of {}", self.id));
            }
            accepted(client, "EndTxn", reply.code, false)?;
            return Err(Ended);
        }
        if commits && reply.code != 0 && reply.is_retry {
            client.all.journal.count(Rare::UnknownOutcome);
            set_outcome(client, Outcome::Unknown);
        }
        accepted(client, "EndTxn", reply.code, self.is_exposed(client))?;
        set_outcome(client, if commits { Outcome::Committed } else { Outcome::Aborted });
        if commits {
            self.position = self.position.map(|position| position + 1);
        }
        if self.is_version_2 {
            self.producer.renew(reply.response.producer_id.0, reply.response.producer_epoch);
        }
        Ok(())
    }

    /// Returns a partition in which the transaction at `place` in the history is no longer open.
    fn partition_with_marker(&self, client: &Client, place: usize) -> Option<i32> {
        let is_open = |partition| client.with_committed(partition, |it| it.records.is_open(self.producer.id));
        let outcomes = client.all.outcomes.lock();
        outcomes.history.transactions[place].records.keys().copied().find(|partition| !is_open(*partition))
    }

    /// Writes the records and the position of a new transaction, and returns its place in the history.
    async fn write(&mut self, client: &mut Client, number: u64) -> Result<usize, Ended> {
        let records: BTreeMap<i32, u64> =
            (0..2).map(|_| (client.any_partition(), client.dice.within(1..=MAX_IN_FLIGHT))).collect();
        let consumed = self.position.map(|position| (position, position + 1));
        let outcome = Outcome::Aborted;
        let transaction = Transaction { producer: self.index, number, records: records.clone(), consumed, outcome };
        client.tell(format_args!("begins {transaction:?}"));
        client.all.outcomes.lock().history.transactions.push(transaction);
        let place = client.all.outcomes.lock().history.transactions.len() - 1;
        if !self.is_version_2 {
            self.add_partitions(client, records.keys().copied().collect()).await?;
        }
        for (partition, count) in records {
            let written = (0..count).map(|record| Written { producer: self.index, transaction: number, record });
            let batches: VecDeque<_> =
                written.map(|it| self.producer.batch(&mut client.dice, partition, &[it])).collect();
            let delivered = self.producer.deliver(client, partition, batches).await;
            accepted(client, "Produce", delivered.err().unwrap_or(0), self.is_exposed(client))?;
        }
        if let Some((_, position)) = consumed {
            self.commit_offset(client, position).await?;
        }
        Ok(place)
    }

    async fn add_partitions(&self, client: &mut Client, partitions: Vec<i32>) -> Result<(), Ended> {
        let topic = AddPartitionsToTxnTopic::default().with_name(topic_name(TOPIC)).with_partitions(partitions);
        let request = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(self.transactional_id())
            .with_v3_and_below_producer_id(self.producer.id.into())
            .with_v3_and_below_producer_epoch(self.producer.epoch)
            .with_v3_and_below_topics(vec![topic]);
        let to = To::Transaction(self.id.clone());
        let reply = client.call(&to, 3, &request, |response| {
            let results = response.results_by_topic_v3_and_below.iter().flat_map(|it| &it.results_by_partition);
            first_error(results.map(|it| it.partition_error_code))
        });
        let code = reply.await.code;
        accepted(client, "AddPartitionsToTxn", code, self.is_exposed(client))
    }

    async fn commit_offset(&self, client: &mut Client, offset: i64) -> Result<(), Ended> {
        if !self.is_version_2 {
            let request = AddOffsetsToTxnRequest::default()
                .with_transactional_id(self.transactional_id())
                .with_producer_id(self.producer.id.into())
                .with_producer_epoch(self.producer.epoch)
                .with_group_id(GroupId(string(&self.id)));
            let code = client.call(&To::Transaction(self.id.clone()), 3, &request, |it| it.error_code).await.code;
            accepted(client, "AddOffsetsToTxn", code, self.is_exposed(client))?;
        }
        let partition = TxnOffsetCommitRequestPartition::default().with_committed_offset(offset);
        let topic = TxnOffsetCommitRequestTopic::default().with_name(topic_name(TOPIC));
        let request = TxnOffsetCommitRequest::default()
            .with_transactional_id(self.transactional_id())
            .with_group_id(GroupId(string(&self.id)))
            .with_producer_id(self.producer.id.into())
            .with_producer_epoch(self.producer.epoch)
            .with_generation_id_or_member_epoch(-1)
            .with_topics(vec![topic.with_partitions(vec![partition])]);
        let (to, version) = (To::Group(self.id.clone()), if self.is_version_2 { 5 } else { 3 });
        let reply = client.call(&to, version, &request, |response| {
            first_error(response.topics.iter().flat_map(|it| &it.partitions).map(|it| it.error_code))
        });
        let code = reply.await.code;
        accepted(client, "TxnOffsetCommit", code, self.is_exposed(client))
    }

    fn transactional_id(&self) -> TransactionalId {
        TransactionalId(string(&self.id))
    }
}
