//! The lines of `ottla log dump`, as text and as JSON.

use std::fmt::{self, Display, Formatter};

use model::batch::{Batch, Record};
use model::{Offset, Timestamp};
use replication::producers::ActiveProducer;
use serde::Serialize;
use storage::log::AbortedTxn;

use crate::frame::json_bytes::JsonBytes;

/// One line of output: a batch, a record, an index entry, or a producer from a producer snapshot.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum Line {
    Batch(BatchLine),
    Record(RecordLine),
    Position(PositionLine),
    Time(TimeLine),
    AbortedTransaction(AbortedTransactionLine),
    Producer(ProducerLine),
}

impl Display for Line {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Batch(line) => line.fmt(f),
            Self::Record(line) => line.fmt(f),
            Self::Position(line) => write!(f, "offset {} position {}", line.offset, line.position),
            Self::Time(line) => write!(f, "timestamp {} offset {}", line.timestamp, line.offset),
            Self::AbortedTransaction(line) => line.fmt(f),
            Self::Producer(line) => line.fmt(f),
        }
    }
}

/// A batch.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BatchLine {
    base_offset: i64,
    last_offset: i64,
    /// The byte position in the file.
    position: u64,
    /// The size in bytes.
    size: usize,
    /// The number of records.
    count: i32,
    max_timestamp: i64,
    timestamp_type: String,
    compression: String,
    leader_epoch: i32,
    producer_id: i64,
    producer_epoch: i16,
    base_sequence: i32,
    is_transactional: bool,
    is_control: bool,
    /// False if the checksum is wrong.
    pub is_valid: bool,
}

impl BatchLine {
    pub fn new(position: u64, batch: &Batch<'_>) -> Self {
        Self {
            base_offset: batch.base_offset().0,
            last_offset: batch.last_offset().0,
            position,
            size: batch.len(),
            count: batch.count(),
            max_timestamp: batch.max_timestamp().0,
            timestamp_type: format!("{:?}", batch.timestamp_type()),
            compression: batch.compression().map_or("unknown".to_owned(), |codec| format!("{codec:?}").to_lowercase()),
            leader_epoch: batch.leader_epoch().0,
            producer_id: batch.producer_id().0,
            producer_epoch: batch.producer_epoch().0,
            base_sequence: batch.base_sequence().0,
            is_transactional: batch.is_transactional(),
            is_control: batch.is_control(),
            is_valid: batch.check_crc().is_ok(),
        }
    }
}

impl Display for BatchLine {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "batch {} to {}: position {}", self.base_offset, self.last_offset, self.position)?;
        write!(f, " size {} count {} {} {}", self.size, self.count, self.timestamp_type, self.max_timestamp)?;
        write!(f, " leader epoch {} compression {}", self.leader_epoch, self.compression)?;
        if self.producer_id >= 0 {
            let (id, epoch, sequence) = (self.producer_id, self.producer_epoch, self.base_sequence);
            write!(f, " producer {id} epoch {epoch} sequence {sequence}")?;
        }
        let flags =
            [(self.is_transactional, " transactional"), (self.is_control, " control"), (!self.is_valid, " CORRUPT")];
        flags.into_iter().filter(|(is_set, _)| *is_set).try_for_each(|(_, name)| f.write_str(name))
    }
}

/// A record.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RecordLine {
    pub offset: i64,
    timestamp: i64,
    key: Option<JsonBytes>,
    value: Option<JsonBytes>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    headers: Vec<(JsonBytes, Option<JsonBytes>)>,
    /// The record in readable form, if it is a control record or belongs to an internal topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    decoded: Option<String>,
}

impl RecordLine {
    pub fn new(batch: &Batch<'_>, record: &Record<'_>, decoded: Option<String>) -> Self {
        Self {
            offset: batch.base_offset().0.saturating_add(record.offset_delta.into()),
            timestamp: batch.timestamp_of(record.timestamp_delta).0,
            key: record.key.map(JsonBytes::from),
            value: record.value.map(JsonBytes::from),
            headers: record.headers.iter().map(|it| (it.key.into(), it.value.map(JsonBytes::from))).collect(),
            decoded,
        }
    }
}

impl Display for RecordLine {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "  {} {} ", self.offset, self.timestamp)?;
        if let Some(decoded) = &self.decoded {
            return f.write_str(decoded);
        }
        write!(f, "{}: {}", OrNull(&self.key), OrNull(&self.value))?;
        self.headers.iter().try_for_each(|(key, value)| write!(f, " {key}={}", OrNull(value)))
    }
}

/// Writes a missing value as `null`.
struct OrNull<'a>(&'a Option<JsonBytes>);

impl Display for OrNull<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(bytes) => bytes.fmt(f),
            None => f.write_str("null"),
        }
    }
}

/// An entry of an offset index.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PositionLine {
    offset: i64,
    position: u64,
}

impl From<(Offset, u64)> for Line {
    fn from((Offset(offset), position): (Offset, u64)) -> Self {
        Self::Position(PositionLine { offset, position })
    }
}

/// An entry of a time index.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TimeLine {
    timestamp: i64,
    offset: i64,
}

impl From<(Timestamp, Offset)> for Line {
    fn from((Timestamp(timestamp), Offset(offset)): (Timestamp, Offset)) -> Self {
        Self::Time(TimeLine { timestamp, offset })
    }
}

/// An entry of a transaction index.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AbortedTransactionLine {
    producer_id: i64,
    first_offset: i64,
    last_offset: i64,
    last_stable_offset: i64,
}

impl From<AbortedTxn> for Line {
    fn from(txn: AbortedTxn) -> Self {
        Self::AbortedTransaction(AbortedTransactionLine {
            producer_id: txn.producer_id.0,
            first_offset: txn.first_offset.0,
            last_offset: txn.last_offset.0,
            last_stable_offset: txn.last_stable_offset.0,
        })
    }
}

impl Display for AbortedTransactionLine {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self { producer_id, first_offset, last_offset, last_stable_offset } = self;
        write!(f, "aborted: producer {producer_id} offsets {first_offset} to {last_offset}")?;
        write!(f, " last stable offset {last_stable_offset}")
    }
}

/// A producer in a snapshot.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ProducerLine {
    producer_id: i64,
    producer_epoch: i16,
    last_sequence: i32,
    last_timestamp: i64,
    coordinator_epoch: i32,
    /// The first offset of the producer's open transaction; -1 if there is none.
    transaction_start: i64,
    last_offset: i64,
}

impl From<ActiveProducer> for Line {
    fn from(producer: ActiveProducer) -> Self {
        Self::Producer(ProducerLine {
            producer_id: producer.producer_id.0,
            producer_epoch: producer.producer_epoch.0,
            last_sequence: producer.last_sequence.0,
            last_timestamp: producer.last_timestamp.0,
            coordinator_epoch: producer.coordinator_epoch,
            transaction_start: producer.transaction_start.0,
            last_offset: producer.last_data_offset.0,
        })
    }
}

impl Display for ProducerLine {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "producer {} epoch {}", self.producer_id, self.producer_epoch)?;
        write!(f, " last sequence {} last timestamp {}", self.last_sequence, self.last_timestamp)?;
        write!(f, " coordinator epoch {}", self.coordinator_epoch)?;
        write!(f, " transaction start {} last offset {}", self.transaction_start, self.last_offset)
    }
}
