//! Validates record batches in Kafka's order: header first, then checksum, then records.

use bytes::Bytes;
use model::batch::{Batch, BatchError, Batches, Compression};
use model::{ErrorCode, Timestamp, TransactionCheck};

use super::{AppendOrigin, BatchInfo, Findings, Rules, Validated, ValidationError, records};

pub(super) fn validate(
    bytes: &Bytes,
    rules: &Rules,
    now: Timestamp,
    findings: &mut Findings,
) -> Result<Validated, ValidationError> {
    match rules.origin {
        AppendOrigin::Client | AppendOrigin::Coordinator => {
            let batch = only_batch(bytes, rules)?;
            validate_header(&batch, rules)?;
            if rules.origin == AppendOrigin::Client {
                validate_client_header(&batch)?;
            }
            records::validate(&bytes.slice(..batch.len()), &batch, rules, now, findings)
        }
        AppendOrigin::Replication | AppendOrigin::Raft => validate_copied(bytes, rules.origin),
    }
}

/// Returns a partition's batch from a Produce request, and checks that there is exactly one
/// (`ProduceRequest.validateRecords`).
fn only_batch<'a>(bytes: &'a Bytes, rules: &Rules) -> Result<Batch<'a>, ValidationError> {
    let mut batches = Batches::new(bytes);
    let batch = match batches.next() {
        None | Some(Err(BatchError::Truncated)) => return Err(invalid("the request has no complete record batch")),
        Some(Err(BatchError::Magic(magic @ 0..=1))) => {
            return Err(invalid(format!("record batches with magic {magic} are not supported, only magic 2")));
        }
        Some(batch) => batch.map_err(error_of)?,
    };
    if !rules.zstd_allowed && batch.attributes() & 7 == Compression::Zstd as i16 {
        let message = "zstd requires Produce version 7 or later";
        return Err(ValidationError::new(ErrorCode::UnsupportedCompressionType, message));
    }
    match batches.next() {
        None | Some(Err(BatchError::Truncated)) => Ok(batch),
        Some(Ok(_) | Err(BatchError::Magic(0..=1))) => Err(invalid("the request has more than one record batch")),
        Some(Err(error)) => Err(error_of(error)),
    }
}

/// Validates the header of a batch as `UnifiedLog.analyzeAndValidateRecords` does.
fn validate_header(batch: &Batch<'_>, rules: &Rules) -> Result<(), ValidationError> {
    if rules.origin == AppendOrigin::Client && batch.base_offset().0 != 0 {
        return Err(invalid(format!("the base offset is {}, but must be 0", batch.base_offset())));
    }
    validate_size(batch.len(), rules)?;
    batch.check_crc().map_err(error_of)?;
    batch.compression().map(|_| ()).map_err(error_of)
}

pub(super) fn validate_size(len: usize, rules: &Rules) -> Result<(), ValidationError> {
    let max_bytes = rules.max_message_bytes;
    if len <= max_bytes {
        return Ok(());
    }
    let message = format!("the record batch has {len} bytes, which exceeds max.message.bytes of {max_bytes}");
    Err(ValidationError::new(ErrorCode::MessageTooLarge, message))
}

/// Validates the header of a client's batch as `LogValidator.validateBatch` does.
fn validate_client_header(batch: &Batch<'_>) -> Result<(), ValidationError> {
    let (offsets, count) = (i64::from(batch.last_offset_delta()) + 1, i64::from(batch.count()));
    if offsets <= 0 {
        Err(invalid(format!("invalid last offset delta {}", batch.last_offset_delta())))
    } else if count <= 0 {
        Err(invalid(format!("invalid record count {count}")))
    } else if offsets != count {
        Err(invalid(format!("the batch has {offsets} offsets, but {count} records")))
    } else if batch.is_control() {
        Err(invalid("clients may not append control records"))
    } else if batch.producer_id().is_some() && batch.base_sequence().0 < 0 {
        let (id, sequence) = (batch.producer_id(), batch.base_sequence());
        Err(invalid(format!("invalid sequence number {sequence} of producer {id}")))
    } else {
        Ok(())
    }
}

/// Checks only framing, checksums and offset order, for batches that a leader has already validated.
fn validate_copied(bytes: &Bytes, origin: AppendOrigin) -> Result<Validated, ValidationError> {
    let (mut batches, mut position, mut offsets) = (Vec::new(), 0, 0);
    let mut max_timestamp = Timestamp::NONE;
    let mut last_offset = None;
    for batch in Batches::new(bytes) {
        let batch = match batch {
            Err(BatchError::Truncated) => break,
            batch => batch.map_err(error_of)?,
        };
        batch.check_crc().map_err(error_of)?;
        if last_offset >= Some(batch.last_offset()) {
            let message = format!("the batch at byte {position} has offsets out of order");
            return Err(ValidationError::new(ErrorCode::UnknownServerError, message));
        }
        last_offset = Some(batch.last_offset());
        let info = BatchInfo::of(&batch, position).map_err(error_of)?;
        max_timestamp = max_timestamp.max(info.max_timestamp);
        offsets += info.offsets();
        position += batch.len();
        batches.push(info);
    }
    Ok(Validated {
        bytes: bytes.slice(..position),
        batches,
        offsets,
        max_timestamp,
        append_time: Timestamp::NONE,
        origin,
        transaction: TransactionCheck::EpochOnly,
    })
}

pub(super) fn invalid(message: impl Into<String>) -> ValidationError {
    ValidationError::new(ErrorCode::InvalidRecord, message)
}

impl From<BatchError> for ValidationError {
    fn from(error: BatchError) -> Self {
        error_of(error)
    }
}

/// Returns the error for a malformed batch, with Kafka's code. Compression errors become UNKNOWN_SERVER_ERROR, since
/// Kafka has no specific code for them.
pub(super) fn error_of(error: BatchError) -> ValidationError {
    let code = match error {
        BatchError::Records(_) => ErrorCode::InvalidRecord,
        BatchError::TooLarge(_) => ErrorCode::MessageTooLarge,
        BatchError::Truncated | BatchError::Length(_) | BatchError::Magic(_) | BatchError::Crc { .. } => {
            ErrorCode::CorruptMessage
        }
        BatchError::Compression(_) | BatchError::Decompress(_) | BatchError::Compress(_) => {
            ErrorCode::UnknownServerError
        }
    };
    ValidationError::new(code, error.to_string())
}
