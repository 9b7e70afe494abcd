//! Appends to `_schemas` on its leader, for one request at a time.
//!
//! No other record may get into the log between the evaluation of a request and the append of its records. Two things
//! ensure that: this broker refuses all other writers of the partition, and the leader epoch fences the registries on
//! other brokers. `registry/lib.rs` has an example.

use std::sync::Arc;

use model::batch::{BatchBuilder, BatchSettings};
use model::{ErrorCode, LeaderEpoch};
use registry::{Code, Record};
use replicas::delayed_produce::{DelayedProduce, wait_for_isr};
use replicas::{Acks, LeaderAppendError, Partition, Partitions};
use replication::validate::validate;
use tokio::sync::{Mutex, MutexGuard};

use super::copy::{SchemasCopy, View};
use super::job::Failure;
use super::{TIMEOUT, TOPIC};

pub struct Writer {
    partitions: Arc<Partitions>,
    writing: Mutex<()>,
}

/// The right to append one batch.
pub struct LogEnd<'a> {
    /// The state after all records of the log.
    pub view: View,
    partition: Arc<Partition>,
    epoch: LeaderEpoch,
    _writing: MutexGuard<'a, ()>,
}

impl Writer {
    pub fn new(partitions: Arc<Partitions>) -> Self {
        Self { partitions, writing: Mutex::default() }
    }

    /// Takes the writer's lock, which waits for earlier writes. Fails unless this broker is the leader and all records
    /// in its log are committed.
    pub async fn at_end(&self, copy: &SchemasCopy) -> Result<LogEnd<'_>, Failure> {
        let _writing = self.writing.lock().await;
        let view = copy.current().await?;
        let source = view.source.ok_or_else(|| Failure::unavailable("it was deleted"))?;
        let partition = self.partitions.led(source.topic_id, source.index).map_err(Failure::unavailable)?;
        if partition.leader_epoch() != source.leader_epoch || partition.log().end_offset() != view.position.offset {
            return Err(Failure::unavailable("an earlier change has not reached its replicas"));
        }
        Ok(LogEnd { view, partition, epoch: source.leader_epoch, _writing })
    }
}

impl LogEnd<'_> {
    /// Appends the records, and waits until they are committed. `is_repeatable` says whether the request may be retried
    /// if the outcome is unknown.
    pub async fn append(&self, records: &[Record], is_repeatable: bool) -> Result<(), Failure> {
        if records.is_empty() {
            return Ok(());
        }
        let (mut batch, now) = (BatchBuilder::new(BatchSettings::default()), host::clock::now());
        for record in records {
            batch.append(Some(&record.key), record.value.as_deref(), &[], now);
        }
        let batch = batch.build().map_err(|error| Code::Store.with(error.to_string()))?;
        let validated = validate(&batch, &self.partition.rules.load(), now).map_err(|error| match error.code {
            ErrorCode::MessageTooLarge => {
                Code::TooLarge.with(format!("the change exceeds max.message.bytes of {TOPIC}"))
            }
            code => Code::Store.with(format!("{TOPIC} refuses the change: {code}")),
        })?;
        let undecided = |code: ErrorCode| {
            Failure::undecided(Code::Store.with(format!("a write to {TOPIC} has failed: {code}")), is_repeatable)
        };
        let turn = self.partition.write_turn().await.ok_or_else(|| Failure::unavailable("its leader has changed"))?;
        let append =
            self.partition.append(&turn, &validated, Some(self.epoch), Acks::All, now).map_err(
                |error| match error {
                    LeaderAppendError::Rejected(code @ ErrorCode::NotEnoughReplicas) => Failure::unavailable(code),
                    // A leadership can also end during the write.
                    LeaderAppendError::Rejected(code) => undecided(code),
                    LeaderAppendError::Log(error) => undecided(error.code()),
                },
            )?;
        drop(turn);
        let mut outcome = append.acknowledged.unwrap_or(Ok(()));
        if append.acknowledged.is_none() {
            let delayed = vec![DelayedProduce::new((), self.partition.clone(), &append)];
            wait_for_isr(delayed, TIMEOUT / 2, |(), code| outcome = Err(code)).await;
        }
        outcome.map_err(undecided)
    }
}
