//! Requests of a transactional producer, and a minimal producer that sends them to a single-node cluster.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, EndTxnRequest,
    InitProducerIdRequest, ProduceRequest, ProduceResponse, TransactionalId, TxnOffsetCommitRequest,
    TxnOffsetCommitResponse,
};
use kafka_protocol::protocol::StrBytes;

use super::record::{BatchOptions, NewRecord, encode_batch};
use super::{Connection, Producer, admin};
use crate::wait::{self, ready_if};

/// How long a request is retried.
const TIMEOUT: std::time::Duration = std::time::Duration::from_secs(60);
/// Transaction timeout, long enough that no transaction expires during a check.
const TIMEOUT_MS: i32 = 900_000;
/// Errors to retry: COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE, NOT_COORDINATOR, CONCURRENT_TRANSACTIONS.
const RETRIED: [i16; 4] = [14, 15, 16, 51];

/// The API versions that a transactional producer uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Versions {
    pub init: i16,
    pub produce: i16,
    pub commit_offsets: i16,
    pub end: i16,
    /// True if the producer adds partitions and groups to the transaction before it writes. Otherwise the broker adds
    /// them implicitly.
    pub adds: bool,
}

impl Versions {
    /// Transaction version 1 (before KIP-890): the producer epoch stays the same across transactions.
    pub const ONE: Self = Self { init: 4, produce: 11, commit_offsets: 3, end: 3, adds: true };
    /// Transaction version 2 (KIP-890): each transaction has an epoch of its own. Uses Produce v12, because v13 needs
    /// topic ids.
    pub const TWO: Self = Self { init: 5, produce: 12, commit_offsets: 5, end: 5, adds: false };
}

/// A transactional id with its current producer id and epoch. The methods build the producer's requests.
#[derive(Clone, Debug)]
pub struct Transactional {
    pub id: TransactionalId,
    pub producer_id: i64,
    pub epoch: i16,
    /// Next sequence number of each partition.
    pub sequences: BTreeMap<i32, i32>,
}

impl Transactional {
    pub fn init(id: &str, timeout_ms: i32) -> InitProducerIdRequest {
        InitProducerIdRequest::default()
            .with_transactional_id(Some(TransactionalId(StrBytes::from_string(id.to_owned()))))
            .with_transaction_timeout_ms(timeout_ms)
    }

    pub fn new(id: &str, producer_id: i64, epoch: i16) -> Self {
        let id = TransactionalId(StrBytes::from_string(id.to_owned()));
        Self { id, producer_id, epoch, sequences: BTreeMap::new() }
    }

    /// Adopts the producer id and epoch from an EndTxn response (KIP-890).
    pub fn renew(&mut self, producer_id: i64, epoch: i16) {
        if producer_id >= 0 && (producer_id, epoch) != (self.producer_id, self.epoch) {
            (self.producer_id, self.epoch) = (producer_id, epoch);
            self.sequences.clear();
        }
    }

    pub fn add(&self, topic: &str, partitions: Vec<i32>) -> AddPartitionsToTxnRequest {
        let topic = AddPartitionsToTxnTopic::default().with_name(admin::name(topic)).with_partitions(partitions);
        AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(self.id.clone())
            .with_v3_and_below_producer_id(self.producer_id.into())
            .with_v3_and_below_producer_epoch(self.epoch)
            .with_v3_and_below_topics(vec![topic])
    }

    /// Builds a Produce request with one batch. Does not advance the sequence number: the caller must do that.
    ///
    /// # Errors
    /// The batch cannot be encoded.
    pub fn produce(
        &self,
        topic: &str,
        partition: i32,
        records: &[NewRecord],
        options: BatchOptions,
    ) -> Result<ProduceRequest> {
        let batch = self.batch(partition, records, options)?;
        let part = PartitionProduceData::default().with_index(partition).with_records(Some(batch.into()));
        let data = TopicProduceData::default().with_name(admin::name(topic)).with_partition_data(vec![part]);
        Ok(ProduceRequest::default()
            .with_transactional_id(Some(self.id.clone()))
            .with_acks(-1)
            .with_timeout_ms(30_000)
            .with_topic_data(vec![data]))
    }

    fn batch(&self, partition: i32, records: &[NewRecord], options: BatchOptions) -> Result<Vec<u8>> {
        let sequence = self.sequences.get(&partition).copied().unwrap_or_default();
        let producer = Producer { id: self.producer_id, epoch: self.epoch, sequence };
        encode_batch(records, BatchOptions { producer: Some(producer), is_transactional: true, ..options })
    }

    pub fn add_offsets(&self, group: &str) -> AddOffsetsToTxnRequest {
        AddOffsetsToTxnRequest::default()
            .with_transactional_id(self.id.clone())
            .with_producer_id(self.producer_id.into())
            .with_producer_epoch(self.epoch)
            .with_group_id(admin::group(group))
    }

    /// Builds a request that commits a group's offset for partition 0. The group must have no members.
    pub fn commit_offset(&self, group: &str, topic: &str, offset: i64) -> TxnOffsetCommitRequest {
        let partition = TxnOffsetCommitRequestPartition::default()
            .with_committed_offset(offset)
            .with_committed_metadata(Some(StrBytes::default()));
        let topic = TxnOffsetCommitRequestTopic::default().with_name(admin::name(topic));
        TxnOffsetCommitRequest::default()
            .with_transactional_id(self.id.clone())
            .with_group_id(admin::group(group))
            .with_producer_id(self.producer_id.into())
            .with_producer_epoch(self.epoch)
            .with_generation_id_or_member_epoch(-1)
            .with_topics(vec![topic.with_partitions(vec![partition])])
    }

    pub fn end(&self, commit: bool) -> EndTxnRequest {
        EndTxnRequest::default()
            .with_transactional_id(self.id.clone())
            .with_producer_id(self.producer_id.into())
            .with_producer_epoch(self.epoch)
            .with_committed(commit)
    }
}

/// Returns the first error code in an AddPartitionsToTxn v3 response, or 0 if there is no error.
pub fn added(response: &AddPartitionsToTxnResponse) -> i16 {
    let results = response.results_by_topic_v3_and_below.iter().flat_map(|topic| &topic.results_by_partition);
    results.map(|it| it.partition_error_code).find(|code| *code != 0).unwrap_or_default()
}

/// Returns the error code and base offset of the only partition.
pub fn produced(response: &ProduceResponse) -> (i16, i64) {
    let parts = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    parts.map(|part| (part.error_code, part.base_offset)).next().unwrap_or((-1, -1))
}

/// Returns the error code of the only partition.
pub fn offset_committed(response: &TxnOffsetCommitResponse) -> i16 {
    let parts = response.topics.iter().flat_map(|topic| &topic.partitions);
    parts.map(|part| part.error_code).next().unwrap_or(-1)
}

/// A transactional producer on a cluster of one node.
pub struct TransactionalProducer {
    state: Transactional,
}

impl TransactionalProducer {
    /// Finds the coordinator and initializes the producer id.
    ///
    /// # Errors
    /// The broker rejects a request.
    pub fn new(connection: &mut Connection, id: &str) -> Result<Self> {
        admin::wait_for_transaction_coordinator(connection, id)?;
        let mut producer = (-1, -1);
        retry("InitProducerId", || {
            let response = connection.call(4, &Transactional::init(id, TIMEOUT_MS))?;
            producer = (response.producer_id.0, response.producer_epoch);
            Ok(response.error_code)
        })?;
        Ok(Self { state: Transactional::new(id, producer.0, producer.1) })
    }

    /// Returns the batch that the next write of these records sends.
    ///
    /// # Errors
    /// The batch cannot be encoded.
    pub fn batch(&self, records: &[NewRecord], options: BatchOptions) -> Result<Vec<u8>> {
        self.state.batch(0, records, options)
    }

    /// Writes records to partition 0 of a topic, in the current transaction or a new one. Returns the base offset.
    ///
    /// # Errors
    /// The broker rejects a request.
    pub fn write(
        &mut self,
        connection: &mut Connection,
        topic: &str,
        records: &[NewRecord],
        options: BatchOptions,
    ) -> Result<i64> {
        let request = self.state.add(topic, vec![0]);
        retry("AddPartitionsToTxn", || Ok(added(&connection.call(3, &request)?)))?;
        self.write_hanging(connection, topic, records, options)
    }

    /// Does the same as [`TransactionalProducer::write`], but does not add the partition to the transaction. If the
    /// broker has partition verification disabled, this creates a hanging transaction.
    ///
    /// # Errors
    /// The broker rejects the request.
    pub fn write_hanging(
        &mut self,
        connection: &mut Connection,
        topic: &str,
        records: &[NewRecord],
        options: BatchOptions,
    ) -> Result<i64> {
        let request = self.state.produce(topic, 0, records, options)?;
        let mut offset = -1;
        retry("Produce", || {
            let (code, base) = produced(&connection.call(9, &request)?);
            offset = base;
            Ok(code)
        })?;
        *self.state.sequences.entry(0).or_default() += i32::try_from(records.len())?;
        Ok(offset)
    }

    /// Commits a group's offset for partition 0 as part of the transaction. The group must have no members.
    ///
    /// # Errors
    /// The broker rejects a request.
    pub fn commit_offset(&mut self, connection: &mut Connection, group: &str, topic: &str, offset: i64) -> Result<()> {
        self.commit_offsets(connection, group, (topic, 1), offset)
    }

    /// Does the same as [`TransactionalProducer::commit_offset`] for the first `partitions` of a topic, in one request.
    ///
    /// # Errors
    /// The broker rejects a request.
    pub fn commit_offsets(
        &mut self,
        connection: &mut Connection,
        group: &str,
        (topic, partitions): (&str, i32),
        offset: i64,
    ) -> Result<()> {
        admin::wait_for_coordinator(connection, group)?;
        let request = self.state.add_offsets(group);
        retry("AddOffsetsToTxn", || Ok(connection.call(3, &request)?.error_code))?;
        let mut request = self.state.commit_offset(group, topic, offset);
        for topic in &mut request.topics {
            let first = topic.partitions.remove(0);
            topic.partitions.extend((0..partitions).map(|index| first.clone().with_partition_index(index)));
        }
        retry("TxnOffsetCommit", || Ok(offset_committed(&connection.call(3, &request)?)))
    }

    /// Commits or aborts the transaction and waits until its markers are written.
    ///
    /// # Errors
    /// The broker rejects a request.
    pub fn end(&mut self, connection: &mut Connection, commit: bool) -> Result<()> {
        let request = self.state.end(commit);
        retry("EndTxn", || Ok(connection.call(3, &request)?.error_code))?;
        // Wait for the markers by repeating EndTxn: the repeated request succeeds only after they are written.
        retry("EndTxn", || Ok(connection.call(3, &request)?.error_code))
    }
}

/// Calls `send` until the error code that it returns is 0.
///
/// # Errors
/// The code is one that producers do not retry, or the time limit is over.
pub fn retry(api: &str, mut send: impl FnMut() -> Result<i16>) -> Result<()> {
    wait::until(TIMEOUT, || {
        let code = send()?;
        ensure!(code == 0 || RETRIED.contains(&code), "{api} returned error {code}");
        ready_if!(code == 0, "{api} returned error {code}")
    })
}
