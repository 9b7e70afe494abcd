//! Estimates how long the validation of a batch takes, to decide which thread should do it.

use std::time::Duration;

use bytes::Bytes;
use model::batch::{Batch, Compression};
use model::{ErrorCode, Timestamp};

use super::{Rules, TargetCompression, Validated, ValidationError, validate};

/// The assumed compression ratio. A compressed batch does not state the size of its records, so that size is estimated.
const USUAL_RATIO: usize = 3;
/// The default of `compression.zstd.level`. Higher levels spend milliseconds on their tables alone.
const QUICK_ZSTD_LEVEL: i32 = 3;

/// How long a worker may validate without polling its sockets.
pub const WORKER_TIME: Duration = Duration::from_micros(300);
/// A worker's size limit for a batch is this many times lower than the limit for a request that has its own thread.
const WORKER_DIVISOR: usize = 3;
/// A rough time for parsing one record.
const NANOS_PER_RECORD: u64 = 10;

/// The thread that handles a Produce request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Thread {
    /// A worker of the runtime. Other clients wait while it validates.
    Worker,
    /// A thread that has handed its other tasks to other threads, so that nobody waits for it.
    Own,
}

impl Thread {
    /// Chooses the thread from the headers of a request's batches. This is only an estimate: the records may turn out
    /// to be larger, or may have to be recompressed with another codec.
    pub fn for_batches<'a>(batches: impl Iterator<Item = &'a [u8]>) -> Self {
        let expected: Duration = batches.map(expected_time).sum();
        if expected > WORKER_TIME { Self::Own } else { Self::Worker }
    }
}

/// Returns roughly how long it takes to read a batch of typical records.
fn expected_time(bytes: &[u8]) -> Duration {
    let Ok(batch) = Batch::first(bytes) else { return Duration::ZERO };
    let nanos_per_kilobyte = match batch.compression().unwrap_or(Compression::None) {
        Compression::None => 100,
        Compression::Lz4 | Compression::Snappy => 2_000,
        Compression::Zstd => 5_000,
        Compression::Gzip => 12_000,
    };
    let records = u64::try_from(batch.count()).unwrap_or(0);
    Duration::from_nanos(bytes.len() as u64 * nanos_per_kilobyte / 1_000 + records * NANOS_PER_RECORD)
}

/// Validates a client's batch as [`validate()`] does, but gives up and returns `None` as soon as the work turns out to
/// be too much for `thread`.
pub fn validate_if_quick(
    bytes: &Bytes,
    rules: &Rules,
    now: Timestamp,
    thread: Thread,
) -> Option<Result<Validated, ValidationError>> {
    let source = Batch::first(bytes).and_then(|batch| batch.compression()).unwrap_or(Compression::None);
    let mut budget = match rules.compression {
        TargetCompression::Codec { codec, level } if codec != source => quick_to_write(codec, level),
        _ => quick_to_read(source),
    };
    if thread == Thread::Worker {
        budget /= WORKER_DIVISOR;
    }
    let expected = if source == Compression::None { bytes.len() } else { bytes.len() * USUAL_RATIO };
    if expected > budget {
        return None;
    }
    let limited = Rules { max_decompressed_bytes: budget.min(rules.max_decompressed_bytes), ..rules.clone() };
    match validate(bytes, &limited, now) {
        Err(error) if error.code == ErrorCode::MessageTooLarge => None,
        outcome => Some(outcome),
    }
}

/// Returns how many bytes of records a codec decompresses in about a millisecond.
fn quick_to_read(codec: Compression) -> usize {
    match codec {
        Compression::None | Compression::Lz4 | Compression::Snappy => 4 << 20,
        Compression::Zstd => 1 << 20,
        Compression::Gzip => 512 << 10,
    }
}

/// Returns how many bytes of records are rebuilt with a codec in about a millisecond.
fn quick_to_write(codec: Compression, level: Option<i32>) -> usize {
    match codec {
        Compression::None | Compression::Lz4 | Compression::Snappy => 256 << 10,
        Compression::Zstd if level > Some(QUICK_ZSTD_LEVEL) => 0,
        Compression::Zstd => 128 << 10,
        Compression::Gzip => 16 << 10,
    }
}
