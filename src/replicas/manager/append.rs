//! Validates a producer's records and appends them to a leader's log (`ReplicaManager.appendRecords`).

use std::sync::Arc;

use bytes::Bytes;
use host::task::Turn;
use model::{ErrorCode, TransactionCheck};
use replication::validate::{self, Rules, Validated, ValidationError, Writers};
use storage::log::{AppendError, StorageError};
use storage::space::Writer;

use super::ReplicaManager;
use crate::partition::{LeaderAppend, LeaderAppendError, Partition};
use crate::room::DiskFull;

/// What an append takes from its request.
#[derive(Clone, Copy, Debug)]
pub struct AppendParams {
    /// True if the ISR must have at least `min.insync.replicas` members.
    pub acks_all: bool,
    /// True if the producer may use zstd.
    pub allows_zstd: bool,
    /// The check for transactional records.
    pub transaction: TransactionCheck,
}

/// The reason why nothing was appended to a partition.
#[derive(Debug)]
pub struct ProduceError {
    /// The error for the producer.
    pub error: ErrorCode,
    /// The log start offset, or -1.
    pub log_start_offset: i64,
    /// The cause in words.
    pub message: Option<String>,
    /// The invalid records: the index of each in its batch, and its error message.
    pub records: Vec<(i32, Option<String>)>,
}

impl From<ErrorCode> for ProduceError {
    fn from(error: ErrorCode) -> Self {
        Self { error, log_start_offset: -1, message: None, records: Vec::new() }
    }
}

impl ReplicaManager {
    /// Appends a producer's records, and counts them in the topic's metrics. With acks=all, pass the result to
    /// [`wait_for_isr`](super::delayed_produce::wait_for_isr) unless it is acknowledged already.
    ///
    /// # Errors
    /// The records are invalid, this broker does not lead, the ISR is too small, or a disk is full or has failed.
    pub fn append(
        &self,
        turn: &Turn,
        partition: &Arc<Partition>,
        records: &Bytes,
        params: AppendParams,
    ) -> Result<LeaderAppend, ProduceError> {
        let metrics = &partition.metrics;
        metrics.produce_requests.increment();
        let append = self
            .validate_and_append(turn, partition, records, params)
            .inspect_err(|failed| metrics.failed_produce_requests.add(u64::from(is_unexpected(failed.error))))?;
        metrics.bytes_in.add(records.len() as u64);
        metrics.messages_in.add(append.appended.record_count());
        Ok(append)
    }

    fn validate_and_append(
        &self,
        turn: &Turn,
        partition: &Arc<Partition>,
        records: &Bytes,
        params: AppendParams,
    ) -> Result<LeaderAppend, ProduceError> {
        let log_start_offset = partition.log().start_offset().0;
        let to_produce_error = |error: ValidationError| ProduceError {
            error: error.code,
            log_start_offset: if has_log_start_offset(&error, records) { log_start_offset } else { -1 },
            message: error.client_message().map(|message| format!("{message}, in {}", partition.id)),
            records: error
                .record_errors
                .into_iter()
                .map(|(index, message)| (index, message.map(|message| format!("{message}, in {}", partition.id))))
                .collect(),
        };
        let rules = partition.rules.load();
        let now = host::clock::now();
        let validated = if params.allows_zstd {
            validate::validate(records, &rules, now)
        } else {
            validate::validate(records, &Rules { zstd_allowed: false, ..Rules::clone(&rules) }, now)
        };
        let validated = Validated { transaction: params.transaction, ..validated.map_err(to_produce_error)? };
        // Clients retry after this error, and keep their records in order.
        let refuse = |full: DiskFull| ProduceError {
            log_start_offset,
            message: Some(full.to_string()),
            ..ErrorCode::NotEnoughReplicas.into()
        };
        if partition.writers() == Writers::Clients {
            self.partitions.room.admit(partition, Writer::Client).map_err(refuse)?;
        }
        partition.append(turn, &validated, None, params.acks_all, now).map_err(|error| match error {
            LeaderAppendError::Rejected(error @ ErrorCode::NotEnoughReplicas) => {
                ProduceError { log_start_offset, ..error.into() }
            }
            LeaderAppendError::Rejected(error @ ErrorCode::PolicyViolation) => {
                let message = "a mirror copies this topic: it is read-only until `ottla mirror promote` or `failover`";
                ProduceError { message: Some(message.to_owned()), ..error.into() }
            }
            LeaderAppendError::Rejected(error) => error.into(),
            LeaderAppendError::Log(AppendError::Producer(error)) => {
                ProduceError { log_start_offset, ..error.code().into() }
            }
            LeaderAppendError::Log(AppendError::Storage(StorageError::Full(_))) => refuse(DiskFull(self.metadata.id())),
            LeaderAppendError::Log(AppendError::Storage(error)) => {
                self.partitions.storage_failed(&partition.id, &error).into()
            }
            LeaderAppendError::Log(error) => error.code().into(),
        })
    }
}

/// Returns true if Apache Kafka counts the error in `FailedProduceRequestsPerSec`.
fn is_unexpected(error: ErrorCode) -> bool {
    use ErrorCode as E;
    let expected = [
        E::UnknownTopicOrPartition,
        E::UnknownTopicId,
        E::NotLeaderOrFollower,
        E::MessageTooLarge,
        E::RecordListTooLarge,
        E::CorruptMessage,
        E::KafkaStorageError,
    ];
    !expected.contains(&error)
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
