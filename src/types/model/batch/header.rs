//! The header of a batch, the 61 bytes before its records (`DefaultRecordBatch`).

use crate::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp};

/// Length of the header in bytes.
pub const HEADER_LENGTH: usize = 61;
/// Size in bytes of a batch's first two fields: the base offset and the length. The stored length excludes these bytes.
pub const LOG_OVERHEAD: usize = 12;
/// Position of the four-byte partition leader epoch. The CRC covers neither this field nor the base offset.
pub const LEADER_EPOCH_AT: usize = 12;
const MAGIC_AT: usize = 16;
pub(super) const CRC_AT: usize = 17;
pub(super) const ATTRIBUTES_AT: usize = 21;
pub(super) const MAX_TIMESTAMP_AT: usize = 35;

/// The compression codec of a batch: the low three bits of its attributes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[allow(missing_docs)]
pub enum Compression {
    #[default]
    None = 0,
    Gzip = 1,
    Snappy = 2,
    Lz4 = 3,
    Zstd = 4,
}

/// The timestamp type of a batch (`message.timestamp.type`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TimestampType {
    /// The producer set the timestamps.
    #[default]
    CreateTime,
    /// The broker set one timestamp for the whole batch.
    LogAppendTime,
}

/// Why bytes are not a valid batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BatchError {
    /// The bytes end before the batch does.
    #[error("the bytes end before the batch does")]
    Truncated,
    /// The length field is invalid.
    #[error("a batch cannot have the length {0}")]
    Length(i32),
    /// A record format older than Kafka 0.11, or one that does not exist.
    #[error("record format {0} is not supported, only 2 is")]
    Magic(i8),
    /// The checksum does not match the bytes.
    #[error("the checksum of the batch is wrong: stored {stored:#010x}, computed {computed:#010x}")]
    Crc {
        /// The checksum in the header.
        stored: u32,
        /// The checksum of the bytes.
        computed: u32,
    },
    /// A compression codec that does not exist.
    #[error("compression codec {0} does not exist")]
    Compression(u8),
    /// The records do not match the header, or are malformed.
    #[error("the records of the batch are malformed: {0}")]
    Records(&'static str),
    /// The records would be larger than the limit when decompressed.
    #[error("the records of the batch exceed {0} bytes when decompressed")]
    TooLarge(usize),
    /// The compressed bytes are damaged.
    #[error("the records of the batch cannot be decompressed with {0:?}")]
    Decompress(Compression),
    /// The codec failed, or does not support the compression level.
    #[error("the records cannot be compressed with {0:?}")]
    Compress(Compression),
}

/// The borrowed bytes of exactly one complete batch: its header and its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Batch<'a>(&'a [u8]);

impl<'a> Batch<'a> {
    /// Returns the batch at the start of `bytes`; more bytes may follow it.
    ///
    /// Checks length and magic, so that every accessor is safe. Does not check the CRC: see [`Batch::check_crc`].
    pub fn first(bytes: &'a [u8]) -> Result<Self, BatchError> {
        let length = length_of(bytes)?;
        let magic = *bytes.get(MAGIC_AT).ok_or(BatchError::Truncated)? as i8;
        // Report errors in the same order as Kafka (`ByteBufferLogInputStream`): a magic value that does not exist,
        // then an incomplete batch, then an old magic value (0 or 1).
        if !(0..=2).contains(&magic) {
            return Err(BatchError::Magic(magic));
        }
        let whole = bytes.get(..length).ok_or(BatchError::Truncated)?;
        if magic != 2 {
            return Err(BatchError::Magic(magic));
        }
        if length < HEADER_LENGTH {
            return Err(BatchError::Length((length - LOG_OVERHEAD) as i32));
        }
        Ok(Self(whole))
    }

    fn array<const N: usize>(&self, at: usize) -> [u8; N] {
        let mut array = [0; N];
        array.copy_from_slice(&self.0[at..at + N]);
        array
    }

    /// Returns the whole batch.
    pub fn bytes(&self) -> &'a [u8] {
        self.0
    }

    /// Returns the bytes after the header: the records, compressed with [`Batch::compression`].
    pub fn payload(&self) -> &'a [u8] {
        &self.0[HEADER_LENGTH..]
    }

    /// Returns the length of the whole batch in bytes, header included.
    #[allow(clippy::len_without_is_empty)]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns the offset of the batch's original first record, which compaction may have removed since.
    pub fn base_offset(&self) -> Offset {
        Offset(i64::from_be_bytes(self.array(0)))
    }

    /// Returns the offset of the batch's original last record, which compaction may have removed since.
    pub fn last_offset(&self) -> Offset {
        Offset(self.base_offset().0.saturating_add(i64::from(self.last_offset_delta())))
    }

    /// Returns the offset after the last record.
    pub fn next_offset(&self) -> Offset {
        Offset(self.last_offset().0.saturating_add(1))
    }

    /// Returns the epoch of the leader that appended the batch.
    pub fn leader_epoch(&self) -> LeaderEpoch {
        LeaderEpoch(i32::from_be_bytes(self.array(LEADER_EPOCH_AT)))
    }

    /// Returns the checksum in the header.
    pub fn crc(&self) -> u32 {
        u32::from_be_bytes(self.array(CRC_AT))
    }

    /// Checks that the checksum matches the bytes (CRC-32C over everything from the attributes on).
    pub fn check_crc(&self) -> Result<(), BatchError> {
        let (stored, computed) = (self.crc(), super::crc32c(&self.0[ATTRIBUTES_AT..]));
        if stored == computed { Ok(()) } else { Err(BatchError::Crc { stored, computed }) }
    }

    /// Returns the attribute bits.
    pub fn attributes(&self) -> i16 {
        i16::from_be_bytes(self.array(ATTRIBUTES_AT))
    }

    /// Returns the compression codec.
    pub fn compression(&self) -> Result<Compression, BatchError> {
        match self.attributes() & 7 {
            0 => Ok(Compression::None),
            1 => Ok(Compression::Gzip),
            2 => Ok(Compression::Snappy),
            3 => Ok(Compression::Lz4),
            4 => Ok(Compression::Zstd),
            other => Err(BatchError::Compression(other as u8)),
        }
    }

    /// Returns the timestamp type.
    pub fn timestamp_type(&self) -> TimestampType {
        if self.attributes() & 0x08 == 0 { TimestampType::CreateTime } else { TimestampType::LogAppendTime }
    }

    /// Returns whether the batch belongs to a transaction.
    pub fn is_transactional(&self) -> bool {
        self.attributes() & 0x10 != 0
    }

    /// Returns whether the batch contains control records, which consumers do not see.
    pub fn is_control(&self) -> bool {
        self.attributes() & 0x20 != 0
    }

    /// Returns whether the base timestamp is the delete horizon (KIP-534).
    pub fn has_delete_horizon(&self) -> bool {
        self.attributes() & 0x40 != 0
    }

    /// Returns the time until which the batch's tombstones and transaction markers are kept; `None` unless compaction
    /// has set a delete horizon (KIP-534).
    pub fn delete_horizon(&self) -> Option<Timestamp> {
        self.has_delete_horizon().then(|| self.base_timestamp())
    }

    /// Returns the last record's offset relative to the base offset.
    pub fn last_offset_delta(&self) -> i32 {
        i32::from_be_bytes(self.array(23))
    }

    /// Returns the timestamp that the records' deltas are relative to.
    pub fn base_timestamp(&self) -> Timestamp {
        Timestamp(i64::from_be_bytes(self.array(27)))
    }

    /// Returns the largest timestamp of the batch's records.
    pub fn max_timestamp(&self) -> Timestamp {
        Timestamp(i64::from_be_bytes(self.array(MAX_TIMESTAMP_AT)))
    }

    /// Returns the timestamp of a record with this timestamp delta. With LogAppendTime, every record has the batch's
    /// max timestamp.
    pub fn timestamp_of(&self, delta: i64) -> Timestamp {
        match self.timestamp_type() {
            TimestampType::CreateTime => Timestamp(self.base_timestamp().0.wrapping_add(delta)),
            TimestampType::LogAppendTime => self.max_timestamp(),
        }
    }

    /// Returns the producer id, or -1 if the batch has none.
    pub fn producer_id(&self) -> ProducerId {
        ProducerId(i64::from_be_bytes(self.array(43)))
    }

    /// Returns the producer epoch, or -1 if the batch has none.
    pub fn producer_epoch(&self) -> ProducerEpoch {
        ProducerEpoch(i16::from_be_bytes(self.array(51)))
    }

    /// Returns the first record's sequence number, or -1 if the batch has none.
    pub fn base_sequence(&self) -> Sequence {
        Sequence(i32::from_be_bytes(self.array(53)))
    }

    /// Returns the last record's sequence number, or -1 if the batch has none.
    pub fn last_sequence(&self) -> Sequence {
        match self.base_sequence() {
            Sequence::NONE => Sequence::NONE,
            base => base.plus(self.last_offset_delta()),
        }
    }

    /// Returns the record count from the header.
    pub fn count(&self) -> i32 {
        i32::from_be_bytes(self.array(57))
    }
}

/// Returns the length in bytes of the batch at the start of `bytes`, header included.
fn length_of(bytes: &[u8]) -> Result<usize, BatchError> {
    let field: [u8; 4] = bytes.get(8..LOG_OVERHEAD).and_then(|b| b.try_into().ok()).ok_or(BatchError::Truncated)?;
    let length = i32::from_be_bytes(field);
    // No record format allows a length below 14 bytes (`LegacyRecord.RECORD_OVERHEAD_V0`).
    if length < 14 {
        return Err(BatchError::Length(length));
    }
    Ok(length as usize + LOG_OVERHEAD)
}

/// Iterator over the batches in a buffer. Ends after the first error.
#[derive(Clone, Debug)]
pub struct Batches<'a> {
    rest: &'a [u8],
}

impl<'a> Batches<'a> {
    /// Returns an iterator over the batches in `bytes`.
    pub fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }
}

impl<'a> Iterator for Batches<'a> {
    type Item = Result<Batch<'a>, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.rest.is_empty() {
            return None;
        }
        let batch = Batch::first(self.rest);
        self.rest = batch.map_or(&[], |batch| &self.rest[batch.len()..]);
        Some(batch)
    }
}
