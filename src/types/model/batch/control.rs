//! Control records, which consumers do not see: transaction markers, and KRaft's control records
//! (`ControlRecordType`).

use super::{Batch, BatchBuilder, BatchError, BatchSettings, Record, payload};
use crate::{ProducerEpoch, ProducerId, Timestamp};

/// The type of a control record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // The names are Kafka's own.
pub enum ControlRecordType {
    Abort,
    Commit,
    LeaderChange,
    SnapshotHeader,
    SnapshotFooter,
    KRaftVersion,
    KRaftVoters,
    /// An unrecognized type, such as one written by a newer Kafka version.
    Unknown(i16),
}

impl ControlRecordType {
    /// Returns the type's id, as stored in the key of a control record.
    pub fn id(self) -> i16 {
        match self {
            Self::Abort => 0,
            Self::Commit => 1,
            Self::LeaderChange => 2,
            Self::SnapshotHeader => 3,
            Self::SnapshotFooter => 4,
            Self::KRaftVersion => 5,
            Self::KRaftVoters => 6,
            Self::Unknown(id) => id,
        }
    }

    /// Returns the type with this id.
    pub fn from_id(id: i16) -> Self {
        match id {
            0 => Self::Abort,
            1 => Self::Commit,
            2 => Self::LeaderChange,
            3 => Self::SnapshotHeader,
            4 => Self::SnapshotFooter,
            5 => Self::KRaftVersion,
            6 => Self::KRaftVoters,
            other => Self::Unknown(other),
        }
    }

    /// Returns the key of a record of this type: version 0 and the type.
    pub fn key(self) -> [u8; 4] {
        let [high, low] = self.id().to_be_bytes();
        [0, 0, high, low]
    }
}

/// A control record: its type, and its value in that type's schema (starting with a version).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ControlRecord<'a> {
    /// Its type.
    pub kind: ControlRecordType,
    /// Its value.
    pub value: &'a [u8],
}

impl<'a> ControlRecord<'a> {
    /// Parses a record of a control batch.
    pub fn of(record: &Record<'a>) -> Result<Self, BatchError> {
        match record.key {
            Some([0..=0x7f, _, high, low, ..]) => Ok(Self {
                kind: ControlRecordType::from_id(i16::from_be_bytes([*high, *low])),
                value: record.value.unwrap_or_default(),
            }),
            _ => Err(BatchError::Records("invalid control record key")),
        }
    }
}

/// The end of a producer's transaction on a partition (`EndTransactionMarker`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndTransactionMarker {
    /// True if the transaction was committed, false if it was aborted.
    pub commit: bool,
    /// The epoch of the transaction coordinator that wrote the marker.
    pub coordinator_epoch: i32,
    /// When the marker was written.
    pub timestamp: Timestamp,
}

impl EndTransactionMarker {
    /// Reads the marker from the first record of a control batch. Returns `None` if the batch is empty or holds another
    /// type of control record.
    pub fn of(batch: &Batch<'_>) -> Result<Option<Self>, BatchError> {
        // Decompression limit, far above the size of any control batch (a marker is about 20 bytes).
        const LIMIT: usize = 1 << 20;
        if batch.count() == 0 {
            return Ok(None);
        }
        let payload = payload(batch, LIMIT)?;
        let Some(record) = payload.records().next().transpose()? else { return Ok(None) };
        let control = ControlRecord::of(&record)?;
        let commit = match control.kind {
            ControlRecordType::Commit => true,
            ControlRecordType::Abort => false,
            _ => return Ok(None),
        };
        let Some([_, _, epoch @ ..]) = control.value.first_chunk::<6>() else {
            return Err(BatchError::Records("invalid transaction marker value"));
        };
        Ok(Some(Self {
            commit,
            coordinator_epoch: i32::from_be_bytes(*epoch),
            timestamp: batch.timestamp_of(record.timestamp_delta),
        }))
    }

    /// Returns a control batch that holds this marker for the given producer
    /// (`MemoryRecords.withEndTransactionMarker`). The base offset is 0 until the batch is appended to the log.
    pub fn batch(&self, producer_id: ProducerId, producer_epoch: ProducerEpoch) -> Result<bytes::Bytes, BatchError> {
        let settings = BatchSettings {
            producer_id,
            producer_epoch,
            is_transactional: true,
            is_control: true,
            ..BatchSettings::default()
        };
        let kind = if self.commit { ControlRecordType::Commit } else { ControlRecordType::Abort };
        let mut value = [0; 6];
        value[2..].copy_from_slice(&self.coordinator_epoch.to_be_bytes());
        let mut builder = BatchBuilder::new(settings);
        builder.append(Some(&kind.key()), Some(&value), &[], self.timestamp);
        builder.build()
    }
}
