//! Appends a producer's records to a leader's log (`ReplicaManager.appendRecords`).

use std::sync::Arc;

use host::task::Turn;
use model::{ErrorCode, TransactionCheck};
use replication::validate::{Validated, Writers};
use storage::log::{AppendError, StorageError};
use storage::space::Writer;

use super::ReplicaManager;
use super::validation::Validation;
use crate::partition::{Acks, LeaderAppend, LeaderAppendError, Partition};
use crate::room::DiskFull;

/// What an append takes from its request.
#[derive(Clone, Copy, Debug)]
pub struct AppendParams {
    /// What the producer waits for.
    pub acks: Acks,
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
    /// Appends a producer's records, and counts them in the topic's metrics. Pass the result to
    /// [`wait_for_isr`](super::delayed_produce::wait_for_isr) unless it is acknowledged already.
    ///
    /// # Errors
    /// The records are invalid, this broker does not lead, the ISR is too small, or a disk is full or has failed.
    pub fn append(
        &self,
        turn: &Turn,
        partition: &Arc<Partition>,
        validation: Validation,
        params: AppendParams,
    ) -> Result<LeaderAppend, ProduceError> {
        let metrics = &partition.metrics;
        metrics.produce_requests.increment();
        let append = validation
            .outcome
            .and_then(|validated| self.append_valid(turn, partition, validated, params))
            .inspect_err(|failed| {
                metrics.failed_produce_requests.add(u64::from(is_unexpected(failed.error)));
                // A topic is still in use if its producer's records are refused, for example on a full disk.
                partition.last_use.note_write(host::clock::uptime());
            })?;
        metrics.bytes_in.add(validation.sent_bytes as u64);
        partition.traffic.add_in(validation.sent_bytes as u64, host::clock::uptime());
        metrics.messages_in.add(append.appended.record_count());
        Ok(append)
    }

    fn append_valid(
        &self,
        turn: &Turn,
        partition: &Arc<Partition>,
        validated: Validated,
        params: AppendParams,
    ) -> Result<LeaderAppend, ProduceError> {
        let log_start_offset = partition.log().start_offset().0;
        let now = host::clock::now();
        let mut validated = Validated { transaction: params.transaction, ..validated };
        validated.renew_append_time(now);
        // Clients retry after this error, and keep their records in order.
        let refuse = |full: DiskFull| ProduceError {
            log_start_offset,
            message: Some(full.to_string()),
            ..ErrorCode::NotEnoughReplicas.into()
        };
        if partition.writers() == Writers::Clients {
            self.partitions.room.admit(partition, Writer::Client).map_err(refuse)?;
        }
        partition.append(turn, &validated, None, params.acks, now).map_err(|error| match error {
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
