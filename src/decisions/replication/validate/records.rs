//! Validation of the records in a batch (`LogValidator`): keys for compacted topics, and timestamps.

use bytes::{Bytes, BytesMut};
use model::batch::{
    Batch, BatchBuilder, BatchSettings, Compression, PartialRecord, TimestampType, for_each_partial_record,
    for_each_record, patch_max_timestamp,
};
use model::{ErrorCode, ProducerEpoch, ProducerId, Timestamp, TransactionCheck};

use super::check::{error_of, validate_size};
use super::{BatchInfo, Findings, Rules, TargetCompression, Validated, ValidationError, tags};

/// The maximum number of record errors in a response, so that a small request cannot cause a huge response.
const MAX_RECORD_ERRORS: usize = 4096;

/// Validates the records of `batch`, which spans all of `bytes`. Rebuilds the batch or updates its timestamp fields in
/// the same cases as Kafka.
pub(super) fn validate(
    bytes: &Bytes,
    batch: &Batch<'_>,
    rules: &Rules,
    now: Timestamp,
    findings: &mut Findings,
) -> Result<Validated, ValidationError> {
    let source = batch.compression().map_err(error_of)?;
    let (codec, level) = match rules.compression {
        TargetCompression::Producer => (source, None),
        // Leave control batches uncompressed, whatever the topic's codec.
        TargetCompression::Codec { .. } if source == Compression::None && batch.is_control() => (source, None),
        TargetCompression::Codec { codec, level } => (codec, level),
    };
    let mut validator = RecordValidator::new(batch, rules, now);
    if rules.schemas.is_none() {
        let scan = for_each_partial_record(batch, rules.max_decompressed_bytes, |record| validator.record(&record));
        findings.decompressed_bytes = scan.decompressed_bytes;
        scan.outcome?;
    } else {
        tags::collect(batch, rules, findings, |record| validator.record(&record))?;
    }
    let uncompressed = source == Compression::None && codec == Compression::None;
    // Rebuild the batch to change its codec, or to renumber records whose offsets are not consecutive. As in Kafka,
    // record offsets are not checked if an uncompressed batch is stored uncompressed.
    let rebuild = codec != source || (!uncompressed && !validator.offsets_in_order);
    let largest = validator.finish()?;
    let append_time = (rules.timestamp_type == TimestampType::LogAppendTime).then_some(now);
    let bytes = if rebuild {
        let rebuilt = rebuilt(batch, rules, codec, level, append_time)?;
        validate_size(rebuilt.len(), rules)?;
        rebuilt
    } else {
        let max = append_time.unwrap_or(largest.max_timestamp);
        if batch.timestamp_type() == rules.timestamp_type && batch.max_timestamp() == max {
            bytes.clone()
        } else {
            let mut patched = BytesMut::from(&bytes[..]);
            patch_max_timestamp(&mut patched, rules.timestamp_type, max);
            patched.freeze()
        }
    };
    let batch = Batch::first(&bytes).map_err(error_of)?;
    let mut info = BatchInfo::of(&batch, 0).map_err(error_of)?;
    info.offset_of_max_timestamp = if append_time.is_some() { 0 } else { largest.offset_of_max_timestamp };
    Ok(Validated {
        batches: vec![info],
        offsets: info.offsets(),
        max_timestamp: info.max_timestamp,
        append_time: append_time.unwrap_or(Timestamp::NONE),
        origin: rules.origin,
        transaction: TransactionCheck::EpochOnly,
        bytes,
    })
}

/// Validates the records of one batch, and collects their errors and the largest timestamp.
struct RecordValidator<'a> {
    rules: &'a Rules,
    now: Timestamp,
    /// The limit on the combined size of a record's key and value.
    max_record_bytes: usize,
    source_type: TimestampType,
    base_timestamp: i64,
    source_max: Timestamp,
    index: i32,
    offsets_in_order: bool,
    max_timestamp: Timestamp,
    offset_of_max_timestamp: i32,
    bad_timestamp: bool,
    invalid_records: usize,
    errors: Vec<(i32, Option<String>)>,
}

struct LargestTimestamp {
    max_timestamp: Timestamp,
    offset_of_max_timestamp: i32,
}

impl<'a> RecordValidator<'a> {
    fn new(batch: &Batch<'_>, rules: &'a Rules, now: Timestamp) -> Self {
        Self {
            rules,
            now,
            max_record_bytes: match batch.compression() {
                // Set no limit for uncompressed records, because `max.message.bytes` already bounds them.
                Ok(Compression::None) | Err(_) => usize::MAX,
                Ok(_) => rules.max_decompressed_record_bytes,
            },
            source_type: batch.timestamp_type(),
            base_timestamp: batch.base_timestamp().0,
            source_max: batch.max_timestamp(),
            index: 0,
            offsets_in_order: true,
            max_timestamp: Timestamp::NONE,
            offset_of_max_timestamp: batch.last_offset_delta(),
            bad_timestamp: false,
            invalid_records: 0,
            errors: Vec::new(),
        }
    }

    #[inline(always)]
    fn record(&mut self, record: &PartialRecord) {
        let timestamp = match self.source_type {
            TimestampType::CreateTime => Timestamp(self.base_timestamp.wrapping_add(record.timestamp_delta)),
            TimestampType::LogAppendTime => self.source_max,
        };
        self.offsets_in_order &= record.offset_delta == self.index;
        if timestamp > self.max_timestamp {
            self.max_timestamp = timestamp;
            self.offset_of_max_timestamp = self.index;
        }
        let size = record.key_len.unwrap_or(0) + record.value_len.unwrap_or(0);
        if size > self.max_record_bytes {
            let max = self.max_record_bytes;
            self.add_error(|| format!("the record has {size} bytes decompressed, more than the maximum of {max}"));
        } else if self.rules.compacted && record.key_len.is_none() {
            self.add_error(|| "compacted topics require a key, but the record has none".to_owned());
        } else if self.rules.timestamp_type == TimestampType::CreateTime && timestamp != Timestamp::NONE {
            self.check_timestamp(timestamp, record.offset_delta);
        } else if self.source_type == TimestampType::LogAppendTime {
            self.bad_timestamp = true;
            self.add_error(|| "producers may not set the timestamp type LogAppendTime".to_owned());
        }
        self.index = self.index.wrapping_add(1);
    }

    #[inline]
    fn check_timestamp(&mut self, timestamp: Timestamp, offset: i32) {
        let age = self.now.0.wrapping_sub(timestamp.0);
        let (before, after) = (self.rules.before_max_ms, self.rules.after_max_ms);
        if age > before || age.wrapping_neg() > after {
            self.bad_timestamp = true;
            let (first, last) = (self.now.plus_ms(before.saturating_neg()), self.now.plus_ms(after));
            self.add_error(|| format!("timestamp {timestamp} at offset {offset} is not between {first} and {last}"));
        }
    }

    #[cold]
    fn add_error(&mut self, message: impl FnOnce() -> String) {
        self.invalid_records += 1;
        if self.errors.len() < MAX_RECORD_ERRORS {
            self.errors.push((self.index, Some(message())));
        }
    }

    fn finish(self) -> Result<LargestTimestamp, ValidationError> {
        if self.invalid_records == 0 {
            let Self { max_timestamp, offset_of_max_timestamp, .. } = self;
            return Ok(LargestTimestamp { max_timestamp, offset_of_max_timestamp });
        }
        let code = if self.bad_timestamp { ErrorCode::InvalidTimestamp } else { ErrorCode::InvalidRecord };
        // Include the first record error in the partition's error message, because some producers show nothing else.
        let first = self.errors.first().and_then(|(index, message)| Some((index, message.as_deref()?)));
        let message = match first {
            Some((index, message)) => format!("{} invalid records; record {index}: {message}", self.invalid_records),
            None => format!("{} invalid records", self.invalid_records),
        };
        let mut error = ValidationError::new(code, message);
        error.record_errors = self.errors;
        Err(error)
    }
}

/// Builds a new batch with the same records (`LogValidator.buildRecordsAndAssignOffsets`).
fn rebuilt(
    batch: &Batch<'_>,
    rules: &Rules,
    codec: Compression,
    level: Option<i32>,
    append_time: Option<Timestamp>,
) -> Result<Bytes, ValidationError> {
    // Reject inconsistent producer fields, as Kafka's `MemoryRecordsBuilder` does. Like Kafka, make this check only
    // when a batch is rebuilt.
    let unwritable = |message: &str| ValidationError::new(ErrorCode::UnknownServerError, message);
    if batch.producer_id() == ProducerId::NONE {
        if batch.is_transactional() {
            return Err(unwritable("a transactional batch has no producer id"));
        }
    } else if batch.producer_epoch() == ProducerEpoch::NONE || batch.base_sequence().0 < 0 {
        return Err(unwritable("the batch has a producer id, but no producer epoch or no sequence number"));
    }
    let mut builder = BatchBuilder::new(BatchSettings {
        compression: codec,
        level,
        append_time,
        producer_id: batch.producer_id(),
        producer_epoch: batch.producer_epoch(),
        base_sequence: batch.base_sequence(),
        is_transactional: batch.is_transactional(),
        ..BatchSettings::default()
    });
    let mut index = 0;
    for_each_record(batch, rules.max_decompressed_bytes, |record| {
        let timestamp = batch.timestamp_of(record.timestamp_delta);
        if timestamp < Timestamp::NONE {
            return Err(unwritable("a record has a negative timestamp"));
        }
        builder.append_record(&record, index, timestamp);
        index += 1;
        // Fail early once an uncompressed batch exceeds the size limit.
        if codec == Compression::None { validate_size(builder.uncompressed_len(), rules) } else { Ok(()) }
    })?;
    builder.build().map_err(error_of)
}
