//! The producer snapshot file (`.snapshot`, `ProducerSnapshot.json` version 1): version, CRC-32C, and rows.
//!
//! Apache Kafka writes one row for each producer, with its last batch. A producer may retry any of its last five, so
//! Ottla writes a row for each retained batch, oldest first. Kafka reads such a file correctly, because it keeps the
//! last row of each producer. For Kafka's own files, see [`Producers::omitted_within`].

use std::ops::Range;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use model::{Offset, ProducerEpoch, ProducerId, Sequence, Timestamp};

use super::Producers;
use super::entry::{BatchMetadata, ProducerStateEntry, RETAINED_BATCHES};
use crate::validate::BatchInfo;

const VERSION: i16 = 1;
/// Size of the header in bytes: version, CRC and number of rows.
const HEADER: usize = 2 + 4 + 4;
/// The CRC covers all bytes from this position to the end of the file.
const CRC_COVERS_FROM: usize = 6;
const ROW: usize = 8 + 2 + 4 + 8 + 4 + 8 + 4 + 8;

/// An unusable snapshot. Kafka deletes such a file and uses the previous one.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// The version is not 1.
    #[error("unsupported producer snapshot version {0}; only version 1 is supported")]
    Version(i16),
    /// The length does not match the number of rows.
    #[error("the producer snapshot has {0} bytes, which does not match the producer count in its header")]
    Length(usize),
    /// The checksum does not match.
    #[error("the producer snapshot is corrupt: stored checksum {stored:#010x}, computed checksum {computed:#010x}")]
    Crc {
        /// The checksum in the file.
        stored: u32,
        /// The checksum of the bytes.
        computed: u32,
    },
}

impl Producers {
    /// Encodes a snapshot: all producers, each with its retained batches.
    pub fn to_snapshot(&self) -> Bytes {
        let rows: usize = self.producers.values().map(|entry| entry.batches.len().max(1)).sum();
        let mut out = BytesMut::with_capacity(HEADER + ROW * rows);
        out.put_i16(VERSION);
        out.put_u32(0);
        out.put_i32(rows as i32);
        for (id, entry) in &self.producers {
            if entry.batches.is_empty() {
                put_row(&mut out, *id, entry, None);
            }
            entry.batches.iter().for_each(|batch| put_row(&mut out, *id, entry, Some(batch)));
        }
        let crc = model::batch::crc32c(&out[CRC_COVERS_FROM..]);
        out[2..CRC_COVERS_FROM].copy_from_slice(&crc.to_be_bytes());
        out.freeze()
    }

    /// Decodes a snapshot that was taken at `end_offset`, leaving out producers that have expired by `now`.
    pub fn from_snapshot(
        bytes: &[u8],
        end_offset: Offset,
        now: Timestamp,
        expiration_ms: i64,
    ) -> Result<Self, SnapshotError> {
        let wrong_length = SnapshotError::Length(bytes.len());
        let mut rest = bytes;
        match rest.try_get_i16() {
            Ok(VERSION) => {}
            Ok(other) => return Err(SnapshotError::Version(other)),
            Err(_) => return Err(wrong_length),
        }
        let stored = rest.try_get_u32().map_err(|_| wrong_length.clone())?;
        let computed = model::batch::crc32c(rest);
        if stored != computed {
            return Err(SnapshotError::Crc { stored, computed });
        }
        let rows = rest.try_get_i32().map_err(|_| wrong_length.clone())?;
        if usize::try_from(rows).ok().and_then(|rows| rows.checked_mul(ROW)) != Some(rest.len()) {
            return Err(wrong_length);
        }
        let mut state = Self::starting_at(end_offset);
        while rest.has_remaining() {
            let (id, mut entry) = row(&mut rest);
            if entry.is_expired(now, expiration_ms) {
                continue;
            }
            if let Some(first) = entry.transaction {
                state.ongoing.insert(first, id);
            }
            if let Some(earlier) = state.producers.remove(&id) {
                entry.batches.splice(..0, earlier.batches);
                entry.batches.drain(..entry.batches.len().saturating_sub(RETAINED_BATCHES));
            }
            state.producers.insert(id, entry);
        }
        Ok(state)
    }

    /// Checks whether `batch` could be a retry of a batch that this state does not know. That can happen after loading
    /// a snapshot of Apache Kafka, which holds only each producer's last batch. If so, returns the offsets in which
    /// to search the log for the original.
    ///
    /// An old sequence number alone does not prove that the batch is a duplicate. The producer's first batch in this
    /// log may have had a later sequence number, in which case `batch` was never appended.
    pub fn omitted_within(&self, batch: &BatchInfo) -> Option<Range<Offset>> {
        let entry = self.producers.get(&batch.producer_id)?;
        let oldest = entry.batches.first()?;
        let offsets = entry.lowest_original_offset(batch)?..oldest.first_offset();
        // Sequence numbers wrap around, so `batch` counts as earlier if it is less than half of their range behind.
        let distance = oldest.first_sequence().0.wrapping_sub(batch.last_sequence.0) & i32::MAX;
        let is_earlier = (1..i32::MAX / 2).contains(&distance);
        let may_be_omitted = is_earlier && entry.batches.len() < RETAINED_BATCHES && !offsets.is_empty();
        may_be_omitted.then_some(offsets)
    }
}

/// Encodes one row. All rows of a producer have the same timestamp, so that they expire together.
fn put_row(out: &mut BytesMut, id: ProducerId, entry: &ProducerStateEntry, batch: Option<&BatchMetadata>) {
    out.put_i64(id.0);
    out.put_i16(entry.epoch.0);
    out.put_i32(batch.map_or(Sequence::NONE, |batch| batch.last_sequence).0);
    out.put_i64(batch.map_or(-1, |batch| batch.last_offset.0));
    out.put_i32(batch.map_or(0, |batch| batch.offset_delta));
    out.put_i64(entry.last_timestamp.0);
    out.put_i32(entry.coordinator_epoch);
    out.put_i64(entry.transaction.map_or(-1, |first| first.0));
}

/// Decodes one row. The caller has checked that `rest` holds a complete row.
fn row(rest: &mut &[u8]) -> (ProducerId, ProducerStateEntry) {
    let id = ProducerId(rest.get_i64());
    let epoch = ProducerEpoch(rest.get_i16());
    let last_sequence = Sequence(rest.get_i32());
    let last_offset = Offset(rest.get_i64());
    let offset_delta = rest.get_i32();
    let timestamp = Timestamp(rest.get_i64());
    let coordinator_epoch = rest.get_i32();
    let transaction_start = Offset(rest.get_i64());
    let last_batch = BatchMetadata { last_sequence, last_offset, offset_delta, timestamp };
    let entry = ProducerStateEntry {
        epoch,
        coordinator_epoch,
        last_timestamp: timestamp,
        transaction: (transaction_start.0 >= 0).then_some(transaction_start),
        batches: if last_offset.0 >= 0 { vec![last_batch] } else { Vec::new() },
    };
    (id, entry)
}
