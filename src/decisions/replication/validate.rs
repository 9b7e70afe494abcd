//! Validation and conversion of batches before an append (`UnifiedLog.analyzeAndValidateRecords`, `LogValidator`).
//!
//! [`validate()`] returns the bytes to append and a [`BatchInfo`] for each batch. The log then assigns offsets and
//! leader epochs.

mod check;
mod info;
mod quick;
mod records;
mod tags;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use bytes::{Bytes, BytesMut};
use model::batch::{BatchError, Compression, TimestampType, patch_max_timestamp};
use model::{ErrorCode, SchemaDemand, SchemaTag, Timestamp, TransactionCheck};

pub use info::BatchInfo;
pub use quick::{Thread, WORKER_TIME, quick_limit};
pub use tags::{MAX_TAGS, find_tagged_records};

/// The source of an append, which decides how much is validated (`AppendOrigin`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppendOrigin {
    /// A Produce request. Everything is validated.
    Client,
    /// A coordinator writing group, transaction or share state, or a transaction marker.
    Coordinator,
    /// A follower's fetch. The leader has validated the batches: their offsets are kept, and their records are not
    /// validated again.
    Replication,
    /// The leader of the metadata quorum. Offsets are kept.
    Raft,
}

/// The compression of batches in the log (`compression.type`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TargetCompression {
    /// The producer's codec.
    #[default]
    Producer,
    /// This codec. Batches with a different codec are rebuilt.
    Codec {
        /// The codec.
        codec: Compression,
        /// `compression.{gzip,lz4,zstd}.level`; `None` is the codec's default.
        level: Option<i32>,
    },
}

/// The validation rules for an append, mostly from the topic configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rules {
    /// `compression.type`.
    pub compression: TargetCompression,
    /// True if `cleanup.policy` contains `compact`. If so, records must have keys.
    pub compacted: bool,
    /// `message.timestamp.type`.
    pub timestamp_type: TimestampType,
    /// `message.timestamp.before.max.ms`.
    pub before_max_ms: i64,
    /// `message.timestamp.after.max.ms`.
    pub after_max_ms: i64,
    /// `max.message.bytes`: the size limit of a batch, in bytes including its header.
    pub max_message_bytes: usize,
    /// The size limit of a decompressed batch, in bytes. Kafka has no such limit. The default equals the size limit of
    /// a request (`socket.request.max.bytes`).
    pub max_decompressed_bytes: usize,
    /// `max.decompressed.message.bytes`: the size limit of a record's key plus value after decompression, in bytes.
    /// Applies only to compressed batches.
    pub max_decompressed_record_bytes: usize,
    /// True if the request may contain zstd batches, which requires Produce v7 or later (KIP-110).
    pub zstd_allowed: bool,
    /// The source of the append.
    pub origin: AppendOrigin,
    /// The checks against the schema registry that batches must pass before the append.
    pub schemas: SchemaDemand,
    /// Who may write.
    pub writers: Writers,
}

/// Who may write to a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writers {
    /// Producers and coordinators.
    Clients,
    /// Only the mirror that copies the partition from another cluster.
    Mirror,
    /// Only the mirror, which is being stopped. Clients should retry.
    EndingMirror,
}

impl Default for Rules {
    /// Returns Kafka's defaults for an append from a Produce request.
    fn default() -> Self {
        Self {
            compression: TargetCompression::Producer,
            compacted: false,
            timestamp_type: TimestampType::CreateTime,
            before_max_ms: i64::MAX,
            after_max_ms: 3_600_000,
            max_message_bytes: 1_048_588,
            max_decompressed_bytes: 104_857_600,
            max_decompressed_record_bytes: usize::MAX,
            zstd_allowed: true,
            origin: AppendOrigin::Client,
            schemas: SchemaDemand::default(),
            writers: Writers::Clients,
        }
    }
}

/// Batches that passed validation. The log assigns base offsets and leader epochs, unless the origin is
/// [`AppendOrigin::Replication`] or [`AppendOrigin::Raft`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Validated {
    /// The bytes to append: the original ones, unless the batch was patched or rebuilt. Whole batches only.
    pub bytes: Bytes,
    /// One entry for each batch, in order. An append from a client always has exactly one.
    pub batches: Vec<BatchInfo>,
    /// The number of offsets in all batches.
    pub offsets: i64,
    /// The largest timestamp of all records, or -1.
    pub max_timestamp: Timestamp,
    /// The broker's time if the topic uses LogAppendTime, else -1. Returned in the Produce response.
    pub append_time: Timestamp,
    /// The source of the append.
    pub origin: AppendOrigin,
    /// What the leader checks before it appends a transactional batch. The caller sets this field after validation.
    pub transaction: TransactionCheck,
}

impl Validated {
    /// Sets the LogAppendTime of a client's batch to `now`, if the topic uses LogAppendTime. Other batches may have
    /// been appended since the validation began, and the append times in a log should never decrease.
    pub fn renew_append_time(&mut self, now: Timestamp) {
        if self.append_time == Timestamp::NONE || self.append_time == now {
            return;
        }
        let [info] = &mut self.batches[..] else { return };
        let mut patched = BytesMut::from(std::mem::take(&mut self.bytes));
        patch_max_timestamp(&mut patched, TimestampType::LogAppendTime, now);
        self.bytes = patched.freeze();
        info.max_timestamp = now;
        self.max_timestamp = now;
        self.append_time = now;
    }
}

/// The reason why batches are rejected (`RecordValidationException`).
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ValidationError {
    /// The error code.
    pub code: ErrorCode,
    /// The error message. Kafka returns it to clients only together with record errors.
    pub message: String,
    /// The invalid records: index in the batch and error message (KIP-467).
    pub record_errors: Vec<(i32, Option<String>)>,
}

impl ValidationError {
    /// Returns an error for the whole batch.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), record_errors: Vec::new() }
    }

    /// Returns the `error_message` of the Produce response: `None` unless there are record errors (`ReplicaManager`).
    pub fn client_message(&self) -> Option<&str> {
        (!self.record_errors.is_empty()).then_some(self.message.as_str())
    }
}

/// Validates `batches` against `rules`, and converts them in the same cases as Kafka.
///
/// A client's bytes are usually returned unchanged. The header is patched if its timestamp type or maximum timestamp
/// must change. The batch is rebuilt if the topic uses a different codec, or if compressed records have wrong offsets.
/// An incomplete batch at the end is dropped.
pub fn validate(batches: &Bytes, rules: &Rules, now: Timestamp) -> Result<Validated, ValidationError> {
    check::validate(batches, rules, now, &mut Findings::default())
}

/// What the validation of a client's batch has found out, even if it rejects the batch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// The number of bytes that were decompressed to check the records. A rebuild reads them again, which is not
    /// counted.
    pub decompressed_bytes: usize,
    /// The different schema tags of the records, or why the records cannot be read. The set stops growing once it has
    /// more than [`MAX_TAGS`]. `None` if the rules demand no schemas.
    pub tags: Option<Result<BTreeSet<SchemaTag>, BatchError>>,
}

/// Validates a client's batch as [`validate()`] does, and reads its schema tags in the same pass.
pub fn inspect(bytes: &Bytes, rules: &Rules, now: Timestamp) -> (Result<Validated, ValidationError>, Findings) {
    let mut findings = Findings::default();
    let outcome = check::validate(bytes, rules, now, &mut findings);
    // A refusal for a schema takes precedence over the others. So the tags are needed even if the batch was rejected
    // for its header, before its records were read.
    if findings.tags.is_none() && !rules.schemas.is_none() {
        tags::collect_unvalidated(bytes, rules, &mut findings);
    }
    (outcome, findings)
}
