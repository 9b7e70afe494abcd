//! Records of `__transaction_state` and their encoding (`TransactionLog`).

mod messages;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use model::{PartitionIndex, ProducerEpoch, ProducerId, ProducerIdAndEpoch, TopicName, TopicPartition};
use sorting::Collect as _;
use wire::schema::{DecodeError, EncodeError, Layout, Message};

use crate::TransactionalId;
use crate::transaction::{Transaction, TransactionState, TransactionVersion};
use messages::{PartitionsSchema, TransactionLogKey, TransactionLogValue};

/// A record that cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The key or the value is malformed.
    #[error("a record of __transaction_state cannot be read: {0}")]
    Malformed(#[from] DecodeError),
    /// The state's numeric id matches no [`TransactionState`].
    #[error("the transactional id {id} has the unknown state {state}")]
    UnknownState {
        /// The transactional id.
        id: String,
        /// The state's numeric id.
        state: i8,
    },
}

/// One record: the state of a transactional id, or `None` for a tombstone.
#[derive(Clone, Debug, PartialEq)]
pub struct Record {
    /// The transactional id.
    pub id: TransactionalId,
    /// Its state.
    pub transaction: Option<Arc<Transaction>>,
    /// True if the value may have tagged fields: the cluster has `transaction.version` 1 or later.
    pub is_flexible: bool,
}

impl Record {
    /// The schemas of key and value.
    pub const LAYOUTS: &[Layout] = &[<TransactionLogKey as Message>::LAYOUT, <TransactionLogValue as Message>::LAYOUT];

    /// Encodes the record into `out`, which is cleared first, and returns the key and the value.
    ///
    /// # Errors
    /// Fails if a string is longer than 32,767 bytes.
    pub fn encode<'a>(&self, out: &'a mut BytesMut) -> Result<(&'a [u8], Option<&'a [u8]>), EncodeError> {
        out.clear();
        out.put_i16(<TransactionLogKey as Message>::LAYOUT.key);
        TransactionLogKey { transactional_id: self.id.to_string(), ..Default::default() }.encode_body(out, 0)?;
        let key_len = out.len();
        if let Some(transaction) = &self.transaction {
            let version = i16::from(self.is_flexible);
            out.put_i16(version);
            let mut value = TransactionLogValue::from(&**transaction);
            if !self.is_flexible {
                value = TransactionLogValue {
                    previous_producer_id: ProducerId::NONE,
                    next_producer_id: ProducerId::NONE,
                    client_transaction_version: 0,
                    ..value
                };
            }
            value.encode_body(out, version)?;
        }
        let (key, value) = out.split_at(key_len);
        Ok((key, self.transaction.is_some().then_some(value)))
    }

    /// Decodes a record. Returns `None` for keys and values of unknown types or versions, which Kafka skips too.
    ///
    /// # Errors
    /// Fails if the key or the value is malformed.
    pub fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<Self>, RecordError> {
        let mut key = Bytes::copy_from_slice(key);
        if key.try_get_i16().map_err(|_| DecodeError::TooShort)? != <TransactionLogKey as Message>::LAYOUT.key {
            return Ok(None);
        }
        let id = TransactionLogKey::decode_body(&mut key, 0)?.transactional_id;
        let Some(value) = value else {
            return Ok(Some(Self { id: id.into(), transaction: None, is_flexible: true }));
        };
        let mut value = Bytes::copy_from_slice(value);
        let version = value.try_get_i16().map_err(|_| DecodeError::TooShort)?;
        let versions = <TransactionLogValue as Message>::LAYOUT.versions;
        if version < versions.min || version > versions.max {
            return Ok(None);
        }
        let value = TransactionLogValue::decode_body(&mut value, version)?;
        let Some(state) = TransactionState::from_id(value.transaction_status) else {
            return Err(RecordError::UnknownState { id, state: value.transaction_status });
        };
        let partitions = value.transaction_partitions.unwrap_or_default().into_iter().flat_map(|topic| {
            let partition = move |partition| TopicPartition { topic: topic.topic.clone(), partition };
            topic.partition_ids.into_iter().map(partition)
        });
        let transaction = Transaction {
            producer: ProducerIdAndEpoch { id: value.producer_id, epoch: value.producer_epoch },
            last_epoch: ProducerEpoch::NONE,
            previous_producer_id: value.previous_producer_id,
            next_producer_id: value.next_producer_id,
            timeout_ms: value.transaction_timeout_ms,
            state,
            partitions: partitions.collect_set(),
            start: value.transaction_start_timestamp_ms,
            last_update: value.transaction_last_update_timestamp_ms,
            version: TransactionVersion::from_level(value.client_transaction_version),
        };
        Ok(Some(Self { id: id.into(), transaction: Some(Arc::new(transaction)), is_flexible: version > 0 }))
    }
}

impl From<&Transaction> for TransactionLogValue {
    fn from(transaction: &Transaction) -> Self {
        let mut topics: BTreeMap<&TopicName, Vec<PartitionIndex>> = BTreeMap::new();
        for topic_partition in &transaction.partitions {
            topics.entry(&topic_partition.topic).or_default().push(topic_partition.partition);
        }
        let topics = topics.into_iter().map(|(topic, partition_ids)| PartitionsSchema {
            topic: topic.clone(),
            partition_ids,
            ..Default::default()
        });
        Self {
            producer_id: transaction.producer.id,
            previous_producer_id: transaction.previous_producer_id,
            next_producer_id: transaction.next_producer_id,
            producer_epoch: transaction.producer.epoch,
            transaction_timeout_ms: transaction.timeout_ms,
            transaction_status: transaction.state as i8,
            transaction_partitions: (transaction.state != TransactionState::Empty).then(|| topics.collect()),
            transaction_last_update_timestamp_ms: transaction.last_update,
            transaction_start_timestamp_ms: transaction.start,
            client_transaction_version: transaction.version as i16,
            ..Default::default()
        }
    }
}
