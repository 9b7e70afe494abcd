//! Validates a producer's records before the append takes a turn at the disk. A long validation runs in the background,
//! so it does not block a worker thread either.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use host::clock::monotonic;
use host::system::PerProcess;
use model::ErrorCode;
use replication::validate::{Rules, Thread, Validated, ValidationError, WORKER_TIME, validate, validate_if_quick};
use tokio::sync::Semaphore;

use super::append::ProduceError;
use crate::partition::Partition;

/// Bounds the threads and the memory of long validations. There are more permits than processors, so that a few very
/// long validations do not block all others.
static LONG_VALIDATIONS: PerProcess<Semaphore> = PerProcess::new(|| Semaphore::new(host::task::processors() + 6));

/// A producer's records for one partition, after their validation.
pub struct Validation {
    pub(super) sent_bytes: usize,
    pub(super) outcome: Result<Validated, ProduceError>,
}

/// Validates the batches of one request.
pub struct Validator {
    thread: Thread,
    allows_zstd: bool,
    /// The time spent on validation since the request has last yielded here.
    spent: Duration,
}

impl Validator {
    /// `thread` is the one that handles the request.
    pub fn new(thread: Thread, allows_zstd: bool) -> Self {
        Self { thread, allows_zstd, spent: Duration::ZERO }
    }

    /// Validates records by the partition's rules, and gives them its `compression.type`.
    pub async fn validate(&mut self, partition: &Partition, records: &Bytes) -> Validation {
        // The request takes longer than its headers suggested. Let the worker poll its sockets.
        if self.thread == Thread::Worker && self.spent > WORKER_TIME {
            host::task::yield_now().await;
            self.spent = Duration::ZERO;
        }
        let start = monotonic();
        if let Some(validation) = Validation::if_quick(partition, records, self.allows_zstd, self.thread) {
            self.spent += monotonic().duration_since(start);
            return validation;
        }
        let outcome = validate_in_background(records.clone(), rules_of(partition, self.allows_zstd)).await;
        Validation::new(partition, records, outcome)
    }
}

impl Validation {
    pub(super) fn if_quick(partition: &Partition, records: &Bytes, allows_zstd: bool, thread: Thread) -> Option<Self> {
        let outcome = validate_if_quick(records, &rules_of(partition, allows_zstd), host::clock::now(), thread)?;
        Some(Self::new(partition, records, outcome))
    }

    fn new(partition: &Partition, records: &[u8], outcome: Result<Validated, ValidationError>) -> Self {
        Self { sent_bytes: records.len(), outcome: outcome.map_err(|error| produce_error(partition, records, error)) }
    }
}

fn rules_of(partition: &Partition, zstd_allowed: bool) -> Rules {
    Rules { zstd_allowed, ..Rules::clone(&partition.rules.load()) }
}

#[host::task::compiled_once]
async fn validate_in_background(records: Bytes, rules: Rules) -> Result<Validated, ValidationError> {
    let permits: Arc<Semaphore> = LONG_VALIDATIONS.get().into_owned();
    let permit = permits.acquire_owned().await;
    let validating = host::task::background(move || {
        // The thread keeps running even if the client disconnects, so the thread must be the one that holds the permit.
        let _permit = permit;
        validate(&records, &rules, host::clock::now())
    });
    match validating.await {
        Ok(outcome) => outcome,
        Err(error) => Err(ValidationError::new(ErrorCode::UnknownServerError, error.to_string())),
    }
}

fn produce_error(partition: &Partition, records: &[u8], error: ValidationError) -> ProduceError {
    let with_partition = |message: &str| format!("{message}, in {}", partition.id);
    ProduceError {
        error: error.code,
        log_start_offset: if has_log_start_offset(&error, records) { partition.log().start_offset().0 } else { -1 },
        message: error.client_message().map(with_partition),
        records: Vec::from_iter(
            error.record_errors.into_iter().map(|(index, it)| (index, it.as_deref().map(with_partition))),
        ),
    }
}

/// Returns true if the error response should include the log start offset. As in Kafka, the offset is omitted if the
/// error concerns the whole record set, for example if the set is corrupt or too large
/// (`ReplicaManager.appendRecordsToLeader`, `ProduceRequest.validateRecords`).
fn has_log_start_offset(error: &ValidationError, records: &[u8]) -> bool {
    let record_set_errors = [
        ErrorCode::CorruptMessage,
        ErrorCode::MessageTooLarge,
        ErrorCode::RecordListTooLarge,
        ErrorCode::UnsupportedCompressionType,
    ];
    !error.record_errors.is_empty() || (!record_set_errors.contains(&error.code) && is_one_batch(records))
}

/// Returns true if the bytes contain exactly one complete batch, and its magic is 2. Its records are not checked.
fn is_one_batch(records: &[u8]) -> bool {
    let end_of = |at: usize| {
        let length = records.get(at + 8..at + 12)?.first_chunk()?;
        let end = at + 12 + usize::try_from(i32::from_be_bytes(*length)).ok()?;
        (end <= records.len()).then_some(end)
    };
    end_of(0).is_some_and(|end| records.get(16) == Some(&2) && end_of(end).is_none())
}
