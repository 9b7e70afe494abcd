//! Validates a producer's records before the append takes a turn at the disk. A long validation runs in the background,
//! so it does not block a worker thread either.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use host::clock::monotonic;
use host::system::PerProcess;
use model::batch::BatchError;
use model::{ErrorCode, SchemaTag};
use replication::validate::{
    Findings, Rules, Thread, Validated, ValidationError, WORKER_TIME, find_tagged_records, inspect, quick_limit,
};
use tokio::sync::Semaphore;
use wire::CompressionRatios;

use super::append::ProduceError;
use crate::partition::Partition;

/// Bounds the threads and the memory of long validations. There are more permits than processors, so that a few very
/// long validations do not block all others.
static LONG_VALIDATIONS: PerProcess<Semaphore> = PerProcess::new(|| Semaphore::new(host::task::processors() + 6));

/// A producer's records for one partition, after their validation.
pub struct Validation {
    pub(super) sent_bytes: usize,
    pub(super) outcome: Result<Validated, ProduceError>,
    /// The schema tags of the records, as in [`Findings::tags`].
    pub tags: Option<Result<BTreeSet<SchemaTag>, BatchError>>,
}

/// Validates the batches of one request.
pub struct Validator<'a> {
    thread: Thread,
    allows_zstd: bool,
    ratios: &'a CompressionRatios,
    /// The time spent on validation since the request has last yielded here.
    spent: Duration,
    /// The bytes that the validations have decompressed, including those of attempts that were given up.
    #[cfg(test)]
    decompressed_bytes: usize,
}

impl<'a> Validator<'a> {
    /// `thread` is the one that handles the request, and `ratios` are those of the request's connection.
    pub fn new(thread: Thread, allows_zstd: bool, ratios: &'a CompressionRatios) -> Self {
        Self {
            thread,
            allows_zstd,
            ratios,
            spent: Duration::ZERO,
            #[cfg(test)]
            decompressed_bytes: 0,
        }
    }

    /// Validates records by the partition's rules, and gives them its `compression.type`.
    pub async fn validate(&mut self, partition: &Partition, records: &Bytes) -> Validation {
        self.yield_if_due().await;
        if let Some(validation) = self.validate_if_quick(partition, records) {
            return validation;
        }
        let rules = self.rules_of(partition);
        let bytes = records.clone();
        // Box this future, so that it does not enlarge the future of every request.
        let inspecting = Box::pin(in_background(move || inspect(&bytes, &rules, host::clock::now())));
        let (outcome, findings) = match inspecting.await {
            Ok(inspected) => inspected,
            Err(error) => (Err(error), Findings::default()),
        };
        self.learn(partition, records, &findings);
        Validation::new(partition, records, outcome, findings)
    }

    /// Validates records on this thread. Returns `None` if that is expected to be too much work, or turns out to be.
    pub(super) fn validate_if_quick(&mut self, partition: &Partition, records: &Bytes) -> Option<Validation> {
        let rules = self.quick_rules(partition, records)?;
        let start = monotonic();
        let (outcome, findings) = inspect(records, &rules, host::clock::now());
        self.spent += monotonic().duration_since(start);
        self.learn(partition, records, &findings);
        if findings.decompressed_bytes > rules.max_decompressed_bytes {
            return None;
        }
        Some(Validation::new(partition, records, outcome, findings))
    }

    /// Returns the indexes of the first records that have one of `tags`, each with that tag. The work has the same
    /// limits as a validation.
    pub async fn find_tagged_records(
        &mut self,
        partition: &Partition,
        records: &Bytes,
        tags: BTreeSet<SchemaTag>,
    ) -> Result<Vec<(i32, SchemaTag)>, ValidationError> {
        self.yield_if_due().await;
        if let Some(rules) = self.quick_rules(partition, records) {
            let start = monotonic();
            let found = find_tagged_records(records, &rules, &tags);
            self.spent += monotonic().duration_since(start);
            if let Ok(found) = found {
                return Ok(found);
            }
        }
        let rules = self.rules_of(partition);
        let bytes = records.clone();
        Ok(in_background(move || find_tagged_records(&bytes, &rules, &tags)).await??)
    }

    /// Lets the worker poll its sockets, if the request takes longer than its headers suggested.
    async fn yield_if_due(&mut self) {
        if self.thread == Thread::Worker && self.spent > WORKER_TIME {
            host::task::yield_now().await;
            self.spent = Duration::ZERO;
        }
    }

    fn rules_of(&self, partition: &Partition) -> Rules {
        Rules { zstd_allowed: self.allows_zstd, ..Rules::clone(&partition.rules.load()) }
    }

    /// Returns the partition's rules with this thread's limit on decompression, or `None` if the records are expected
    /// to exceed that limit.
    fn quick_rules(&self, partition: &Partition, records: &[u8]) -> Option<Rules> {
        let mut rules = self.rules_of(partition);
        let limit = quick_limit(records, &rules, self.thread, self.ratios.of(partition.topic_id))?;
        rules.max_decompressed_bytes = rules.max_decompressed_bytes.min(limit);
        Some(rules)
    }

    fn learn(&mut self, partition: &Partition, records: &[u8], findings: &Findings) {
        self.ratios.note(partition.topic_id, records.len(), findings.decompressed_bytes);
        #[cfg(test)]
        {
            self.decompressed_bytes += findings.decompressed_bytes;
        }
    }
}

impl Validation {
    fn new(
        partition: &Partition,
        records: &[u8],
        outcome: Result<Validated, ValidationError>,
        findings: Findings,
    ) -> Self {
        let outcome = outcome.map_err(|error| produce_error(partition, records, error));
        Self { sent_bytes: records.len(), outcome, tags: findings.tags }
    }
}

/// Runs a long pass over a batch, at a low priority. The pass begins only once it has a permit, so a batch that waits
/// holds no decoder.
async fn in_background<T: Send + 'static>(pass: impl FnOnce() -> T + Send + 'static) -> Result<T, ValidationError> {
    let permits: Arc<Semaphore> = LONG_VALIDATIONS.get().into_owned();
    let permit = permits.acquire_owned().await;
    let running = host::task::background(move || {
        // The thread keeps running even if the client disconnects, so the thread must be the one that holds the permit.
        let _permit = permit;
        pass()
    });
    running.await.map_err(|error| ValidationError::new(ErrorCode::UnknownServerError, error.to_string()))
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
