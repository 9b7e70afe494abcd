//! Builds a batch from records (`MemoryRecordsBuilder`).

use bytes::Bytes;

use super::compression::Encoder;
use super::cursor::{put_varint, put_varlong, varint_len, varlong_len};
use super::{BatchError, Compression, HEADER_LENGTH, Header, LOG_OVERHEAD, Record, TimestampType, crc32c};
use crate::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp};

/// The header fields of a new batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchSettings {
    /// The first record's offset.
    pub base_offset: Offset,
    /// The leader epoch; -1 if it is filled in when the batch is appended to the log.
    pub leader_epoch: LeaderEpoch,
    /// The compression codec.
    pub compression: Compression,
    /// The compression level; `None` is the codec's default.
    pub level: Option<i32>,
    /// If set, the batch uses LogAppendTime, and this is the timestamp of all its records.
    pub append_time: Option<Timestamp>,
    /// The producer id, or -1.
    pub producer_id: ProducerId,
    /// The producer epoch, or -1.
    pub producer_epoch: ProducerEpoch,
    /// The first record's sequence number, or -1.
    pub base_sequence: Sequence,
    /// True if the batch belongs to a transaction.
    pub is_transactional: bool,
    /// True if its records are control records.
    pub is_control: bool,
    /// The time until which tombstones and transaction markers are kept (KIP-534); set only by compaction. The header
    /// stores this time as the base timestamp, so the records' timestamps are relative to it.
    pub delete_horizon: Option<Timestamp>,
    /// Overrides the last offset delta in the header. Compaction uses it to preserve a batch's offset and sequence
    /// range when the last record is removed.
    pub last_offset_delta: Option<i32>,
}

impl Default for BatchSettings {
    /// No producer, no compression, offset 0, no leader epoch.
    fn default() -> Self {
        Self {
            base_offset: Offset(0),
            leader_epoch: LeaderEpoch::NONE,
            compression: Compression::None,
            level: None,
            append_time: None,
            producer_id: ProducerId::NONE,
            producer_epoch: ProducerEpoch::NONE,
            base_sequence: Sequence::NONE,
            is_transactional: false,
            is_control: false,
            delete_horizon: None,
            last_offset_delta: None,
        }
    }
}

/// Initial room for records, so that a batch with one small record does not reallocate.
const INITIAL_CAPACITY: usize = 256;
/// Bytes of records that are buffered before they are compressed.
const BUFFERED_BYTES: usize = 16 * 1024;

/// Builds one batch: call [`BatchBuilder::append`] for each record, then [`BatchBuilder::build`]. Records are
/// compressed as they are appended, so the builder needs only slightly more memory than the finished batch.
pub struct BatchBuilder {
    settings: BatchSettings,
    /// Records waiting to be compressed. If the batch is uncompressed, this holds the whole batch: space for the
    /// header, followed by all records.
    records: Vec<u8>,
    /// Compresses records into a buffer that starts with space for the header. `None` if the batch is uncompressed. A
    /// compression error is kept here until `build` returns it.
    encoder: Option<Result<Encoder, BatchError>>,
    uncompressed_len: usize,
    count: i32,
    last_delta: i32,
    base_timestamp: Timestamp,
    max_timestamp: Timestamp,
}

impl BatchBuilder {
    /// Returns a builder without records.
    pub fn new(settings: BatchSettings) -> Self {
        let BatchSettings { compression, level, .. } = settings;
        let mut header = Vec::with_capacity(HEADER_LENGTH + INITIAL_CAPACITY);
        header.resize(HEADER_LENGTH, 0);
        let (records, encoder) = match compression {
            Compression::None => (header, None),
            codec => (Vec::new(), Some(Encoder::new(codec, level, header))),
        };
        Self {
            settings,
            records,
            encoder,
            uncompressed_len: HEADER_LENGTH,
            count: 0,
            last_delta: -1,
            base_timestamp: settings.delete_horizon.unwrap_or(Timestamp::NONE),
            max_timestamp: Timestamp::NONE,
        }
    }

    /// Appends a record at the next offset.
    pub fn append(&mut self, key: Option<&[u8]>, value: Option<&[u8]>, headers: &[Header<'_>], timestamp: Timestamp) {
        let nullable_len = |bytes: Option<&[u8]>| match bytes {
            Some(bytes) => varint_len(bytes.len() as i32) + bytes.len(),
            None => 1,
        };
        let headers_len: usize = headers.iter().map(|h| nullable_len(Some(h.key)) + nullable_len(h.value)).sum();
        let body_len = nullable_len(key) + nullable_len(value) + varint_len(headers.len() as i32) + headers_len;
        self.begin(self.last_delta.saturating_add(1), timestamp, body_len);
        put_nullable(&mut self.records, key);
        put_nullable(&mut self.records, value);
        put_varint(&mut self.records, headers.len() as i32);
        for header in headers {
            put_nullable(&mut self.records, Some(header.key));
            put_nullable(&mut self.records, header.value);
        }
        self.compress(BUFFERED_BYTES);
    }

    /// Appends a copy of a record from another batch, with the given `offset_delta` and `timestamp`. `offset_delta`
    /// must be greater than that of the previous record.
    pub fn append_record(&mut self, record: &Record<'_>, offset_delta: i32, timestamp: Timestamp) {
        self.begin(offset_delta, timestamp, record.body.len());
        self.records.extend_from_slice(record.body);
        self.compress(BUFFERED_BYTES);
    }

    /// Compresses the buffered records if they total at least `min_bytes`.
    fn compress(&mut self, min_bytes: usize) {
        if self.records.len() < min_bytes {
            return;
        }
        if let Some(Ok(encoder)) = &mut self.encoder {
            if let Err(error) = encoder.write(&self.records) {
                self.encoder = Some(Err(error));
            }
            self.records.clear();
        }
    }

    /// Writes a record's length, attributes, timestamp delta and offset delta. Its other fields take `body_len` bytes.
    fn begin(&mut self, offset_delta: i32, timestamp: Timestamp, body_len: usize) {
        if self.count == 0 && self.settings.delete_horizon.is_none() {
            self.base_timestamp = timestamp;
        }
        let timestamp_delta = timestamp.0.wrapping_sub(self.base_timestamp.0);
        let length = 1 + varlong_len(timestamp_delta) + varint_len(offset_delta) + body_len;
        self.uncompressed_len += varint_len(length as i32) + length;
        put_varint(&mut self.records, length as i32);
        self.records.push(0);
        put_varlong(&mut self.records, timestamp_delta);
        put_varint(&mut self.records, offset_delta);
        self.count += 1;
        self.last_delta = offset_delta;
        self.max_timestamp = self.max_timestamp.max(timestamp);
    }

    /// Returns the number of records.
    pub fn count(&self) -> i32 {
        self.count
    }

    /// Returns whether there are no records.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Returns the size that the batch would have without compression, in bytes.
    pub fn uncompressed_len(&self) -> usize {
        self.uncompressed_len
    }

    /// Returns the encoded batch, or no bytes at all if there are no records.
    ///
    /// # Errors
    /// [`BatchError::TooLarge`] beyond 2 GiB, [`BatchError::Compress`] when the codec fails, for example on an
    /// unsupported compression level.
    pub fn build(mut self) -> Result<Bytes, BatchError> {
        if self.count == 0 {
            return Ok(Bytes::new());
        }
        self.compress(0);
        let mut out = match self.encoder.take() {
            None => std::mem::take(&mut self.records),
            Some(encoder) => encoder?.finish()?,
        };
        let length = i32::try_from(out.len() - LOG_OVERHEAD).map_err(|_| BatchError::TooLarge(i32::MAX as usize))?;
        let header = self.header(length);
        out[..HEADER_LENGTH].copy_from_slice(&header);
        let crc = crc32c(&out[21..]);
        out[17..21].copy_from_slice(&crc.to_be_bytes());
        Ok(out.into())
    }

    fn header(&self, length: i32) -> [u8; HEADER_LENGTH] {
        let settings = &self.settings;
        let timestamp_type = match settings.append_time {
            Some(_) => TimestampType::LogAppendTime,
            None => TimestampType::CreateTime,
        };
        let attributes = settings.compression as i16
            | i16::from(timestamp_type == TimestampType::LogAppendTime) << 3
            | i16::from(settings.is_transactional) << 4
            | i16::from(settings.is_control) << 5
            | i16::from(settings.delete_horizon.is_some()) << 6;
        let mut header = [0; HEADER_LENGTH];
        let mut at = 0;
        let mut put = |field: &[u8]| {
            header[at..at + field.len()].copy_from_slice(field);
            at += field.len();
        };
        put(&settings.base_offset.0.to_be_bytes());
        put(&length.to_be_bytes());
        put(&settings.leader_epoch.0.to_be_bytes());
        put(&[2]);
        put(&[0; 4]); // A placeholder for the CRC, which `build` fills in.
        put(&attributes.to_be_bytes());
        put(&settings.last_offset_delta.unwrap_or(self.last_delta).to_be_bytes());
        put(&self.base_timestamp.0.to_be_bytes());
        put(&settings.append_time.unwrap_or(self.max_timestamp).0.to_be_bytes());
        put(&settings.producer_id.0.to_be_bytes());
        put(&settings.producer_epoch.0.to_be_bytes());
        put(&settings.base_sequence.0.to_be_bytes());
        put(&self.count.to_be_bytes());
        header
    }
}

fn put_nullable(out: &mut Vec<u8>, bytes: Option<&[u8]>) {
    match bytes {
        Some(bytes) => {
            put_varint(out, bytes.len() as i32);
            out.extend_from_slice(bytes);
        }
        None => put_varint(out, -1),
    }
}
