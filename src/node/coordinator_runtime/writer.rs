//! Writes the records of a coordinator to its partition.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use host::task::Turn;
use machine::{Append, RejectedAppend};
use model::batch::{Batch, BatchBuilder, BatchSettings, Compression};
use model::{ErrorCode, LeaderEpoch, Offset, Timestamp, TransactionCheck};
use replicas::{Acks, LeaderAppendError, Partition};
use replication::AppendOrigin;
use replication::validate::{BatchInfo, Validated};
use storage::log::{AppendError, StorageError};

use super::shard::{CoordinatorShard, EncodedRecord};

/// Largest encoding buffer that is kept for reuse; few records need more.
const MAX_KEPT_BUFFER: usize = 4096;
/// Upper bound for the size of a record without its key and value, in bytes.
const MAX_FRAMING: usize = 32;

/// The reason why a write failed.
pub enum WriteError {
    /// The log rejected the batch; later writes may succeed.
    Rejected(ErrorCode),
    /// The log differs from the coordinator's state, or it is unknown whether the records were written.
    Diverged(String),
}

/// The writer of one coordinator.
pub struct Writer {
    epoch: LeaderEpoch,
    compression: Compression,
    /// Buffer for the encoding of records.
    encoded: BytesMut,
}

impl Writer {
    /// Creates a writer that appends in the leader epoch `epoch`.
    pub fn new(epoch: LeaderEpoch, compression: Compression) -> Self {
        Self { epoch, compression, encoded: BytesMut::new() }
    }

    /// Appends a coordinator's records: as one batch if `append.atomic` is set, else in as many batches as needed.
    ///
    /// # Errors
    /// A batch cannot be encoded or written. The error includes the number of records appended before the failure.
    pub fn append<M: CoordinatorShard>(
        &mut self,
        turn: &Turn,
        partition: &Arc<Partition>,
        append: &Append<M::Record>,
        transaction: TransactionCheck,
        now: Timestamp,
    ) -> Result<(), RejectedAppend<WriteError>> {
        let mut next = append.base;
        self.write::<M>(turn, partition, append, transaction, now, &mut next).map_err(|error| {
            let written = usize::try_from(next.0 - append.base.0).unwrap_or_default();
            RejectedAppend { written, error }
        })
    }

    /// Appends the batches; `next` is set to the log end offset after each one.
    fn write<M: CoordinatorShard>(
        &mut self,
        turn: &Turn,
        partition: &Arc<Partition>,
        append: &Append<M::Record>,
        transaction: TransactionCheck,
        now: Timestamp,
        next: &mut Offset,
    ) -> Result<(), WriteError> {
        let limit = partition.rules.load().max_message_bytes;
        let (first, others) = self.batches::<M>(append, limit, now).map_err(|error| match error {
            BatchError::TooLarge => {
                tracing::warn!(partition = %partition.id, limit, "a coordinator's records exceed max.message.bytes");
                WriteError::Rejected(ErrorCode::RecordListTooLarge)
            }
            BatchError::Failed(error) => {
                tracing::error!(partition = %partition.id, %error, "a record cannot be encoded");
                WriteError::Rejected(ErrorCode::UnknownServerError)
            }
        })?;
        let end = partition.log().end_offset();
        if end != append.base {
            return Err(WriteError::Diverged(format!("the log end offset is {end} instead of {}", append.base)));
        }
        for batch in first.into_iter().chain(others) {
            *next = write(turn, partition, self.epoch, batch, transaction, now)?;
        }
        Ok(())
    }

    /// Encodes the records. Returns the first batch and any further ones separately, so that the usual single batch
    /// needs no `Vec`.
    fn batches<M: CoordinatorShard>(
        &mut self,
        append: &Append<M::Record>,
        limit: usize,
        now: Timestamp,
    ) -> Result<(Option<Bytes>, Vec<Bytes>), BatchError> {
        let (compression, encoded) = (self.compression, &mut self.encoded);
        let new_builder = |settings: BatchSettings| match settings.is_control {
            true => BatchBuilder::new(settings),
            false => BatchBuilder::new(BatchSettings { compression, ..settings }),
        };
        let (mut first, mut others) = (None, Vec::new());
        let mut finish = |builder: BatchBuilder| match builder.build() {
            Ok(batch) if batch.len() <= limit => {
                match first {
                    None => first = Some(batch),
                    Some(_) => others.push(batch),
                }
                Ok(())
            }
            Ok(_) => Err(BatchError::TooLarge),
            Err(error) => Err(BatchError::Failed(error.to_string())),
        };
        let mut current: Option<(BatchSettings, BatchBuilder)> = None;
        for record in &append.records {
            let EncodedRecord { key, value, batch: record_settings } =
                M::encode(record, encoded).map_err(BatchError::Failed)?;
            let max_record_len = key.len() + value.map_or(0, <[u8]>::len) + MAX_FRAMING;
            let fits = |(settings, builder): &(BatchSettings, BatchBuilder)| {
                *settings == record_settings && (append.atomic || builder.uncompressed_len() + max_record_len <= limit)
            };
            if let Some((_, full)) = current.take_if(|current| !fits(current)) {
                finish(full)?;
            }
            let (_, builder) = current.get_or_insert_with(|| (record_settings, new_builder(record_settings)));
            builder.append(Some(key), value, &[], now);
        }
        if let Some((_, last)) = current {
            finish(last)?;
        }
        if encoded.capacity() > MAX_KEPT_BUFFER {
            *encoded = BytesMut::new();
        }
        Ok((first, others))
    }
}

/// The reason why records could not be encoded into batches.
enum BatchError {
    TooLarge,
    Failed(String),
}

fn write(
    turn: &Turn,
    partition: &Arc<Partition>,
    epoch: LeaderEpoch,
    bytes: Bytes,
    transaction: TransactionCheck,
    now: Timestamp,
) -> Result<Offset, WriteError> {
    let info = Batch::first(&bytes).and_then(|batch| BatchInfo::of(&batch, 0));
    let info = info.map_err(|error| WriteError::Diverged(error.to_string()))?;
    let validated = Validated {
        bytes,
        batches: vec![info],
        offsets: info.offsets(),
        max_timestamp: info.max_timestamp,
        append_time: Timestamp::NONE,
        origin: AppendOrigin::Coordinator,
        transaction,
    };
    match partition.append(turn, &validated, Some(epoch), Acks::All, now) {
        Ok(written) => Ok(written.appended.last_offset.plus(1)),
        Err(LeaderAppendError::Rejected(error)) => Err(WriteError::Rejected(error)),
        Err(LeaderAppendError::Log(AppendError::Storage(StorageError::Closed))) => {
            Err(WriteError::Rejected(ErrorCode::NotLeaderOrFollower))
        }
        Err(LeaderAppendError::Log(AppendError::Storage(StorageError::Full(_)))) => {
            Err(WriteError::Rejected(ErrorCode::NotEnoughReplicas))
        }
        Err(LeaderAppendError::Log(AppendError::Storage(error))) => Err(WriteError::Diverged(error.to_string())),
        Err(LeaderAppendError::Log(error)) => Err(WriteError::Rejected(error.code())),
    }
}
