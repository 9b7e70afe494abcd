//! Estimates how long the validation of a batch takes, to decide which thread should do it.

use std::time::Duration;

use model::batch::{Batch, Compression, CompressionRatio};

use super::{Rules, TargetCompression};

/// A compressed batch counts as this much larger than its estimate, in percent. Without a margin, half the batches of a
/// producer near the limit would exceed it, and would be decompressed twice.
const MARGIN_PERCENT: usize = 40;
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
    /// Chooses the thread from the headers of a request's batches, each with the ratio of its topic. This is only an
    /// estimate: the records may turn out to be larger, or may have to be recompressed with another codec.
    pub fn for_batches<'a>(batches: impl Iterator<Item = (&'a [u8], CompressionRatio)>) -> Self {
        let expected: Duration = batches.map(|(bytes, ratio)| expected_time(bytes, ratio)).sum();
        if expected > WORKER_TIME { Self::Own } else { Self::Worker }
    }
}

/// Returns roughly how long it takes to read a batch of typical records.
fn expected_time(bytes: &[u8], ratio: CompressionRatio) -> Duration {
    let Ok(batch) = Batch::first(bytes) else { return Duration::ZERO };
    let (size, nanos_per_kilobyte) = match batch.compression().unwrap_or(Compression::None) {
        Compression::None => (bytes.len(), 100),
        Compression::Lz4 | Compression::Snappy => (ratio.expand(bytes.len()), 650),
        Compression::Zstd => (ratio.expand(bytes.len()), 1_500),
        Compression::Gzip => (ratio.expand(bytes.len()), 3_000),
    };
    let records = u64::try_from(batch.count()).unwrap_or(0);
    Duration::from_nanos((size as u64).saturating_mul(nanos_per_kilobyte) / 1_000 + records * NANOS_PER_RECORD)
}

/// Returns how many bytes `thread` may decompress to validate a client's batch, before it has to give up. Returns
/// `None` if the batch is expected to be too much work, so that `thread` should not even begin.
pub fn quick_limit(bytes: &[u8], rules: &Rules, thread: Thread, ratio: CompressionRatio) -> Option<usize> {
    let source = Batch::first(bytes).and_then(|batch| batch.compression()).unwrap_or(Compression::None);
    let mut limit = match rules.compression {
        TargetCompression::Codec { codec, level } if codec != source => quick_to_write(codec, level),
        _ => quick_to_read(source),
    };
    if thread == Thread::Worker {
        limit /= WORKER_DIVISOR;
    }
    let expected = match source {
        Compression::None => bytes.len(),
        _ => ratio.expand(bytes.len()).saturating_mul(100 + MARGIN_PERCENT) / 100,
    };
    if expected > limit { None } else { Some(limit) }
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
